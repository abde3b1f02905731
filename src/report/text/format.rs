//! Wraps text for the terminal.

pub fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Also breaks the words that are longer than a line.
pub fn wrapped_strictly(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for line in wrapped(text, width) {
        let characters = Vec::from_iter(line.chars());
        lines.extend(characters.chunks(width).map(String::from_iter));
    }
    lines
}

/// An item of a list, with its text wrapped at `width`.
pub fn bullet(indent: &str, text: &str, width: usize) -> Vec<String> {
    let lines = wrapped(text, width).into_iter().enumerate();
    lines.map(|(at, line)| format!("{indent}{} {line}", if at == 0 { "-" } else { " " })).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words() {
        assert_eq!(wrapped("one two three", 7), ["one two", "three"]);
        assert_eq!(wrapped("", 7), [""; 0]);
    }
}
