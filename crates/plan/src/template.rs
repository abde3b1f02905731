//! Built-in starter plans, and renaming a plan. Pure.

use toml::de::DeTable;

use chaos_config::grammar::NAME_BYTES_MAX;
use chaos_config::grammar::problem::nearest;

/// A starter plan.
#[derive(Clone, Copy, Debug)]
pub struct Template {
    /// The name of the template and of its plan.
    pub name: &'static str,
    /// The plan's text, with a comment for every line.
    pub text: &'static str,
}

/// All templates, simplest first.
pub const ALL: [Template; 4] = [
    Template {
        name: "kill",
        text: include_str!("templates/kill.toml"),
    },
    Template {
        name: "pause",
        text: include_str!("templates/pause.toml"),
    },
    Template {
        name: "roll",
        text: include_str!("templates/roll.toml"),
    },
    Template {
        name: "growth",
        text: include_str!("templates/growth.toml"),
    },
];

/// The first line of a plan that is stored next to its schema. It enables completion and validation
/// in editors.
pub const SCHEMA_LINE: &str = "#:schema ./plan.schema.json\n";

/// The template with this name.
pub fn find(name: &str) -> Option<Template> {
    ALL.into_iter().find(|template| template.name == name)
}

/// The template name closest to a misspelt one, if any is close.
pub fn nearest_to(name: &str) -> Option<&'static str> {
    nearest(name, &ALL.map(|template| template.name))
}

/// Checks the name of a new plan and its file. It must not start like a hidden file or an option.
///
/// # Errors
/// The reason that the name is invalid, with a suggestion if possible.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_invalid =
        |character: char| !(character.is_ascii_alphanumeric() || "._-".contains(character));
    if name.is_empty() {
        return Err("the plan name must not be empty; use a name such as `broker-kill`".to_owned());
    }
    if name.len() > NAME_BYTES_MAX {
        return Err(format!(
            "the plan name must have at most {NAME_BYTES_MAX} characters, but has {}",
            name.chars().count()
        ));
    }
    if !name.contains(is_invalid) && name.starts_with(|first: char| first.is_ascii_alphanumeric()) {
        return Ok(());
    }
    let stem = name.rsplit('/').next().unwrap_or(name);
    let words: Vec<&str> = stem
        .split(is_invalid)
        .map(|word| word.trim_matches(['.', '_', '-']))
        .filter(|word| !word.is_empty())
        .collect();
    let near = if words.is_empty() {
        String::new()
    } else {
        format!("; try `{}`", words.join("-").trim_end_matches(".toml"))
    };
    let folder = if name.contains('/') {
        "; use --out to choose a directory"
    } else {
        ""
    };
    Err(format!(
        "`{name}` is not a valid plan name: use letters, digits, `.`, `_` and `-`, and start with \
         a letter or digit{near}{folder}"
    ))
}

/// The text of a plan with a new name, and with the schema line if `beside_schema`.
///
/// If the text is invalid TOML or has no name, only the schema line changes.
pub fn renamed(text: &str, name: &str, beside_schema: bool) -> String {
    let body = text.strip_prefix(SCHEMA_LINE).unwrap_or(text);
    let span = DeTable::parse(body)
        .ok()
        .and_then(|tree| tree.get_ref().get("name").map(toml::Spanned::span));
    let body = match span {
        Some(span) => format!("{}\"{name}\"{}", &body[..span.start], &body[span.end..]),
        None => body.to_owned(),
    };
    if beside_schema {
        format!("{SCHEMA_LINE}{body}")
    } else {
        body
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read;

    #[test]
    fn templates_are_valid_plans_without_a_warning() {
        for template in ALL {
            let checked =
                read(template.name, template.text).unwrap_or_else(|problems| panic!("{problems}"));
            assert_eq!(
                (checked.plan.name.as_str(), checked.warnings.is_empty()),
                (template.name, true)
            );
            assert!(!checked.plan.about.is_empty() && !checked.plan.expectations.is_empty());
            assert!(
                checked.plan.timeline().end_at.expected.as_secs() < 150,
                "{}",
                template.name
            );
        }
    }

    /// Each line needs a comment beside or above it, unless its key has appeared before.
    #[test]
    fn every_line_of_a_template_is_explained() {
        for template in ALL {
            let lines: Vec<&str> = template.text.lines().collect();
            let mut known: Vec<&str> = Vec::new();
            for (at, line) in lines
                .iter()
                .enumerate()
                .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
            {
                let word = line.split([' ', '=']).next().unwrap_or_default();
                let is_explained = line.contains("# ") || at > 0 && lines[at - 1].starts_with('#');
                assert!(
                    is_explained || known.contains(&word),
                    "{}: {line}",
                    template.name
                );
                known.push(word);
            }
        }
    }

    #[test]
    fn renaming_adds_the_schema_line_only_beside_the_schema() {
        let text = format!(
            "{SCHEMA_LINE}# name = \"no\"\nname = 'old' # why\n[[topic]]\nname = \"orders\"\n"
        );
        assert_eq!(
            renamed(&text, "new", false),
            "# name = \"no\"\nname = \"new\" # why\n[[topic]]\nname = \"orders\"\n"
        );
        assert_eq!(
            renamed("name = \"old\"\n", "new", true),
            format!("{SCHEMA_LINE}name = \"new\"\n")
        );
    }

    #[test]
    fn invalid_names_are_rejected_with_a_suggestion() {
        for name in ["kill", "kill-2.of_3", "9"] {
            assert_eq!(check_name(name), Ok(()), "{name}");
        }
        let rows = [
            ("my plan", "try `my-plan`"),
            (
                "plans/my plan.toml",
                "try `my-plan`; use --out to choose a directory",
            ),
            (".hidden", "try `hidden`"),
            ("-x", "try `x`"),
            ("..", "start with a letter"),
            ("kühl", "try `k-hl`"),
            ("", "must not be empty"),
        ];
        for (name, expected) in rows {
            let message = check_name(name).unwrap_err();
            assert!(message.contains(expected), "{name}: {message}");
        }
        assert!(check_name(&"x".repeat(201)).is_err());
    }

    #[test]
    fn a_misspelt_template_gets_a_suggestion() {
        assert_eq!(
            (find("kill").map(|found| found.name), find("kil").is_none()),
            (Some("kill"), true)
        );
        assert_eq!(
            (nearest_to("grwth"), nearest_to("something-else")),
            (Some("growth"), None)
        );
    }
}
