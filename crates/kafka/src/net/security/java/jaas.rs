//! Parses the value of `sasl.jaas.config`.

use std::collections::BTreeMap;

/// Parses the options of a JAAS entry: `module flag name="value" ... ;`.
pub(super) fn options(line: &str) -> Option<BTreeMap<String, String>> {
    let rest = line.trim().strip_suffix(';')?.trim();
    let (_module, rest) = rest.split_once(char::is_whitespace)?;
    let rest = rest
        .trim_start()
        .trim_start_matches(|next: char| next.is_ascii_alphabetic());
    if rest.starts_with(|next: char| !next.is_whitespace()) {
        return None;
    }
    let mut options = BTreeMap::new();
    let mut chars = rest.chars().peekable();
    loop {
        while chars.next_if(|next| next.is_whitespace()).is_some() {}
        if chars.peek().is_none() {
            return Some(options);
        }
        let name = token(&mut chars)?;
        while chars.next_if(|next| next.is_whitespace()).is_some() {}
        chars.next_if_eq(&'=')?;
        while chars.next_if(|next| next.is_whitespace()).is_some() {}
        options.insert(name, token(&mut chars)?);
    }
}

fn token(chars: &mut std::iter::Peekable<std::str::Chars<'_>>) -> Option<String> {
    let mut text = String::new();
    let Some(quote) = chars.next_if(|next| *next == '"' || *next == '\'') else {
        while let Some(next) = chars.next_if(|next| !next.is_whitespace() && *next != '=') {
            text.push(next);
        }
        return (!text.is_empty()).then_some(text);
    };
    loop {
        match chars.next()? {
            end if end == quote => return Some(text),
            '\\' => text.push(match chars.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                other => other,
            }),
            other => text.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn user_and_password_are_parsed_from_a_jaas_entry() {
        let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
        let rows = [
            (
                format!("{module} required username=\"ann\" password=\"a \\\"b\\\\ = ;\";"),
                Some(("ann", "a \"b\\ = ;")),
            ),
            (
                format!("{module} required \\\n  username='ann' \\\n  password=plain ;"),
                Some(("ann", "plain")),
            ),
            (
                format!("{module} required username=\"ann\" password=\"open;"),
                None,
            ),
            (
                format!("{module} required username=\"ann\" password=\"x\""),
                None,
            ),
            (format!("{module};"), None),
        ];
        for (line, expected) in rows {
            let line = line.replace("\\\n", " ");
            let options = super::options(&line);
            let found = options
                .as_ref()
                .map(|options| (options["username"].as_str(), options["password"].as_str()));
            assert_eq!(found, expected, "{line}");
        }
    }
}
