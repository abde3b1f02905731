//! The internal `parse` command: the child process of `bounded`.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

use chaos_cluster::kubernetes;
use chaos_common::bounded::{Task, limited};
use chaos_plan::bench::Workload;
use chaos_plan::omb;

pub(super) fn work(task: Task) -> Result<(), String> {
    match task {
        Task::Records {
            plan,
            directory,
            group,
        } => {
            let mut plan = chaos_plan::read("the plan", &plan)
                .map_err(|problems| problems.to_string())?
                .plan;
            plan.own_directory = Some(OsString::from_vec(directory).into());
            crate::run::validate_records(&plan, &group)
        }
        Task::OmbWorkload(text) => {
            limited(|| omb::read_workload(&text, &mut Workload::default())).map(drop)
        }
        Task::OmbDriver(text) => {
            limited(|| omb::read_driver(&text, &mut Workload::default())).map(drop)
        }
        Task::Kubeconfig(path) => {
            limited(|| kubernetes::parse_kubeconfig(OsString::from_vec(path).as_ref()))
        }
    }
}
