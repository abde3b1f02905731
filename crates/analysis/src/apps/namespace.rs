//! What an application has used of an existing cluster, and what it has lacked there.

use super::model::App;
use crate::Analysis;
use chaos_common::ids::TopicName;

fn existing_topic_hint(name: &str) -> String {
    format!("add `existing-topics = [{name:?}]` to its [[apps]] to read the cluster's")
}

impl Analysis {
    /// The name by which an application knows a topic that it did not find, and what to do.
    /// `creation` says how to create one.
    pub(crate) fn missing_topic<'a>(
        &self,
        topic: &'a TopicName,
        creation: &str,
    ) -> (&'a str, String) {
        match self
            .settings
            .existing()
            .and_then(|cluster| topic.as_str().strip_prefix(&cluster.prefix))
        {
            Some(name) => (
                name,
                format!(
                    "create it for the run with {creation}, or {}",
                    existing_topic_hint(name)
                ),
            ),
            None => (topic.as_str(), format!("create it with {creation}")),
        }
    }

    pub(super) fn namespace_warnings(&self, app @ App { name, .. }: &App) -> Vec<String> {
        let mut warnings = Vec::new();
        let Some(plan) = self
            .settings
            .plan
            .as_ref()
            .filter(|plan| plan.existing.is_some())
        else {
            return warnings;
        };
        let prefix = plan.prefix();

        if app.counts.connections == 0 && app.has_crashed() {
            warnings.push(format!(
                "`{name}` never connected to its proxy; it must use KAFKA_BOOTSTRAP_SERVERS or \
                 {{bootstrap}}"
            ));
        }

        // Brokers can create such a topic when it is requested, and the application then gets no
        // error.
        if !app.counts.requests.contains_key("CreateTopics") {
            let is_written = |topic| {
                plan.producers
                    .iter()
                    .any(|group| group.topics.contains(topic))
            };
            let inputs = app.inputs.iter().filter(|topic| !is_written(topic));
            for topic in inputs
                .filter_map(|topic| topic.as_str().strip_prefix(&prefix))
                .filter(|topic| !plan.has_own_topic(topic))
            {
                warnings.push(format!(
                    "`{name}` read {topic:?}, which is the run's own and began empty; {}",
                    existing_topic_hint(topic)
                ));
            }
        }

        // Up to 1.2.0, only a hunt confined its application, so stored runs can have other topics
        // and groups.
        for topic in app.topics.iter().filter(|topic| {
            !topic.as_str().starts_with(&prefix) && !plan.existing_topics.contains(*topic)
        }) {
            warnings.push(format!(
                "`{name}` used the topic {:?}, which is not the run's and was not restored",
                topic.as_str()
            ));
        }
        let group = app
            .work
            .as_ref()
            .and_then(|work| work.group.as_ref()?.id.as_ref());
        if let Some(group) = group.filter(|group| !group.starts_with(&prefix)) {
            warnings.push(format!(
                "`{name}` used the group {group:?}, which is not the run's and was not restored"
            ));
        }
        warnings
    }
}
