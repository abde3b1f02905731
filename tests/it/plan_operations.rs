//! Plans that rehearse operations: racks, bootstrap lists, images, upgrades, replacements and ACLs.

use chaos_plan::Parsed;

use crate::program;

const LOAD: &str = "[[topic]]\nname = 'orders'\npartitions = 1\nreplication = \
                    1\n[[producers]]\nname = 'p'\ntopics = ['orders']\nrate = '1/s'\n";

/// A plan with these keys in `[cluster]`, and these actions in sequence.
fn text(cluster: &str, actions: &[&str]) -> String {
    let steps: String = actions
        .iter()
        .map(|action| format!("[[step]]\nat = '0s'\n{action}\n"))
        .collect();
    format!("name = 'operations'\n[cluster]\n{cluster}\n{steps}{LOAD}")
}

fn valid(text: &str) -> Parsed {
    chaos_plan::read("plan.toml", text).unwrap_or_else(|error| panic!("{}", error.render(false)))
}

#[track_caller]
fn assert_rejected(text: &str, expected: &str) {
    let message = chaos_plan::read("plan.toml", text).map_or_else(
        |error| error.render(false),
        |_| "the plan is valid".to_owned(),
    );
    assert!(
        message.contains(expected),
        "expected {expected:?} for\n{text}\n{message}"
    );
}

#[track_caller]
fn assert_warns(text: &str, expected: &str) {
    let warnings = valid(text).warnings.render(false);
    assert!(warnings.contains(expected), "{warnings}");
}

#[test]
fn a_rack_resolves_to_its_brokers() {
    let racks = "brokers = 3\ncontrollers = 1\nracks = ['a', 'b']";
    let kill = "kill = { broker = 'rack(a)' }";
    let link = |fault| format!("link = {{ from = 'clients', to = 'rack(b)', fault = '{fault}' }}");
    let checked = valid(&text(
        racks,
        &[
            kill,
            "start = { broker = 'rack(a)' }",
            &link("reset"),
            &link("none"),
        ],
    ));
    assert_eq!(
        checked.plan.steps[0].operation.summary.clone(),
        "kill rack(a)"
    );
    assert!(checked.warnings.is_empty());
    valid(&text(
        "nodes = 1\nracks = ['a', 'b']",
        &["add-broker = {}", "pause = { broker = 'rack(b)' }"],
    ));
    for (cluster, actions, expected) in [
        ("", &[kill][..], "the cluster has no racks"),
        (
            racks,
            &["kill = { broker = 'rack(c)' }"],
            "unknown rack `c`",
        ),
        (
            "nodes = 1\nracks = ['b', 'a']",
            &[kill],
            "rack `a` has no broker at this step",
        ),
        (
            racks,
            &[kill, "kill = { broker = 3 }"],
            "node 3 is already down",
        ),
        (
            racks,
            &[kill, "start = { broker = 2 }"],
            "node 2 is not down",
        ),
        (
            racks,
            &["kill = { broker = 1 }", "start = { broker = 'rack(a)' }"],
            "node 3 is not down",
        ),
        (
            racks,
            &["link = { from = 2, to = 'rack(a)', fault = 'black-hole' }"],
            "cannot name a rack",
        ),
    ] {
        assert_rejected(&text(cluster, actions), expected);
    }
    assert_warns(
        &text("racks = ['a', 'b']", &["restart = { broker = 'rack(a)' }"]),
        "(nodes 1, 3), the metadata quorum has no majority",
    );
}

#[test]
fn a_bootstrap_list_mixes_brokers_and_dead_loopback_addresses() {
    let producers = |list: &str| {
        format!(
            "{}bootstrap = {list}\n",
            text("brokers = 2\ncontrollers = 1", &["add-broker = {}"])
        )
    };
    let consumers = |list: &str| {
        format!(
            "{}[[consumer-groups]]\nname = 'c'\ntopics = ['orders']\nbootstrap = {list}\n",
            text("", &[])
        )
    };
    let mixed = "['127.0.0.1:9', 'broker(2)', '[::1]:9', 'localhost:9']";
    for text in [producers(mixed), consumers(mixed)] {
        let shown = chaos_plan::show::to_text(&valid(&text).plan);
        assert!(
            shown.contains("bootstrap 127.0.0.1:9, broker(2), [::1]:9, localhost:9"),
            "{shown}"
        );
    }
    valid(&producers("['broker(4)']"));
    valid(&producers("['kafka.example:9092']"));
    for (text, expected) in [
        (
            producers("['kafka.example:9092', 'broker(1)']"),
            "\"kafka.example:9092\" is not a loopback address",
        ),
        (consumers("['192.0.2.1:9092']"), "is not a loopback address"),
        (
            producers("['broker(3)']"),
            "node 3 is a dedicated controller",
        ),
        (producers("['broker(5)']"), "node 5 does not exist"),
        (producers("['broker(x)']"), "is not a valid address"),
        (
            producers("[1]"),
            "must be host:port or broker(ID) in quotes",
        ),
        (
            consumers("['broker(1)']\nobserve = 'wire'"),
            "`bootstrap` cannot be combined with `observe",
        ),
    ] {
        assert_rejected(&text, expected);
    }
}

/// The exit code and output of a command on a plan. No container engine is reachable, so a cluster
/// that would start gives 3.
fn outcome(plan: &str, command: &[&str], more: &[&str]) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("p.toml"), plan).unwrap();
    let engine = format!("unix://{}", folder.path().join("none.sock").display());
    let output = program::chaos(command)
        .arg("p.toml")
        .args(more)
        .current_dir(folder.path())
        .env("DOCKER_HOST", engine)
        .output()
        .unwrap();
    (output.status.code(), program::text(&output))
}

#[track_caller]
fn assert_needs_permission(plan: &str) {
    let rows: [(&[&str], &[&str], i32); 8] = [
        (&["run"], &[], 2),
        (&["run"], &["--", "sleep", "1"], 2),
        (&["compare"], &["--vary", "seed=1,2"], 2),
        (&["cluster", "up"], &[], 2),
        (&["run"], &["--dry-run"], 0),
        (&["plan", "show"], &[], 0),
        (&["run"], &["--allow-exec"], 3),
        (&["cluster", "up"], &["--allow-exec"], 3),
    ];
    for (command, more, code) in rows {
        let (exit, output) = outcome(plan, command, more);
        assert_eq!(
            (exit, output.contains("--allow-exec")),
            (Some(code), code == 2),
            "{command:?} {more:?}: {output}"
        );
        assert!(
            code == 3 || output.contains("image own/kafka:1"),
            "{output}"
        );
        assert!(!output.contains("chaos:"), "{output}");
    }
}

#[test]
fn a_custom_image_runs_only_with_permission() {
    assert_needs_permission(&text("image = 'own/kafka:1'", &[]));
    assert_rejected(&text("image = '-x y'", &[]), "is not a valid image name");
    assert_rejected(
        &text("config = { 'chaos:image' = 'own/kafka:1' }", &[]),
        "`chaos:image` is not a broker property",
    );
}

#[test]
fn an_upgrade_begins_with_the_controllers_and_skips_a_canary() {
    let old = "kafka = '3.9'\nbrokers = 2\ncontrollers = 3";
    let upgrade = "upgrade = { kafka = '4.3' }";
    let plan = valid(&text(
        old,
        &[
            "upgrade = { kafka = '4.3', nodes = [2] }",
            upgrade,
            "feature = {}",
        ],
    ))
    .plan;
    let summaries: Vec<String> = plan
        .steps
        .iter()
        .map(|step| step.operation.summary.clone())
        .collect();
    assert!(
        summaries[1].starts_with("upgrade nodes 3, 4, 5, 1 to Kafka 4.3.0: stop"),
        "{summaries:?}"
    );
    assert_eq!(
        summaries[2],
        "feature metadata.version to the highest level"
    );
    valid(&text(old, &[upgrade, "upgrade = { kafka = '3.9' }"]));
    for (cluster, actions, expected) in [
        ("", &[upgrade][..], "every node already runs Kafka 4.3.0"),
        (
            old,
            &[upgrade, "upgrade = { kafka = '4.3.0', nodes = [4] }"],
            "node 4 already runs Kafka 4.3.0",
        ),
        (
            old,
            &["upgrade = { kafka = '3.8' }"],
            "Kafka 3.8.0 is too old",
        ),
        (
            old,
            &["upgrade = { kafka = '4.3', nodes = [1, 1] }"],
            "node 1 is listed twice",
        ),
        (
            old,
            &["upgrade = { kafka = '4.3', nodes = [] }"],
            "`nodes` must not be empty",
        ),
        (
            old,
            &["kill = { broker = 2 }", upgrade],
            "node 2 is already down",
        ),
        (
            old,
            &["feature = { level = 40000 }"],
            "`level` must be between 0 and 32767",
        ),
    ] {
        assert_rejected(&text(cluster, actions), expected);
    }
    assert_warns(
        &text(old, &[upgrade, "add-broker = {}"]),
        "the new broker runs Kafka 3.9.2",
    );
    assert_warns(
        &text("kafka = '3.9'\nimage = 'own/kafka:1'", &[upgrade]),
        "replaces the plan's own image",
    );
    assert_needs_permission(&text(
        old,
        &["upgrade = { kafka = '4.3', image = 'own/kafka:1' }"],
    ));
}

#[test]
fn a_replacement_differs_in_its_disk_or_its_address() {
    let dedicated = "brokers = 2\ncontrollers = 1";
    let moved = "replace = { broker = 2, address = 'new' }";
    let has_proxy = |action| {
        valid(&text(dedicated, &[action]))
            .plan
            .cluster
            .links
            .clients
    };
    assert!(has_proxy(moved) && !has_proxy("replace = { broker = 'leader-of(orders/0)' }"));
    for (cluster, action, expected) in [
        (
            dedicated,
            "replace = { broker = 2, disk = 'same' }",
            "the same disk and address",
        ),
        (
            dedicated,
            "replace = { broker = 3 }",
            "node 3 is a dedicated controller",
        ),
        (
            dedicated,
            "replace = { node = 3 }",
            "`replace` has no key `node`",
        ),
        (dedicated, "replace = {}", "`replace` requires `broker`"),
        (
            "network = 'host'",
            moved,
            "not supported on the host network",
        ),
        (
            "security = { protocol = 'SSL' }",
            moved,
            "does not support TLS",
        ),
    ] {
        assert_rejected(&text(cluster, &[action]), expected);
    }
    assert_warns(
        &text("", &["replace = { broker = 2 }"]),
        "loses its metadata log",
    );
}

#[test]
fn an_acl_step_enables_the_authorizer_and_must_change_something() {
    let secured = "security = { protocol = 'SASL_PLAINTEXT', mechanism = 'PLAIN' }";
    let revoke = "acl = { revoke = 'write', topic = 'orders' }";
    let grant = "acl = { grant = 'write', topic = 'orders' }";
    let brief = "acl = { revoke = 'write', topic = 'orders', for = '1s' }";
    let config =
        |cluster: &str, actions: &[&str]| valid(&text(cluster, actions)).plan.cluster.config;
    assert!(config(secured, &[]).is_empty());
    assert!(
        config(secured, &[revoke, grant, brief, revoke])["authorizer.class.name"]
            .ends_with("StandardAuthorizer")
    );
    assert_eq!(
        config(
            &format!("{secured}\nconfig = {{ 'super.users' = 'User:a' }}"),
            &[revoke]
        )["super.users"],
        "User:a"
    );
    for (cluster, actions, expected) in [
        ("", &[revoke][..], "`acl` requires [cluster.security]"),
        (
            "security = { protocol = 'SSL' }\nconfig = { 'super.users' = 'User:a;User:CN=chaos' }",
            &[revoke],
            "the super user User:CN=chaos",
        ),
        (
            secured,
            &[revoke, brief],
            "write on topic orders is already revoked",
        ),
        (
            secured,
            &[brief, grant],
            "write on topic orders is not revoked",
        ),
        (
            secured,
            &[revoke, "acl = { grant = 'read', topic = 'orders' }"],
            "read on topic orders is not revoked",
        ),
        (
            secured,
            &[
                revoke,
                "acl = { grant = 'write', topic = 'orders', for = '1s' }",
            ],
            "`for` cannot be combined with `grant`",
        ),
        (
            secured,
            &["acl = { revoke = 'read', topic = 'oders' }"],
            "topic `oders` does not exist",
        ),
        (
            secured,
            &["acl = { revoke = 'read', group = 'c' }"],
            "unknown consumer group `c`",
        ),
        (secured, &["acl = { revoke = 'read' }"], "requires one of"),
    ] {
        assert_rejected(&text(cluster, actions), expected);
    }
    let group = "[[consumer-groups]]\nname = 'c'\ntopics = ['orders']\n";
    valid(&(text(secured, &["acl = { revoke = 'read', group = 'c' }"]) + group));
    assert_rejected(
        &(text(secured, &["acl = { revoke = 'write', group = 'c' }"]) + group),
        "a group has no `write` permission",
    );
}
