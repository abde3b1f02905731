//! The section on the commands at ten times the usual size.

use std::path::Path;

use chaos_common::digits::grouped;

use crate::commands::{FILE, Row, Size};
use crate::page::{Section, rows, table, three_digits};

fn title(size: Size) -> &'static str {
    match size {
        Size::Usual => "usual",
        Size::Partitions => "10x the partitions",
        Size::Outages => "10x the restarts",
        Size::Steps => "10x the other steps",
        Size::LogLines => "10x the log lines",
    }
}

/// It is empty until it has been measured.
pub(super) fn section(folder: &Path) -> anyhow::Result<Section> {
    let Some(mut measured) = rows::<Row>(folder, FILE)? else {
        return Ok(Section::default());
    };
    let commands = Vec::from_iter(measured.iter().map(|row| row.command.clone()));
    measured.sort_by_key(|row| commands.iter().position(|first| *first == row.command));
    let cells = |row: &Row| {
        let usual = measured
            .iter()
            .find(|usual| usual.size == Size::Usual && usual.command == row.command);
        let ratio = |metric: fn(&Row) -> f64| match usual {
            Some(usual) => format!("{:.1}", metric(row) / metric(usual)),
            None => "unknown".to_owned(),
        };
        vec![
            format!("`{}`, {}", row.command, title(row.size)),
            grouped(row.outages as u64),
            three_digits(row.cpu_seconds),
            ratio(|row| row.cpu_seconds),
            three_digits(row.memory_bytes_max as f64 / 1e6),
            ratio(|row| row.memory_bytes_max as f64),
        ]
    };
    let columns = [
        "",
        "outages",
        "CPU s",
        "CPU ratio",
        "peak memory MB",
        "memory ratio",
    ];
    let table = table(&columns, &Vec::from_iter(measured.iter().map(cells)));
    Ok(Section {
        text: format!(
            "## Commands at ten times the size\n\nThe usual size is a consumer of 100 partitions \
             that logs 5,000 lines/s, with 3 restarts and 20 other steps. Ratios are to that size.\n\n\
             {table}"
        ),
        ratios: Vec::new(),
    })
}

#[test]
fn each_row_is_compared_with_the_usual_size_of_its_command() {
    let folder = tempfile::tempdir().unwrap();
    let csv = "command,size,outages,cpu_seconds,memory_bytes_max\n\
               run,usual,300,2,50000000\n\
               report,usual,300,0.5,20000000\n\
               report,log-lines,3000,4,30000000\n";
    std::fs::write(folder.path().join(FILE), csv).unwrap();
    let text = section(folder.path()).unwrap().text;
    assert!(
        text.contains("| `report`, 10x the log lines | 3,000 | 4 | 8.0 | 30 | 1.5 |"),
        "{text}"
    );
}
