//! Refuses a change of a broker's thread pool that Kafka would not let the run undo.
//!
//! Kafka lets a pool shrink to half its size, rounded down, and grow to twice its size. So 3
//! threads can become 1, but 1 cannot become 3.

use std::collections::BTreeMap;

use crate::ClusterError;
use chaos_common::ids::BrokerId;
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{Admin, BrokerView, ConfigResource};
use chaos_model::PropertyChange;

fn is_pool(name: &str) -> bool {
    name.contains(".threads") || name.ends_with(".fetchers")
}

/// `changes` are in the order of their steps. They are undone in reverse order.
pub(super) async fn check(
    admin: &Admin,
    brokers: &[BrokerView],
    changes: &[(Vec<BrokerId>, PropertyChange)],
) -> Result<(), ClusterError> {
    for broker in brokers {
        let changes = Vec::from_iter(
            changes
                .iter()
                .filter(|(brokers, _)| brokers.contains(&broker.id))
                .map(|(_, change)| change),
        );
        let names = changes
            .iter()
            .flat_map(|change| change.set.keys().chain(&change.unset))
            .map(String::as_str);
        let names = Vec::from_iter(names.filter(|name| is_pool(name)));
        if names.is_empty() {
            continue;
        }
        let reported = admin
            .configs_of(
                &broker.listener,
                &ConfigResource::Broker(broker.id),
                Some(&names),
            )
            .await;
        let reported = reported.map_err(|error| {
            ClusterError::unusable(format!(
                "cannot read the properties of broker {}: {error}",
                broker.id
            ))
        })?;
        let sizes = reported
            .into_iter()
            .filter_map(|(name, found)| Some((name, (found.value?.parse().ok()?, found.is_own))));
        check_sizes(sizes.collect_tree(), &changes)
            .map_err(|why| ClusterError::unusable(format!("on broker {}, {why}", broker.id)))?;
    }
    Ok(())
}

/// `pools` has the size of each pool, and whether the broker has its own value for it.
fn check_sizes(
    pools: BTreeMap<String, (u32, bool)>,
    changes: &[&PropertyChange],
) -> Result<(), String> {
    for (name, (initial, is_own)) in pools {
        let mut size = initial;
        for change in changes {
            // Without the broker's own value, the size can be anything that Kafka accepts.
            let unset =
                change
                    .unset
                    .contains(&name)
                    .then_some(if is_own { size / 2 } else { initial });
            let Some(next) = change
                .set
                .get(&name)
                .and_then(|value| value.trim().parse().ok())
                .or(unset)
            else {
                continue;
            };
            if next < size.div_ceil(2) {
                let least = size.div_ceil(2);
                return Err(format!(
                    "`{name}` could not be restored to {size}, because Kafka at most doubles \
                         it\n  set it to at least {least}"
                ));
            }
            size = next;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_must_be_able_to_grow_back() {
        const NAME: &str = "num.network.threads";
        let change = |size: &Option<u32>| PropertyChange {
            set: size
                .iter()
                .map(|size| (NAME.to_owned(), size.to_string()))
                .collect(),
            unset: size
                .is_none()
                .then(|| NAME.to_owned())
                .into_iter()
                .collect(),
        };
        for (pool, sizes, is_restorable) in [
            ((3, false), &[Some(1)][..], false),
            ((3, false), &[Some(2), Some(1)], true),
            ((8, false), &[Some(4), Some(2)], true),
            ((8, false), &[Some(5), Some(2)], false),
            ((3, false), &[Some(6), None], true),
            ((7, true), &[None], false),
        ] {
            let changes = Vec::from_iter(sizes.iter().map(change));
            let checked = check_sizes([(NAME.to_owned(), pool)].into(), &Vec::from_iter(&changes));
            assert_eq!(checked.is_ok(), is_restorable, "{pool:?} to {sizes:?}");
        }
    }
}
