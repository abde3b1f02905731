//! `[[consumers]]`.

use crate::grammar::problem::Problem;
use crate::grammar::raw::Fields;
use crate::ids::TopicName;
use crate::model::ConsumerGroup;

use super::group_names::GroupNames;
use crate::step::scene::Scene;

pub(super) fn read(sections: &[Fields<'_>], names: &mut GroupNames, scene: &Scene<'_>) -> Vec<ConsumerGroup> {
    let group = |fields: &Fields<'_>| ConsumerGroup { name: names.read(fields, scene), topics: topics(fields, scene) };
    sections.iter().map(group).collect()
}

pub(super) fn topics(fields: &Fields<'_>, scene: &Scene<'_>) -> Vec<TopicName> {
    let names = fields.texts("topics").unwrap_or_default();
    if names.is_empty() && fields.is_list("topics") {
        let problem = Problem::error(fields.span_of("topics"), "`topics` must not be empty");
        scene.report(problem.hint("list at least one topic, such as `topics = [\"orders\"]`"));
    }
    names.iter().flat_map(|name| scene.topics_named(name)).map(|name| TopicName::from(name.as_str())).collect()
}
