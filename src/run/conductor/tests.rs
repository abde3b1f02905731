//! The order of start, log collection and teardown on each exit path, on a fake runtime.

use super::*;
use crate::ui::Style;
use chaos_cluster::runtime::{Capability, Operation};
use chaos_model::ClusterConfig;
use chaos_steps::fault::fake::FakeCluster;

pub(crate) const PLAN: &str = "name = 'p'\nabout = 'x'\n[cluster]\nnodes = 1\n[[topic]]\nname = \
                               't'\npartitions = 1\nreplication = 1\n[[producers]]\nname = \
                               'g'\ntopics = ['t']\nrate = '1/s'\n";

pub(crate) struct FakeRuntime<'a>(
    pub(crate) Arc<FakeCluster>,
    pub(crate) &'a (dyn Fn() + Sync),
);

impl Runtime for FakeRuntime<'_> {
    fn supports(&self, _: &ClusterConfig, capability: Capability) -> bool {
        self.0.supports(capability)
    }
    fn start(
        &self,
        _: &ClusterConfig,
        _: &RunId,
        _: &UpOptions,
    ) -> Operation<'_, Arc<dyn Deployment>> {
        self.1();
        self.0.record("start", Arc::clone(&self.0) as _)
    }
    fn attach(
        &self,
        _: &ClusterConfig,
        _: &UpOptions,
    ) -> Operation<'_, Option<Arc<dyn Deployment>>> {
        self.0.record("attach", None)
    }
}

#[tokio::test]
async fn a_run_starts_only_what_is_supported_and_tears_down_only_what_it_started() {
    const PAUSE: &str = "[[step]]\nat = '0s'\npause = { broker = 1 }";
    let signal = || StopCause::Signal("SIGINT");
    let panic = || StopCause::Panic("a bug".into());
    // The cluster has no brokers, so a run that is not stopped fails to create its topics.
    for (more, is_lent, stops, calls, end) in [
        (
            "",
            false,
            vec![],
            "attach start logs teardown",
            "cannot create the plan's topics",
        ),
        ("", false, vec![signal()], "attach start teardown", "SIGINT"),
        (
            "",
            false,
            vec![panic()],
            "attach start logs teardown",
            "a bug",
        ),
        (
            "",
            false,
            vec![panic(), signal()],
            "attach start teardown",
            "a bug",
        ),
        (
            "",
            true,
            vec![],
            "reset logs",
            "cannot create the plan's topics",
        ),
        (PAUSE, false, vec![], "", "needs to pause nodes"),
        (PAUSE, true, vec![], "", "needs to pause nodes"),
        (
            "engine = 'java'",
            false,
            vec![],
            "",
            "needs to run clients in containers",
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let clock = Clock::real();
        let stop = Stop::without_panic_hook();
        let parsed = chaos_plan::read("p.toml", &[PLAN, more].concat()).unwrap();
        let out = Some(folder.path().join("run"));
        let options = RunOptions {
            reuse: true,
            ..RunOptions::new(&parsed, Default::default(), Default::default(), out)
        };
        let runtime = FakeRuntime(Arc::default(), &|| {
            for cause in &stops {
                stop.request(cause.clone());
            }
        });
        let source = if is_lent {
            ClusterSource::Lent(Arc::clone(&runtime.0) as _)
        } else {
            ClusterSource::Runtime(&runtime)
        };
        let outcome = run_on(
            source,
            RunId::fresh(&clock),
            &options,
            &Screen::new(Style::Quiet, false, clock.clone()),
            &clock,
            &stop,
        )
        .await;
        assert_eq!(
            outcome.as_ref().is_err_and(RunError::is_request_fault),
            calls.is_empty(),
            "{outcome:?}"
        );
        let outcome = outcome.map_or_else(
            |error| error.to_string(),
            |ended| ended.interrupted.unwrap().to_owned(),
        );
        assert!(outcome.contains(end), "{outcome}");
        assert_eq!(runtime.0.calls().join(" "), calls, "{outcome}");
    }
}
