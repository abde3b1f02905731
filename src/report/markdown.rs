//! Escaping and tables for GitHub Flavored Markdown. Used by the Markdown reports of runs and comparisons, which decide the content.

/// Escapes `text` so that it renders literally, on one line, in a paragraph, heading, list item or table cell.
pub(crate) fn escape(text: &str) -> String {
    let line = text.replace(char::is_control, " ");
    let line = line.trim();
    let marker = block_marker(line);
    let mut escaped = String::with_capacity(line.len());
    for (at, character) in line.char_indices() {
        if "\\`*_[]<>|~&#$".contains(character) || Some(at) == marker {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

/// The position of the character that would turn `line` into a list item, a rule or a heading's underline.
fn block_marker(line: &str) -> Option<usize> {
    let digits = line.bytes().take_while(u8::is_ascii_digit).count();
    match (digits, &line.as_bytes()[digits..]) {
        (0, [b'-' | b'+' | b'='] | [b'-' | b'+' | b'=', b' ' | b'-' | b'=', ..]) => Some(0),
        (1.., [b'.' | b')'] | [b'.' | b')', b' ', ..]) => Some(digits),
        _ => None,
    }
}

/// Renders a table and escapes its cells. Every line ends with a newline.
pub(crate) fn table(header: &[&str], rows: &[Vec<String>]) -> String {
    let mut table = row(header) + &"|---".repeat(header.len()) + "|\n";
    table.extend(rows.iter().map(|cells| row(cells)));
    table
}

fn row(cells: &[impl AsRef<str>]) -> String {
    let cells: Vec<String> = cells.iter().map(|cell| escape(cell.as_ref())).collect();
    format!("| {} |\n", cells.join(" | "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_stays_text() {
        for (text, escaped) in [
            ("<b>[a](b) *c* `d` &lt; \\", r"\<b\>\[a\](b) \*c\* \`d\` \&lt; \\"),
            ("    a\n# b", r"a \# b"),
            ("- a", r"\- a"),
            ("---", r"\---"),
            ("12. a", r"12\. a"),
            ("14.3 s (-2 %)", "14.3 s (-2 %)"),
            ("-2 s", "-2 s"),
            ("", ""),
        ] {
            assert_eq!(escape(text), escaped);
        }
    }

    #[test]
    fn a_cell_cannot_end_its_column_or_row() {
        assert_eq!(table(&["a|b", "c"], &[vec!["d\ne".into(), "f".into()]]), "| a\\|b | c |\n|---|---|\n| d e | f |\n");
    }
}
