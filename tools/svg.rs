//! SVG helpers for the tools' charts, which are legible on light and dark backgrounds and have
//! alternative text.

/// A grey with a contrast ratio of at least 4 against both white and black.
pub(crate) const TEXT: &str = "#7d8590";

/// The opening tag. `description` is the alternative text.
pub(crate) fn begin(width: f64, height: f64, description: &str) -> String {
    format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}" height="{height}" font-family="system-ui, sans-serif" font-size="13" fill="{TEXT}" role="img" aria-label="{}">"#,
        escaped(description)
    )
}

/// Escapes text for element content or a double-quoted attribute.
pub(crate) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_characters_are_escaped() {
        assert_eq!(
            escaped("a < \"b\" & c > d"),
            "a &lt; &quot;b&quot; &amp; c &gt; d"
        );
        assert!(
            begin(10.0, 5.5, "\"x\"").contains(r#"viewBox="0 0 10 5.5" width="10" height="5.5""#)
        );
        assert!(begin(10.0, 5.5, "\"x\"").ends_with(r#"aria-label="&quot;x&quot;">"#));
    }
}
