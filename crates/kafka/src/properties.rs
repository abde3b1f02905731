//! Parses and writes Java properties files, such as `client.properties`. Pure, and independent of
//! the rest of `kafka`.

/// One property. It has no `Debug`, because the value may be a password.
pub struct PropertyEntry {
    /// The line on which the property starts, from 1.
    pub line: usize,
    pub name: String,
    /// Includes trailing white space, as in Java. Kafka trims it when it reads a configuration.
    pub value: String,
}

/// The properties in file order, as Java's `Properties.load` reads them: comments, escapes,
/// continuation lines, and LF, CRLF or CR line ends. White space after a final ` \` is skipped. If
/// a name repeats, the last entry applies.
pub fn parse(text: &str) -> Vec<PropertyEntry> {
    let mut entries = Vec::new();
    let mut lines = text
        .lines()
        .flat_map(|line| line.split('\r'))
        .map(trimmed)
        .zip(1..);
    while let Some((mut part, line)) = lines.next() {
        if part.is_empty() || part.starts_with(['#', '!']) {
            continue;
        }
        let mut logical = part.to_owned();
        while part.chars().rev().take_while(|last| *last == '\\').count() % 2 == 1 {
            logical.pop();
            part = lines.next().map_or("", |(next, _)| next);
            logical.push_str(part);
        }
        let (name, value) = split(&logical);
        entries.push(PropertyEntry {
            line,
            name: unescaped(name),
            value: unescaped(value),
        });
    }
    entries
}

/// Invisible white space after the backslash would end a continued line in Java, which is never
/// intended.
fn trimmed(line: &str) -> &str {
    if line.trim_end().ends_with(" \\") {
        line.trim()
    } else {
        line.trim_start()
    }
}

/// Splits a line into name and value at the first unescaped `=`, `:` or white space.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let end = line.char_indices().find(|(_, next)| {
        let separates = !escaped && (matches!(next, '=' | ':') || next.is_whitespace());
        escaped = !escaped && *next == '\\';
        separates
    });
    let Some((end, _)) = end else {
        return (line, "");
    };
    let rest = line[end..].trim_start();
    (
        &line[..end],
        rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start(),
    )
}

fn unescaped(text: &str) -> String {
    let mut units = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    let push =
        |units: &mut Vec<u16>, next: char| units.extend_from_slice(next.encode_utf16(&mut [0; 2]));
    while let Some(next) = chars.next() {
        if next != '\\' {
            push(&mut units, next);
            continue;
        }
        match chars.next() {
            Some('n') => push(&mut units, '\n'),
            Some('r') => push(&mut units, '\r'),
            Some('t') => push(&mut units, '\t'),
            Some('f') => push(&mut units, '\u{c}'),
            Some('u') => {
                let digits: String = chars.by_ref().take(4).collect();
                units.push(u16::from_str_radix(&digits, 16).unwrap_or(0xfffd));
            }
            Some(other) => push(&mut units, other),
            None => {}
        }
    }
    String::from_utf16_lossy(&units)
}

/// One line of a properties file, in ASCII. The `java-properties` crate is not used: it writes
/// malformed `\u` escapes, and cannot read surrogate pairs.
pub fn property_line(name: &str, value: &str) -> String {
    let escaped = |text: &str, reserved: &[u8]| -> String {
        let escape = |(index, unit): (usize, u16)| match u8::try_from(unit) {
            Ok(b'\\') => "\\\\".to_owned(),
            Ok(b'\n') => "\\n".to_owned(),
            Ok(byte @ b' '..=b'~') if !reserved.contains(&byte) && (index, byte) != (0, b' ') => {
                char::from(byte).to_string()
            }
            _ => format!("\\u{unit:04x}"),
        };
        text.encode_utf16().enumerate().map(escape).collect()
    };
    format!("{}={}\n", escaped(name, b" =:#!"), escaped(value, b""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_properties_are_read_back() {
        for text in ["", " a = b: c ", "#!", "\\u\\", "\r\n\t\u{1}", "äЖ€😀"] {
            let line = property_line(text, text);
            assert!(
                line.is_ascii()
                    && matches!(
                        &parse(&line)[..], [entry] if entry.name == text && entry.value == text
                    ),
                "{line}"
            );
        }
    }

    #[test]
    fn properties_are_read_as_java_reads_them() {
        let text = "# a comment\n! another\n\n  a = b c \nlong: one \\\n   two\npath\\ \
                    with\\=signs value\nunicode=\\u20ac\\n\\\\\nempty\n";
        let expected = [
            (4, "a", "b c "),
            (5, "long", "one two"),
            (7, "path with=signs", "value"),
            (8, "unicode", "€\n\\"),
            (9, "empty", ""),
        ];
        for text in [
            text.to_owned(),
            text.replace('\n', "\r\n"),
            text.replace('\n', "\r"),
            text.replace("one \\", "one \\ \t"),
        ] {
            let entries = parse(&text);
            let read: Vec<_> = entries
                .iter()
                .map(|entry| (entry.line, entry.name.as_str(), entry.value.as_str()))
                .collect();
            assert_eq!(read, expected, "{text:?}");
        }
    }
}
