//! A consumer group's evidence: what its members observe, and who joins and leaves in the
//! coordinator's view. Pure.

use std::collections::{BTreeMap, BTreeSet};

use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;
use chaos_common::masking::Masked;
use chaos_recording::evidence::{Evidence, Observation, Observations, Signal, Source};
use chaos_recording::second::second_of;

#[derive(Debug, Default)]
pub(super) struct GroupEvidence {
    /// The start of the load, and of `steady`. Nothing is reported before they are known.
    times: Option<(Moment, Moment)>,
    /// The coordinator's last view.
    listed: BTreeSet<String>,
    by_second: BTreeMap<i64, Observations>,
}

fn change(signal: Signal, node: BrokerId) -> Observation {
    Observation {
        signal,
        node: Some(node),
        count: 1,
        max_us: 0,
        text: Masked::default(),
    }
}

impl GroupEvidence {
    /// The members that are listed by now are no change.
    pub(super) fn begin(&mut self, from: Moment, steady: Moment) {
        self.times = Some((from, steady));
    }

    /// A member that has not polled for a while reports earlier seconds.
    pub(super) fn add(&mut self, at: Moment, all: impl IntoIterator<Item = Observation>) {
        if let Some((_, steady)) = self.times.filter(|(from, _)| at >= *from) {
            self.by_second
                .entry(second_of(at, steady))
                .or_default()
                .add_all(all);
        }
    }

    pub(super) fn list(&mut self, at: Moment, node: BrokerId, members: BTreeSet<String>) {
        let before = std::mem::take(&mut self.listed);
        let joined = members.difference(&before).map(|member| {
            change(
                Signal::MemberJoined {
                    member: member.clone(),
                },
                node,
            )
        });
        let left = before.difference(&members).map(|member| {
            change(
                Signal::MemberLeft {
                    member: member.clone(),
                },
                node,
            )
        });
        self.add(
            self.times.map_or(at, |(from, _)| at.max(from)),
            joined.chain(left),
        );
        self.listed = members;
    }

    /// The members that leave because the run ends are no evidence.
    pub(super) fn close(&mut self) {
        self.times = None;
    }

    /// Takes this second and all earlier ones.
    pub(super) fn take(&mut self, group: &str, second: i64) -> Vec<Evidence> {
        let later = self.by_second.split_off(&(second + 1));
        let due = std::mem::replace(&mut self.by_second, later);
        due.into_iter()
            .filter_map(|(second, mut observed)| {
                observed.take(Source::Client(group.to_owned()), second)
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Moment {
        Moment(ms * 1_000)
    }

    fn signals(evidence: &mut GroupEvidence, second: i64) -> Vec<(i64, Signal)> {
        let of_second = |Evidence {
                             second,
                             observations,
                             ..
                         }| {
            observations
                .into_iter()
                .map(move |observation: Observation| (second, observation.signal))
        };
        evidence
            .take("g", second)
            .into_iter()
            .flat_map(of_second)
            .collect()
    }

    #[test]
    fn members_join_and_leave_by_id_from_the_start_of_the_load_until_the_group_closes() {
        let ids = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect();
        let joined = |id: &str| Signal::MemberJoined {
            member: id.to_owned(),
        };
        let mut evidence = GroupEvidence::default();
        evidence.list(at(100), BrokerId(1), ids(&["early"]));
        evidence.list(at(200), BrokerId(1), ids(&["a", "b"]));
        evidence.begin(at(1_000), at(2_000));
        evidence.list(at(2_100), BrokerId(2), ids(&["a", "b"]));
        evidence.list(at(3_100), BrokerId(2), ids(&["a", "c"]));
        assert_eq!(signals(&mut evidence, 0), []);
        evidence.close();
        evidence.list(at(3_200), BrokerId(2), ids(&[]));
        assert_eq!(
            signals(&mut evidence, 1),
            [
                (1, joined("c")),
                (
                    1,
                    Signal::MemberLeft {
                        member: "b".to_owned()
                    }
                )
            ]
        );
    }

    #[test]
    fn a_late_report_keeps_its_second_and_steps_of_the_protocol_are_no_errors() {
        let error = |api, code| {
            change(
                Signal::Error {
                    api: Some(api),
                    code,
                },
                BrokerId(1),
            )
        };
        let mut evidence = GroupEvidence::default();
        evidence.begin(at(1_000), at(1_000));
        evidence.add(at(900), [error(1, 6)]);
        evidence.add(at(3_500), [error(11, 79), error(12, 27), error(8, 27)]);
        assert_eq!(
            signals(&mut evidence, 7),
            [(
                2,
                Signal::Error {
                    api: Some(8),
                    code: 27
                }
            )]
        );
    }
}
