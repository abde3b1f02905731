//! Incident bars, bands and advice.

use serde_json::json;

use super::{assert_links_resolve, data, markup, page_with};
use chaos_analysis::explanation::model::{Advice, CauseSegment, Change, ChangeKind};
use chaos_analysis::incident::model::Incident;
use chaos_causes::Cause;
use chaos_recording::sample::scenarios::killed;

/// Numbered copies, each with a longer outage than the one before.
pub(super) fn copies(incident: &Incident, count: u32) -> Vec<Incident> {
    let copy = |number| {
        let mut copy = incident.clone();
        copy.number = number;
        copy.overall.longest_outage_ms = 20_000 * i64::from(number);
        copy
    };
    (1..=count).map(copy).collect()
}

fn page_of_copies(count: u32, change: impl FnOnce(&mut [Incident])) -> String {
    markup(&page_with(&killed().end(40_000), |findings| {
        findings.incidents = copies(&findings.incidents[0], count);
        change(&mut findings.incidents);
    }))
}

fn between<'a>(page: &'a str, before: &str, after: &str) -> Vec<&'a str> {
    page.split(before)
        .skip(1)
        .map(|rest| rest.split_once(after).unwrap().0)
        .collect()
}

#[test]
fn bars_have_one_part_per_cause_and_share_a_scale() {
    let page = page_of_copies(2, |incidents| {
        let template = incidents[0].overall.breakdown[0].clone();
        let segment = |(cause, duration_ms)| CauseSegment {
            cause,
            duration_ms,
            ..template.clone()
        };
        incidents[0].overall.breakdown = [
            (Cause::Unknown, 1_000),
            (Cause::SessionTimeout, 15_000),
            (Cause::Unknown, 4_000),
        ]
        .map(segment)
        .into();
        incidents[1].overall.breakdown = vec![segment((Cause::NoQuorum, 40_000))];
    });
    let parts = [
        r#"x="0.00%" width="12.50%""#,
        r#"x="12.50%" width="37.50%""#,
        r#"x="0.00%" width="100.00%""#,
    ];
    assert_eq!(between(&page, "<foreignObject ", " height"), parts);
    assert_eq!(
        between(&page, "<div class=\"cause cause-", "\""),
        ["unknown", "session_timeout", "no_quorum"]
    );
}

#[test]
fn the_most_severe_incidents_come_first_and_the_omitted_ones_are_counted() {
    let page = page_of_copies(600, |incidents| incidents[2].overall.never_recovered = 1);
    let overview = between(&page, "<section id=\"overview\"", "</section>")[0];
    assert_eq!(
        between(overview, "href=\"#incident-", "\""),
        ["3", "596", "597", "598", "599", "600"]
    );
    assert!(
        overview.contains("≥ 60.0 s") && overview.contains("6 most severe of 600 incidents"),
        "{overview}"
    );
    assert_eq!(page.matches("<svg class=\"stack\">").count(), 100);
    assert!(page.contains("500 more incidents are not shown"));
    assert_eq!(data(&page)["bands_left_out"], 100);
    assert_links_resolve(&page);
}

#[test]
fn an_unrepaired_fault_has_an_open_band_and_other_stalls_have_none() {
    let page = page_of_copies(3, |incidents| {
        incidents[1].steps.clear();
        incidents[2].overall.is_partial = true;
    });
    assert_eq!(
        data(&page)["bands"],
        json!([{"label": "kill broker 2", "from_ms": 10_000, "to_ms": null}])
    );
}

#[test]
fn a_fix_stays_text() {
    let text = || "<img>".to_owned();
    let page = markup(&page_with(&killed().end(40_000), |findings| {
        for incident in &mut findings.incidents {
            incident.name = text();
            incident.overall.explanation = text();
        }
        let value = Some(text());
        let new_value = Some(text());
        let command = Some(text());
        findings.problems[0].fixes = vec![Advice {
            command_seconds: None,
            setting: text(),
            value,
            new_value,
            along: vec![text()],
            change: text(),
            trade_off: text(),
            command,
            ..Advice::default()
        }];
    }));
    let advice = between(&page, "<dd class=\"fix\">", "</dd>");
    assert_eq!(
        (advice.len(), advice[0].matches("&lt;img&gt;").count()),
        (1, 7)
    );
    assert!(!page.contains("<img"));
}

#[test]
fn changes_stay_text_and_start_collapsed_without_a_stall() {
    let description = "logged <img>".to_owned();
    let change = Change {
        kind: ChangeKind::Logged,
        code: None,
        client: None,
        nodes: vec![2],
        start_ms: 3_000,
        end_ms: 12_000,
        description,
    };
    let page = page_of_copies(3, |incidents| {
        incidents[0].overall.changes = vec![change.clone(); 2];
        incidents[1].overall.changes = vec![change];
        incidents[1].overall.longest_outage_ms = 0;
        incidents[2].overall.changes.clear();
    });
    let item = "<li><span class=\"note\">3.0 to 12.0 s</span> logged &lt;img&gt;</li>";
    assert_eq!(
        between(&page, "<div class=\"changes\">", "</div>"),
        [format!("<h3>What changed</h3><ul>{item}{item}</ul>")]
    );
    assert_eq!(
        between(&page, "<details class=\"changes\">", "</details>"),
        [format!("<summary>What changed</summary><ul>{item}</ul>")]
    );
}
