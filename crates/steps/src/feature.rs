//! `feature`: finalizes a feature level with UpdateFeatures, as `kafka-features.sh` does after an
//! upgrade.

use super::prelude::*;
use chaos_kafka::admin::{Features, METADATA_VERSION};

const LEVEL: Kind = Kind::Integer {
    min: 0,
    max: i16::MAX as u64,
};
static KEYS: Table = arguments(
    "`feature`",
    "feature",
    "Finalizes the level of a feature. This is not undone.",
    &[
        key(
            "name",
            NAME,
            Default(METADATA_VERSION),
            "name = \"group.version\"",
            "Feature name.",
        ),
        key(
            "level",
            LEVEL,
            Optional,
            "level = 25",
            "New level. Default: the highest that all running nodes support.",
        ),
    ],
    &[],
);
pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::AdminChange,
    Footprint::OWN,
    read,
    "feature = { name = \"metadata.version\" }",
);

/// A node that has just started may not respond yet.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let level = arguments
        .integer("level")
        .and_then(|level| i16::try_from(level).ok());
    let name = words::name(&arguments.text("name")?, "name", plan_state.problems)?;
    let to = level.map_or("to the highest level".to_owned(), |level| {
        format!("to level {level}")
    });
    let call = Call::new(perform, (name.to_owned(), level));
    Some(
        Operation::admin(KIND.kind(), name, format!(" {to}"), call)
            .details(to)
            .needs(Capability::Features),
    )
}

async fn perform(step: Attempt, (name, level): (String, Option<i16>)) -> Confirmed {
    step.request();
    let query = || features_of_running_nodes(&step.poller).map(PollResult::from);
    let (_, nodes) = step
        .poller
        .until(RETRY_BACKOFF, RETRY_TIMEOUT, query)
        .await
        .map_err(Outcome::Failed)?;
    let (from, to) = change(&name, level, &nodes)?;
    step.inject(
        step.injector
            .admin
            .update_feature(&name, to, to < from)
            .err_into(),
    )
    .await?;
    let check = async |nodes: Vec<(BrokerId, Features)>| match nodes
        .iter()
        .find(|(_, features)| features.level(&name) != to)
    {
        Some((node, features)) => PollResult::NotYet(format!(
            "node {node} reports level {}",
            features.level(&name)
        )),
        None => PollResult::Met(format!(
            "{name} changed from {from} to {to} on all {} running nodes",
            nodes.len()
        )),
    };
    step.confirm(|| PollResult::after(features_of_running_nodes(&step.poller), check))
        .await
}

/// The features of every running node; never empty.
async fn features_of_running_nodes(poller: &Poller) -> Result<Vec<(BrokerId, Features)>, String> {
    let mut nodes = Vec::new();
    for node in crate::fault::running(&*poller.cluster)
        .await
        .map_err(|error| error.to_string())?
    {
        nodes.push((node.id, poller.features_of(node.id).await?));
    }
    if nodes.is_empty() {
        Err("no node is running".to_owned())
    } else {
        Ok(nodes)
    }
}

/// The current level and the new one.
fn change(
    name: &str,
    level: Option<i16>,
    nodes: &[(BrokerId, Features)],
) -> Result<(i16, i16), Outcome> {
    let highest =
        |(node, features): &(BrokerId, Features)| (features.supported.get(name).copied(), *node);
    let (highest, oldest) = nodes
        .iter()
        .map(highest)
        .min()
        .unwrap_or((None, BrokerId(0)));
    let highest = highest.ok_or_else(|| {
        Outcome::Failed(format!("node {oldest} does not support the feature {name}"))
    })?;
    let from = nodes
        .iter()
        .map(|(_, features)| features.level(name))
        .max()
        .unwrap_or(0);
    match level.unwrap_or(highest) {
        to if to > highest => Err(Outcome::Failed(format!(
            "node {oldest} supports {name} only up to level {highest}"
        ))),
        to if to == from && level.is_none() => Err(Outcome::NoOp(format!(
            "{name} is already at level {to}, the highest that node {oldest} supports"
        ))),
        to if to == from => Err(Outcome::NoOp(format!("{name} is already at level {to}"))),
        to => Ok((from, to)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_node_limits_the_level() {
        let node = |id, highest| {
            (
                BrokerId(id),
                Features {
                    supported: [("f".into(), highest)].into(),
                    finalized: [("f".into(), 21)].into(),
                },
            )
        };
        let upgraded = [node(1, 30), node(2, 30)];
        let mixed = [node(1, 30), node(2, 21)];
        assert_eq!(change("f", None, &upgraded), Ok((21, 30)));
        assert_eq!(change("f", Some(20), &mixed), Ok((21, 20)));
        assert_eq!(
            change("f", None, &mixed),
            Err(Outcome::NoOp(
                "f is already at level 21, the highest that node 2 supports".into()
            ))
        );
        assert_eq!(
            change("f", Some(25), &mixed),
            Err(Outcome::Failed(
                "node 2 supports f only up to level 21".into()
            ))
        );
        assert_eq!(
            change("g", None, &upgraded),
            Err(Outcome::Failed(
                "node 1 does not support the feature g".into()
            ))
        );
    }
}
