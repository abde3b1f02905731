//! `[[consumer-groups]]`, member steps and transactions in plans.

const HEAD: &str = r#"
name = "groups"
topic = [{ name = "in", partitions = 2, replication = 1 }, { name = "out", partitions = 1, replication = 1 }]
producers = [{ name = "p", topics = ["in"], rate = "1/s" }]
[[consumer-groups]]
name = "g"
count = 2
topics = ["in"]
"#;

fn steps(actions: &str) -> String {
    actions
        .split("; ")
        .map(|action| format!("[[step]]\nat = '0s'\n{action}\n"))
        .collect()
}

#[track_caller]
fn assert_rejected(text: &str, message: &str) {
    let shown = chaos_plan::read("p.toml", text)
        .err()
        .unwrap_or_else(|| panic!("accepted: {text}"))
        .render(false);
    assert!(
        shown.contains(message) && shown.matches(" --> ").count() == 1,
        "expected only `{message}`:\n{shown}"
    );
}

#[test]
fn what_an_engine_or_version_lacks_is_an_error() {
    for (lines, message) in [
        (
            "config = { 'partition.assignment.strategy' = 'sticky' }",
            "librdkafka has no `sticky` assignor",
        ),
        (
            "config = { 'partition.assignment.strategy' = 'range,cooperative-sticky' }",
            "cannot combine eager and cooperative",
        ),
        (
            "config = { 'group.protocol' = 'consumer' }\n[cluster]\nkafka = '3.9.2'",
            "requires Kafka 4.0 or later",
        ),
        (
            "config = { 'group.protocol' = 'consumer', 'session.timeout.ms' = 9000 }",
            "group.consumer.session.timeout.ms",
        ),
        (
            "config = { 'session.timeout.ms' = 2000 }",
            "6000 to 1800000, not 2000",
        ),
        (
            "config = { 'session.timeout.ms' = '10s' }",
            "must be an integer",
        ),
        (
            "config = { 'sesion.timeout.ms' = 9000 }",
            "did you mean `session.timeout.ms`?",
        ),
        (
            "config = { 'max.poll.interval.ms' = 9000 }",
            "at least `session.timeout.ms` = 45000",
        ),
        (
            "config = { 'enable.auto.commit' = false }",
            "choose the mode with `commit`",
        ),
        (
            "config = { 'sasl.jaas.config' = 'x' }",
            "use `[cluster.security]`",
        ),
        (
            "engine = 'java'\nconfig = { 'queued.min.messages' = 1 }",
            "the java engine has no property",
        ),
        ("engine = 'native'", "`engine` cannot be"),
        ("commit = 'transaction'", "requires `output`"),
        ("output = 'in'", "that the group does not read"),
        (
            "output = 'out'\ntransaction = { abort-ratio = 10 }",
            "from 0 to 1",
        ),
        (
            "[[expect]]\nmetric = 'group.skipped'\ngroup = 'p'\nis = '== 0'",
            "`p` is not a consumer group",
        ),
        (
            "[[expect]]\nmetric = 'group.output.lost'\nis = '== 0'",
            "requires a consumer group with `output`",
        ),
        (
            "[audit]\nread = 'none'\n[[expect]]\nmetric = 'group.skipped'\nis = '== 0'",
            "requires the audit",
        ),
    ] {
        assert_rejected(&format!("{HEAD}{lines}"), message);
    }
    assert_rejected(
        &HEAD.replace("rate =", "transaction = {}, rate ="),
        "the native engine has no transactions",
    );
    assert_rejected(
        &HEAD.replace("count = 2", "count = 1000000"),
        "between 0 and 200",
    );
}

#[test]
fn member_steps_follow_each_members_state() {
    for (actions, message) in [
        ("kill = { member = 'g' }", "write GROUP/NUMBER"),
        ("kill = { member = 'h/0' }", "unknown consumer group `h`"),
        ("kill = { member = 'g/2' }", "does not exist at this step"),
        (
            "kill = { member = 'g/0', broker = 1 }",
            "mutually exclusive",
        ),
        ("start = { member = 'g/0' }", "already running"),
        (
            "kill = { member = 'g/0' }; rolling = { group = 'g' }",
            "`g/0` is down",
        ),
        (
            "pause = { member = 'g/1' }; scale = { group = 'g', to = 1 }",
            "`g/1` is paused",
        ),
        (
            "scale = { group = 'g', to = 1 }; stop = { member = 'g/1' }",
            "does not exist at this step",
        ),
        (
            "scale = { group = 'g', to = 2 }",
            "starts or stops no member",
        ),
        (
            "kill = { broker = 'coordinator-of(p)' }",
            "unknown consumer group `p`",
        ),
        (
            "kill = { broker = 'transaction-coordinator-of(g)' }",
            "`g/0` is not a transactional client",
        ),
    ] {
        assert_rejected(&format!("{HEAD}{}", steps(actions)), message);
    }
}

#[test]
fn groups_and_their_steps_are_shown() {
    let group = "output = 'out'\ntransaction = { abort-ratio = 0.5 }\nprocess = '2ms'\nconfig = { \
                 'partition.assignment.strategy' = \
                 'org.apache.kafka.clients.consumer.RoundRobinAssignor', 'group.protocol' = \
                 'CLASSIC' }\n";
    let actions = "scale = { group = 'g', to = 3 }; restart = { member = 'g/2', how = 'stop' }; \
                   rolling = { group = 'g', then = 'groups-stable' }; link = { from = 'clients', \
                   group = 'g', to = 'coordinator-of(g)', delay = '1s' }; kill = { broker = \
                   'transaction-coordinator-of(g/2)' }";
    let checked = chaos_plan::read("p.toml", &format!("{HEAD}{group}{}", steps(actions))).unwrap();
    insta::assert_snapshot!(chaos_plan::show::to_text(&checked.plan));
}
