//! The examples in `docs/plans.md` are valid plans.

use chaos_plan::producer_config::librdkafka;

fn page() -> String {
    std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/plans.md")).unwrap()
}

/// The page's TOML blocks: a complete plan, followed by fragments that can be inserted into it.
fn examples(page: &str) -> Vec<String> {
    page.split("```toml\n")
        .skip(1)
        .map(|rest| rest.split("```").next().unwrap_or_default().to_owned())
        .collect()
}

#[test]
fn the_examples_are_valid() {
    let examples = examples(&page());
    let whole = &examples[0];
    assert!(chaos_plan::read("plan.toml", whole).is_ok_and(|checked| checked.warnings.is_empty()));
    let start = whole.find("[[step]]").unwrap();
    let end = whole.find("[[expect]]").unwrap();
    for piece in &examples[1..] {
        let text = format!("{}{piece}\n{}", &whole[..start], &whole[end..]);
        if let Err(problems) = chaos_plan::read("plan.toml", &text) {
            panic!("{problems}");
        }
    }
}

#[test]
fn the_plan_in_the_readme_is_valid() {
    let checked =
        chaos_plan::read("kill.toml", &examples(include_str!("../../README.md"))[0]).unwrap();
    assert!(checked.warnings.is_empty());
}

#[test]
fn the_load_test_in_the_tutorial_is_valid() {
    let page = include_str!("../../docs/tutorial.md");
    let checked = chaos_plan::read("load.toml", &examples(page)[0]).unwrap();
    assert!(checked.warnings.is_empty() && checked.plan.steps.is_empty());
}

/// The actions in the page's table, each put into the plan.
#[test]
fn the_actions_are_valid() {
    let page = page();
    let whole = &examples(&page)[0];
    let start = whole.find("rolling =").unwrap();
    let end = whole.find("[[expect]]").unwrap();
    let down = "kill = { broker = 2 }\n\n[[step]]\nat = \"1s\"\n";
    let frozen = "pause = { broker = 2 }\n\n[[step]]\nat = \"1s\"\n";
    let cut_off = "disconnect = { broker = 2 }\n\n[[step]]\nat = \"1s\"\n";
    let cells = page.lines().filter_map(|line| {
        line.strip_prefix("| `")?
            .split_once("` |")
            .map(|(cell, _)| cell)
    });
    let actions: Vec<&str> = cells
        .filter(|cell| cell.contains(" = {") && !cell.contains("..."))
        .collect();
    assert!(actions.len() >= 11, "{actions:?}");
    for action in actions {
        let before = if action.starts_with("start") {
            down
        } else if action.starts_with("unpause") {
            frozen
        } else if action.starts_with("connect") {
            cut_off
        } else {
            ""
        };
        let action = action.replace("to = 6", "to = 7");
        let text = format!("{}{before}{action}\n\n{}", &whole[..start], &whole[end..]);
        if let Err(problems) = chaos_plan::read("plan.toml", &text) {
            panic!("{problems}");
        }
    }
}

#[test]
fn the_clients_page_has_the_librdkafka_table() {
    let page = std::fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/docs/reference/clients.md"
    ))
    .unwrap();
    let lines: Vec<&str> = page.lines().collect();
    let rows_after = |head: &str| -> Vec<&str> {
        let start = lines
            .iter()
            .position(|line| *line == head)
            .unwrap_or_else(|| panic!("no table {head}"));
        lines[start + 2..]
            .iter()
            .take_while(|line| line.starts_with('|'))
            .copied()
            .collect()
    };
    let line = |cells: &[String]| format!("| {} |", cells.join(" | ")).replace("|  |", "| |");
    let expected: Vec<String> = librdkafka::table().iter().map(|row| line(row)).collect();
    assert_eq!(
        rows_after("| property | librdkafka's | takes | |"),
        expected,
        "write:\n{}",
        expected.join("\n")
    );
    let always: Vec<String> = librdkafka::ALWAYS
        .iter()
        .map(|(key, value, why)| format!("| `{key}` | `{value}` | {why} |"))
        .collect();
    assert_eq!(
        rows_after("| librdkafka's | value | why |"),
        always,
        "write:\n{}",
        always.join("\n")
    );
}
