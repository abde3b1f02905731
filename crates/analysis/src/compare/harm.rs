//! The harm that each variant had, from its runs' lists of problems. Counts are stated as they were
//! seen, and need no test of significance.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Serialize, Serializer};

use super::checks::is_usable;
use super::runs::{RunMetrics, VariantRuns};
use crate::Findings;
use crate::count::Count;
use crate::incident::model::Incident;
use crate::problems::{Key, Kind, Problem, uncounted};
use chaos_causes::Cause;
use chaos_common::ordering::Order;
#[cfg(any(test, feature = "fixtures"))]
use chaos_model::MetricId;

/// The causes of an outage that lie in the client.
const CLIENT_CAUSES: [Cause; 3] = [
    Cause::StaleClientMetadata,
    Cause::StaleAddress,
    Cause::SequenceStuck,
];

/// The harm that only an application's decoded requests show.
const SEEN_ON_WIRE: [Kind; 5] = [
    Kind::Hang,
    Kind::ClientBug,
    Kind::FailedRequests,
    Kind::Lag,
    Kind::Outage,
];

/// The harm of one run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RunHarm {
    entries: Vec<Entry>,
    /// The counts that the run could not complete.
    uncounted: Vec<Key>,
    /// The other harm that the run could not have found, by client.
    unmeasured: BTreeSet<(Kind, String)>,
}

#[derive(Clone, Debug, PartialEq)]
struct Entry {
    kind: Kind,
    key: Key,
    clients: Vec<String>,
    count: Count,
    affects_verdict: bool,
    /// That of its problem.
    effect: Option<String>,
}

/// One kind of harm in all variants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HarmFinding {
    #[serde(serialize_with = "serialize_kind")]
    pub kind: Kind,
    /// Those that had it in any run.
    pub clients: BTreeSet<String>,
    /// Whether records went missing, or a run did not pass because of it.
    #[serde(skip)]
    pub is_serious: bool,
    #[serde(rename = "cells")]
    pub variants: Vec<VariantHarm>,
    /// For each variant, the effect of the first such problem in its runs.
    #[serde(skip)]
    pub effects: Vec<Option<String>>,
}

/// One kind of harm in the runs of a variant. Controls count, and so does an unusable run that had
/// the harm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct VariantHarm {
    pub runs: usize,
    pub harmed_runs: usize,
    /// The smallest count of a run.
    pub min: u64,
    pub max: u64,
    /// Otherwise the counts are lower bounds, and 0 is unknown.
    pub is_exact: bool,
}

/// `compare.json` names the things that it counts.
#[allow(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn serialize_kind<S: Serializer>(kind: &Kind, serializer: S) -> Result<S::Ok, S::Error> {
    match kind {
        Kind::Crash => serializer.serialize_str("crashes"),
        Kind::Hang => serializer.serialize_str("hangs"),
        Kind::Exit => serializer.serialize_str("exits"),
        Kind::NotMet => serializer.serialize_str("failed_checks"),
        Kind::ClientBug => serializer.serialize_str("client_bugs"),
        Kind::Outage => serializer.serialize_str("client_outage"),
        _ => kind.serialize(serializer),
    }
}

impl RunHarm {
    pub fn of(findings: &Findings) -> Self {
        let mut entries = Vec::new();
        for problem in &findings.problems {
            for (kind, count) in amounts(problem, findings) {
                entries.push(Entry {
                    kind,
                    // A shortfall is estimated even where failed records cannot be counted.
                    key: match kind {
                        Kind::Shortfall => Key::Remark,
                        _ => problem.key.clone(),
                    },
                    clients: problem.clients.clone(),
                    count,
                    affects_verdict: !problem.reasons.is_empty(),
                    effect: Some(problem.effect.clone()),
                });
            }
        }
        // Logged errors are mostly observations of another problem.
        for app in &findings.apps {
            let errors = app.logged.iter().filter(|lines| lines.is_error);
            let count = errors.fold(0_u64, |sum, lines| sum.saturating_add(lines.count));
            entries.push(Entry::new(
                Kind::LoggedErrors,
                &app.name,
                Count::at_least(count),
            ));
        }
        entries.extend(client_outage(&findings.incidents));
        entries.retain(|entry| entry.count.at_least > 0);

        let mut unmeasured = BTreeSet::new();
        for account in findings
            .accounts
            .iter()
            .filter(|account| account.shortfall.is_none())
        {
            unmeasured.insert((Kind::Shortfall, account.client.clone()));
        }
        for app in findings.apps.iter().filter(|app| app.is_unmeasured()) {
            unmeasured.extend(SEEN_ON_WIRE.map(|kind| (kind, app.name.clone())));
        }
        Self {
            entries,
            uncounted: uncounted(findings),
            unmeasured,
        }
    }

    fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(move |entry| entry.kind == kind)
    }

    /// `compared` has what any run of the comparison had of this kind.
    fn count(&self, kind: Kind, compared: &[&Entry]) -> Count {
        let mut by_clients: BTreeMap<&[String], Count> = BTreeMap::new();
        for entry in self.of_kind(kind) {
            let is_of_records = entry.key.metric().is_some();
            by_clients
                .entry(&entry.clients)
                .and_modify(|known| {
                    // Two problems of a client can be about the same records.
                    *known = if is_of_records {
                        Count::at_least(known.at_least.max(entry.count.at_least))
                    } else {
                        *known + entry.count
                    };
                })
                .or_insert(entry.count);
        }
        let mut total: Count = by_clients.into_values().sum();
        total.is_exact &= compared.iter().all(|entry| self.could_count(entry));
        total
    }

    /// Whether this run would have found the harm that another one had.
    fn could_count(&self, entry: &Entry) -> bool {
        let is_unmeasured =
            |client: &String| self.unmeasured.contains(&(entry.kind, client.clone()));
        !self.uncounted.contains(&entry.key) && !entry.clients.iter().any(is_unmeasured)
    }
}

#[cfg(any(test, feature = "fixtures"))]
impl RunHarm {
    /// Harm to the client `billing`. A count that is not exact is also uncounted.
    pub fn add_sample(&mut self, kind: Kind, count: Count) {
        let key = Key::Records(MetricId::RecordsFailedPercent, format!("{kind:?}"));
        if !count.is_exact {
            self.uncounted.push(key.clone());
        }
        if count.at_least > 0 {
            self.entries.push(Entry {
                key,
                ..Entry::new(kind, "billing", count)
            });
        }
    }
}

impl Entry {
    fn new(kind: Kind, client: &str, count: Count) -> Self {
        Self {
            kind,
            key: Key::Remark,
            clients: vec![client.to_owned()],
            count,
            affects_verdict: false,
            effect: None,
        }
    }
}

fn amounts(problem: &Problem, findings: &Findings) -> Vec<(Kind, Count)> {
    let once = Count::exactly(1);
    let records = problem.records.unwrap_or(Count::UNKNOWN);
    let is_skipped = problem.key.metric() == Some(Kind::Skipped.metric());
    let main = match problem.kind {
        Kind::Lost if is_skipped => Some((Kind::Skipped, records)),
        Kind::Failed if problem.records.is_none() => Some((Kind::FailedRequests, once)),
        Kind::Lost | Kind::Skipped | Kind::Failed | Kind::Reordered | Kind::Duplicated => {
            Some((problem.kind, records))
        }
        Kind::Crash => Some((Kind::Crash, Count::exactly(crashes(problem, findings)))),
        Kind::Exit => Some((Kind::Exit, Count::exactly(exits(problem, findings)))),
        Kind::Hang | Kind::NotMet | Kind::ClientBug | Kind::FailedRequests | Kind::Lag => {
            Some((problem.kind, once))
        }
        Kind::EndedEarly
        | Kind::Unknown
        | Kind::Shortfall
        | Kind::Latency
        | Kind::Outage
        | Kind::Deleted
        | Kind::LoggedErrors
        | Kind::Warnings => None,
    };
    // A problem of failed records can have a shortfall too.
    let shortfall = problem
        .estimated_records
        .map(|records| (Kind::Shortfall, Count::exactly(records)));
    main.into_iter().chain(shortfall).collect()
}

fn crashes(problem: &Problem, findings: &Findings) -> u64 {
    let apps = findings
        .apps
        .iter()
        .filter(|app| problem.concerns(&app.name));
    let exits = apps.flat_map(|app| &app.exits);
    exits.filter(|exit| exit.what.is_crash).count().max(1) as u64
}

fn exits(problem: &Problem, findings: &Findings) -> u64 {
    let apps = findings
        .apps
        .iter()
        .filter(|app| problem.concerns(&app.name));
    match problem.key {
        Key::Exit(_, instance) => apps.map(|app| app.exits_of(instance) as u64).sum(),
        _ => 0,
    }
}

fn client_outage(incidents: &[Incident]) -> Option<Entry> {
    let longest = incidents
        .iter()
        .flat_map(Incident::pair_outages)
        .filter(|outage| outage.parts.cause.is_some() && CLIENT_CAUSES.contains(&outage.cause))
        .max_by_key(|outage| outage.longest_outage_ms)?;
    Some(Entry::new(
        Kind::Outage,
        &longest.client,
        longest.outage_ms(),
    ))
}

/// One finding for each kind of harm that any run had, the worst first.
pub(super) fn findings(variants: &[VariantRuns]) -> Vec<HarmFinding> {
    let mut by_kind: BTreeMap<Kind, Vec<&Entry>> = BTreeMap::new();
    for run in variants.iter().flat_map(|variant| &variant.runs) {
        for entry in &run.harm.entries {
            by_kind.entry(entry.kind).or_default().push(entry);
        }
    }
    let mut findings = Vec::new();
    for (kind, entries) in by_kind {
        let mut of_variants = Vec::new();
        let mut effects = Vec::new();
        for variant in variants.iter().filter(|variant| !variant.is_control) {
            let with_controls = variants.iter().filter(|other| other.name == variant.name);
            let runs = with_controls.flat_map(|other| &other.runs);
            let mut own = runs.clone().flat_map(|run| run.harm.of_kind(kind));
            effects.push(own.find_map(|entry| entry.effect.clone()));
            of_variants.push(VariantHarm::of(runs, kind, &entries));
        }
        let mut clients = BTreeSet::new();
        clients.extend(
            entries
                .iter()
                .flat_map(|entry| entry.clients.iter().cloned()),
        );
        let misses_records = kind <= Kind::Failed || kind == Kind::Shortfall;
        findings.push(HarmFinding {
            kind,
            clients,
            is_serious: misses_records || entries.iter().any(|entry| entry.affects_verdict),
            variants: of_variants,
            effects,
        });
    }
    // A shortfall includes the failed records, of which the wire shows only a part.
    findings.order_by_key(|found| {
        if found.kind == Kind::Shortfall {
            Kind::Skipped
        } else {
            found.kind
        }
    });
    // If every variant had such an outage, its length is a measurement like any other.
    findings.retain(|found| {
        found.kind != Kind::Outage || found.variants.iter().any(|harm| harm.max == 0)
    });
    findings
}

impl VariantHarm {
    fn of<'a>(runs: impl Iterator<Item = &'a RunMetrics>, kind: Kind, compared: &[&Entry]) -> Self {
        let mut counts = Vec::new();
        for run in runs {
            let count = run.harm.count(kind, compared);
            if is_usable(run) || count.at_least > 0 {
                counts.push(count);
            }
        }
        let proven = || counts.iter().map(|count| count.at_least);
        Self {
            runs: counts.len(),
            harmed_runs: proven().filter(|count| *count > 0).count(),
            min: proven().min().unwrap_or(0),
            max: proven().max().unwrap_or(0),
            is_exact: !counts.is_empty() && counts.iter().all(|count| count.is_exact),
        }
    }

    /// The harm in the runs of both.
    pub fn merged(self, other: Self) -> Self {
        Self {
            runs: self.runs + other.runs,
            harmed_runs: self.harmed_runs + other.harmed_runs,
            min: self.min.min(other.min),
            max: self.max.max(other.max),
            is_exact: self.is_exact && other.is_exact,
        }
    }
}

impl HarmFinding {
    pub fn is_of_records(&self) -> bool {
        use Kind::{Duplicated, Failed, Lost, Reordered, Shortfall, Skipped};
        matches!(
            self.kind,
            Lost | Skipped | Failed | Reordered | Duplicated | Shortfall
        )
    }

    /// Whether one variant had it in every run, and another in none.
    pub fn separates_variants(&self) -> bool {
        let with_runs = || self.variants.iter().filter(|variant| variant.runs > 0);
        with_runs().any(|variant| variant.min > 0) && with_runs().any(|variant| variant.max == 0)
    }
}
