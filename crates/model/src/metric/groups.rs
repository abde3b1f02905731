//! The metrics of consumer groups and transactions.

use super::Unit::{Count, Ms};
use super::{Direction, Groups, MetricId, MetricRow, Windows};
use crate::Window;

macro_rules! metrics {
    ($($variant:ident $name:literal $unit:ident $direction:ident $windows:ident $groups:ident $about:literal)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum GroupMetric { $($variant),* }

        pub(super) static METRICS: &[MetricRow] = &[$(MetricRow {
            metric: MetricId::Group(GroupMetric::$variant),
            name: $name,
            unit: $unit,
            direction: Direction::$direction,
            windows: Windows::$windows,
            window: Window::Run,
            groups: Groups::$groups,
            about: $about,
        }),*];
    };
}

metrics! {
    Rebalances "group.rebalances" Count Lower Any Consumers "new generations or group epochs"
    RebalanceMax "group.rebalance.max" Ms Lower Any Consumers "longest rebalance; 0 if none"
    Revoked "group.revoked" Count Lower Any Consumers "partitions revoked from running members"
    Moved "group.moved" Count Lower Any Consumers "partitions assigned to another member"
    PauseMax "group.pause.max" Ms Lower Any Consumers "longest pause of a partition; 0 if none"
    Paused "group.paused" Count Lower Any Consumers "partitions that had a pause"
    PausedAtEnd "group.paused-at-end" Count Lower Run Consumers "partitions that never resumed"
    LagMax "group.lag.max" Count Lower Any Consumers "peak lag by position"
    LagAtEnd "group.lag.final" Count Lower Run Consumers "final lag by position"
    CommittedLagMax "group.committed-lag.max" Count Lower Any Consumers "peak lag by committed offset"
    CommittedLagAtEnd "group.committed-lag.final" Count Lower Run Consumers "final lag by committed offset"
    CatchUpMax "group.catch-up.max" Ms Lower Any Consumers "time from the end of a pause to \
                                                            baseline lag"
    CommitFailures "group.commit-failures" Count Lower Any Consumers "failed offset commits"
    NewPartitionMax "group.new-partition.max" Ms Lower Any Consumers "time until a new partition \
                                                                      is consumed"
    BlockedMax "group.blocked.max" Ms Lower Any Consumers "longest wait behind an open transaction"
    FromFollowers "group.follower-partitions" Count AsPlanned Any Consumers "most partitions fetched from followers at once"
    Processed "group.processed" Count AsPlanned Any Consumers "records processed, including repeats"
    Reprocessed "group.reprocessed" Count Lower Any Consumers "records processed again"
    Skipped "group.skipped" Count Lower Any Consumers "records passed without processing"
    OutOfOrder "group.out-of-order" Count Lower Any Consumers "records first processed after a \
                                                               later one"
    Truncated "group.truncated" Count Lower Any Consumers "records processed and later truncated"
    TwoOwners "group.two-owners" Count Lower Any Consumers "records processed while another \
                                                            member owned the partition"
    AbortedSeen "group.aborted-seen" Count Lower Any Consumers "processed records of aborted \
                                                                transactions"
    Unread "group.unread" Count Lower Run Consumers "records still to be processed at the end"
    OutputDuplicated "group.output.duplicated" Count Lower Run Consumers "extra committed copies in `output`"
    OutputLost "group.output.lost" Count Lower Run Consumers "consumed records without a copy in \
                                                              `output`"
    GroupCommitted "group.transactions.committed" Count AsPlanned Run Consumers "transactions that members committed"
    GroupAborted "group.transactions.aborted" Count Lower Run Consumers "transactions that members aborted"
    Committed "transactions.committed" Count AsPlanned Run Producers "committed transactions"
    Aborted "transactions.aborted" Count Lower Run Producers "aborted transactions"
    Indeterminate "transactions.indeterminate" Count Lower Run Producers "transactions with an unknown outcome"
    NotAtomic "transactions.not-atomic" Count Lower Run Producers "transactions that are partial \
                                                                   or contradict their outcome"
    OpenMax "transactions.open.max" Ms Lower Run Producers "longest transaction"
}

impl GroupMetric {
    pub fn needs_audit(self) -> bool {
        use GroupMetric::*;
        matches!(
            self,
            Reprocessed
                | Skipped
                | OutOfOrder
                | Truncated
                | AbortedSeen
                | Unread
                | OutputDuplicated
                | OutputLost
                | NotAtomic
        )
    }
}
