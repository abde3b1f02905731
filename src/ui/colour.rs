//! Colour selection. Pure: the caller supplies the terminal state and the environment.

/// The user's colour setting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ColourChoice {
    /// Colours on a terminal, unless `NO_COLOR` is set.
    #[default]
    Auto,
    /// Always use colours.
    Always,
    /// No colours.
    Never,
}

impl ColourChoice {
    /// Whether to use colours. `no_color` is the value of `NO_COLOR` (which counts when it is not
    /// empty).
    pub(crate) fn decide(self, no_color: Option<&str>, is_terminal: bool) -> bool {
        match self {
            Self::Always => true,
            Self::Never => false,
            Self::Auto => is_terminal && no_color.is_none_or(str::is_empty),
        }
    }
}

/// The kind of a line, which determines its colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    /// An ordinary event.
    Plain,
    /// A success.
    Good,
    /// A failure.
    Bad,
    /// A warning.
    Warning,
    /// A cluster change made by a plan step.
    Step,
    /// Less important than its surroundings.
    Faint,
}

/// Colours text if colours are enabled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Painter {
    /// Whether to emit ANSI colour codes.
    pub(crate) enabled: bool,
}

impl Painter {
    /// The text in its tone's colour.
    pub(crate) fn paint(self, tone: Tone, text: &str) -> String {
        let code = match tone {
            Tone::Plain => return text.to_owned(),
            Tone::Good => "32",
            Tone::Bad => "31",
            Tone::Warning => "33",
            Tone::Step => "36",
            Tone::Faint => "2",
        };
        if self.enabled {
            format!("\u{1b}[{code}m{text}\u{1b}[0m")
        } else {
            text.to_owned()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colours_follow_the_choice_then_no_color_then_the_terminal() {
        let rows = [
            (ColourChoice::Auto, None, true, true),
            (ColourChoice::Auto, None, false, false),
            (ColourChoice::Auto, Some("1"), true, false),
            (ColourChoice::Auto, Some(""), true, true),
            (ColourChoice::Always, Some("1"), false, true),
            (ColourChoice::Never, None, true, false),
        ];
        for (choice, no_color, is_terminal, expected) in rows {
            assert_eq!(
                choice.decide(no_color, is_terminal),
                expected,
                "{choice:?} {no_color:?} {is_terminal}"
            );
        }
    }

    #[test]
    fn paint_is_undone_after_the_text() {
        assert_eq!(
            Painter { enabled: true }.paint(Tone::Bad, "x"),
            "\u{1b}[31mx\u{1b}[0m"
        );
        assert_eq!(Painter { enabled: false }.paint(Tone::Bad, "x"), "x");
    }
}
