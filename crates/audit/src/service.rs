//! Tracks whether producers are currently being served. Each group reports once a second, and
//! `wait` for `clients-recovered` reads the reports.

use std::collections::BTreeMap;

use parking_lot::{Mutex, MutexGuard};

use chaos_common::clock::Moment;
use chaos_common::ids::TopicName;

#[derive(Debug, Default)]
pub struct ServiceReports {
    groups: Mutex<Reports>,
    /// The records per second that each application can take, by topic.
    allowed_rates: Mutex<BTreeMap<TopicName, BTreeMap<String, f64>>>,
}

type Reports = BTreeMap<(String, u32), GroupService>;

/// A group's report. The default means that nothing is known.
#[derive(Clone, Copy, Debug, Default)]
pub struct GroupService {
    pub at: Option<Moment>,
    /// Outside its `active` interval.
    pub is_idle: bool,
    pub stalled_pairs: u64,
    /// Records that were sent before the previous report and have no outcome. Every engine provides
    /// this.
    pub overdue: u64,
    /// Some records were sent between this moment and the previous report.
    pub sent_after: Option<Moment>,
}

impl ServiceReports {
    fn reports(&self) -> MutexGuard<'_, Reports> {
        self.groups.lock()
    }

    pub fn allow_rate(&self, app: &str, topic: &TopicName, per_second: f64) {
        let mut rates = self.allowed_rates.lock();
        rates
            .entry(topic.clone())
            .or_default()
            .insert(app.to_owned(), per_second);
    }

    /// The records per second and topic that the slowest reader can take. Infinite without a limit.
    pub fn allowed_rate(&self, topics: &[TopicName]) -> f64 {
        let rates = self.allowed_rates.lock();
        let of_readers = topics
            .iter()
            .filter_map(|topic| rates.get(topic))
            .flat_map(BTreeMap::values);
        of_readers.copied().fold(f64::INFINITY, f64::min)
    }

    pub fn report(&self, group: &str, report: GroupService) {
        self.report_of(0, group, report);
    }

    pub fn report_of(&self, worker: u32, group: &str, report: GroupService) {
        self.reports().insert((group.to_owned(), worker), report);
    }

    /// This process's own report.
    pub fn of(&self, group: &str) -> GroupService {
        self.reports()
            .get(&(group.to_owned(), 0))
            .copied()
            .unwrap_or_default()
    }

    /// Drops a lost worker's reports, so that they do not block a wait.
    pub fn remove_worker(&self, worker: u32) {
        self.reports()
            .retain(|(_, reporter), _| *reporter != worker);
    }

    pub fn has_overdue_records(&self) -> bool {
        self.reports().values().any(|group| group.overdue > 0)
    }

    /// Whether each of these applications has reported no stall after `since`. An idle one has
    /// none.
    pub fn unstalled_since(&self, since: Moment, apps: &[String]) -> Result<String, String> {
        let problem = |name: &String| match self.of(name) {
            GroupService { at, .. } if at < Some(since) => {
                Some(format!("`{name}` has not reported"))
            }
            GroupService {
                stalled_pairs: 1.., ..
            } => Some(format!("`{name}` is stalled")),
            _ => None,
        };
        let problems: Vec<String> = apps.iter().filter_map(problem).collect();
        if problems.is_empty() {
            Ok("no application is stalled".to_owned())
        } else {
            Err(problems.join("; "))
        }
    }

    /// `Ok` lists the served groups if every active group is served, judged by records sent after
    /// `since`. `Err` lists the others with reasons.
    pub fn served_since(&self, since: Moment) -> Result<String, String> {
        let mut served = Vec::new();
        let mut unserved = Vec::new();
        for ((name, worker), group) in self.reports().iter() {
            let location = if *worker == 0 {
                String::new()
            } else {
                format!(" on worker {worker}")
            };
            let mut reject = |why: &str| unserved.push(format!("group `{name}`{location} {why}"));
            match *group {
                GroupService { at, .. } if at < Some(since) => reject("has not reported"),
                GroupService {
                    stalled_pairs: n @ 1..,
                    is_idle: false,
                    ..
                } => reject(&format!("has {n} stalled producer-partition pairs")),
                GroupService {
                    overdue: n @ 1.., ..
                } => reject(&format!("has {n} records without a response")),
                GroupService {
                    sent_after,
                    stalled_pairs: 0,
                    ..
                } if sent_after >= Some(since) => served.push(format!("`{name}`")),
                GroupService { is_idle: true, .. } => {}
                _ => reject("has no result for a record sent during the wait"),
            }
        }
        served.dedup();
        if served.is_empty() && unserved.is_empty() {
            return Err("no producer group is sending".to_owned());
        }
        if unserved.is_empty() {
            Ok(format!("no stall in {}", served.join(", ")))
        } else {
            Err(unserved.join("; "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stalled_feeder_does_not_keep_applications_from_counting_as_recovered() {
        let service = ServiceReports::default();
        let apps = ["billing".to_owned()];
        let report = |at, stalled_pairs| GroupService {
            at: Some(Moment(at)),
            stalled_pairs,
            ..GroupService::default()
        };
        service.report("feed", report(5, 3));
        service.report("billing", report(1, 0));
        assert_eq!(
            service.unstalled_since(Moment(2), &apps).unwrap_err(),
            "`billing` has not reported"
        );
        service.report("billing", report(5, 1));
        assert_eq!(
            service.unstalled_since(Moment(2), &apps).unwrap_err(),
            "`billing` is stalled"
        );
        service.report("billing", report(6, 0));
        assert!(
            service.unstalled_since(Moment(2), &apps).is_ok()
                && service.served_since(Moment(2)).is_err()
        );
    }
}
