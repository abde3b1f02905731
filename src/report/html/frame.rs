//! The HTML document shared by all pages: head, security policy, table of contents, data and scripts.

use maud::{DOCTYPE, Markup, PreEscaped, html};

use super::assets::{STYLES, Scripts, policy};

#[derive(Debug)]
pub(crate) struct HtmlSection {
    pub(crate) id: &'static str,
    pub(crate) title: &'static str,
    pub(crate) body: Markup,
}

#[derive(Debug)]
pub(crate) struct HtmlPage<'a> {
    /// The window's title.
    pub(crate) title: String,
    /// The version of chaos, for the `generator` meta tag.
    pub(crate) version: &'a str,
    pub(crate) header: Markup,
    /// Empty sections are omitted.
    pub(crate) sections: Vec<HtmlSection>,
    /// Sections that start collapsed, after the others. Their headings replace the table of contents.
    pub(crate) collapsed: Vec<HtmlSection>,
    pub(crate) footer: Markup,
    /// The chart data: JSON escaped by [`escape_for_script`].
    pub(crate) data: &'a str,
    pub(crate) scripts: Scripts,
}

pub(crate) fn document(page: HtmlPage<'_>) -> Markup {
    let sections: Vec<HtmlSection> = page.sections.into_iter().filter(|section| !section.body.0.is_empty()).collect();
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(policy(page.scripts));
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                meta name="generator" content={ "chaos " (page.version) };
                title { (page.title) }
                @for style in STYLES { style { (PreEscaped(style)) } }
            }
            body {
                a class="skip" href="#main" { "Skip to the report" }
                header class="masthead" { (page.header) }
                @if page.collapsed.is_empty() {
                    nav class="contents" aria-label="Contents" {
                        ul { @for section in &sections { li { a href={ "#" (section.id) } { (section.title) } } } }
                    }
                }
                main id="main" {
                    @for section in &sections {
                        section id=(section.id) class="part" aria-labelledby={ (section.id) "-title" } {
                            h2 id={ (section.id) "-title" } { (section.title) }
                            (section.body)
                        }
                    }
                    @for section in page.collapsed.iter().filter(|section| !section.body.0.is_empty()) {
                        details id=(section.id) class="fold" {
                            summary { h2 { (section.title) } }
                            (section.body)
                        }
                    }
                }
                footer class="colophon" { p { (page.footer) } }
                script type="application/json" id="chaos-data" { (PreEscaped(page.data)) }
                @for script in page.scripts { script { (PreEscaped(script)) } }
            }
        }
    }
}

/// Escapes JSON for use inside a `script` element. These characters occur only within JSON strings, where their escapes are equivalent.
pub(crate) fn escape_for_script(json: &str) -> String {
    let mut text = String::with_capacity(json.len());
    for character in json.chars() {
        match character {
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => text.push_str(&format!("\\u{:04x}", u32::from(character))),
            other => text.push(other),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_json_cannot_close_the_script_and_round_trips() {
        let hostile = "</script><script>alert(1)</script>&amp;\u{2028}\u{2029}<!--";
        let text = escape_for_script(&serde_json::to_string(hostile).unwrap());
        assert!(!text.contains(['<', '>', '&', '\u{2028}', '\u{2029}']), "{text}");
        assert_eq!(serde_json::from_str::<String>(&text).unwrap(), hostile);
    }
}
