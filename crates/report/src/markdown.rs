//! Escaping and tables for GitHub Flavored Markdown.

use super::text::table::Table;
use chaos_common::digits::joined;

/// Escapes `text` so that it renders literally, on one line, in a paragraph, heading, list item or
/// table cell.
pub fn escape(text: &str) -> String {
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

/// The position of the character that would turn `line` into a list item, a rule or a heading's
/// underline.
fn block_marker(line: &str) -> Option<usize> {
    let digits = line.bytes().take_while(u8::is_ascii_digit).count();
    match (digits, &line.as_bytes()[digits..]) {
        (0, [b'-' | b'+' | b'='] | [b'-' | b'+' | b'=', b' ' | b'-' | b'=', ..]) => Some(0),
        (1.., [b'.' | b')'] | [b'.' | b')', b' ', ..]) => Some(digits),
        _ => None,
    }
}

/// An indented code block has no fence that a path could close.
pub(crate) fn code(text: &str) -> Vec<String> {
    let lines = text.split(['\n', '\r']);
    lines.map(|line| format!("    {line}")).collect()
}

/// Renders a table without its empty columns, and escapes its cells. Every line ends with a newline.
/// `None` if it has no rows.
pub(crate) fn table(table: &Table) -> Option<String> {
    let shown = table.used_columns();
    if shown.is_empty() {
        return None;
    }
    let header = joined(
        shown.iter().map(|at| escape(&table.columns()[*at].0)),
        " | ",
    );
    let mut text = format!("| {header} |\n{}|\n", "|---".repeat(shown.len()));
    text.extend(table.rows().iter().map(|row| {
        format!(
            "| {} |\n",
            joined(shown.iter().map(|at| escape(&row.cells[*at].text)), " | ")
        )
    }));
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_stays_text() {
        for (text, escaped) in [
            (
                "<b>[a](b) *c* `d` &lt; \\",
                r"\<b\>\[a\](b) \*c\* \`d\` \&lt; \\",
            ),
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
        let mut rows = Table::new(&["a|b", "c"]);
        rows.row(["d\ne".into(), "f".into()]);
        assert_eq!(
            table(&rows).unwrap(),
            "| a\\|b | c |\n|---|---|\n| d e | f |\n"
        );
    }
}
