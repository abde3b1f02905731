//! All advice on incidents and damage, the most effective first. `docs/advice.md` has the results
//! of the experiments.

use super::Proven::{
    Damage, Expired, OffsetsReplicas, Outage, Pause, PeriodicRefresh, Reprocessed, RequestTimeout,
};
use super::Setting::{Client, Common, OfLibrary};
use super::{Rule, client_trials, cluster_trials};
use crate::explanation::model::Mechanism;
use crate::incident::damage::model::DamageCause;
use chaos_causes::Cause;
use chaos_causes::Why;
use chaos_model::EngineKind::{Librdkafka, Native};

pub(super) const RULES: &[Rule] = &[
    Rule {
        proofs: &[Damage(DamageCause::AcksBeforeReplication)],
        trial: client_trials::all_acks,
        setting: OfLibrary(Mechanism::Acks),
        change: "Make the producer wait for all in-sync replicas.",
        trade_off: "Writes wait for the slowest of them. Two copies are certain only with \
                    min.insync.replicas=2.",
        experiments: &[("acks-1-loss", "acks")],
    },
    Rule {
        proofs: &[Expired],
        trial: client_trials::delivery_timeout,
        setting: OfLibrary(Mechanism::Retries),
        change: "The producer then retries for longer than the outage took.",
        trade_off: "Records wait in its buffer meanwhile.",
        experiments: &[("expired", "delivery.timeout.ms")],
    },
    Rule {
        proofs: &[Damage(DamageCause::UncleanElection)],
        trial: cluster_trials::clean_elections,
        setting: Common,
        change: "Only a replica with every acknowledged record can then lead.",
        trade_off: "The partition stays offline until an in-sync replica returns.",
        experiments: &[("unclean-election", "unclean.leader.election.enable")],
    },
    Rule {
        proofs: &[Damage(DamageCause::PowerLoss)],
        trial: cluster_trials::eligible_leaders,
        setting: Common,
        change: "Use eligible leader replicas (Kafka 4.1 and later), so that a replica with every \
                 acknowledged record takes over.",
        trade_off: "The partition stays offline until such a replica returns. An upgraded cluster \
                    must enable the feature.",
        experiments: &[("power-loss", "Kafka version")],
    },
    Rule {
        proofs: &[Damage(DamageCause::PowerLoss)],
        trial: cluster_trials::flush_every_write,
        setting: Common,
        change: "A broker then flushes before it acknowledges.",
        trade_off: "Every write waits for the disk.",
        experiments: &[("power-loss", "flush.messages")],
    },
    Rule {
        proofs: &[
            Outage(Why::NoLeader),
            Outage(Why::BelowMinIsr),
            Damage(DamageCause::DiskReplaced),
        ],
        trial: cluster_trials::spare_replica,
        setting: Common,
        change: "Add a replica, and take a broker down only while the ISR is full.",
        trade_off: "Each replica costs disk space and replication traffic.",
        experiments: &[
            ("one-replica", "replication factor"),
            ("below-min-isr", "replication factor"),
            ("disk-replaced", "replication factor"),
        ],
    },
    Rule {
        proofs: &[OffsetsReplicas],
        trial: cluster_trials::offsets_replicas,
        setting: Common,
        change: "It applies when __consumer_offsets is created, so an existing topic needs a \
                 reassignment.",
        trade_off: "Each commit waits for those replicas.",
        experiments: &[("billing", "offsets.topic.replication.factor")],
    },
    Rule {
        proofs: &[
            Damage(DamageCause::RetryWithoutIdempotence),
            Damage(DamageCause::RequestsInFlight),
        ],
        trial: client_trials::idempotence,
        setting: OfLibrary(Mechanism::Idempotence),
        change: "Turn it on so that the leader accepts each batch once, and in order.",
        trade_off: "It needs the acknowledgement of all in-sync replicas, and limits the requests \
                    in flight.",
        experiments: &[
            ("duplicates-without-idempotence", "enable.idempotence"),
            ("in-flight", "enable.idempotence"),
        ],
    },
    Rule {
        proofs: &[
            Damage(DamageCause::RequestsInFlight),
            Outage(Why::OutOfSequence),
        ],
        trial: client_trials::one_request_in_flight,
        setting: Client {
            idea: "requests in flight",
            name: Some((Native, "max.in.flight.requests.per.connection")),
        },
        change: "Allow only one, so that no batch can overtake another.",
        trade_off: "Each request then waits for the previous response.",
        experiments: &[
            ("in-flight", "max.in.flight.requests.per.connection"),
            (
                "first-batch-overtaken",
                "max.in.flight.requests.per.connection",
            ),
        ],
    },
    Rule {
        proofs: &[Damage(DamageCause::CommittedBeforeProcessing)],
        trial: client_trials::commit_after_processing,
        setting: Common,
        change: "Commit after processing so that a crash skips nothing.",
        trade_off: "A crash then repeats records.",
        experiments: &[("skipping", "commit")],
    },
    Rule {
        proofs: &[Damage(DamageCause::OffsetReset)],
        trial: client_trials::reset_to_earliest,
        setting: OfLibrary(Mechanism::OffsetReset),
        change: "A partition without a valid committed offset is then read from its start.",
        trade_off: "A group that loses its offsets reprocesses the whole topic.",
        experiments: &[("latest", "auto.offset.reset")],
    },
    Rule {
        proofs: &[Outage(Why::Fenced)],
        trial: cluster_trials::session_timeout,
        setting: Common,
        change: "Lower it on the controllers, but not below two heartbeats.",
        trade_off: "A longer GC pause or network delay then fences a healthy broker.",
        experiments: &[("leader-killed", "broker.session.timeout.ms")],
    },
    Rule {
        proofs: &[Outage(Why::Fenced), Outage(Why::NotFenced)],
        trial: cluster_trials::controlled_shutdown,
        setting: Common,
        change: "For planned restarts use a controlled shutdown, which moves leaders first.",
        trade_off: "Each restart takes longer, and a crash still waits for the timeout.",
        experiments: &[("leader-killed", "restart procedure")],
    },
    Rule {
        proofs: &[Outage(Why::ControllerElection)],
        trial: cluster_trials::quorum_fetch_timeout,
        setting: Common,
        change: "Lower it to start the election sooner.",
        trade_off: "A brief pause of the active controller then causes an election.",
        experiments: &[("controller-killed", "controller.quorum.fetch.timeout.ms")],
    },
    Rule {
        proofs: &[Outage(Why::NoMajority)],
        trial: cluster_trials::more_controllers,
        setting: Common,
        change: "Keep a majority running: three controllers tolerate one failure, and five \
                 tolerate two.",
        trade_off: "Every metadata change waits for more controllers.",
        experiments: &[("quorum-lost", "controllers")],
    },
    Rule {
        proofs: &[Outage(Why::RemovedFromIsr)],
        trial: cluster_trials::replica_lag,
        setting: Common,
        change: "Lower it to remove a lagging follower from the ISR sooner.",
        trade_off: "Load peaks then shrink the ISR, possibly below min.insync.replicas.",
        experiments: &[("replication-cut", "replica.lag.time.max.ms")],
    },
    Rule {
        proofs: &[Outage(Why::Unresponsive), Outage(Why::SlowCommits)],
        trial: cluster_trials::more_cpu,
        setting: Common,
        change: "Raise it: the broker used most of it.",
        trade_off: "Spare capacity is idle outside incidents.",
        experiments: &[("cpu-starved", "broker CPU limit")],
    },
    Rule {
        proofs: &[Outage(Why::LogDirectory)],
        trial: cluster_trials::larger_disk,
        setting: Common,
        change: "Provide room for everything that the topics retain.",
        trade_off: "A larger disk costs more and takes longer to rebuild.",
        experiments: &[("disk-full", "disk size")],
    },
    Rule {
        proofs: &[RequestTimeout],
        trial: client_trials::request_timeout,
        setting: OfLibrary(Mechanism::RequestTimeout),
        change: "Lower it so that the client gives up a silent connection sooner.",
        trade_off: "Slow requests are retried, which duplicates records without idempotence.",
        experiments: &[
            ("half-open", "request.timeout.ms"),
            ("leader-frozen", "request.timeout.ms"),
        ],
    },
    Rule {
        proofs: &[Outage(Why::NotRefreshed)],
        trial: client_trials::rebootstrap,
        setting: Client {
            idea: "metadata recovery",
            name: Some((Native, "metadata.recovery.strategy")),
        },
        change: "The producer then returns to bootstrap.servers when every known broker is down.",
        trade_off: "The bootstrap addresses must stay valid.",
        experiments: &[("all-known-brokers-replaced", "metadata.recovery.strategy")],
    },
    Rule {
        proofs: &[PeriodicRefresh],
        trial: client_trials::metadata_age,
        setting: OfLibrary(Mechanism::MetadataRefresh),
        change: "Lower it to discover changes that cause no error sooner.",
        trade_off: "Every client sends one Metadata request per period.",
        experiments: &[("topic-grown", "metadata.max.age.ms")],
    },
    Rule {
        proofs: &[Pause(Cause::StaleClientMetadata)],
        trial: client_trials::member_metadata_age,
        setting: OfLibrary(Mechanism::MetadataRefresh),
        change: "Lower it to discover new partitions sooner.",
        trade_off: "Every member sends one Metadata request per period.",
        experiments: &[("late", "topic.metadata.refresh.interval.ms")],
    },
    Rule {
        proofs: &[Pause(Cause::MaxPollInterval)],
        trial: client_trials::smaller_polls,
        setting: Client {
            idea: "records per poll",
            name: None,
        },
        change: "Lower it so that a batch is processed well within max.poll.interval.ms.",
        trade_off: "Members poll and commit more often.",
        experiments: &[("expelled", "records per poll")],
    },
    Rule {
        proofs: &[Pause(Cause::MemberSessionTimeout)],
        trial: client_trials::member_session_timeout,
        setting: OfLibrary(Mechanism::SessionTimeout),
        change: "Lower it to reassign a failed member's partitions sooner, but not below the \
                 brokers' group.min.session.timeout.ms (6 s by default).",
        trade_off: "A pause or network delay longer than the timeout causes a rebalance.",
        experiments: &[("crashed", "session.timeout.ms")],
    },
    Rule {
        proofs: &[Pause(Cause::MemberSessionTimeout)],
        trial: cluster_trials::group_session_timeout,
        setting: Common,
        change: "Lower it on the brokers, together with group.consumer.min.session.timeout.ms, to \
                 reassign a failed member's partitions sooner. Keep it above \
                 group.consumer.heartbeat.interval.ms (5 s by default), or the brokers do not \
                 start. The group property consumer.session.timeout.ms sets it for one group, \
                 down to that minimum.",
        trade_off: "A pause or network delay longer than the timeout causes a rebalance.",
        experiments: &[("kip848", "group.consumer.session.timeout.ms")],
    },
    Rule {
        proofs: &[Pause(Cause::Rebalance)],
        trial: client_trials::heartbeat_interval,
        setting: Client {
            idea: "heartbeat interval",
            name: Some((Librdkafka, "heartbeat.interval.ms")),
        },
        change: "Lower it so that members learn of a rebalance sooner.",
        trade_off: "Members send more heartbeats.",
        experiments: &[("cooperative", "heartbeat.interval.ms")],
    },
    Rule {
        proofs: &[Pause(Cause::MemberDown)],
        trial: client_trials::dynamic_membership,
        setting: Client {
            idea: "static membership",
            name: Some((Librdkafka, "group.instance.id")),
        },
        change: "Remove it if other members should take over during a restart.",
        trade_off: "Each restart then causes two rebalances and moves partitions.",
        experiments: &[("static", "group.instance.id")],
    },
    Rule {
        proofs: &[Pause(Cause::StateLoad)],
        trial: client_trials::cooperative_assignor,
        setting: Client {
            idea: "assignor",
            name: Some((Librdkafka, "partition.assignment.strategy")),
        },
        change: "Use the cooperative-sticky assignor so that members keep the partitions that do \
                 not move.",
        trade_off: "A partition that moves waits for a second rebalance. librdkafka cannot mix it \
                    with an eager assignor, so stop all members for the change.",
        experiments: &[("stateful", "partition.assignment.strategy")],
    },
    Rule {
        proofs: &[Pause(Cause::SlowProcessing)],
        trial: client_trials::more_members,
        setting: Common,
        change: "Add members to work off a backlog sooner.",
        trade_off: "Members beyond the number of partitions are idle.",
        experiments: &[("slow", "count")],
    },
    Rule {
        proofs: &[Pause(Cause::OpenTransaction)],
        trial: client_trials::shorter_transactions,
        setting: Common,
        change: "Commit the writer's transactions sooner.",
        trade_off: "Each commit writes markers.",
        experiments: &[("blocked", "transaction.duration")],
    },
    Rule {
        proofs: &[Pause(Cause::OpenTransaction)],
        trial: client_trials::transaction_timeout,
        setting: Common,
        change: "Lower the writer's transaction.timeout.ms to abort an abandoned transaction \
                 sooner.",
        trade_off: "A writer that stalls for longer is fenced.",
        experiments: &[("abandoned", "transaction.timeout")],
    },
    Rule {
        proofs: &[Reprocessed],
        trial: client_trials::commit_each_batch,
        setting: Common,
        change: "Commit after each batch so that a crash repeats less.",
        trade_off: "Each batch waits for the coordinator.",
        experiments: &[("repeating", "commit")],
    },
];
