use super::*;
use crate::{Scenario, built_in, read};
use chaos_model::{NodeAction, NodeControl};
use chaos_steps::fault::operation::flatten;

const PREFIX: &str = "chaos-1a2b3c4d-";
const PLAN_TEXT: &str = "name = 'p'\n[[topic]]\nname = 't'\npartitions = 1\nreplication = \
                         1\n[[producers]]\nname = 'g'\ntopics = ['t']\nrate = '1/s'\n";

fn additions(brokers: &[i32]) -> Additions {
    let brokers: Vec<BrokerId> = brokers.iter().copied().map(BrokerId).collect();
    let cluster = ExistingSpec {
        cluster_id: "id".to_owned(),
        controllers: brokers.clone(),
        brokers,
        ..ExistingSpec::default()
    };
    let config = [("broker.session.timeout.ms".to_owned(), "6000".to_owned())].into();
    Additions {
        cluster,
        config: ClusterConfig {
            config,
            ..ClusterConfig::default()
        },
        ..Additions::default()
    }
}

fn problems(more: &str) -> String {
    read(
        "p.toml",
        &additions(&[0, 1001]).apply(&format!("{PLAN_TEXT}{more}")),
    )
    .err()
    .map(|found| found.to_string())
    .unwrap_or_default()
}

/// A topic name that the walk missed would refer to a topic that the plan no longer has, which is
/// an error.
#[test]
fn every_topic_of_every_built_in_plan_gets_the_prefix() {
    let mut checked = 0;
    for (name, text) in built_in::all() {
        let text = additions(&[1, 2, 3, 4, 5, 6]).apply(text);
        let Ok(written) = read(name, &text) else {
            continue;
        };
        let plan = with_prefix(&written.plan, PREFIX).unwrap();
        let steps = plan.steps;
        let of_steps = flatten(&steps)
            .into_iter()
            .filter_map(|step| step.operation.subject.topic().cloned());
        let of_clients = plan.producers.iter().flat_map(|group| group.topics.clone());
        for topic in plan
            .topics
            .iter()
            .map(|topic| topic.name.clone())
            .chain(of_steps)
            .chain(of_clients)
        {
            assert!(topic.as_str().starts_with(PREFIX), "{name}: {topic}");
        }
        assert_eq!(plan.source.sha256, written.plan.source.sha256);
        checked += 1;
    }
    assert!(checked > 25, "only {checked} plans can be adapted");
}

#[test]
fn the_reported_cluster_replaces_the_planned_one_and_a_plan_cannot_choose_its_prefix() {
    let written = format!(
        "{PLAN_TEXT}[cluster]\nconfig.num.io.threads = 2\n[existing]\ncluster-id = 'x'\nbrokers = \
         [7]\nprefix = 'prod'"
    );
    let checked = read("p.toml", &additions(&[0, 1001]).apply(&written)).unwrap();
    assert_eq!(checked.plan.cluster.config, additions(&[]).config.config);
    assert_eq!(checked.plan.existing, Some(additions(&[0, 1001]).cluster));
    assert_eq!(
        with_prefix(&checked.plan, PREFIX).unwrap().topics[0]
            .name
            .as_str(),
        "chaos-1a2b3c4d-t"
    );
}

#[test]
fn mistakes_are_named() {
    const LINK: &str = "[[step]]\nat = '0s'\nlink = { from = 'clients', to = 0, delay = '1s'";
    const READER: &str = "[[consumers]]\nname = 'reader'\ntopics = ['t']\n";
    for (more, expected) in [
        ("[[step]]\nat = '0s'\nkill = { broker = 1001 }", ""),
        (
            "[[step]]\nat = '0s'\nkill = { broker = 1 }",
            "the cluster has brokers 0, 1001",
        ),
        ("[[node]]\nid = 5\ncontainer = 'k'", "does not list node 5"),
        ("[[node]]\nid = 0", "requires `container` or commands"),
        ("[[node]]\nid = 0\ncontainer = '../k'", "not a valid name"),
        (
            "[[node]]\nid = 0\ncontainer = 'k'\nstart = ['x']",
            "mutually exclusive",
        ),
        ("[[node]]\nid = 0\nkill = ['x']", "`kill` requires `start`"),
        ("[[node]]\nid = 0\nstart = []", "must begin with a program"),
        (
            "[[node]]\nid = 0\ncontainer = 'k'\n[[node]]\nid = 0\ncontainer = 'l'",
            "mapped twice",
        ),
        (
            "[watch]\n[[step]]\nat = '0s'\nwait = { for = '1s' }",
            "[watch] and [[step]] are mutually exclusive",
        ),
        (&format!("{READER}{LINK} }}"), "cannot reach `reader`"),
        (&format!("{READER}{LINK}, group = 'g' }}"), ""),
        ("[[abort-if]]\nmetric = 'outage.max'\nis = '> 5s'", ""),
        (
            "[[abort-if]]\nmetric = 'records.lost'\nis = '> 0'",
            "is known only at the end",
        ),
        (
            "[[abort-if]]\nmetric = 'records.failed'\ngroup = 'h'\nis = '> 0'",
            "unknown group `h`",
        ),
    ] {
        let found = problems(more);
        assert!(
            found.contains(expected) && found.is_empty() == expected.is_empty(),
            "{more}: {found}"
        );
    }
}

#[test]
fn the_command_line_replaces_the_node_map_and_link_faults_put_groups_behind_the_proxy() {
    let written = format!(
        "{PLAN_TEXT}[compose]\nproject = 'old'\n[[node]]\nid = 0\ncontainer = 'old'\n[[step]]\nat \
         = '0s'\nlink = {{ from = 'clients', to = 0, delay = '1s' }}"
    );
    let nodes = Some("[[node]]\nid = 1001\nstart = ['up', '--password', 'made-up']".to_owned());
    let text = Additions {
        compose: Some("new".to_owned()),
        nodes,
        ..additions(&[0, 1001])
    }
    .apply(&written);
    let Scenario {
        node_map, observed, ..
    } = read("p.toml", &text).unwrap().plan;
    let commands = [(
        NodeAction::Start,
        ["up", "--password", "made-up"].map(str::to_owned).to_vec(),
    )]
    .into();
    assert_eq!(
        node_map.nodes,
        [(
            BrokerId(1001),
            NodeControl::Commands {
                commands,
                shell: Vec::new(),
                secrets: vec!["made-up".to_owned()]
            }
        )]
        .into()
    );
    assert_eq!(
        (node_map.compose.as_deref(), observed),
        (Some("new"), vec!["g".to_owned()])
    );
}
