//! Finds out from a file's name and first records how it is to be read.

use std::sync::Arc;

use serde::de::IgnoredAny;

use super::console::{self, Line};
use super::files::FileSource;
use super::kcat::Dump;
use super::scan::{Framing, RECORD_BYTES_MAX, ScanPosition, Scanner, Unit};
use super::table::Table;
use super::{ContentError, PlanFiles};
use chaos_model::FileFormat;
use chaos_model::template::Template;

const SAMPLE_RECORDS_MAX: usize = 100;
const SAMPLE_BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct Layout {
    pub(super) format: FileFormat,
    pub(super) framing: Framing,
    pub(super) start: ScanPosition,
    /// What was assumed about a file that can be read in two ways, and how to choose the other.
    pub(super) remark: Option<&'static str>,
}

/// The start of a file.
struct Head<'a> {
    source: &'a FileSource,
    /// The file's name in lower case, without the ending of a compression.
    name: String,
    line_end: u8,
    lines: Vec<Vec<u8>>,
}

/// The first records. The last may be incomplete; checking the whole file reports why.
fn sample(source: &FileSource, line_end: u8, unit: Unit, start: ScanPosition) -> Vec<Vec<u8>> {
    let mut scanner = Scanner::new(source.clone(), Framing { line_end, unit }, start);
    let mut records = Vec::new();
    let mut bytes = 0;
    while records.len() < SAMPLE_RECORDS_MAX && bytes < SAMPLE_BYTES_MAX {
        let mut record = Vec::new();
        let has_more = scanner.next(&mut record) == Ok(true);
        bytes += record.len();
        records.extend(Some(record).filter(|record| !record.is_empty()));
        if !has_more {
            break;
        }
    }
    records
}

impl<'a> Head<'a> {
    fn read(path: &str, source: &'a FileSource) -> Self {
        let name = path.to_ascii_lowercase();
        let name = [".gz", ".zst", ".lz4"]
            .iter()
            .find_map(|ending| name.strip_suffix(ending))
            .unwrap_or(&name)
            .to_owned();
        // A carriage return ends a line only if no line feed does. Otherwise it is content, as in
        // HL7 messages.
        let mut scanner = Scanner::new(
            source.clone(),
            Framing {
                line_end: b'\n',
                unit: Unit::Line,
            },
            ScanPosition::default(),
        );
        let mut line = Vec::new();
        let _ = scanner.next(&mut line);
        let has_cr_ends = line.contains(&b'\r')
            && (line.len() > RECORD_BYTES_MAX || scanner.next(&mut line) == Ok(false));
        let line_end = if has_cr_ends { b'\r' } else { b'\n' };
        Self {
            source,
            name,
            line_end,
            lines: sample(source, line_end, Unit::Line, ScanPosition::default()),
        }
    }

    fn is_named(&self, endings: &[&str]) -> bool {
        endings.iter().any(|ending| self.name.ends_with(ending))
    }

    /// If the first of several lines is a whole array, each array is a record. Otherwise, an array
    /// at the start holds the records.
    fn json_start(&self) -> ScanPosition {
        let [first, rest @ ..] = &self.lines[..] else {
            return ScanPosition::default();
        };
        let has_more = || !rest.is_empty() || self.has_second_line();
        let is_record = serde_json::from_slice::<Vec<IgnoredAny>>(first).is_ok() && has_more();
        if is_record {
            ScanPosition::outside_array()
        } else {
            ScanPosition::default()
        }
    }

    /// The sample ends after a long first line.
    fn has_second_line(&self) -> bool {
        let mut scanner = Scanner::new(
            self.source.clone(),
            Framing {
                line_end: self.line_end,
                unit: Unit::Line,
            },
            ScanPosition::default(),
        );
        scanner.next(&mut Vec::new()) == Ok(true) && scanner.next(&mut Vec::new()) != Ok(false)
    }

    fn json_values(&self) -> Vec<Vec<u8>> {
        sample(self.source, self.line_end, Unit::Json, self.json_start())
    }

    fn rows(&self) -> Vec<Vec<u8>> {
        sample(
            self.source,
            self.line_end,
            Unit::Row(Arc::new(Table::of(&self.lines))),
            ScanPosition::default(),
        )
    }

    /// Whether it was meant as JSON, even if it has mistakes. A log's lines can begin with `[` too.
    fn is_json(&self) -> bool {
        let first = self.lines.first().map_or(&[][..], |line| line.trim_ascii());
        let [bracket @ (b'{' | b'['), rest @ ..] = first else {
            return false;
        };
        matches!(
            (bracket, rest.trim_ascii_start()),
            (_, [b'"', ..]) | (b'{', [b'\'', ..]) | (b'[', [b'{', ..])
        ) || serde_json::from_slice::<IgnoredAny>(first)
            .map_or_else(|error| error.is_eof(), |_| true)
    }

    /// A few other lines, such as the consumer's log, do not hide a dump. Neither do values that
    /// span lines. Both are then errors.
    fn is_console_dump(&self) -> bool {
        let evident = self
            .lines
            .iter()
            .filter(|line| Line::parse(line).is_some_and(|line| line.is_evident()))
            .count();
        let spans_lines =
            |line: Line<'_>| line.value == b"{" && !self.lines[0][0].is_ascii_whitespace();
        let has_tab_first = self.lines.first().is_some_and(|line| {
            line.contains(&b'\t') && !line.trim_ascii_start().starts_with(b"[")
        });
        let is_pretty_json = self.is_json() && !has_tab_first;
        !is_pretty_json
            && (2 * evident > self.lines.len()
                || self
                    .lines
                    .first()
                    .and_then(|line| Line::parse(line))
                    .is_some_and(spans_lines))
    }

    fn format(&self) -> FileFormat {
        let has_table_name = self.is_named(&[".csv", ".tsv"]);
        if !has_table_name && self.is_console_dump() {
            FileFormat::Console
        } else if self.is_named(&[".json", ".jsonl", ".ndjson"]) || self.is_json() {
            let is_kcat = self
                .json_values()
                .first()
                .and_then(|first| Dump::parse(first))
                .is_some_and(|dump| dump.is_from_kcat());
            if is_kcat {
                FileFormat::Kcat
            } else {
                FileFormat::Json
            }
        } else if has_table_name || Table::of(&self.lines).is_evident(&self.rows()) {
            FileFormat::Csv
        } else {
            FileFormat::Lines
        }
    }

    fn remark_on_lines(&self) -> Option<&'static str> {
        if self
            .lines
            .iter()
            .all(|line| Line::parse(line).is_some_and(|line| line.is_possible()))
        {
            Some("each whole line is a value; if its tab follows a key, set `format = \"console\"`")
        } else if self
            .lines
            .iter()
            .all(|line| console::has_other_separator(line))
        {
            Some("each whole line is a value; if it begins with a key, separate the two with a tab")
        } else {
            self.lines
                .iter()
                .any(|line| line.contains(&b'\r'))
                .then_some("only line feeds end a record, and carriage returns are part of it")
        }
    }
}

impl Layout {
    pub(super) fn of(
        path: &str,
        stated: Option<FileFormat>,
        source: &FileSource,
    ) -> Result<Self, ContentError> {
        let head = Head::read(path, source);
        let format = stated.unwrap_or_else(|| head.format());
        let (unit, start, remark) = match format {
            FileFormat::Json
                if stated.is_none()
                    && head.lines.len() > 1
                    && head.lines.iter().all(|line| console::is_json_pair(line)) =>
            {
                let hint = "separate a key from its value with a tab, or set `format = \"json\"` \
                            to send both as records";
                return Err(ContentError::new(
                    path,
                    "each line has two JSON values, like a dump with keys",
                    hint,
                ));
            }
            FileFormat::Json | FileFormat::Kcat => (Unit::Json, head.json_start(), None),
            FileFormat::Csv => {
                let (table, remark) = table(path, &head, stated.is_some())?;
                (
                    Unit::Row(Arc::new(table)),
                    ScanPosition::default(),
                    Some(remark),
                )
            }
            FileFormat::Lines => (Unit::Line, ScanPosition::default(), head.remark_on_lines()),
            FileFormat::Console | FileFormat::Base64 => (Unit::Line, ScanPosition::default(), None),
        };
        Ok(Self {
            format,
            framing: Framing {
                line_end: head.line_end,
                unit,
            },
            start,
            remark: remark.filter(|_| stated.is_none()),
        })
    }
}

/// With a stated format, the first row is always the header.
fn table(
    path: &str,
    head: &Head<'_>,
    is_stated: bool,
) -> Result<(Table, &'static str), ContentError> {
    let table = Table::of(&head.lines);
    let mut rows = head.rows();
    if !is_stated && table.begins_with_title(&rows) {
        let hint = "remove what is above the header; or set `format = \"csv\"` if this is the \
                    header, or \"lines\" if it is a record";
        return Err(ContentError::new(
            path,
            "its first row has fewer fields than the others, like a title",
            hint,
        ));
    }
    Ok(
        if !rows.is_empty() && (is_stated || table.begins_with_header(&rows)) {
            (
                Table {
                    header: rows.swap_remove(0),
                    ..table
                },
                "its first row is a header; to send it too, set `format = \"lines\"`",
            )
        } else {
            (
                table,
                "its first row is a record; if it is a header, set `format = \"csv\"`",
            )
        },
    )
}

impl PlanFiles {
    /// Whether the file is a template, and not records that happen to contain a placeholder, such
    /// as the route `/orders/{id}`.
    pub fn is_template(&self, name: &str) -> bool {
        let (Ok(text), Ok(source)) = (self.text(name), self.open(name)) else {
            return false;
        };
        let head = Head::read(name, &source);
        let outside_paths =
            |text: &[u8]| Template::is_in(&String::from_utf8_lossy(text).replace("/{", "/"));
        let is_json = |text: &Vec<u8>| {
            text.starts_with(b"{") && serde_json::from_slice::<IgnoredAny>(text).is_ok()
        };
        let is_one_value = head.lines.len() == 1 || text.trim_start().starts_with('<');
        Template::is_in(&text)
            && match head.format() {
                FileFormat::Kcat => false,
                _ if is_one_value => true,
                FileFormat::Json => {
                    let values = sample(
                        &source,
                        head.line_end,
                        Unit::Json,
                        ScanPosition::outside_array(),
                    );
                    values.len() < 2
                        || !values.iter().all(is_json)
                        || values.iter().all(|value| outside_paths(value))
                }
                FileFormat::Lines if !head.is_named(&[".log"]) => outside_paths(text.as_bytes()),
                _ => head.lines.iter().all(|line| outside_paths(line)),
            }
    }
}
