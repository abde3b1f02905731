//! A minimal XML writer for JUnit: elements with attributes and either children or text. Characters
//! that XML 1.0 forbids, such as most control characters, are dropped.

use quick_xml::Writer;
use quick_xml::events::BytesText;

#[derive(Clone, Debug)]
pub(crate) struct Element {
    name: &'static str,
    attributes: Vec<(&'static str, String)>,
    children: Vec<Self>,
    text: String,
}

impl Element {
    pub(crate) fn new(name: &'static str) -> Self {
        Self {
            name,
            attributes: Vec::new(),
            children: Vec::new(),
            text: String::new(),
        }
    }

    pub(crate) fn attribute(mut self, name: &'static str, value: &str) -> Self {
        self.attributes
            .push((name, value.matches(is_allowed).collect()));
        self
    }

    pub(crate) fn child(mut self, child: Self) -> Self {
        self.children.push(child);
        self
    }

    pub(crate) fn text(mut self, text: &str) -> Self {
        self.text = text.matches(is_allowed).collect();
        self
    }

    /// The number of elements with this name, at any depth.
    pub(crate) fn count(&self, name: &str) -> usize {
        usize::from(self.name == name)
            + self
                .children
                .iter()
                .map(|child| child.count(name))
                .sum::<usize>()
    }

    fn write(&self, writer: &mut Writer<Vec<u8>>) -> std::io::Result<()> {
        let tag = writer.create_element(self.name).with_attributes(
            self.attributes
                .iter()
                .map(|(name, value)| (*name, value.as_str())),
        );
        match (self.children.as_slice(), self.text.as_str()) {
            ([], "") => tag.write_empty(),
            ([], text) => tag.write_text_content(BytesText::new(text)),
            (children, _) => tag.write_inner_content(|writer| {
                children.iter().try_for_each(|child| child.write(writer))
            }),
        }?;
        Ok(())
    }
}

pub(crate) fn document(root: &Element) -> String {
    let mut writer = Writer::new_with_indent(Vec::new(), ' ', 2);
    root.write(&mut writer)
        .expect("writing to memory cannot fail");
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{}\n",
        String::from_utf8_lossy(&writer.into_inner())
    )
}

fn is_allowed(character: char) -> bool {
    matches!(
        character,
        '\t' | '\n' | '\r' | '\u{20}'..='\u{d7ff}' | '\u{e000}'..='\u{fffd}' | '\u{10000}'..='\u{10ffff}'
    )
}
