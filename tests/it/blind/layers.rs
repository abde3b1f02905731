//! Checks that the analysis finds the blocked layer without knowing which fault was injected.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;

use chaos_analysis::Analysis;
use chaos_analysis::layers::results::Bottleneck;
use chaos_common::ids::StepNumber;
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::event_reader::EventReader;
use chaos_recording::layer_events::Layer;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BlockedLayer {
    /// Two of three controllers are paused.
    Quorum,
    /// A broker's packets to the controller are dropped.
    BrokerLink(i32),
    /// Clients refresh metadata only every 600 s.
    ClientCache,
    /// Clients cannot reach the broker that becomes the leader.
    ClientLink(i32),
    Nothing,
}

/// Actions of the steps that block a layer.
const BLOCKING_ACTIONS: [&str; 2] = ["pause", "link"];

/// The layers that delayed the change, found from the run's events without the blocking steps and
/// the plan.
fn read(folder: &Path) -> Vec<Bottleneck> {
    let events: Vec<TimedEvent> = EventReader::open(folder)
        .unwrap()
        .map(Result::unwrap)
        .collect();
    let hidden: BTreeSet<StepNumber> = events
        .iter()
        .filter_map(|stamped| match &stamped.event {
            Event::StepRequested { step, action, .. }
                if BLOCKING_ACTIONS.contains(&action.as_str()) =>
            {
                Some(*step)
            }
            _ => None,
        })
        .collect();
    let mut analysis = Analysis::new();
    for stamped in events
        .into_iter()
        .filter_map(|stamped| blinded(stamped, &hidden))
    {
        analysis.fold(&stamped);
    }
    analysis
        .finish()
        .layers
        .into_iter()
        .filter_map(|finding| finding.bottleneck)
        .collect()
}

/// The event as the analysis may see it, or `None` if it is hidden.
fn blinded(mut stamped: TimedEvent, hidden: &BTreeSet<StepNumber>) -> Option<TimedEvent> {
    match &mut stamped.event {
        Event::StepRequested { step, .. }
        | Event::StepAcknowledged { step }
        | Event::StepObserved { step, .. }
        | Event::StepFinished { step, .. }
            if hidden.contains(step) =>
        {
            return None;
        }
        Event::RunStarted(run) => {
            run.plan_text.clear();
            run.warnings.clear();
        }
        _ => {}
    }
    Some(stamped)
}

/// The analysis must name the layer and node that the round blocked, and no other delay, however
/// short.
fn assert_diagnosed(folder: &Path, blocked: BlockedLayer) {
    let held = read(folder);
    let expected = match blocked {
        BlockedLayer::Quorum => vec![(Layer::Committed, None)],
        BlockedLayer::BrokerLink(node) => vec![(Layer::Fetched, Some(node))],
        BlockedLayer::ClientCache => vec![(Layer::ClientCache, None)],
        BlockedLayer::ClientLink(node) => vec![(Layer::Route, Some(node))],
        BlockedLayer::Nothing => vec![],
    };
    assert_eq!(
        held.iter()
            .map(|held| (held.layer, held.node))
            .collect::<Vec<_>>(),
        expected,
        "{blocked:?}: {held:#?}"
    );
}

#[test]
fn the_blocked_layer_of_each_recorded_round_is_named() {
    for (name, blocked) in [
        ("quorum", BlockedLayer::Quorum),
        ("broker-link", BlockedLayer::BrokerLink(2)),
        ("client-cache", BlockedLayer::ClientCache),
        ("client-link", BlockedLayer::ClientLink(3)),
        ("nothing", BlockedLayer::Nothing),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let recorded = File::open(format!(
            "{}/tests/data/blind/{name}.jsonl.gz",
            env!("CARGO_MANIFEST_DIR")
        ))
        .unwrap();
        std::io::copy(
            &mut flate2::read::GzDecoder::new(recorded),
            &mut File::create(folder.path().join("facts.jsonl")).unwrap(),
        )
        .unwrap();
        assert_diagnosed(folder.path(), blocked);
    }
}
