//! The formats of plain text whose level is a code at a fixed place: librdkafka's, klog's, and that
//! of .NET's console.

use super::level::Level;
use chaos_common::masking::Masked;

/// .NET indents a message by the width of its level.
const DOTNET_INDENT: &str = "      ";

/// The level of a line such as `%3|1799101999.843|FAIL|...`, which is that of syslog.
pub(super) fn librdkafka(line: &str) -> Option<Level> {
    match line.as_bytes() {
        [b'%', b'0'..=b'3', b'|', ..] => Some(Level::Error),
        [b'%', b'4', b'|', ..] => Some(Level::Warn),
        [b'%', b'5'..=b'7', b'|', ..] => Some(Level::Info),
        _ => None,
    }
}

/// The level and the message of a line such as `E0104 10:00:00.123456 1 consumer.go:42] MESSAGE`.
pub(super) fn klog(line: &str) -> Option<(Level, &str)> {
    let level = match line.get(..1)? {
        "I" => Level::Info,
        "W" => Level::Warn,
        "E" | "F" => Level::Error,
        _ => return None,
    };
    let (date, rest) = line[1..].split_once(' ')?;
    if date.len() < 4 || !is_number(date) || rest.get(2..3) != Some(":") {
        return None;
    }
    Some((level, rest.split_once("] ")?.1))
}

/// The level and the message of a line such as `fail: Billing.Worker[0] MESSAGE`. A time can
/// precede it.
pub(super) fn dotnet(line: &str) -> Option<(Level, &str)> {
    let (before, rest) = line.split_once(": ")?;
    let level = match before.trim_start_matches(|letter: char| !letter.is_lowercase()) {
        "trce" | "dbug" | "info" => Level::Info,
        "warn" => Level::Warn,
        "fail" | "crit" => Level::Error,
        _ => return None,
    };
    let (logger, message) = rest.split_once(' ').unwrap_or((rest, ""));
    let (_, event_id) = logger.strip_suffix(']')?.rsplit_once('[')?;
    is_number(event_id).then_some((level, message))
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Joins the lines of one stream into entries. By default, .NET prints a message on the line after
/// its level.
#[derive(Debug, Default)]
pub struct Entries {
    header: Option<Masked>,
}

impl Entries {
    /// `None` while the message is still to come.
    pub fn add(&mut self, line: Masked) -> Option<Masked> {
        if let Some(header) = self.header.take()
            && let Some(message) = line.strip_prefix(DOTNET_INDENT)
        {
            // The scopes have a line before the message.
            if message.starts_with("=> ") {
                self.header = Some(header);
                return None;
            }
            return Some(Masked::new(&format!("{header} {message}")));
        }
        if dotnet(&line).is_some_and(|(_, message)| message.is_empty()) {
            self.header = Some(line);
            return None;
        }
        Some(line)
    }
}

/// Spring Boot's default: `TIME LEVEL PID --- [application] [thread] logger : message`. The time can
/// be missing. Returns the name of the level, and the message.
pub(super) fn spring(line: &str) -> Option<(&str, &str)> {
    let (header, rest) = line.split_once(" --- [")?;
    let mut words = header.split_whitespace().rev();
    words.next()?.parse::<u32>().ok()?;
    let (_, message) = rest.split_once(" : ")?;
    Some((words.next()?, message))
}
