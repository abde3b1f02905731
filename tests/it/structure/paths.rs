//! Finds the paths that Rust source names, outside its comments and literals.

/// Every path after `crate::` that the code names, with groups expanded.
pub(super) fn paths_of(code: &str) -> Vec<String> {
    let paths = paths_from(code, "crate").into_iter();
    paths.map(|path| path.replacen("crate::", "", 1)).collect()
}

/// Every path that begins with this word, with groups expanded.
pub(super) fn paths_from(code: &str, first: &str) -> Vec<String> {
    let is_in_path = |character: char| character.is_alphanumeric() || "_:".contains(character);
    let mut paths = Vec::new();
    for (at, _) in code.match_indices(&format!("{first}::")) {
        if !code[..at].ends_with(is_in_path) {
            expand(&code[at..], "", &mut paths);
        }
    }
    paths
}

/// Expands one `a::b::{c, d::e}` at the start of `text` into full paths, and returns the remaining
/// text.
fn expand<'a>(text: &'a str, prefix: &str, into: &mut Vec<String>) -> &'a str {
    let text = text.trim_start();
    if let Some(mut group) = text.strip_prefix('{') {
        loop {
            group = group.trim_start();
            if let Some(rest) = group.strip_prefix('}') {
                return rest;
            }
            let before = group.len();
            group = expand(group, prefix, into).trim_start();
            group = group.strip_prefix(',').unwrap_or(group);
            if group.len() == before {
                return group;
            }
        }
    }
    let end = text
        .find(|character: char| !(character.is_alphanumeric() || character == '_'))
        .unwrap_or(text.len());
    let path = [prefix, &text[..end]].concat();
    let mut rest = &text[end..];
    if let Some(more) = rest.strip_prefix("::") {
        if more
            .trim_start()
            .starts_with(|next: char| next.is_alphanumeric() || next == '_' || next == '{')
        {
            return expand(more, &[&path, "::"].concat(), into);
        }
        rest = more.trim_start_matches('*');
    }
    if let Some(alias) = rest.trim_start().strip_prefix("as ") {
        rest = alias
            .trim_start()
            .trim_start_matches(|character: char| character.is_alphanumeric() || character == '_');
    }
    into.push(path);
    rest
}

/// The text with comments, string and character literals blanked.
pub(super) fn code_of(text: &str) -> String {
    let mut code = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        let skipped = literal_or_comment(rest, &code);
        if skipped > 0 {
            code.push(' ');
            rest = &rest[skipped..];
        } else {
            code.push(next);
            rest = &rest[next.len_utf8()..];
        }
    }
    code
}

/// Length in bytes of the comment or literal at the start of `rest`, or 0 for code. `before`
/// distinguishes a raw string from a name.
fn literal_or_comment(rest: &str, before: &str) -> usize {
    let until = |end: &str, from: usize| {
        rest[from..]
            .find(end)
            .map_or(rest.len(), |at| from + at + end.len())
    };
    if rest.starts_with("//") {
        return until("\n", 0);
    }
    if rest.starts_with("/*") {
        return until("*/", 2);
    }
    let in_name =
        before.ends_with(|character: char| character.is_alphanumeric() || character == '_');
    if let Some(raw) = rest.strip_prefix('r')
        && !in_name
    {
        let hashes = raw.len() - raw.trim_start_matches('#').len();
        if raw[hashes..].starts_with('"') {
            return until(&["\"", &"#".repeat(hashes)].concat(), hashes + 2);
        }
    }
    if rest.starts_with('"') {
        return string_bytes(rest);
    }
    rest.strip_prefix('\'').map_or(0, character_bytes)
}

/// Length in bytes of the string literal at the start of `rest`.
fn string_bytes(rest: &str) -> usize {
    let mut escaped = false;
    for (at, character) in rest.char_indices().skip(1) {
        match character {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => return at + 1,
            _ => {}
        }
    }
    rest.len()
}

/// Length in bytes of the character literal whose opening quote precedes `rest`; 0 for a lifetime.
fn character_bytes(rest: &str) -> usize {
    let mut characters = rest.char_indices();
    match (characters.next(), characters.next()) {
        (Some((_, '\\')), Some((_, escape))) => rest[1 + escape.len_utf8()..]
            .find('\'')
            .map_or(0, |at| at + escape.len_utf8() + 3),
        (Some(_), Some((at, '\''))) => at + 2,
        _ => 0,
    }
}
