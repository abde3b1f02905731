//! Reads new topics back, and finds the settings that the cluster accepted but did not apply.

use std::collections::{BTreeMap, BTreeSet};

use super::prelude::{Attempt, Confirmed};
use chaos_common::ordering::Tree;
use chaos_kafka::admin::{
    Admin, AdminError, ClusterView, ConfigValue, NewTopic, Placement, TopicView,
};
use chaos_model::secret;
use chaos_recording::unapplied::{Found, TopicSetting, Unapplied};

type Difference = (TopicSetting, Found);

/// `view` lists the topics. Of neighbours with the same properties, the first stands for all.
pub async fn unapplied(admin: &Admin, view: &ClusterView, topics: &[NewTopic]) -> Vec<Unapplied> {
    let listed = BTreeMap::of(view.topics.iter().map(|topic| (&topic.name, topic)));
    let mut all: Vec<Unapplied> = Vec::new();
    for alike in topics.chunk_by(|topic, next| topic.config == next.config) {
        let NewTopic { name, config, .. } = &alike[0];
        let mut of_properties = Vec::new();
        if !config.is_empty() {
            let names = Vec::from_iter(config.keys().map(String::as_str));
            of_properties =
                property_differences(config, &admin.topic_configs(name, Some(&names)).await);
        }
        for topic in alike {
            let of_replicas =
                placement_differences(&topic.placement, listed.get(&topic.name).copied());
            for (planned, found) in of_replicas.into_iter().chain(of_properties.iter().cloned()) {
                match all
                    .iter_mut()
                    .find(|known| known.planned == planned && known.found == found)
                {
                    Some(known) => known.topics.push(topic.name.clone()),
                    None => all.push(Unapplied {
                        topics: vec![topic.name.clone()],
                        planned,
                        found,
                    }),
                }
            }
        }
    }
    all
}

impl Attempt {
    /// Adds what the cluster did not apply to the confirmation of a new topic. That is no failure,
    /// since a later step may have changed it.
    pub(super) async fn with_unapplied(&self, confirmed: Confirmed, topic: &NewTopic) -> Confirmed {
        let (at, mut details) = confirmed?;
        let admin = &self.injector.admin;
        let view = admin
            .metadata(Some(std::slice::from_ref(&topic.name)))
            .await
            .unwrap_or_default();
        for setting in unapplied(admin, &view, std::slice::from_ref(topic)).await {
            details += &format!("; {}", setting.summary());
        }
        Ok((at, details))
    }
}

fn placement_differences(planned: &Placement, topic: Option<&TopicView>) -> Vec<Difference> {
    let (partitions, factor) = planned.counts();
    let rows = Vec::from_iter(
        topic
            .iter()
            .flat_map(|topic| &topic.partitions)
            .map(|partition| partition.replicas.clone()),
    );
    let replicas = match planned {
        Placement::Assigned(assignment) => TopicSetting::Assignment(assignment.clone()),
        Placement::Counted { .. } | Placement::Preferred(_) => TopicSetting::Replication(factor),
    };
    let mut differences = Vec::new();
    if !rows.is_empty() && rows.len() != partitions as usize {
        differences.push((
            TopicSetting::Partitions(partitions),
            Found::Other(TopicSetting::Partitions(rows.len() as u32)),
        ));
    }
    if rows.is_empty() || rows.iter().any(Vec::is_empty) {
        differences.push((replicas, Found::Unknown("it lists no replicas".to_owned())));
    } else if let Placement::Assigned(assignment) = planned {
        if assignment
            .iter()
            .zip(&rows)
            .any(|(planned, actual)| planned != actual)
        {
            differences.push((replicas, Found::Other(TopicSetting::Assignment(rows))));
        }
    } else if let Some(row) = rows.iter().find(|row| row.len() != usize::from(factor)) {
        differences.push((
            replicas,
            Found::Other(TopicSetting::Replication(row.len() as u16)),
        ));
    }
    differences
}

fn property_differences(
    planned: &BTreeMap<String, String>,
    reported: &Result<BTreeMap<String, ConfigValue>, AdminError>,
) -> Vec<Difference> {
    let mut differences = Vec::new();
    // A broker hides the values of secrets, and no result may have them.
    for (name, value) in planned.iter().filter(|(name, _)| !secret::is_secret(name)) {
        let setting = |value: &str| TopicSetting::Property {
            name: name.clone(),
            value: value.to_owned(),
        };
        let found = match reported.as_ref().map(|reported| reported.get(name)) {
            Err(error) if error.is_authorization() => {
                Found::Unknown("an ACL is missing: DescribeConfigs on the topic".to_owned())
            }
            Err(error) => Found::Unknown(error.to_string()),
            Ok(Some(ConfigValue {
                value: Some(actual),
                ..
            })) if is_same(value, actual) => continue,
            Ok(Some(ConfigValue {
                value: Some(actual),
                ..
            })) => Found::Other(setting(actual)),
            Ok(Some(ConfigValue {
                value: None,
                is_own: true,
            })) => continue,
            Ok(_) => Found::Absent,
        };
        differences.push((setting(value), found));
    }
    differences
}

/// Kafka reports a value as it has parsed it, such as `1.0` for `1`, or a list without its spaces.
fn is_same(planned: &str, actual: &str) -> bool {
    let planned = planned.trim();
    let actual = actual.trim();
    if let (Ok(planned), Ok(actual)) = (planned.parse::<i64>(), actual.parse::<i64>()) {
        return planned == actual;
    }
    if let (Ok(planned), Ok(actual)) = (planned.parse::<f64>(), actual.parse::<f64>()) {
        return planned.total_cmp(&actual).is_eq();
    }
    let items =
        |list: &str| BTreeSet::of(list.split(',').map(|item| item.trim().to_ascii_lowercase()));
    items(planned) == items(actual)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::BrokerId;
    use chaos_kafka::admin::{ErrorCode, PartitionView};

    fn rows(rows: &[&[i32]]) -> Vec<Vec<BrokerId>> {
        rows.iter()
            .map(|row| row.iter().copied().map(BrokerId).collect())
            .collect()
    }

    #[test]
    fn only_the_parts_of_a_placement_that_the_plan_states_must_match() {
        use TopicSetting::{Assignment, Partitions, Replication};
        let topic = TopicView::orders(vec![
            PartitionView::sample(0, None, &[1, 2], &[1]),
            PartitionView::sample(1, None, &[2, 1], &[2]),
        ]);
        let actual = rows(&[&[1, 2], &[2, 1]]);
        let swapped = rows(&[&[2, 1], &[1, 2]]);
        let counted = |partitions, replication_factor| Placement::Counted {
            partitions,
            replication_factor,
        };
        for (planned, expected) in [
            (counted(2, 2), None),
            (counted(2, 1), Some((Replication(1), Replication(2)))),
            (counted(1, 2), Some((Partitions(1), Partitions(2)))),
            (Placement::Assigned(actual.clone()), None),
            (Placement::Preferred(swapped.clone()), None),
            (
                Placement::Assigned(swapped.clone()),
                Some((Assignment(swapped), Assignment(actual))),
            ),
        ] {
            let expected =
                Vec::from_iter(expected.map(|(planned, actual)| (planned, Found::Other(actual))));
            assert_eq!(placement_differences(&planned, Some(&topic)), expected);
        }
        let hidden = TopicView::orders(vec![PartitionView::sample(0, None, &[], &[])]);
        assert!(matches!(
            placement_differences(&counted(1, 3), Some(&hidden))[..],
            [(Replication(3), Found::Unknown(_))]
        ));
    }

    #[test]
    fn a_property_is_applied_ignored_or_unknown() {
        let found = |name: &str, planned: &str, actual: Result<Option<&str>, AdminError>| {
            let entry = |value: &str| {
                (
                    name.to_owned(),
                    ConfigValue {
                        value: Some(value.to_owned()),
                        is_own: false,
                    },
                )
            };
            let reported = actual.map(|actual| BTreeMap::of(actual.map(entry)));
            property_differences(&[(name.to_owned(), planned.to_owned())].into(), &reported)
                .pop()
                .map(|(_, found)| found)
        };
        for (planned, actual) in [
            ("1", "1.0"),
            (" 05", "5"),
            ("TRUE", "true"),
            ("delete, compact", "compact,delete"),
            ("", ""),
        ] {
            assert_eq!(found("p", planned, Ok(Some(actual))), None, "{planned}");
        }
        for (planned, actual) in [
            ("1", "2"),
            ("9223372036854775806", "9223372036854775807"),
            ("compact", "compact,delete"),
        ] {
            let actual_setting = TopicSetting::Property {
                name: "p".to_owned(),
                value: actual.to_owned(),
            };
            assert_eq!(
                found("p", planned, Ok(Some(actual))),
                Some(Found::Other(actual_setting))
            );
        }
        assert_eq!(found("p", "1", Ok(None)), Some(Found::Absent));
        assert_eq!(found("store.password", "made-up", Ok(None)), None);
        let denied = AdminError::Refused {
            asked: "DescribeConfigs",
            code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            message: None,
        };
        assert!(matches!(
            found("p", "1", Err(denied)),
            Some(Found::Unknown(_))
        ));
    }
}
