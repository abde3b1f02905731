//! Clients that cannot reach a real broker.

#[path = "../../../it/trace/misbehaving.rs"]
mod misbehaving;

use self::misbehaving::{BEHAVIOURS, start};
use crate::plans::one_node;
use crate::program::{leftovers, run_text_once};
use crate::results::Results;
use crate::{repeats, support};

#[tokio::test]
async fn clients_without_a_working_broker_are_reported_and_others_are_unaffected() {
    let _turn = support::turn(2).await;
    let groups = BEHAVIOURS.map(|(name, behaviour, _)| {
        format!(
            "[[producers]]\nname = \"{name}\"\ncount = 2\ntopics = [\"orders\"]\nrate = \
             \"10/s\"\nbootstrap = [\"127.0.0.1:{}\"]\nconfig = {{ \"max.block.ms\" = 2000, \
             \"request.timeout.ms\" = 1000, \"delivery.timeout.ms\" = 2000 }}\n\n",
            start(behaviour)
        )
    });
    // A DNS label has at most 63 characters, so this name fails to resolve without a query.
    let unresolved = format!(
        "[[producers]]\nname = 'java'\nengine = 'java'\ntopics = ['orders']\nrate = \
         '20/s'\nbootstrap = ['{}.invalid:9092']\n",
        "x".repeat(64)
    );
    let plan = one_node("0s", &(groups.concat() + &unresolved))
        .replace("warmup = \"1s\"", "warmup = \"8s\"");
    let provoked = [
        "not_recovered",
        "nothing_acknowledged",
        "records_failed",
        "records.failed",
    ];
    repeats::until_on_time(&provoked, |_| checked(run_text_once(&plan, &[])))
        .assert_verdict("HANG", 1);
}

fn checked(results: Results) -> Results {
    let reasons = results.run["reasons"].to_string();
    for (name, ..) in BEHAVIOURS {
        let totals = &results.group(name)["totals"];
        assert!(
            totals["due"].as_u64() > Some(0) && totals["ok"] == 0,
            "{name}: {totals}"
        );
        assert!(
            reasons.contains(&format!("of group `{name}` had not recovered by the end")),
            "{name}: {reasons}"
        );
        assert!(totals["failed"].as_u64() > Some(0), "{name}: {totals}");
    }
    results.assert_all_acknowledged("lone");

    // A Java client that cannot be created fails its records, not the run.
    let totals = &results.group("java")["totals"];
    assert!(totals["due"].as_u64() >= Some(20 * 10), "{totals}");
    assert_eq!(
        (&totals["due"], &totals["sent"]),
        (&totals["failed"], &totals["failed"]),
        "{totals}"
    );
    let errors = results.rows_with("errors.csv", "group", "java");
    assert!(!errors.is_empty());
    assert!(
        errors
            .iter()
            .all(|row| row["code"].is_empty()
                && row["text"].contains("No resolvable bootstrap urls")),
        "{errors:?}"
    );
    assert_eq!(leftovers(&results.run), [""; 0]);
    results
}
