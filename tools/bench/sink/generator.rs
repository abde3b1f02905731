//! The generator as `chaos run` starts it: the native engine with the audit's ledger, and a thread
//! that stores and analyses its events.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use chaos_audit::Ledger;
use chaos_audit::ledger::RECORDS_MAX;
use chaos_common::clock::Clock;
use chaos_common::ids::BrokerId;
use chaos_engine::generator::Generator;
use chaos_engine::native::NativeEngine;
use chaos_engine::{Engine, EngineContext, consumers};
use chaos_kafka::net::security::Security;
use chaos_model::{ConsumerSpec, ProducerSpec};
use chaos_recording::channel::{self, EventSource};
use chaos_recording::event::{Event, Totals};
use chaos_recording::folder::RunFolder;
use chaos_report::results::Results;

use super::{CLIENT_CORE, Case, CaseArgs, RAMP, RECORD_BYTES, TOPIC, orders, tls};
use crate::measured::{Measurement, own_cpu_seconds};
use crate::native::bootstrap;
use crate::plan_run::{FinishedRun, program};
use crate::subject::{Subject, command_on};

const DRAIN: Duration = Duration::from_secs(10);

pub(crate) fn run(args: &CaseArgs) -> anyhow::Result<Measurement> {
    tokio::runtime::Runtime::new()?.block_on(measure(args))
}

/// Only a run replays a file, so this is `chaos run` itself.
pub(super) async fn run_with_file(args: &CaseArgs) -> anyhow::Result<Measurement> {
    let file = toml::Value::from(args.files.join(orders::FILE).display().to_string());
    let plan = format!(
        "name = 'bench'\nphases = {{ warmup = '0s', steady = '{}s', recovery = '0s' }}\naudit = \
         {{ read = 'none' }}\n[[producers]]\nname = 'chaos'\nexisting-topics = ['{TOPIC}']\nrate \
         = 'max'\nrecord = {{ file = {file} }}\n[producers.config]\n{}",
        args.seconds,
        config_of(args)
    );
    let command = command_on(Some(CLIENT_CORE), program(None)?).into_std();
    // The sink stores nothing, and reports no free disk space.
    let flags = [
        "--bootstrap",
        &args.bootstrap,
        "--allow-writes",
        "--no-disk-estimate",
    ];
    let run = FinishedRun::run(command, &plan, &flags).await?;
    let test = &run.json["load_test"];
    let seconds = args.seconds as f64;
    Ok(Measurement {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        records: (seconds
            * test["written_per_second"]
                .as_f64()
                .context("run.json has no rate")?) as u64,
        failed: test["unacknowledged"]
            .as_u64()
            .context("run.json has no count of failures")?,
        seconds,
        cpu_seconds: run.json["generator"]["baseline_cpu_percent"]
            .as_f64()
            .map(|percent| seconds * percent / 100.0),
        ..Measurement::default()
    })
}

/// The lines of the producers' `config` table.
fn config_of(args: &CaseArgs) -> String {
    let properties = args.case.properties(Subject::Native, &args.files);
    properties
        .iter()
        .filter_map(|property| property.split_once('='))
        .map(|(name, value)| format!("'{name}' = '{value}'\n"))
        .collect()
}

fn group_of(args: &CaseArgs) -> anyhow::Result<ProducerSpec> {
    anyhow::ensure!(
        args.case.codec().is_none(),
        "only `bench sink` sends the JSON records"
    );
    let load = match args.case {
        Case::Many => format!(
            "count = {}\nrate = '1/s'\nramp = '{}s'",
            Case::MANY_PRODUCERS,
            RAMP.as_secs()
        ),
        _ => "rate = 'max'".to_owned(),
    };
    let keys = args
        .case
        .keys()
        .map(|keys| format!(", keys = {keys}"))
        .unwrap_or_default();
    let config = config_of(args);
    let text = format!(
        "name = 'bench'\ntopic = [{{ name = '{TOPIC}', partitions = 6, replication = 1 \
         }}]\n[[producers]]\nname = 'chaos'\ntopics = ['{TOPIC}']\n{load}\nrecord = {{ size = \
         '{RECORD_BYTES} B'{keys} }}\n[producers.config]\n{config}"
    );
    let checked = chaos_plan::read("bench", &text)
        .map_err(|problems| anyhow!("{}", problems.render(false)))?;
    checked
        .plan
        .producers
        .into_iter()
        .next()
        .context("the plan has no producers")
}

/// Records in flight at the end are not counted, and neither is the drain's time.
async fn measure(args: &CaseArgs) -> anyhow::Result<Measurement> {
    let case = args.case;
    let duration = Duration::from_secs(args.seconds);
    let clock = Clock::real();
    let load_start = clock.now();
    let steady = load_start + case.warm_up();
    let (events, source) = channel::channel(steady, 0, channel::CAPACITY);
    let measured_seconds = 0..duration.as_secs().cast_signed();
    let recording = std::thread::spawn(move || record(source, measured_seconds));
    let context = EngineContext {
        clock: clock.clone(),
        bootstrap: bootstrap(&args.bootstrap)?,
        security: if case == Case::Tls {
            tls::security(&args.files)?
        } else {
            Security::plaintext()
        },
        load_start,
        steady,
        seed: 1,
        events,
        ledger: Arc::new(Ledger::new(RECORDS_MAX)),
        worker: 0,
        generator: Arc::new(Generator::new()),
        share: Default::default(),
        contents: Default::default(),
        is_load_test: false,
    };
    let handle = if case.reads() {
        let brokers = Vec::from_iter((0..).map(BrokerId).zip(context.bootstrap.clone()));
        consumers::start(
            &[ConsumerSpec::new("chaos".to_owned(), vec![TOPIC.into()])],
            &brokers,
            &context,
        )?
    } else {
        NativeEngine.start(&group_of(args)?, &context).await?
    };
    tokio::time::sleep_until(clock.instant_of(steady)).await;
    let cpu_before = own_cpu_seconds();
    tokio::time::sleep_until(clock.instant_of(steady + duration)).await;
    let cpu_seconds = own_cpu_seconds() - cpu_before;
    handle
        .finish(if case.reads() { Duration::ZERO } else { DRAIN })
        .await;
    drop(context);
    let totals = tokio::task::spawn_blocking(|| recording.join())
        .await?
        .map_err(|_| anyhow!("the recording thread panicked"))??;
    Ok(Measurement {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        records: totals.ok,
        failed: totals.failed + totals.indeterminate,
        seconds: duration.as_secs_f64(),
        cpu_seconds: Some(cpu_seconds),
        ..Measurement::default()
    })
}

/// Stores and analyses all events, and returns the sum of these seconds.
fn record(mut source: EventSource, seconds: std::ops::Range<i64>) -> anyhow::Result<Totals> {
    let folder = tempfile::tempdir()?;
    let mut results = Results::create(RunFolder::exactly(folder.path())?)?;
    let mut totals = Totals::default();
    tokio::runtime::Builder::new_current_thread()
        .build()?
        .block_on(async {
            while let Some(event) = source.next().await {
                results.write(&event)?;
                match &event.event {
                    Event::Second(second) if seconds.contains(&second.second) => {
                        totals.add(&second.counts);
                    }
                    Event::ConsumerSecond(second) if seconds.contains(&second.second) => {
                        totals.ok += second.records;
                        totals.failed += second.undated + second.errors.values().sum::<u64>();
                    }
                    Event::EventsLost { count } => anyhow::bail!("{count} events were dropped"),
                    _ => {}
                }
            }
            Ok(totals)
        })
}

#[tokio::test]
async fn the_engine_writes_to_the_sink_and_reads_from_it() {
    let files = tempfile::tempdir().unwrap();
    let args = |case| CaseArgs {
        bootstrap: super::server::start(case, files.path()).unwrap(),
        case,
        files: files.path().into(),
        seconds: 2,
    };
    assert_eq!(
        group_of(&args(Case::Many)).unwrap().count,
        Case::MANY_PRODUCERS
    );
    for case in [
        Case::Small,
        Case::Keyed,
        Case::Tls,
        Case::Read,
        Case::ReadLz4,
    ] {
        let measured = measure(&args(case)).await.unwrap();
        assert!(
            measured.records > 0 && measured.failed == 0,
            "{case:?}: {measured:?}"
        );
    }
}
