//! The part of a dry run that shows the existing cluster, each worker's clients and the Kubernetes
//! manifests.

use serde_json::{Value, json};

use chaos_cluster::ClusterError;
use chaos_cluster::existing::Topology;
use chaos_cluster::kubernetes::{self, KubeTarget, brokers};
use chaos_common::digits::grouped;
use chaos_engine::worker::Workers;
use chaos_plan::Scenario;
use chaos_report::text::style::Style;
use chaos_report::text::table::{Table, push_section};

#[derive(Debug, Default)]
pub(super) struct Preview {
    pub(super) topology: Option<Topology>,
    /// The producers, requesters and members of each worker.
    workers: Vec<[u32; 3]>,
    /// The groups that the coordinator runs.
    undivided: Vec<String>,
    manifests: Vec<Value>,
}

impl Preview {
    pub(super) fn of(
        plan: &Scenario,
        workers: Option<&Workers>,
        target: &KubeTarget,
    ) -> Result<Self, ClusterError> {
        let mut preview = Self::default();
        if let Some(pods) = &plan.node_map.pods {
            let namespace = pods.namespace.as_ref().or(target.namespace.as_ref());
            preview.manifests.push(kubernetes::role(
                "chaos-faults",
                namespace.map(String::as_str),
                &brokers::RULES,
            ));
        }
        if let Some(workers) = workers {
            let division = workers.divide(plan)?;
            preview.workers = division.counts();
            preview.undivided = division.undivided;
            preview.manifests.extend(
                workers
                    .job
                    .iter()
                    .flat_map(|job| job.preview(workers.count, plan)),
            );
        }
        Ok(preview)
    }

    pub(super) fn text(&self, style: Style) -> String {
        let mut lines = Vec::new();
        let mut table = Table::new(&["worker", "producers", "requesters", "members"]);
        for (counts, worker) in self.workers.iter().zip(1..) {
            table.row(
                [worker]
                    .into_iter()
                    .chain(*counts)
                    .map(|count| grouped(count.into())),
            );
        }
        let undivided = (!self.undivided.is_empty())
            .then(|| format!("  The coordinator runs {}.", self.undivided.join(", ")));
        let cluster = self
            .topology
            .iter()
            .flat_map(Topology::lines)
            .map(|line| format!("  {line}"))
            .collect();
        push_section(&mut lines, "Existing cluster", cluster, style);
        push_section(
            &mut lines,
            "Workers",
            table.lines(style).into_iter().chain(undivided).collect(),
            style,
        );
        let manifests = self
            .manifests
            .iter()
            .map(|manifest| format!("---\n{manifest:#}"))
            .collect();
        push_section(
            &mut lines,
            "Kubernetes manifests: chaos needs each Role, and creates the rest itself",
            manifests,
            style,
        );
        lines.iter().map(|line| format!("{line}\n")).collect()
    }

    pub(super) fn added_to(&self, mut document: Value) -> Value {
        let worker = |[producers, requesters, members]: &[u32; 3]| {
            json!(
                { "producers": producers, "requesters": requesters, "members": members }
            )
        };
        if let Some(topology) = &self.topology {
            document["existing_cluster"] = json!(topology);
        }
        if !self.workers.is_empty() {
            document["workers"] = self.workers.iter().map(worker).collect();
        }
        if !self.manifests.is_empty() {
            document["manifests"] = self.manifests.clone().into();
        }
        document
    }
}
