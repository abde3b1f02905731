//! Writes the files of a run that are derived directly from its events, one module per file.
//!
//! Most files are appended to, and small tables are replaced by a rename. Both are written out by
//! each [`Files::tick`], so that a killed run leaves valid files. The columns are a public
//! interface, documented in `docs/reference/output.md` and fixed by a test.

mod append;
mod audit;
mod brokers;
mod consumers;
mod errors;
mod events;
mod hlog;
mod layer_cells;
mod layers;
mod metadata;
mod recovery;
mod replace;
mod requesters;
mod seconds;
mod steps;
mod table;

pub(crate) use audit::{AUDIT, AUDIT_PARTITIONS, LOST};
pub use hlog::Interval;
pub(crate) use hlog::IntervalLog;
pub use layers::LayerRows;
pub use metadata::RowBudget;
pub use recovery::write_recovery_rows;
pub use recovery::{RecoveryRow, write_recovery};
pub use replace::replace;
pub use replace::replace_table;
pub use table::TableWriter;

use self::append::CsvFile;
use self::replace::ReplacedTable;
use crate::error::Result;
use crate::error_sums::ErrorLedger;
use crate::event::{Event, TimedEvent};
use crate::folder::RunFolder;
use crate::step::StepLedger;

/// Name of the event stream.
pub const EVENTS: &str = "facts.jsonl";
/// Its name with `event-compression = "gzip"`.
pub(crate) const EVENTS_GZIP: &str = "facts.jsonl.gz";
/// Name of the table of per-second producer metrics.
pub(crate) const SECONDS: &str = "seconds.csv";
/// Name of the table of steps.
pub(crate) const STEPS: &str = "steps.csv";
/// Name of the table of Metadata requests.
pub(crate) const METADATA: &str = "metadata.csv";
/// Name of the table of layer observations.
pub(crate) const LAYERS: &str = "layers.csv";
/// Name of the table of nodes.
pub(crate) const BROKERS: &str = "brokers.csv";
/// Name of the table of per-second requester metrics, which exists only if the run has requesters.
pub(crate) const REQUESTERS: &str = "requesters.csv";
/// Name of the table of per-second consumer metrics, which exists only if the run has consumers.
pub(crate) const CONSUMERS: &str = "consumers.csv";
/// Name of the table of errors.
pub(crate) const ERRORS: &str = "errors.csv";
/// Name of the table of outages.
pub const RECOVERY: &str = "recovery.csv";
/// Name of the HDR interval log.
pub(crate) const LATENCY: &str = "latency.hlog";
/// Name of the run's machine-readable summary.
pub const RUN: &str = "run.json";

/// Writes events to the files that need no analysis.
#[derive(Debug)]
pub struct Files {
    events: events::EventsFile,
    seconds: CsvFile,
    steps: ReplacedTable,
    step_ledger: StepLedger,
    metadata: CsvFile,
    metadata_budget: RowBudget,
    layers: CsvFile,
    layer_rows: LayerRows,
    brokers: CsvFile,
    broker_rows: brokers::BrokerRows,
    requesters: CsvFile,
    consumers: CsvFile,
    audit_pairs: CsvFile,
    audit_partitions: CsvFile,
    lost: CsvFile,
    errors: ReplacedTable,
    error_ledger: ErrorLedger,
    latency: IntervalLog,
}

impl Files {
    /// Creates the files, with their headers.
    ///
    /// # Errors
    /// If a file cannot be created.
    pub fn create(folder: &RunFolder, gzip_events: bool) -> Result<Self> {
        Ok(Self {
            events: events::EventsFile::create(
                folder.file(if gzip_events { EVENTS_GZIP } else { EVENTS }),
                gzip_events,
            )?,
            seconds: CsvFile::create(folder.file(SECONDS), seconds::COLUMNS)?,
            steps: ReplacedTable::create(folder.file(STEPS), steps::COLUMNS)?,
            step_ledger: StepLedger::default(),
            metadata: CsvFile::create(folder.file(METADATA), metadata::COLUMNS)?,
            metadata_budget: RowBudget::default(),
            layers: CsvFile::create(folder.file(LAYERS), layers::COLUMNS)?,
            layer_rows: LayerRows::default(),
            brokers: CsvFile::create(folder.file(BROKERS), brokers::COLUMNS)?,
            broker_rows: brokers::BrokerRows::default(),
            requesters: CsvFile::on_first_row(folder.file(REQUESTERS), requesters::COLUMNS),
            consumers: CsvFile::on_first_row(folder.file(CONSUMERS), consumers::COLUMNS),
            audit_pairs: CsvFile::on_first_row(folder.file(AUDIT), audit::PAIR_COLUMNS),
            audit_partitions: CsvFile::on_first_row(
                folder.file(AUDIT_PARTITIONS),
                audit::PARTITION_COLUMNS,
            ),
            lost: CsvFile::on_first_row(folder.file(LOST), audit::LOST_COLUMNS),
            errors: ReplacedTable::create(folder.file(ERRORS), errors::COLUMNS)?,
            error_ledger: ErrorLedger::default(),
            latency: IntervalLog::create(folder.file(LATENCY))?,
        })
    }

    /// Writes an event to every file that it belongs in.
    ///
    /// # Errors
    /// If a file cannot be written, or a histogram in the event cannot be decoded.
    pub fn write(&mut self, timed: &TimedEvent) -> Result<()> {
        self.events.write(timed)?;
        self.steps.has_changed |= self.step_ledger.fold(timed);
        self.errors.has_changed |= self.error_ledger.fold(timed);
        for row in self.layer_rows.of(timed) {
            self.layers.row(row)?;
        }
        match &timed.event {
            Event::RunStarted(run) => self.latency.begin(run),
            Event::Second(second) => {
                self.seconds.row(seconds::row(timed.worker, second)?)?;
                self.latency.write_second(second)
            }
            Event::MetadataRequest { .. } => metadata::row(timed, &mut self.metadata_budget)
                .map_or(Ok(()), |row| self.metadata.row(row)),
            Event::Broker(sample) => self.brokers.row(self.broker_rows.row(sample)),
            Event::RequesterSecond(second) => {
                self.requesters.row(requesters::row(timed.worker, second)?)
            }
            Event::ConsumerSecond(second) => {
                self.consumers.row(consumers::row(timed.worker, second)?)
            }
            Event::AuditPair(pair) => self.audit_pairs.row(audit::pair_row(pair)),
            Event::AuditPartition(partition) => {
                self.audit_partitions.row(audit::partition_row(partition))
            }
            Event::LostRecords(lost) => self.lost.row(audit::lost_row(lost)),
            _ => Ok(()),
        }
    }

    /// Flushes all files. Called once a second, and at the end.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn tick(&mut self) -> Result<()> {
        self.events.flush()?;
        self.seconds.flush()?;
        self.metadata.flush()?;
        self.layers.flush()?;
        self.brokers.flush()?;
        self.requesters.flush()?;
        self.consumers.flush()?;
        self.audit_pairs.flush()?;
        self.audit_partitions.flush()?;
        self.lost.flush()?;
        self.latency.flush()?;
        self.steps.flush(self.step_ledger.steps().map(steps::row))?;
        self.errors.flush(self.error_ledger.sums().map(errors::row))
    }

    /// Appends an interval that is known only at the end (outages) to the interval log.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write_interval(&mut self, interval: &Interval<'_>) -> Result<()> {
        self.latency.write(interval)
    }

    /// The number of Metadata requests omitted because of the per-second row limit.
    pub fn metadata_rows_left_out(&self) -> u64 {
        self.metadata_budget.left_out()
    }

    /// The number of layer observations omitted because of the per-second row limit.
    pub fn layer_rows_left_out(&self) -> u64 {
        self.layer_rows.left_out()
    }
}

pub fn millis(time_us: i64) -> i64 {
    (time_us + 500).div_euclid(1000)
}

pub fn cell<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(String::new, |value| value.to_string())
}

#[cfg(test)]
mod tests;
