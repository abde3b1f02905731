//! The expected values are arithmetic on the plans.

use super::watch::DiskWatch;
use super::*;
use chaos_common::clock::Moment;
use chaos_kafka::admin::LogDir;

const MB: u64 = 1_000_000;
const GB: u64 = 1_000 * MB;

fn empty(free: u64) -> Space {
    Space {
        total: free,
        free,
        first_free: free,
    }
}

/// A load of 10 hours, on three brokers with hosts of their own. 0: a broker does not report its
/// space.
fn disk(topic: &str, group: &str, free: [u64; 3]) -> DiskUse {
    let text = format!(
        "name = 'p'\nphases = {{ warmup = '0s', steady = '10h', recovery = '0s' \
         }}\n[[topic]]\nname = 't'\n{topic}\n[[producers]]\nname = 'g'\ntopics = ['t']\n{group}"
    );
    let plan = chaos_plan::read("p.toml", &text)
        .unwrap_or_else(|problems| panic!("{problems}"))
        .plan;
    let layout = ClusterLayout {
        brokers: [1, 2, 3].map(BrokerId).into(),
        ..ClusterLayout::default()
    };
    let space = |(id, free): (&BrokerId, u64)| {
        (
            *id,
            HostPort::new(&format!("kafka-{id}"), 1),
            (free > 0).then(|| empty(free)).ok_or("why".to_owned()),
        )
    };
    let estimate = Estimate::of(&plan, &crate::run::contents::load(&plan).unwrap(), &layout);
    DiskUse::new(
        estimate,
        &Vec::from_iter(layout.brokers.iter().zip(free).map(space)),
    )
}

const TOPIC: &str = "partitions = 1\nreplication = 3";

/// 1 MB/s, so 36 GB.
const LOAD: &str = "rate = '1000/s'\nrecord.size = '1 kB'";

#[test]
fn retention_counts_only_as_far_as_it_bounds_the_size() {
    // A segment of 100 MB, and 360 s until an old one is found and deleted.
    for (config, expected_mb) in [
        ("retention.ms = 86400000", 36_000),
        ("retention.ms = -1", 36_000),
        ("retention.bytes = 99000000000", 36_000),
        ("compression.type = 'gzip'", 36_000),
        ("retention.ms = 600000", 600 + 100 + 360),
        ("retention.bytes = 5000000", 5 + 100 + 360),
        (
            "remote.storage.enable = true, local.retention.ms = 60000",
            60 + 100 + 360,
        ),
        (
            "remote.storage.enable = true, local.retention.bytes = 5000000, retention.ms = -1",
            5 + 100 + 360,
        ),
        (
            "remote.storage.enable = true, local.retention.ms = -2, retention.ms = 600000",
            600 + 100 + 360,
        ),
        ("local.retention.ms = 60000", 36_000),
        ("cleanup.policy = 'compact'", 100 + 360),
    ] {
        let needed = disk(
            &format!("{TOPIC}\nconfig = {{ segment.bytes = 100000000, {config} }}"),
            LOAD,
            [GB; 3],
        )
        .needed_bytes();
        assert!(
            needed.abs_diff(3 * expected_mb * MB) <= 1,
            "{config}: {needed}"
        );
    }
}

#[test]
fn templates_count_unless_they_are_compressed() {
    let group = "rate = '1/s'\nrecord.template = '{id}'";
    assert_eq!(disk(TOPIC, group, [GB; 3]).needed_bytes(), 36_000 * 36 * 3);
    assert_eq!(
        disk(
            TOPIC,
            &format!("{group}\nconfig.compression.type = 'lz4'"),
            [GB; 3]
        )
        .needed_bytes(),
        0
    );
}

#[test]
fn each_broker_must_hold_its_own_share() {
    let backlog = format!("{LOAD}\n[[consumers]]\nname = 'c'\ntopics = ['t']\nbacklog = '2 GB'");
    let max = "rate = 'max'\nrecord.size = '1 kB'";
    for (topic, group, smallest, expected) in [
        (TOPIC, LOAD, 41 * GB, ""),
        (
            TOPIC,
            LOAD,
            39 * GB,
            "broker 2: it writes about 36.0 GB there, 39.0 GB are free, and the reserve is 3.9 GB",
        ),
        ("partitions = 3\nreplication = 1", LOAD, 14 * GB, ""),
        (
            "partitions = 1\nreplication = 1",
            LOAD,
            14 * GB,
            "about 36.0 GB",
        ),
        ("partitions = 1\nassignment = [[1, 3]]", LOAD, MB, ""),
        (TOPIC, &backlog, 4 * GB, ""),
        (TOPIC, &backlog, 2 * GB, "about 2.0 GB"),
        (TOPIC, max, 3 * GB, ""),
        (TOPIC, max, GB, "faster than it could be stopped"),
        (TOPIC, &format!("{max}\nrecords = 20000"), 48 * MB, ""),
        (
            "partitions = 1000\nreplication = 3",
            "rate = '1/s'\nrecords = 1",
            48 * MB,
            "about 32.",
        ),
        (
            &format!("{TOPIC}\nconfig.segment.ms = 1000"),
            LOAD,
            99 * GB,
            "36,000 log segments",
        ),
    ] {
        let error = disk(topic, group, [500 * GB, smallest, 500 * GB])
            .rejection()
            .map(|error| error.to_string())
            .unwrap_or_default();
        assert!(
            error.contains(expected) && error.is_empty() == expected.is_empty(),
            "{topic}\n{group}\n{error}"
        );
    }
}

#[test]
fn unknown_space_is_a_warning_with_the_bytes() {
    let retained = format!("{TOPIC}\nconfig.retention.ms = 1000");
    for (topic, group, amount) in [
        (TOPIC, LOAD, "about 36.0 GB of values"),
        (&retained, LOAD, "about 36.0 GB of values"),
        // 36 million IDs of 36 bytes.
        (
            TOPIC,
            "rate = '1000/s'\nrecord.template = '{id}'\nconfig.compression.type = 'lz4'",
            "about 1.2 GB of values",
        ),
        (
            TOPIC,
            "closed = { wait = '1s', every = '10ms' }\nrecord.size = '1 kB'",
            "about 3.6 GB of values",
        ),
        (TOPIC, "rate = 'max'", "as much as the brokers accept"),
    ] {
        let disk = disk(topic, group, [99 * GB, 0, 99 * GB]);
        let warning = disk.warnings().concat();
        assert!(
            warning.starts_with("the free disk space of broker 2 is unknown (why)")
                && warning.contains(amount),
            "{warning}"
        );
        assert_eq!(
            (disk.free_bytes(), disk.rejection().is_none()),
            (None, true)
        );
    }
}

#[test]
fn unknown_space_admits_only_a_load_with_a_bound() {
    let backlog = "[[consumers]]\nname = 'c'\ntopics = ['t']\nbacklog = '2 GB'";
    for (group, expected) in [
        (LOAD, ""),
        ("rate = 'max'", "`g` writes as fast as the brokers accept"),
        ("rate = 'max'\nrecords = 1000", ""),
        (
            "rate = '100000/s'\nrecord.size = '100 kB'",
            "as fast as the brokers accept",
        ),
        ("closed = { wait = '1s' }", "as fast as the brokers accept"),
        ("closed = { wait = '1s', every = '10ms' }", ""),
        (&format!("{LOAD}\n{backlog}"), "until a backlog is drained"),
        (&format!("{LOAD}\nrecords = 3000000\n{backlog}"), ""),
        (&format!("{LOAD}\n[watch]"), "until the watch is ended"),
        (&format!("{LOAD}\n[watch]\nfor = '1h'"), ""),
        // As in `chaos watch`.
        ("rate = '30/s'\nrecord.size = '32 B'\n[watch]", ""),
        ("rate = '10/s'\n[[apps]]\nname = 'a'\ncommand = ['sh']", ""),
    ] {
        let on = |free| DiskUse {
            needs_bound: true,
            ..disk(TOPIC, group, free)
        };
        let unknown = on([99 * GB, 0, 99 * GB]);
        let error = unknown
            .rejection()
            .map(|error| error.to_string())
            .unwrap_or_default();
        assert!(
            error.contains(expected) && error.is_empty() == expected.is_empty(),
            "{group}\n{error}"
        );
        assert!(
            unknown.records_that_fit().is_none() && unknown.refusal_of_unbounded_search().is_some(),
            "{group}"
        );
        let known = on([99 * GB; 3]);
        assert!(
            known.refusal_of_unbounded_load().is_none()
                && known.refusal_of_unbounded_search().is_none(),
            "{group}"
        );
    }
}

/// Runs in virtual time.
#[tokio::test(start_paused = true)]
async fn with_unknown_space_programs_may_write_a_gigabyte_more_than_the_producers() {
    let group = format!("{LOAD}\n[[apps]]\nname = 'a'\ncommand = ['sh']");
    for (free, needs_bound, produced, is_stopped) in [
        (0, true, 37 * GB, false),
        (0, true, 37 * GB + 1, true),
        (0, false, 99 * GB, false),
        (99 * GB, true, 99 * GB, false),
    ] {
        let disk = DiskUse {
            needs_bound,
            ..disk(TOPIC, &group, [99 * GB, free, 99 * GB])
        };
        let reason = tokio::time::timeout(
            Duration::from_secs(1),
            disk.watch_programs(&produced.into()),
        )
        .await;
        assert_eq!(
            reason.is_ok_and(|reason| reason.is_some()),
            is_stopped,
            "{free} {needs_bound} {produced}"
        );
    }
}

#[test]
fn the_time_of_a_watch_counts() {
    // 10 hours of phases, and one of watching.
    assert_eq!(
        disk(TOPIC, &format!("{LOAD}\n[watch]\nfor = '1h'"), [GB; 3]).needed_bytes(),
        3 * 39_600 * MB
    );
}

#[test]
fn the_free_space_includes_brokers_that_get_nothing() {
    assert_eq!(
        disk("partitions = 1\nassignment = [[1]]", LOAD, [GB; 3]).free_bytes(),
        Some(3 * GB)
    );
}

#[test]
fn the_fullest_broker_decides_how_many_records_fit() {
    // 1.1 GB above the reserve, and 100 bytes beside each value.
    assert_eq!(
        disk(TOPIC, LOAD, [9 * GB, 2_100 * MB, 9 * GB]).records_that_fit(),
        Some(1e6)
    );
}

#[test]
fn a_run_waits_only_for_space_that_the_command_had_at_first() {
    let waits = [(99, 99), (40, 99), (40, 40)].map(|(free, first_free)| {
        let mut disk = disk(TOPIC, LOAD, [99 * GB; 3]);
        disk.brokers[1].space = Ok(Space {
            total: 100 * GB,
            free: free * GB,
            first_free: first_free * GB,
        });
        disk.awaits_deletion()
    });
    assert_eq!(waits, [false, true, false]);
}

#[test]
fn a_run_waits_if_the_watch_would_stop_it_just_before_its_end() {
    // The reserve is 10 GB. The load takes 36 GB and 1.1 MB for its 34 segments, and 2 s of it are
    // 2.2 MB.
    let waits = [(46_004, 99_000), (46_002, 99_000), (46_002, 46_002)].map(|(free, first_free)| {
        let mut disk = disk(TOPIC, LOAD, [99 * GB; 3]);
        disk.brokers[1].space = Ok(Space {
            total: 100 * GB,
            free: free * MB,
            first_free: first_free * MB,
        });
        assert!(disk.rejection().is_none());
        disk.awaits_deletion()
    });
    assert_eq!(waits, [false, true, false]);
}

#[test]
fn a_command_keeps_the_reserve_of_the_fullest_volume() {
    let budget = DiskBudget::default();
    let directory = |(path, free): (&str, u64)| LogDir {
        path: path.to_owned(),
        topics: [].into(),
        usable_bytes: Some(free),
        total_bytes: Some(100 * GB),
        sizes: [].into(),
    };
    let available = |free| {
        budget
            .space(BrokerId(1), &[("/a", 90 * GB), ("/b", free)].map(directory))
            .unwrap()
            .available()
    };
    assert_eq!([8 * GB, 5 * GB, 4 * GB].map(available), [4 * GB, GB, 0]);
}

const SLOW: Demand = Demand {
    expected_bytes: 0.0,
    bytes_max: f64::INFINITY,
    bytes_per_second_max: 1e6,
    segments: 0.0,
    unsupervised: Duration::ZERO,
};

#[test]
fn the_watch_stops_a_load_before_the_reserve_unless_its_end_is_known_to_come_first() {
    // 100 MB/s on 10 GB: the reserve of 1 GB is less than 2 s away after 88 s.
    for (bytes_max, expected) in [(f64::INFINITY, Some(89)), (8.9e9, None)] {
        let mut watch = DiskWatch::default();
        let stopped = (0..=89).find(|second| {
            let space = Space {
                free: 10 * GB - second * 100 * MB,
                ..empty(10 * GB)
            };
            watch.observe(
                Moment(second * 1_000_000),
                (BrokerId(1), Demand { bytes_max, ..SLOW }),
                space,
                [].into(),
            );
            watch.reason_to_stop().is_some()
        });
        assert_eq!(stopped, expected);
    }
}

#[test]
fn a_load_in_another_process_needs_room_for_five_seconds() {
    // 1 MB/s, above the last 16 MB.
    let elsewhere = Demand {
        unsupervised: heartbeat::STOP_TIME,
        ..SLOW
    };
    for (demand, needed_mb) in [(SLOW, 18), (elsewhere, 21)] {
        assert_eq!(
            [needed_mb - 1, needed_mb].map(|free| empty(free * MB).can_stop(demand, 0)),
            [false, true]
        );
    }
}

#[test]
fn overdue_records_must_fit_beside_the_load() {
    // 36.9 GB are available for 36 GB, and the load is at most 1.1 MB/s.
    let disk = disk(TOPIC, LOAD, [41 * GB; 3]);
    assert_eq!(
        [800, 830].map(|seconds| disk.has_room_for(Duration::from_secs(seconds))),
        [true, false]
    );
}

#[test]
fn a_load_reaches_a_missing_broker_through_its_replicas_and_through_new_topics() {
    let ids = |ids: &[i32]| Vec::from_iter(ids.iter().copied().map(BrokerId));
    let existing = [
        ("there".into(), vec![ids(&[1]), ids(&[1, 3])]),
        ("here".into(), vec![ids(&[1, 2])]),
    ]
    .into();
    let layout = ClusterLayout {
        brokers: ids(&[1, 2]),
        existing,
        ..ClusterLayout::default()
    };
    for (written, more, expected) in [
        ("t", "", None),
        ("here", "", None),
        (
            "t",
            "[[consumers]]\nname = 'c'\nexisting-topics = ['there']",
            None,
        ),
        (
            "t",
            "[[step]]\nat = '0s'\nreassign = { topic = 't', brokers = [2] }",
            None,
        ),
        ("there", "", Some("`there` has replicas there")),
        (
            "t",
            "[[step]]\nat = '0s'\nadd-partitions = { topic = 't', to = 2 }",
            Some("the step on line 10 can create replicas there"),
        ),
        (
            "t",
            "[[apps]]\nname = 'a'\ncommand = ['sh']",
            Some("`a` can create topics there"),
        ),
    ] {
        let key = if written == "t" {
            "topics"
        } else {
            "existing-topics"
        };
        let text = format!(
            "name = 'p'\n[[topic]]\nname = 't'\npartitions = 1\nreplication = \
             1\n[[producers]]\nname = 'g'\n{key} = ['{written}']\nrate = \
             '1/s'\n{more}\n[audit]\nread = 'none'"
        );
        let plan = chaos_plan::read("p.toml", &text)
            .unwrap_or_else(|problems| panic!("{problems}"))
            .plan;
        assert_eq!(
            missing::reached(&plan, &layout, &ids(&[3])),
            expected.map(|how| (ids(&[3]), how.to_owned())),
            "{written} {more}"
        );
        assert_eq!(
            missing::reached(&plan, &layout, &[]).is_some(),
            written == "there"
        );
    }
}

#[test]
fn what_a_follower_has_yet_to_fetch_counts_as_written() {
    let mut watch = DiskWatch::default();
    let mut observe = |broker, free, size| {
        watch.observe(
            Moment(0),
            (BrokerId(broker), SLOW),
            empty(free),
            [(("t".into(), 0), size)].into(),
        );
        watch.reason_to_stop()
    };
    // Replicas of an existing topic can differ from the start.
    assert_eq!(
        [
            observe(1, 100 * MB, 0),
            observe(2, 99 * GB, GB),
            observe(2, 99 * GB, GB + 50 * MB)
        ],
        [None, None, None]
    );
    assert!(
        observe(2, 99 * GB, GB + 51 * MB)
            .unwrap()
            .contains("broker 1: it has 51.0 MB left to replicate")
    );
}

#[test]
fn an_unlimited_load_is_stopped_at_ten_thousand_segments() {
    let mut watch = DiskWatch::of(
        &disk(
            &format!("{TOPIC}\nconfig.segment.bytes = 2000000"),
            "rate = 'max'",
            [99 * GB; 3],
        )
        .estimate,
    );
    let is_stopped = [0, 20 * GB, 21 * GB].map(|size| {
        watch.observe(
            Moment(0),
            (BrokerId(1), SLOW),
            empty(99 * GB),
            [(("t".into(), 0), size)].into(),
        );
        watch.reason_to_stop().is_some()
    });
    assert_eq!(is_stopped, [false, false, true]);
}

#[test]
fn the_longest_record_of_a_file_decides_how_fast_it_can_write() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let is_rejected = [1, 100_000].map(|last_bytes| {
        std::fs::write(&file, "a\n".repeat(500) + &"a".repeat(last_bytes)).unwrap();
        disk(
            TOPIC,
            &format!("rate = '1000/s'\nrecord.file = {:?}", file.path()),
            [200 * MB; 3],
        )
        .rejection()
        .is_some()
    });
    assert_eq!(is_rejected, [false, true]);
}
