//! Every kind of series, on a cluster that has no brokers and cannot be removed.

use super::*;
use crate::run::compare::{ComparisonRunner, Manifest};
use crate::run::conductor::tests::{FakeRuntime, PLAN};
use crate::run::{
    BenchRunner, Hunt, MetricsEndpoints, Permissions, Prepared, Site, find_capacity, run_suite,
};
use crate::ui::Style;
use chaos_analysis::bench::{Bench, Goal};
use chaos_analysis::capacity::{Axis, Search};
use chaos_plan::vary;
use chaos_steps::fault::fake::FakeCluster;

const LEFT_BEHIND: &str = "a container is left";

async fn run_command(command: &str, series: &Series<'_>, folder: &Path) -> anyhow::Result<()> {
    let parse = || chaos_plan::read("p.toml", PLAN).unwrap();
    let parsed = parse();
    let site = Site::default();
    let permissions = Permissions::default();
    match command {
        "suite" => {
            run_suite(
                series,
                &RunOptions::new(&parsed, site, permissions, None),
                2,
                folder,
                &mut Vec::new(),
            )
            .await
        }
        "capacity" => {
            let mut search = Search {
                plan: "p".into(),
                raised: Axis::Rate,
                from: 1,
                to: 8,
                precision_percent: 15,
                thresholds: vec![],
                is_unoptimised: false,
                runs: vec![],
            };
            find_capacity(
                series,
                async |_| {
                    Ok(Prepared {
                        checked: parse(),
                        existing: None,
                        permissions,
                    })
                },
                None,
                folder,
                &mut search,
            )
            .await
        }
        "bench" => {
            let mut bench = Bench {
                plan: "p".into(),
                goal: Goal::Run,
                duration: None,
                tunings: vec![],
                topic_properties: vec![],
                leader_acks: vec![],
                has_other_users: false,
                record_limit: None,
                can_overlap: false,
                broker_down: None,
                runs: vec![],
            };
            let metrics = &MetricsEndpoints::default();
            BenchRunner {
                plan: &|_, _| Ok(parse()),
                save: &|_, _| Ok(()),
                site,
                permissions,
                metrics,
                folder,
                series,
            }
            .run(&mut bench)
            .await
        }
        "hunt" => {
            let hunt = Hunt {
                plan: &|_, _| Ok(parse()),
                base: &parsed,
                existing: None,
                save: &|_| Ok(()),
                folder,
                time: None,
                parallel: 1,
                reset: None,
                series,
            };
            hunt.run(&mut chaos_hunt::Search::default()).await
        }
        _ => {
            let variants = &vary::variants("p.toml", PLAN, &[])?;
            let manifest = &Manifest::of(&parsed.plan, &[], 2, None, variants);
            Ok(ComparisonRunner {
                folder,
                manifest,
                variants,
                repeat_unusable: false,
                site,
                permissions,
                series,
            }
            .execute()
            .await?)
        }
    }
}

#[tokio::test]
async fn if_a_run_and_the_teardown_both_fail_every_command_reports_both() {
    // A comparison tries once more on a new cluster.
    for (command, clusters) in [
        ("suite", 1),
        ("capacity", 1),
        ("bench", 1),
        ("hunt", 1),
        ("compare", 2),
    ] {
        let mut cluster = FakeCluster::default();
        cluster.teardown_error = Some(LEFT_BEHIND);
        let runtime = FakeRuntime(Arc::new(cluster), &|| ());
        let (screen, lines) = crate::ui::tests::recorded(Style::Quiet);
        let series = Series {
            runtime: &runtime,
            ..Series::new(screen, &Clock::real(), Stop::without_panic_hook())
        };
        let folder = tempfile::tempdir().unwrap();
        let error = Box::pin(run_command(command, &series, folder.path()))
            .await
            .unwrap_err();
        assert!(
            error
                .to_string()
                .contains("cannot create the plan's topics"),
            "{command}: {error}"
        );
        let calls = |name: &str| {
            runtime
                .0
                .calls()
                .iter()
                .filter(|call| *call == name)
                .count()
        };
        let reported = lines
            .lock()
            .iter()
            .filter(|line| **line == format!("error {LEFT_BEHIND}"))
            .count();
        assert_eq!(
            [calls("start"), calls("teardown"), reported],
            [clusters; 3],
            "{command}"
        );
    }
}
