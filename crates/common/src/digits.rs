//! Formats counts, sizes and lists for display.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// A count with thousands separators: `1,234,567`.
#[must_use]
pub fn grouped(count: u64) -> String {
    let digits = count.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `1 topic`, `6,000 partitions`.
pub fn counted(count: usize, noun: &str) -> String {
    format!(
        "{} {noun}{}",
        grouped(count as u64),
        if count == 1 { "" } else { "s" }
    )
}

/// Bytes in decimal units: `412 B`, `3.4 kB`, `40.0 MB`.
pub fn bytes(bytes: u64) -> String {
    let tenths = |unit: u64| format!("{}.{}", bytes / unit, bytes % unit / (unit / 10));
    match bytes {
        0..1_000 => format!("{bytes} B"),
        1_000..1_000_000 => format!("{} kB", tenths(1_000)),
        1_000_000..1_000_000_000 => format!("{} MB", tenths(1_000_000)),
        _ => format!("{} GB", tenths(1_000_000_000)),
    }
}

pub fn joined(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    items
        .into_iter()
        .map(|item| item.to_string())
        .collect::<Vec<_>>()
        .join(separator)
}

/// `1`, `1 and 2`, `1, 2 and 3`.
pub fn listed<T: std::fmt::Display>(items: &[T]) -> String {
    match items {
        [] => String::new(),
        [only] => only.to_string(),
        [first @ .., last] => format!("{} and {last}", joined(first, ", ")),
    }
}

/// The text with its first letter in upper case.
pub fn capitalize(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| {
        first.to_uppercase().chain(letters).collect()
    })
}

/// Two lower-case hexadecimal digits for each byte.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// `broker 1`, or `brokers 1 and 2`.
pub fn named<T: std::fmt::Display>(noun: &str, items: &[T]) -> String {
    format!(
        "{noun}{} {}",
        if items.len() == 1 { "" } else { "s" },
        listed(items)
    )
}

pub fn shell_quote(word: &str) -> String {
    shell_escape::unix::escape(word.into()).into_owned()
}

/// Percent-encodes a name as one segment of a URL's path.
pub fn url_segment(name: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    utf8_percent_encode(name, ESCAPED).to_string()
}

/// A duration in seconds with one decimal, without its unit.
pub fn seconds(us: i64) -> String {
    let tenths = (us + 50_000).div_euclid(100_000);
    format!(
        "{}{}.{}",
        if tenths < 0 { "-" } else { "" },
        tenths.abs() / 10,
        tenths.abs() % 10
    )
}

/// A span given in milliseconds: `0`, `830 ms`, `9.24 s`, `13.2 s`, `125 s`.
pub fn span_ms(ms: i64) -> String {
    let sign = if ms < 0 { "-" } else { "" };
    let ms = ms.unsigned_abs();
    match ms {
        0 => "0".to_owned(),
        1..1_000 => format!("{sign}{ms} ms"),
        1_000..10_000 => format!("{sign}{}.{:02} s", (ms + 5) / 1_000, (ms + 5) % 1_000 / 10),
        10_000..100_000 => format!("{sign}{}.{} s", (ms + 50) / 1_000, (ms + 50) % 1_000 / 100),
        _ => format!("{sign}{} s", (ms + 500) / 1_000),
    }
}

/// A span given in microseconds: `830 us`, `2.35 ms`, then as [`span_ms`].
pub fn span_us(us: u64) -> String {
    match us {
        0 => "0".to_owned(),
        1..1_000 => format!("{us} us"),
        1_000..10_000 => format!("{}.{:02} ms", (us + 5) / 1_000, (us + 5) % 1_000 / 10),
        10_000..100_000 => format!("{}.{} ms", (us + 50) / 1_000, (us + 50) % 1_000 / 100),
        _ => span_ms(i64::try_from(us.saturating_add(500) / 1_000).unwrap_or(i64::MAX)),
    }
}

/// A moment of the run given in milliseconds: `-1.9 s`, `12.0 s`.
pub fn moment_ms(ms: i64) -> String {
    format!("{} s", seconds(ms.saturating_mul(1_000)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_are_separated() {
        for (count, text) in [
            (0, "0"),
            (999, "999"),
            (1_000, "1,000"),
            (12_345_678, "12,345,678"),
        ] {
            assert_eq!(grouped(count), text);
        }
    }

    #[test]
    fn only_words_that_a_shell_would_change_are_quoted() {
        for word in ["plans/a-b_c.toml", "a.b=1,2", "--flag=value"] {
            assert_eq!(shell_quote(word), word);
        }
        assert_eq!(
            ["", "a b", "$HOME", "it's"].map(shell_quote),
            ["''", "'a b'", "'$HOME'", r"'it'\''s'"]
        );
    }

    #[test]
    fn a_name_is_one_url_segment() {
        for (name, address) in [
            ("007-600s", "007-600s"),
            ("a b/c", "a%20b%2Fc"),
            ("é?#", "%C3%A9%3F%23"),
            ("v1.2:3%", "v1.2%3A3%25"),
        ] {
            assert_eq!(url_segment(name), address);
        }
    }

    #[test]
    fn bytes_have_their_unit() {
        assert_eq!(
            [12, 3_456, 40_049_000, 7_000_000_000].map(bytes),
            ["12 B", "3.4 kB", "40.0 MB", "7.0 GB"]
        );
    }

    #[test]
    fn durations_keep_about_three_digits() {
        let table = [
            (0, "0"),
            (7, "7 ms"),
            (-50, "-50 ms"),
            (999, "999 ms"),
            (1_000, "1.00 s"),
            (9_994, "9.99 s"),
            (9_996, "10.00 s"),
            (13_249, "13.2 s"),
            (99_960, "100.0 s"),
            (125_400, "125 s"),
        ];
        for (ms, text) in table {
            assert_eq!(span_ms(ms), text, "{ms}");
        }
        let table = [
            (0, "0"),
            (830, "830 us"),
            (2_346, "2.35 ms"),
            (45_678, "45.7 ms"),
            (123_456, "123 ms"),
            (1_240_000, "1.24 s"),
        ];
        for (us, text) in table {
            assert_eq!(span_us(us), text, "{us}");
        }
    }

    #[test]
    fn run_times_have_their_unit() {
        assert_eq!(
            [-1_940, 0, 12_049].map(moment_ms),
            ["-1.9 s", "0.0 s", "12.0 s"]
        );
    }
}
