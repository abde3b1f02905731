//! Translates a regular expression of Java or JavaScript into the syntax of the schema library's
//! engine. Pure.
//!
//! Where the two disagree, Java's meaning applies, as in Confluent's serializers. The engine
//! reports what is invalid in both.

/// An empty look-ahead. It matches everywhere, but makes the engine count a repetition where it
/// would otherwise compile each copy.
pub(super) const LOOK_AHEAD: &str = "(?=)";

/// The most copies to compile of any expression, and of one with a Unicode property, which has
/// hundreds of ranges.
const COPIES_MAX: u32 = 1_000;
const PROPERTY_COPIES_MAX: u32 = 2;

const NOTHING: &str = "[a&&b]";
const SPACE: &str =
    r"\t-\r\x20\xA0\x{1680}\x{2000}-\x{200A}\x{2028}\x{2029}\x{202F}\x{205F}\x{3000}\x{FEFF}";
const HORIZONTAL_SPACE: &str =
    r"\t\x20\xA0\x{1680}\x{180E}\x{2000}-\x{200A}\x{202F}\x{205F}\x{3000}";

/// Java's names of ASCII classes, except those that are Unicode properties in JavaScript.
const POSIX: [&str; 8] = [
    "Alnum", "Blank", "Cntrl", "Digit", "Graph", "Print", "Punct", "XDigit",
];

/// The characters of the texts that the result is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Alphabet {
    Ascii,
    Unicode,
}

enum Item {
    /// A code point, which may be a surrogate.
    Char(u32),
    Translated(String),
}

struct Translator<'a> {
    rest: &'a str,
    alphabet: Alphabet,
    /// In Java, classes nest and intersect, and can begin with `]`.
    is_java: bool,
}

/// `None` if a bracket or an escape is incomplete in both languages.
pub(super) fn translate(pattern: &str, alphabet: Alphabet) -> Option<String> {
    [true, false].into_iter().find_map(|is_java| {
        Translator {
            rest: pattern,
            alphabet,
            is_java,
        }
        .pattern()
    })
}

impl<'a> Translator<'a> {
    fn pattern(&mut self) -> Option<String> {
        // The offsets in `out` of the open groups, and of what a quantifier would repeat.
        let mut out = String::new();
        let mut groups = Vec::new();
        let mut atom = 0;
        while let Some(next) = self.take() {
            let mut start = out.len();
            match next {
                '\\' => match self.escape(false)? {
                    Item::Char(code) => {
                        out += &char::from_u32(code).map_or_else(|| NOTHING.to_owned(), literal);
                    }
                    Item::Translated(text) => out += &text,
                },
                '[' => out += &self.class()?,
                '(' => {
                    groups.push(start);
                    out.push(next);
                }
                ')' => {
                    start = groups.pop()?;
                    out.push(next);
                }
                '{' => match self.quantifier() {
                    Some((bounds, copies)) => {
                        let has_property = self.alphabet == Alphabet::Unicode
                            && out[atom..].to_ascii_lowercase().contains(r"\p{");
                        if copies
                            > if has_property {
                                PROPERTY_COPIES_MAX
                            } else {
                                COPIES_MAX
                            }
                        {
                            out = format!("{}(?:{}{LOOK_AHEAD})", &out[..atom], &out[atom..]);
                        }
                        start = atom;
                        out.extend(["{", bounds, "}"]);
                    }
                    None => out += &literal(next),
                },
                _ => out.push(next),
            }
            atom = start;
        }
        groups.is_empty().then_some(out)
    }

    /// After `{`: the bounds, and the larger of them.
    fn quantifier(&mut self) -> Option<(&'a str, u32)> {
        let (bounds, rest) = self
            .rest
            .split_at(self.rest.find(|c: char| !c.is_ascii_digit() && c != ',')?);
        let (low, high) = bounds.split_once(',').unwrap_or((bounds, ""));
        let copies = low.parse::<u32>().ok()?.max(if high.is_empty() {
            0
        } else {
            high.parse().ok()?
        });
        self.rest = rest.strip_prefix('}')?;
        Some((bounds, copies))
    }

    /// After `[`.
    fn class(&mut self) -> Option<String> {
        let negation = if self.skip("^") { "^" } else { "" };
        let mut items = String::new();
        while (self.is_java && items.is_empty()) || !self.skip("]") {
            if self.is_java && self.skip("&&") {
                items += "&&";
                continue;
            }
            items += &match self.class_item()? {
                Item::Translated(set) => set,
                Item::Char(low) if self.rest.starts_with("-]") || !self.skip("-") => {
                    range(low, low)
                }
                Item::Char(low) => match self.class_item()? {
                    Item::Char(high) => range(low, high),
                    Item::Translated(set) => format!(r"{}\-{set}", range(low, low)),
                },
            };
        }
        Some(format!(
            "[{negation}{}]",
            if items.is_empty() { NOTHING } else { &items }
        ))
    }

    fn class_item(&mut self) -> Option<Item> {
        match self.take()? {
            '\\' => self.escape(true),
            '[' if self.is_java => self
                .posix_class()
                .or_else(|| self.class())
                .map(Item::Translated),
            other => Some(Item::Char(other.into())),
        }
    }

    /// After the `[` of `[:alpha:]`.
    fn posix_class(&mut self) -> Option<String> {
        let inner = self.rest.strip_prefix(':')?;
        let (name, rest) =
            inner.split_at(inner.find(|c: char| !c.is_ascii_lowercase() && c != '^')?);
        self.rest = rest.strip_prefix(":]")?;
        Some(format!("[:{name}:]"))
    }

    /// After `\`.
    fn escape(&mut self, is_in_class: bool) -> Option<Item> {
        let before = self.rest;
        let letter = self.take()?;
        let set = |items: &str| {
            Item::Translated(format!(
                "[{}{items}]",
                if letter.is_ascii_uppercase() { "^" } else { "" }
            ))
        };
        Some(match letter {
            'd' | 'D' => set("0-9"),
            'w' | 'W' => set("A-Za-z0-9_"),
            's' | 'S' => set(SPACE),
            'h' | 'H' => set(HORIZONTAL_SPACE),
            'p' | 'P' => set(&self.property()?),
            'Q' => {
                let (quoted, rest) = self.rest.split_once(r"\E").unwrap_or((self.rest, ""));
                self.rest = rest;
                Item::Translated(quoted.chars().map(literal).collect())
            }
            'R' if !is_in_class => {
                Item::Translated(r"(?:\r\n|[\n-\r\x85\x{2028}\x{2029}])".to_owned())
            }
            '1'..='9' | 'k' | 'b' | 'B' | 'A' | 'z' | 'Z' | 'G' if !is_in_class => {
                Item::Translated(format!(r"\{letter}"))
            }
            '0' => Item::Char(self.octal()),
            '1'..='7' => {
                self.rest = before;
                Item::Char(self.octal())
            }
            'c' => Item::Char(u32::from(self.take().filter(char::is_ascii_alphabetic)?) % 32),
            'x' | 'u' | 'U' => Item::Char(self.code_point(letter).unwrap_or(letter.into())),
            // The control characters are in the order of their codes, from 7.
            _ => Item::Char(
                "abtnvfr"
                    .find(letter)
                    .map_or(if letter == 'e' { 0x1b } else { letter.into() }, |at| {
                        7 + at as u32
                    }),
            ),
        })
    }

    /// After `\p`: the content of a class.
    fn property(&mut self) -> Option<String> {
        let name = if self.skip("{") {
            self.until('}')?.to_owned()
        } else {
            self.take()?.to_string()
        };
        Some(match self.alphabet {
            _ if POSIX.contains(&name.as_str()) => format!("[:{}:]", name.to_ascii_lowercase()),
            _ if ["Cs", "Surrogate"].contains(&name.as_str()) => NOTHING.to_owned(),
            Alphabet::Ascii => format!(r"\p{{{name}}}&&[:ascii:]"),
            Alphabet::Unicode => format!(r"\p{{{name}}}"),
        })
    }

    /// Up to three digits, and at most 255.
    fn octal(&mut self) -> u32 {
        let digits = if self.rest.starts_with(['0', '1', '2', '3']) {
            3
        } else {
            2
        };
        (1..=digits)
            .rev()
            .find_map(|digits| self.number(digits, 8))
            .unwrap_or(0)
    }

    /// After `\x`, `\u` or `\U`. Two surrogates give one code point.
    fn code_point(&mut self, letter: char) -> Option<u32> {
        if self.skip("{") {
            return u32::from_str_radix(self.until('}')?, 16).ok();
        }
        let code = self.number(
            if letter == 'x' {
                2
            } else if letter == 'u' {
                4
            } else {
                8
            },
            16,
        )?;
        let after = self.rest;
        if (0xD800..0xDC00).contains(&code)
            && self.skip(r"\u")
            && let Some(low @ 0xDC00..0xE000) = self.number(4, 16)
        {
            return Some(0x10000 + ((code - 0xD800) << 10) + (low - 0xDC00));
        }
        self.rest = after;
        Some(code)
    }

    fn number(&mut self, digits: usize, radix: u32) -> Option<u32> {
        let (text, rest) = self
            .rest
            .split_at_checked(digits)
            .filter(|(text, _)| text.chars().all(|digit| digit.is_digit(radix)))?;
        self.rest = rest;
        u32::from_str_radix(text, radix).ok()
    }

    fn until(&mut self, end: char) -> Option<&'a str> {
        let (text, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(text)
    }

    fn take(&mut self) -> Option<char> {
        let next = self.rest.chars().next()?;
        self.rest = &self.rest[next.len_utf8()..];
        Some(next)
    }

    fn skip(&mut self, text: &str) -> bool {
        self.rest
            .strip_prefix(text)
            .map(|rest| self.rest = rest)
            .is_some()
    }
}

fn literal(character: char) -> String {
    format!(r"\x{{{:X}}}", u32::from(character))
}

/// Part of a class. No text has a surrogate, and the engine rejects them.
fn range(low: u32, high: u32) -> String {
    match (char::from_u32(low), char::from_u32(high)) {
        (None, None) => NOTHING.to_owned(),
        (low, high) => format!(
            "{}-{}",
            literal(low.unwrap_or('\u{E000}')),
            literal(high.unwrap_or('\u{D7FF}'))
        ),
    }
}
