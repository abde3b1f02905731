//! Checks `[[requesters]]`: clients that send only Metadata requests.

use chaos_common::ids::TopicName;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::{Fields, TextsOrText};
use chaos_model::units::Rate;
use chaos_model::{RequesterGroup, TopicList};

use super::group_names::GroupNames;
use super::producers;
use chaos_steps::plan_state::PlanState;

pub(super) fn read(
    sections: &[Fields<'_>],
    names: &mut GroupNames,
    plan_state: &PlanState<'_>,
) -> Vec<RequesterGroup> {
    let group = |fields: &Fields<'_>| RequesterGroup {
        name: names.read(fields, plan_state),
        count: fields
            .integer("count")
            .and_then(|count| u32::try_from(count).ok())
            .unwrap_or(1),
        rate_per_second: rate(fields, plan_state),
        list: list(fields, plan_state),
        active: producers::active(fields, plan_state),
    };
    sections.iter().map(group).collect()
}

/// Each requester's requests per second.
fn rate(fields: &Fields<'_>, plan_state: &PlanState<'_>) -> f64 {
    // The plan is rejected, but its other problems are still collected.
    const AFTER_ERROR: f64 = 1.0;
    match fields.rate("rate").map(|rate| (rate.value, rate.span)) {
        Some((Rate::PerSecond(rate), _)) => rate,
        Some((Rate::Max, span)) => {
            let problem = Problem::error(span, "requesters do not support `rate` = \"max\"");
            plan_state.report(
                problem.hint("use a rate such as \"5/s\", and raise `count` for more load"),
            );
            AFTER_ERROR
        }
        None => AFTER_ERROR,
    }
}

fn list(fields: &Fields<'_>, plan_state: &PlanState<'_>) -> TopicList {
    match fields.texts_or_text("list") {
        Some(TextsOrText::Text(word)) if word.value == "all" => TopicList::All,
        Some(TextsOrText::Text(word)) if word.value == "none" => TopicList::Nothing,
        Some(TextsOrText::Text(word)) => {
            let problem = Problem::error(word.span, format!("`list` cannot be \"{}\"", word.value));
            plan_state.report(
                problem.hint(
                    "use \"all\", \"none\", or a list of topics such as `list = [\"orders\"]`",
                ),
            );
            TopicList::All
        }
        Some(TextsOrText::Texts(names)) => {
            if names.is_empty() {
                fields.reject(
                    "list",
                    "`list` must not be empty",
                    "use \"none\" to send an empty topic list",
                );
            }
            let named = names.iter().flat_map(|name| plan_state.topics_named(name));
            TopicList::Named(named.map(|name| TopicName::from(name.as_str())).collect())
        }
        None => TopicList::All,
    }
}
