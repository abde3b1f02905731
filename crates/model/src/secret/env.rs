//! The `env` tables of a plan's programs. No list of names finds every secret there, so a value is
//! shown and stored only if it has a placeholder, which makes it a part of the run's own setup.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{mask_plan, mask_properties, stars};
use chaos_common::masking::MASK;
use chaos_common::ordering::{CollectTree, Order};

/// The lists of tables that have programs.
const SECTIONS: [&str; 4] = ["apps", "check", "flow", "helper"];

/// The second is a mistake, which a diagnostic quotes.
const KEYS: [&str; 2] = ["env", "environment"];

const PLACEHOLDERS: [&str; 6] = [
    "{bootstrap}",
    "{ca}",
    "{inputs}",
    "{instance}",
    "{prefix}",
    "{truststore}",
];

/// What precedes the values in a line: `env = {`, `env.NAME =`, or a path as `--set` takes it.
static BEFORE_VALUES: LazyLock<Regex> = LazyLock::new(|| {
    let name = r#"(?: [\w.-]+ | "[^"]*" | '[^']*' )"#;
    let pattern = format!(
        r"(?x-u) (?: ^ | [\s,.{{] ) env (?: ironment )? \s* [=:]? \s* \{{ | (?: ^ | [\s,.{{] ) env \. (?u: {name} ) \s* [=:]"
    );
    Regex::new(&pattern).expect("the pattern is a constant, and tests use it")
});

fn has_placeholder(value: &str) -> bool {
    PLACEHOLDERS.iter().any(|name| value.contains(name))
}

/// Whether a path of `--set` or `--vary` leads to or into an `env` table.
pub fn is_env_path(path: &str) -> bool {
    let mut keys = path
        .split('.')
        .map(|key| key.trim_matches([' ', '"', '\'']));
    keys.next().is_some_and(|key| SECTIONS.contains(&key)) && keys.any(|key| KEYS.contains(&key))
}

/// The variables of a program as they may be printed.
pub fn mask_env(env: &BTreeMap<String, String>) -> BTreeMap<&str, String> {
    let mut shown = mask_properties(env);
    for value in shown.values_mut() {
        if !has_placeholder(value) {
            MASK.clone_into(value);
        }
    }
    shown
}

/// Replaces each value without a placeholder. `mask` gets it as it is written, with its quotes.
pub(super) fn replace_values(text: &str, mask: impl Fn(&str) -> String) -> String {
    rewrite(text, |_, value| {
        (!has_placeholder(value)).then(|| mask(value))
    })
}

/// Puts the values that `source` has for the same variables back into a stored plan, wherever they
/// are masked.
pub fn restore_env(stored: &str, source: &str) -> String {
    let by_path = |text: &str| -> BTreeMap<String, String> {
        let values = values(text).into_iter();
        values
            .map(|(path, span)| (path, text[span].to_owned()))
            .collect_tree()
    };
    let originals = by_path(source);
    let masked = by_path(&mask_plan(source));
    rewrite(stored, |path, value| {
        let is_masked = masked.get(path)? == value;
        originals.get(path).filter(|_| is_masked).cloned()
    })
}

/// `change` gets the path of each value and its text, and returns `None` to keep it.
fn rewrite(text: &str, change: impl Fn(&str, &str) -> Option<String>) -> String {
    let mut rewritten = String::new();
    let mut copied = 0;
    for (path, span) in values(text) {
        if let Some(value) = change(&path, &text[span.clone()]) {
            rewritten.extend([&text[copied..span.start], &value]);
            copied = span.end;
        }
    }
    rewritten + &text[copied..]
}

/// The path and the place of each value, in order. Invalid TOML has none.
fn values(text: &str) -> Vec<(String, Range<usize>)> {
    let mut found = Vec::new();
    if let Ok(root) = DeTable::parse(text) {
        for section in SECTIONS {
            if let Some(value) = root.get_ref().get(section) {
                collect(section, value, false, &mut found);
            }
        }
    }
    found.order_by_key(|(_, span)| span.start);
    found
}

fn collect(
    path: &str,
    value: &Spanned<DeValue<'_>>,
    is_in_env: bool,
    found: &mut Vec<(String, Range<usize>)>,
) {
    // Copying a long key for each value under it would take quadratic time.
    let path = if path.len() > super::PATH_BYTES_MAX {
        ""
    } else {
        path
    };
    match value.get_ref() {
        DeValue::Table(table) => {
            for (key, value) in table {
                let key: &str = key.get_ref();
                let is_in_env = is_in_env || KEYS.contains(&key);
                collect(&format!("{path}.{key}"), value, is_in_env, found);
            }
        }
        DeValue::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                // A name still identifies the program after another one has been added.
                let name = item
                    .get_ref()
                    .get("name")
                    .and_then(|name| name.get_ref().as_str());
                let id = name.map_or_else(|| index.to_string(), str::to_owned);
                collect(&format!("{path}.{id}"), item, is_in_env, found);
            }
        }
        _ if is_in_env => found.push((path.to_owned(), value.span())),
        _ => {}
    }
}

/// Masks what may be the values of `env` in comments or in invalid TOML. Byte offsets are preserved.
pub(super) fn mask_lines(text: &str) -> String {
    let mut masked = String::new();
    let mut is_under_header = false;
    let mut open_braces = 0_usize;
    for line in text.split_inclusive('\n') {
        let start = if line.trim_start().starts_with('[') {
            let header = line.split(']').next().unwrap_or_default();
            is_under_header = is_env_path(header.trim_start().trim_start_matches('['));
            open_braces = 0;
            None
        } else if is_under_header || open_braces > 0 {
            open_braces =
                (open_braces + line.matches('{').count()).saturating_sub(line.matches('}').count());
            Some(line.find('=').map_or(0, |at| at + 1))
        } else if let Some(before) = BEFORE_VALUES.find(line) {
            let rest = &line[before.end()..];
            if before.as_str().ends_with('{') {
                open_braces =
                    (1 + rest.matches('{').count()).saturating_sub(rest.matches('}').count());
                Some(before.end())
            } else {
                // Another variable can follow on the same line.
                let is_shown = has_placeholder(rest) && !BEFORE_VALUES.is_match(rest);
                (!is_shown).then_some(before.end())
            }
        } else {
            None
        };
        let (kept, values) = line.split_at(start.unwrap_or(line.len()));
        masked.extend([kept, &stars(values)]);
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::mask_in_place;

    const PLAN: &str = r#"
[[apps]]
name = "a"
env = { STRIPE = 'made-up', PORT = 1, URL = "x://u:made-up@{bootstrap}", B = "{bootstrap}" }
[[helper]]
[helper.env]
a.b = """
made-up"""
"#;

    const STORED: &str = r#"
[[apps]]
name = "a"
env = { STRIPE = "********", PORT = "********", URL = "********", B = "{bootstrap}" }
[[helper]]
[helper.env]
a.b = "********"
"#;

    #[test]
    fn only_values_with_a_placeholder_are_stored() {
        assert_eq!(mask_plan(PLAN), STORED);
        assert_eq!(mask_plan(STORED), STORED);
        let other =
            "cluster.security.password.env = 'A'\nproducers = [{ record.headers.env = 'b' }]";
        assert_eq!(mask_plan(other), other);
    }

    #[test]
    fn the_source_restores_the_masked_values_but_not_an_edited_one() {
        assert_eq!(restore_env(STORED, PLAN), PLAN);
        let with_port = |plan: &str, old: &str| plan.replace(old, "PORT = 2");
        assert_eq!(
            restore_env(&with_port(STORED, "PORT = \"********\""), PLAN),
            with_port(PLAN, "PORT = 1")
        );
        let renamed = restore_env(STORED, &PLAN.replace("\"a\"", "\"b\""));
        assert!(renamed.contains("STRIPE = \"********\""), "{renamed}");
    }

    #[test]
    fn comments_and_invalid_plans_show_no_value() {
        for text in [
            "# env = { A = 'made-up' }",
            "# [apps.env]\n# A = 'made-up'",
            "# From --set: apps.*.env.\"a.b\"=made-up",
            "[[apps]]\nenv = { A = made-up }",
            "[[apps]]\nenv = {\n  B = '{bootstrap}'\n  A = 'made-up',\n}",
            "[[apps]]\nenv.A = 'made-up",
            "[apps.env]\nA 'made-up'",
            "[[apps]]\nenv = ['A=made-up']",
            "[[apps]]\nenvironment = { A = 'made-up' }",
        ] {
            let masked = mask_in_place(text);
            assert!(
                !masked.contains("made-up") && masked.len() == text.len(),
                "{masked}"
            );
        }
        let after = "[apps.env]\nA = b\n[phases]\nsteady = '1s'";
        assert_eq!(mask_in_place(after), after.replace(" b", "**"));
    }
}
