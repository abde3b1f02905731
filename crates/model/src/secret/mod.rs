//! Masks secrets in plan text and property values. Pure.
//!
//! `masking` decides which names and forms are secret. A node command and the `env` of a program can
//! hold a secret in any form, so all their values count. Called wherever a plan is printed or stored.

mod env;

use std::collections::BTreeMap;
use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

pub use self::env::{is_env_path, mask_env, restore_env};
use super::NodeAction;
use chaos_common::digits::counted;
use chaos_common::masking::names::has_secret_ending;
pub use chaos_common::masking::names::{holds_secret, is_secret};
use chaos_common::masking::{self, Arguments, MASK, Masked, Masker};
use chaos_common::ordering::{CollectTree, Order};

/// The values under a longer key count as secrets, because examining it for each of them would take
/// quadratic time.
const PATH_BYTES_MAX: usize = 1_000;

fn is_command_key(key: &str) -> bool {
    key == "shell" || NodeAction::ALL.iter().any(|action| action.name() == key)
}

fn is_node_command(path: &str) -> bool {
    path.strip_prefix("node.").is_some_and(is_command_key)
}

/// A node command as it may be printed: its program, and the number of its arguments.
pub fn describe_node_command(words: &[String]) -> String {
    let is_program = |word: &&String| !word.contains(['=', ':', ' ']);
    format!(
        "{} with {}",
        words
            .first()
            .filter(is_program)
            .map_or(MASK, String::as_str),
        counted(words.len().saturating_sub(1), "argument")
    )
}

/// The output of a node command without the `secrets`, and without any part of an argument that is
/// not a plain word.
pub fn mask_node_output(output: &str, words: &[String], secrets: &[String]) -> Masked {
    const SHORTEST: usize = 4;
    let parts = words
        .iter()
        .skip(1)
        .flat_map(|word| word.split(|c: char| c.is_whitespace() || "=:@;'\"".contains(c)));
    let parts = parts.filter(|part| {
        part.len() >= SHORTEST && !part.bytes().all(|byte| byte.is_ascii_lowercase())
    });
    Masker::new(secrets.iter().map(String::as_str).chain(parts)).mask(output)
}

/// Puts the node commands of `source` back into a masked plan. `None`: `source` has other commands.
pub fn restore_node_commands(masked: &str, source: &str) -> Option<String> {
    let spans = |text| {
        Some(Vec::from_iter(
            scalars(text, is_node_command)?
                .into_iter()
                .filter_map(|word| word.is_selected.then_some(word.span)),
        ))
    };
    let targets = spans(masked)?;
    let words = spans(source)?;
    if !targets
        .iter()
        .map(Range::len)
        .eq(words.iter().map(Range::len))
    {
        return None;
    }
    let mut restored = masked.to_owned();
    for (target, word) in targets.into_iter().zip(words) {
        restored.replace_range(target, &source[word]);
    }
    Some(restored)
}

/// Whether the next argument of a command is a secret, as after `--password`.
fn is_secret_option(word: &str) -> bool {
    word.starts_with('-') && !word.starts_with("--no-") && !word.contains('=') && is_secret(word)
}

/// Masks an argument or a variable from its first secret on. Byte offsets are preserved.
fn mask_argument(arguments: &mut Arguments, word: &str) -> String {
    let masked = mask_text(word);
    // A literal in a plan must not end with half an escape.
    let Some(start) = arguments
        .secrets_in(word)
        .first()
        .map(|first| word[..first.start].trim_end_matches('\\').len())
    else {
        return masked;
    };
    [&masked[..start], &stars(&masked[start..])].concat()
}

/// Each word with the one before it.
fn with_previous(command: &[String]) -> impl Iterator<Item = (&str, &str)> {
    let words = command.iter().map(String::as_str);
    std::iter::once("").chain(words.clone()).zip(words)
}

/// A command as it may be printed.
pub fn mask_command(command: &[String]) -> Vec<String> {
    let mut arguments = Arguments::default();
    let mut words = Vec::new();
    for (previous, word) in with_previous(command) {
        let masked = mask_argument(&mut arguments, word);
        words.push(if is_secret_option(previous) {
            MASK.to_owned()
        } else {
            masked
        });
    }
    words
}

/// The secrets in a command and its environment.
pub fn secrets_in_invocation(command: &[String], env: &BTreeMap<String, String>) -> Vec<String> {
    let mut all = Vec::new();
    let mut arguments = Arguments::default();
    for (previous, word) in with_previous(command) {
        if is_secret_option(previous) {
            all.push(word);
        }
        // In a shell script, the value ends with its first word.
        let values = arguments
            .secrets_in(word)
            .into_iter()
            .map(|range| &word[range]);
        all.extend(
            values
                .flat_map(|value| {
                    [
                        Some(value),
                        value
                            .split_whitespace()
                            .next()
                            .filter(|first| *first != "Bearer"),
                    ]
                })
                .flatten(),
        );
    }
    // A password that the plan gives a program is masked however short it is.
    all.extend(
        env.iter()
            .filter(|(name, value)| is_secret(name) && !masking::is_placeholder(value))
            .map(|(_, value)| value.as_str()),
    );
    let mut all = Vec::from_iter(all.into_iter().map(str::to_owned));
    all.extend(masking::secrets_of(
        env.iter()
            .map(|(name, value)| (name.as_str(), value.as_str())),
    ));
    all.dedup();
    all
}

/// Properties as they may be printed.
pub fn mask_properties(config: &BTreeMap<String, String>) -> BTreeMap<&str, String> {
    config
        .iter()
        .map(|(name, value)| {
            (
                name.as_str(),
                if is_secret(name) {
                    MASK.to_owned()
                } else {
                    mask_argument(&mut Arguments::default(), value)
                },
            )
        })
        .collect_tree()
}

/// Plan text as it may be printed or stored. Valid TOML stays valid.
pub fn mask_plan(text: &str) -> String {
    env::replace_values(&mask_secrets(text), |_| format!("\"{MASK}\""))
}

/// Like [`mask_plan`], but preserves byte offsets and line breaks, which diagnostics refer to.
pub fn mask_in_place(text: &str) -> String {
    mask_secrets(&env::replace_values(text, |value| {
        mask_scalar(value, true, None)
    }))
}

/// Masks only the secrets that have a known name or form. Byte offsets are preserved.
pub fn mask_secrets(text: &str) -> String {
    mask_toml(text, true).unwrap_or_else(|| mask_unparsed(text))
}

/// For comments and invalid TOML.
fn mask_unparsed(text: &str) -> String {
    env::mask_lines(&mask_text(text))
}

/// Masks only comments, so the plan keeps its meaning.
pub fn mask_comments(text: &str) -> String {
    mask_toml(text, false).unwrap_or_else(|| text.to_owned())
}

/// `None` if the text is not valid TOML.
fn mask_toml(text: &str, with_values: bool) -> Option<String> {
    let mut masked = String::new();
    for Scalar {
        span,
        is_selected,
        arguments,
    } in scalars(text, |path| is_secret(path) || is_node_command(path))?
    {
        masked += &mask_between_values(&text[masked.len()..span.start]);
        masked += &if with_values {
            mask_scalar(&text[span], is_selected, arguments)
        } else {
            text[span].to_owned()
        };
    }
    masked += &mask_between_values(&text[masked.len()..]);
    Some(masked)
}

struct Scalar {
    span: Range<usize>,
    is_selected: bool,
    /// For an item of a list, it has read the items before it. For a variable, it has read nothing.
    arguments: Option<Arguments>,
}

/// Each value, in order, and whether its path is selected. `None` if the text is not valid TOML.
fn scalars(text: &str, is_selected: fn(&str) -> bool) -> Option<Vec<Scalar>> {
    let mut scalars = Vec::new();
    for (key, value) in DeTable::parse(text).ok()?.get_ref() {
        collect_scalars((key.get_ref(), None), value, is_selected, &mut scalars);
    }
    scalars.order_by_key(|scalar| scalar.span.start);
    Some(scalars)
}

fn collect_scalars(
    (path, arguments): (&str, Option<&Arguments>),
    value: &Spanned<DeValue<'_>>,
    is_selected: fn(&str) -> bool,
    scalars: &mut Vec<Scalar>,
) {
    let path = if path.len() > PATH_BYTES_MAX {
        "password"
    } else {
        path
    };
    match value.get_ref() {
        DeValue::Table(table) => {
            let arguments = path.ends_with(".env").then(Arguments::default);
            for (key, value) in table {
                collect_scalars(
                    (&format!("{path}.{}", key.get_ref()), arguments.as_ref()),
                    value,
                    is_selected,
                    scalars,
                );
            }
        }
        DeValue::Array(items) => {
            let mut arguments = Arguments::default();
            let mut previous = "";
            for item in items {
                let path = if !is_selected(path) && is_secret_option(previous) {
                    previous
                } else {
                    path
                };
                collect_scalars((path, Some(&arguments)), item, is_selected, scalars);
                previous = item.get_ref().as_str().unwrap_or_default();
                arguments.secrets_in(previous);
            }
        }
        _ => scalars.push(Scalar {
            span: value.span(),
            is_selected: is_selected(path),
            arguments: arguments.cloned(),
        }),
    }
}

fn mask_scalar(source: &str, is_secret: bool, arguments: Option<Arguments>) -> String {
    match opening_quote(source) {
        Some(quote) => {
            let content = &source[quote.len()..source.len() - quote.len()];
            let masked = match arguments {
                _ if is_secret => stars(content),
                Some(mut arguments) => mask_argument(&mut arguments, content),
                None => mask_text(content),
            };
            format!("{quote}{masked}{quote}")
        }
        None if !is_secret => source.to_owned(),
        // A single digit leaves no room for quotes.
        None => source.get(2..).map_or_else(
            || "0".to_owned(),
            |content| format!("\"{}\"", stars(content)),
        ),
    }
}

/// Keeps keys and punctuation. The comments are scanned together, because a commented-out value can
/// span several of them.
fn mask_between_values(text: &str) -> String {
    let lines = || {
        text.split('\n')
            .map(|line| line.split_at(line.find('#').map_or(line.len(), |at| at + 1)))
    };
    let comments = mask_unparsed(
        &lines()
            .map(|(_, comment)| comment)
            .collect::<Vec<_>>()
            .join("\n"),
    );
    lines()
        .zip(comments.split('\n'))
        .map(|((code, _), comment)| [code, comment].concat())
        .collect::<Vec<_>>()
        .join("\n")
}

/// Masks text without reliable structure, such as invalid TOML. The end of a secret is uncertain
/// there, so its whole last line is masked.
pub fn mask_text(text: &str) -> String {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let mut masked = String::new();
    let mut rest = text;
    while let Some(start) = rest.find(is_name) {
        let after = rest[start..].trim_start_matches(is_name);
        let head = &rest[..rest.len() - after.len()];
        let starts_line = masked.is_empty() || head.contains('\n');
        let secret = secret_after(&head[start..], after, starts_line).unwrap_or(0..0);
        masked.extend([head, &after[..secret.start], &stars(&after[secret.clone()])]);
        rest = &after[secret.end..];
    }
    masked += rest;
    masked.split_inclusive('\n').map(mask_unnamed).collect()
}

fn mask_unnamed(line: &str) -> String {
    let mut masked = String::new();
    for secret in masking::unnamed_secrets_in(line) {
        masked += &line[masked.len()..secret.start];
        masked += &stars(&line[secret]);
    }
    masked += &line[masked.len()..];
    masked
}

/// The range of `after` that is secret, given the word before it.
fn secret_after(word: &str, after: &str, starts_line: bool) -> Option<Range<usize>> {
    if word == "PRIVATE" && after.starts_with(" KEY-----") {
        let end = after
            .find("-----END")
            .and_then(|at| Some(at + after[at..].find("KEY")?));
        return Some(" KEY-----".len()..end.unwrap_or(after.len()));
    }
    let separator = after
        .trim_start_matches(['\\', '"', '\''])
        .trim_start_matches([' ', '\t']);
    // Prose also has colons and quotes, so they count only after something that looks like a key.
    let is_key = starts_line || word.contains('.') || after.starts_with('"');
    if !(separator.starts_with('=') || is_key && separator.starts_with([':', '"', '\''])) {
        return None;
    }
    let value = separator.trim_start_matches(['=', ':']).trim_start();
    // The steps with these names take tables.
    let is_command =
        word.rsplit('.').next().is_some_and(is_command_key) && value.starts_with(['[', '"', '\'']);
    if !is_command && !is_secret(word) {
        return None;
    }
    if value.strip_prefix('{').is_some_and(|table| {
        ["env", "file"]
            .iter()
            .any(|key| table.trim_start().starts_with(key))
    }) {
        return None;
    }
    if !is_command && !has_secret_ending(word) && !holds_secret(word) {
        // The name is ambiguous, as in `AUTH=none`, so the value decides as it does in a log.
        let first_word = value.split([' ', ';', '\n']).next()?;
        if masking::secrets_of([("", format!("{word}={first_word}").as_str())]).is_empty() {
            return None;
        }
    }
    let start = after.len() - value.len();
    Some(start..start + value_length(value))
}

/// Extends to the first line end that is not escaped, quoted, in brackets or in a PEM block.
fn value_length(value: &str) -> usize {
    let mut closing = None::<&str>;
    let mut rest = value;
    while let Some(next) = rest.chars().next() {
        let mut length = next.len_utf8();
        match closing {
            _ if rest.starts_with("\\\r\n") => length = 3,
            _ if next == '\\' => length += rest[1..].chars().next().map_or(0, char::len_utf8),
            Some(end) if rest.starts_with(end) => {
                closing = None;
                length = end.len();
            }
            Some(_) => {}
            None if next == '\n' => break,
            None if next == '[' => closing = Some("]"),
            None if rest.starts_with("-----BEGIN") => closing = Some("-----END"),
            None => {
                closing = opening_quote(rest);
                length = closing.map_or(length, str::len);
            }
        }
        rest = &rest[length..];
    }
    value.len() - rest.len()
}

fn opening_quote(text: &str) -> Option<&'static str> {
    ["\"\"\"", "'''", "\"", "'"]
        .into_iter()
        .find(|quote| text.starts_with(quote))
}

fn stars(text: &str) -> String {
    text.bytes()
        .map(|byte| {
            if matches!(byte, b'\n' | b'\r') {
                char::from(byte)
            } else {
                '*'
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_the_secret_is_masked() {
        for (text, expected) in [
            (
                r#"c = { "ssl.key.password" = "a\"ü", acks = 1 }"#,
                r#"c = { "ssl.key.password" = "*****", acks = 1 }"#,
            ),
            (
                "ssl.keystore.key = '''\nab\n'''\nx = 1",
                "ssl.keystore.key = '''\n**\n'''\nx = 1",
            ),
            ("api_token = 12345 # why", "api_token = \"***\" # why"),
            (
                "# password = '''\n# ab'''\nx = 1",
                "# password = ***\n#******\nx = 1",
            ),
            (
                "url = 'https://me:ab@host/x'",
                "url = 'https://me:**@host/x'",
            ),
            (
                "url = 'x://me:ab@{bootstrap}'",
                "url = 'x://me:**@{bootstrap}'",
            ),
            ("dsn = 'me:ab@tcp(db)/x'", "dsn = 'me:**@tcp(db)/x'"),
            ("# redis_auth = 'ab cd'", "# redis_auth = *******"),
            ("config.redis_auth = 'ab'", "config.redis_auth = '**'"),
            ("password = ab cd\nx = 1", "password = *****\nx = 1"),
        ] {
            assert_eq!(mask_plan(text), expected);
        }
        for text in [
            "password = { env = 'A' }",
            "# password = { file = 'a' }",
            "name = 'password'",
            "command = ['sh', '-c', 'export AUTH=none; SIG=15 service']",
            "command = ['env', 'AUTH=none', 'service', '--no-auth', 'orders']",
            "# Set the password: see below",
        ] {
            assert_eq!(mask_plan(text), text);
        }
    }

    #[test]
    fn the_secrets_of_a_command_are_found() {
        let command = [
            "run",
            "--sasl-password",
            "one",
            "--token=two",
            "https://me:three@host/x",
            "--topic",
            "t",
        ]
        .map(str::to_owned);
        let env = BTreeMap::from([
            ("DB_PASSWORD".to_owned(), "four".to_owned()),
            ("MODE".to_owned(), "fast".to_owned()),
        ]);
        assert_eq!(
            secrets_in_invocation(&command, &env),
            ["one", "two", "three", "four"]
        );
        assert_eq!(
            mask_plan("command = ['--sasl-password', 'one', 'two']"),
            "command = ['--sasl-password', '***', 'two']"
        );
    }

    #[test]
    fn no_word_of_a_node_command_is_stored_and_its_source_restores_them() {
        let nodes = "[[node]]\nid = 1\nstop = ['curl', '-u', 'me:ab', '--token', \"c\"]\nshell = \
                     ['sh']\n[[node]]\nid = 2\ncontainer = 'k'\n";
        let masked = "[[node]]\nid = 1\nstop = ['****', '**', '*****', '*******', \"*\"]\nshell = \
                      ['**']\n[[node]]\nid = 2\ncontainer = 'k'\n";
        let steps = "[[step]]\nstop = { broker = 'all' }\n";
        assert_eq!(
            mask_plan(&format!("{steps}{nodes}")),
            format!("{steps}{masked}")
        );
        assert_eq!(
            restore_node_commands(&format!("{steps}{masked}"), nodes),
            Some(format!("{steps}{nodes}"))
        );
        assert_eq!(
            restore_node_commands(masked, &nodes.replace("curl", "ssh")),
            None
        );
        for text in [
            "node = [{ kill = ['ab'] }]",
            "# stop = ['x',\n# 'ab']",
            "stop = ['x' 'ab']",
            "stop = 'x ab",
            "# --set node.0.start=['ab']",
        ] {
            assert!(!mask_plan(text).contains("ab"), "{text}");
        }
    }

    #[test]
    fn a_node_command_is_shown_and_quoted_without_its_arguments() {
        let words = ["curl", "-u", "me:S3cret", "restart"].map(str::to_owned);
        assert_eq!(describe_node_command(&words), "curl with 3 arguments");
        assert_eq!(
            describe_node_command(&["DB=S3cret".to_owned()]),
            "******** with 0 arguments"
        );
        assert_eq!(
            mask_node_output("curl: restart denied for me:S3cret", &words, &[]),
            "curl: restart denied for me:********"
        );
    }

    #[test]
    fn short_names_of_passwords_and_authorization_headers_are_secrets() {
        let command = [
            "env",
            "DB_PASS=one",
            "SSHPASS=two",
            "BYPASS=1",
            "curl",
            "-H",
            "Authorization: Bearer three",
        ]
        .map(str::to_owned);
        assert_eq!(
            secrets_in_invocation(&command, &BTreeMap::new()),
            ["one", "two", "Bearer three"]
        );
    }

    #[test]
    fn the_login_of_curl_and_the_password_of_mysql_are_secrets() {
        let command = [
            "env",
            "MYSQL_PWD=one",
            "curl",
            "-u",
            "me:two",
            "sh",
            "-c",
            "curl -u me:three x",
        ]
        .map(str::to_owned);
        assert_eq!(
            secrets_in_invocation(&command, &BTreeMap::new()),
            ["one", "two", "three"]
        );
        let masked = [
            "env",
            "MYSQL_PWD=***",
            "curl",
            "-u",
            "me:***",
            "sh",
            "-c",
            "curl -u me:*******",
        ];
        assert_eq!(mask_command(&command), masked);
        assert_eq!(
            mask_plan(&format!("command = {command:?}")),
            format!("command = {masked:?}")
        );
    }

    #[test]
    fn a_short_option_is_a_password_only_for_some_programs() {
        let command = [
            "sshpass", "-p", "one", "ssh", "-p", "22", "db", "mysql", "-uapp", "-ptwo",
        ]
        .map(str::to_owned);
        assert_eq!(
            secrets_in_invocation(&command, &BTreeMap::new()),
            ["one", "two"]
        );
        let masked = [
            "sshpass", "-p", "***", "ssh", "-p", "22", "db", "mysql", "-uapp", "-p***",
        ];
        assert_eq!(mask_command(&command), masked);
        assert_eq!(
            mask_plan(&format!("command = {command:?}")),
            format!("command = {masked:?}")
        );
    }

    proptest! {
        #[test]
        fn masking_preserves_offsets_and_validity(
            text in r#"(password|x|=| |"|'|'''|\\|\n|#|ü|1|\[|://a:|@|PRIVATE KEY-|----|-END){0,16}"#
        ) {
            let value = toml::Value::from(text.as_str());
            for text in [
                format!("x = {value}"),
                format!("x = [{value}]"),
                format!("password = '{text}'"),
                format!("#{text}"),
                format!("apps = [{{ env = {{ A = {value} }} }}]"),
                format!("env = {{ {text}"),
                text,
            ] {
                let masked = mask_in_place(&text);
                prop_assert!(
                    masked
                        .split('\n')
                        .map(str::len)
                        .eq(text.split('\n').map(str::len))
                );
                prop_assert!(
                    DeTable::parse(&text).is_err() || DeTable::parse(&masked).is_ok(),
                    "{}",
                    masked
                );
            }
        }
    }
}
