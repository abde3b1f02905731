//! Builds a checked plan from raw values, with all validation that involves more than one value.
//! Pure.
//!
//! Each submodule reads its section, collects problems and continues. Checks that depend on an
//! invalid section are skipped, so that each mistake is reported once.

mod apps;
mod bootstrap;
mod cluster;
mod consumers;
mod content;
mod effects;
mod existing;
mod expect;
mod expect_windows;
mod extent;
mod group_names;
mod groups;
mod load_profile;
mod producers;
mod ramps;
mod record_counts;
mod record_sizes;
mod requesters;
mod rules;
mod security;
mod zookeeper;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use toml::de::DeTable;

use super::Scenario;
use super::command::FileSettings;
use super::sections::{AUDIT, CLUSTER, NODES_FILE, PHASES};
use chaos_config::grammar::NAME_BYTES_MAX;
use chaos_config::grammar::problem::{Collector, Problem};
use chaos_config::grammar::raw::Fields;
use chaos_config::properties::{self, Scope};
use chaos_model::secret::mask_text;
use chaos_model::{AuditSpec, EngineKind, ExistingSpec, Phases, PlanSource};
use chaos_steps::fault::operation;
use chaos_steps::fault::operation::TimedStep;
use chaos_steps::plan_state::{PlanState, members, nodes, topics};
use chaos_steps::sequence;

/// The shortest gap between acknowledgements that a run records. A test keeps it equal to
/// `recording::event::GAP_MIN_US`.
const OUTAGE_THRESHOLD_MIN: Duration = Duration::from_millis(100);

/// Checks a whole plan. Invalid values are replaced with placeholders, so the result is usable only
/// if no error was found.
pub(super) fn check(root: &Fields<'_>, source: PlanSource) -> Scenario {
    let empty = DeTable::new();
    let cluster_fields = root
        .table("cluster")
        .unwrap_or_else(|| Fields::new(&CLUSTER, &empty, 0..0, root.problems));
    let existing_fields = root.table("existing");
    let command_config = existing_fields
        .as_ref()
        .and_then(|fields| fields.table("command-config"));
    let files = properties::Files::read(root, command_config.as_ref());
    let mut cluster = cluster::read(&cluster_fields, &files);
    zookeeper::apply(&cluster_fields, &mut cluster);
    let existing = existing_fields.map(|fields| existing::read(root, &fields, &mut cluster));
    let node_map = existing::node_map(root, existing.as_ref());
    let watch = existing::watch(root);
    // The node IDs of an existing cluster follow no layout.
    let is_own = existing.is_none() && node_map.is_empty();
    let layout = cluster
        .layout
        .filter(|_| is_own && (root.table("cluster").is_some() || !root.has("cluster")));
    if let Some(layout) = layout {
        cluster::warn_of_internal_topics(&cluster_fields, &cluster.spec, layout);
    }
    let phase_fields = root
        .table("phases")
        .unwrap_or_else(|| Fields::new(&PHASES, &empty, 0..0, root.problems));
    let audit_fields = root
        .table("audit")
        .unwrap_or_else(|| Fields::new(&AUDIT, &empty, 0..0, root.problems));
    let audit = audit(&audit_fields);

    let producer_fields = root.tables("producers");
    let app_fields = root.tables("apps");
    let consumer_fields = root.tables("consumers");
    if !root.has("apps")
        && !consumer_fields
            .iter()
            .any(|fields| fields.has("existing-topics"))
    {
        root.require("producers");
    }
    let mut plan_state = PlanState::new(root.problems, &source.text, layout, &cluster.spec);
    plan_state.has_producers = !producer_fields.is_empty() || !app_fields.is_empty();
    if let Some(ExistingSpec {
        brokers,
        controllers,
        ..
    }) = existing.clone()
    {
        plan_state.nodes =
            nodes::NodeStates::of(brokers, controllers).with_zookeeper(cluster.spec.uses_zookeeper);
    }
    plan_state.has_pods = node_map.pods.is_some();
    let topics = topics::read(&root.tables("topic"), &mut plan_state);
    plan_state.topics.complete &= root.has("topic") == root.is_list("topic");
    let group_fields = root.tables("consumer-groups");
    plan_state.members = members::MemberStates::of(&group_fields, &producer_fields, &app_fields);
    let mut observed = apps::observed(&producer_fields, &group_fields);
    plan_state.proxied = app_fields
        .iter()
        .filter_map(|fields| Some(fields.text("name")?.value.to_owned()))
        .chain(observed.clone())
        .collect();
    plan_state.access = apps::access(
        &app_fields,
        producer_fields.iter().chain(&group_fields),
        &plan_state,
    );
    let step_fields = root.tables("step");
    let steps = sequence::read(&step_fields, &mut plan_state);
    chaos_steps::link::replication::check_steps(&steps, root.key_span("step"), &plan_state);
    for need in operation::flatten(&steps)
        .iter()
        .filter_map(|step| step.operation.needs)
    {
        cluster::provide(need, &mut cluster.spec);
    }
    cluster
        .spec
        .upgrades
        .extend(plan_state.releases.installed.clone());
    // An overflow has already been reported.
    cluster.spec.joining = u16::try_from(operation::joining(&steps)).unwrap_or(u16::MAX);
    let context = properties::Context {
        files: &files,
        kafka: &cluster.spec.kafka,
        security: cluster.spec.security.as_ref(),
    };
    let (mut producers, mut group_names) = producers::read(&producer_fields, context, &plan_state);
    let apps: Vec<_> = app_fields
        .iter()
        .map(|fields| apps::read(fields, &mut group_names, &plan_state))
        .collect();
    apps::check_ports(&apps, &app_fields);
    let rules = rules::read(&root.tables("rule"), &apps, &plan_state);
    // On an existing cluster, only the run's own prefix proves that its topics are its own.
    let namespace = rules::namespace(root).map(|given| {
        existing
            .as_ref()
            .map_or(given, |existing| existing.prefix.clone())
    });
    let prefix = existing
        .as_ref()
        .map(|existing| existing.prefix.as_str())
        .or(namespace.as_deref())
        .unwrap_or_default();
    for (group, fields) in producers.iter_mut().zip(&producer_fields) {
        group.content = content::read(group, fields, prefix, &source.text);
    }
    let effects = effects::read(root, &phase_fields, &producers, &apps, prefix);
    let mut all_names = group_names.clone();
    let requester_fields = root.tables("requesters");
    let requesters = requesters::read(&requester_fields, &mut all_names, &plan_state);
    let consumers = consumers::read(&consumer_fields, &mut all_names, &plan_state);
    if existing.is_some() {
        let is_affected = |group: &str| {
            plan_state.client_links.affects(group) && !observed.iter().any(|name| name == group)
        };
        observed.extend(existing::linked_groups(
            [&producer_fields, &group_fields],
            [&consumer_fields, &requester_fields],
            is_affected,
        ));
    }
    let groups: Vec<_> = group_fields
        .iter()
        .map(|fields| groups::read(fields, &mut all_names, &cluster.spec, context, &plan_state))
        .collect();
    for (group, fields) in producers.iter_mut().zip(&producer_fields) {
        group.transaction = groups::producer_transaction(group, fields, &cluster.spec);
    }
    let transactional = Vec::from_iter(
        producers
            .iter()
            .filter(|group| group.transaction.is_some())
            .map(|group| group.name.clone()),
    );
    chaos_steps::link::clients::check_groups(&mut plan_state, all_names.all());
    let consumer_names: Vec<String> = consumers
        .iter()
        .map(|consumer| &consumer.name)
        .chain(groups.iter().map(|group| &group.name))
        .cloned()
        .collect();
    let lists = expect::GroupLists {
        groups: &groups,
        apps: &apps,
        transactional: &transactional,
        producers: group_names.all(),
        consumers: &consumer_names,
        all: all_names.all(),
    };
    let all_read = steps.len() == step_fields.len() && root.has("step") == root.is_list("step");
    let expectations = expect::read(
        &root.tables("expect"),
        lists,
        all_read.then_some(&steps),
        audit,
        &plan_state,
    );
    let abort_if = root
        .tables("abort-if")
        .iter()
        .filter_map(|fields| expect::abort_condition(fields, lists, &plan_state))
        .collect();
    let mut plan = Scenario {
        checked_kafka: cluster.spec.kafka.clone(),
        name: name(root).unwrap_or_default().to_owned(),
        about: root
            .text("about")
            .map(|text| mask_text(text.value))
            .unwrap_or_default(),
        seed: root.integer("seed").unwrap_or_default(),
        cluster: cluster.spec,
        topics,
        existing_topics: BTreeSet::new(),
        producers,
        requesters,
        consumers,
        groups,
        apps,
        rules,
        namespace,
        effects,
        observed,
        access: plan_state.access.clone(),
        phases: phases(&phase_fields, &steps),
        steps,
        expectations,
        abort_if,
        audit,
        outage_threshold: outage_threshold(root),
        is_strict: root.choice("checks") == Some("strict"),
        gzip_events: root.choice("event-compression") == Some("gzip"),
        existing,
        file_settings: Vec::new(),
        node_map,
        watch,
        source,
        own_directory: root.text("directory").map(|path| path.value.into()),
    };
    consumers::complete(&mut plan, &producer_fields, &consumer_fields, &files);
    apps::add_existing_topics(&mut plan, &app_fields);
    security::check(&plan.cluster, &cluster_fields);
    record_counts::fit(&mut plan, &phase_fields, &producer_fields);
    ramps::check(&plan, &producer_fields, root.problems);
    record_sizes::check(&plan, &producer_fields);
    if command_config.is_some() {
        plan.file_settings = file_settings(
            &plan,
            &files,
            &producer_fields,
            &consumer_fields,
            &group_fields,
        );
    }
    plan
}

fn file_settings(
    plan: &Scenario,
    files: &properties::Files,
    producers: &[Fields<'_>],
    consumers: &[Fields<'_>],
    groups: &[Fields<'_>],
) -> Vec<FileSettings> {
    let mut all = Vec::new();
    let mut add = |group: &str, config: &BTreeMap<String, String>, fields: &Fields<'_>, scope| {
        let properties = files.taken_from_command(config, fields, scope);
        if !properties.is_empty() {
            all.push(FileSettings {
                group: group.to_owned(),
                file: files.command_path.clone(),
                properties,
            });
        }
    };
    for (spec, fields) in plan.producers.iter().zip(producers) {
        add(
            &spec.name,
            &spec.config,
            fields,
            Scope::Producer(spec.engine),
        );
    }
    for (spec, fields) in plan.consumers.iter().zip(consumers) {
        add(
            &spec.name,
            &spec.config,
            fields,
            Scope::Consumer(EngineKind::Java),
        );
    }
    for (spec, fields) in plan.groups.iter().zip(groups) {
        add(
            &spec.name,
            &spec.config,
            fields,
            Scope::Consumer(spec.engine),
        );
    }
    all
}

/// The problems of a file that has only `[[node]]` tables.
pub(super) fn node_table_problems(tree: &DeTable<'_>) -> Vec<Problem> {
    let problems = Collector::default();
    existing::node_map(&Fields::new(&NODES_FILE, tree, 0..0, &problems), None);
    problems.into_sorted()
}

/// The name is only displayed; directory names replace its other characters.
fn name<'p>(root: &Fields<'p>) -> Option<&'p str> {
    let name = root.text("name")?;
    let is_allowed = |c: char| {
        c.is_ascii_alphanumeric() || " ._-,:+()".contains(c) || !c.is_ascii() && !c.is_control()
    };
    if name.value.len() <= NAME_BYTES_MAX
        && name.value.contains(|c| !" .".contains(c))
        && name.value.chars().all(is_allowed)
    {
        return Some(name.value.trim());
    }
    let problem = Problem::error(
        name.span,
        format!("`name` = {:?} is not a valid name", name.value),
    );
    root.problems.push(problem.hint(format!(
        "use 1 to {NAME_BYTES_MAX} letters, digits, spaces or characters of `._-,:+()`"
    )));
    None
}

fn outage_threshold(root: &Fields<'_>) -> Option<Duration> {
    let threshold = root.duration("outage-threshold");
    if threshold.is_some_and(|threshold| threshold < OUTAGE_THRESHOLD_MIN) {
        let message = format!("`outage-threshold` must be at least {OUTAGE_THRESHOLD_MIN:?}");
        let hint = "shorter outages are not recorded; raise the threshold, or check `latency.max` \
                    in an [[expect]]";
        root.reject("outage-threshold", message, hint);
    }
    threshold
}

fn audit(fields: &Fields<'_>) -> AuditSpec {
    let is_on = fields.choice("read") != Some("none");
    AuditSpec {
        is_on,
        within: fields.duration("within").unwrap_or_default(),
    }
}

/// The grammar gives each key its default, so a duration is `None` only if it is invalid, which has
/// been reported.
fn phases(fields: &Fields<'_>, steps: &[TimedStep]) -> Phases {
    let length = |key| fields.duration(key);
    let warmup = length("warmup");
    let steady = length("steady");
    let recovery = length("recovery");
    if steady == Some(Duration::ZERO) {
        let problem = Problem::warning(
            fields.span_of("steady"),
            "`steady` is 0, so the run has no baseline",
        );
        fields
            .problems
            .push(problem.hint("a few seconds are enough, such as `steady = \"10s\"`"));
    }
    if recovery == Some(Duration::ZERO) && !steps.is_empty() {
        let problem = Problem::warning(
            fields.span_of("recovery"),
            "`recovery` is 0, so the effect of the last step is not measured",
        );
        fields.problems.push(problem.hint(
            "use `recovery = \"15s\"` or more; by default a killed broker is fenced after 9 s",
        ));
    }
    Phases {
        warmup: warmup.unwrap_or_default(),
        steady: steady.unwrap_or_default(),
        recovery: recovery.unwrap_or_default(),
    }
}
