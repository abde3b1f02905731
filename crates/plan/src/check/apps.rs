//! `[[apps]]`, and the groups with `observe = "wire"`.

use std::collections::BTreeMap;

use super::consumers;
use super::group_names::GroupNames;
use super::security::reject_unless;
use crate::Scenario;
use chaos_common::ordering::CollectTree;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::{At, Fields};
use chaos_config::grammar::words;
use chaos_model::{
    AllowedAddress, AppSecurity, AppSpec, ClientAccess, ComposeService, Program, secret,
};
use chaos_steps::plan_state::PlanState;

/// The command under this key, with the table's `env` and `directory`.
pub(super) fn program(fields: &Fields<'_>, key: &str) -> Program {
    let words = fields.texts(key);
    let variables = fields.config("env");
    if words
        .as_ref()
        .is_some_and(|words| words.first().is_none_or(|program| program.value.is_empty()))
    {
        fields.reject(
            key,
            format!("`{key}` must begin with a program"),
            "for example `[\"./service\"]`",
        );
    }
    for variable in variables.iter().filter(|variable| {
        variable.key.is_empty()
            || variable.key.contains(['=', '\0'])
            || variable.value.contains('\0')
    }) {
        let problem = Problem::error(
            variable.key_span.clone(),
            "this is not a valid environment variable",
        );
        fields.problems.push(
            problem.hint("a name cannot be empty or contain `=`, and neither part can contain NUL"),
        );
    }
    for word in words
        .iter()
        .flatten()
        .filter(|word| word.value.contains('\0'))
    {
        fields.problems.push(
            Problem::error(word.span.clone(), "an argument cannot contain NUL")
                .hint("remove the character"),
        );
    }
    let command: Vec<String> = words
        .iter()
        .flatten()
        .map(|word| word.value.to_owned())
        .collect();
    let env = variables
        .iter()
        .map(|variable| (variable.key.clone(), variable.value.clone()))
        .collect_tree();
    let directory = fields
        .text("directory")
        .map(|directory| directory.value.to_owned());
    Program {
        secrets: secret::secrets_in_invocation(&command, &env),
        command,
        env,
        directory,
        allowed_addresses: allowed_addresses(fields),
    }
}

fn allowed_addresses(fields: &Fields<'_>) -> Vec<AllowedAddress> {
    let mut addresses = Vec::new();
    for text in fields.texts("allow-connect").unwrap_or_default() {
        match words::allowed_address(text.value) {
            Ok(address) => addresses.push(address),
            Err(hint) => fields
                .problems
                .push(Problem::error(text.span.clone(), "this is not an address").hint(hint)),
        }
    }
    addresses
}

pub(super) fn read(
    fields: &Fields<'_>,
    names: &mut GroupNames,
    plan_state: &PlanState<'_>,
) -> AppSpec {
    let image = fields.text("image");
    if !["command", "image", "compose"]
        .iter()
        .any(|key| fields.has(key))
    {
        let problem = Problem::error(
            fields.span.clone(),
            "[[apps]] requires `command` or `image`",
        );
        plan_state.report(
            problem
                .hint(
                    "for example `command = [\"python\", \"service.py\"]`; `compose` names a \
                     Compose service",
                )
                .absent(),
        );
    }
    let is_reference = |image: &str| {
        image.starts_with(char::is_alphanumeric)
            && image
                .chars()
                .all(|char| char.is_ascii_alphanumeric() || "._-/:@".contains(char))
    };
    if let Some(image) = image
        .as_ref()
        .filter(|image| !is_reference(image.value) || image.value.contains(".."))
    {
        plan_state.report(
            Problem::error(image.span.clone(), "`image` is not an image reference")
                .hint("for example `image = \"service:1.4\"`"),
        );
    }
    let count = fields.integer("count").map_or(1, |count| count as u32);
    let listen = fields.integer("listen").map(|port| port as u16);
    if listen.is_some() && count > 1 {
        fields.reject(
            "listen",
            "`listen` serves one instance",
            "remove `count`, or make the application read KAFKA_BOOTSTRAP_SERVERS",
        );
    }
    let ignored_topics = fields.texts("ignore-topics").unwrap_or_default();
    let ignored_topics = ignored_topics.iter();
    AppSpec {
        name: names.read(fields, plan_state),
        count,
        program: program(fields, "command"),
        image: image.map(|image| image.value.to_owned()),
        compose: fields
            .table("compose")
            .and_then(|compose| compose_service(&compose)),
        listen,
        security: fields
            .table("security")
            .and_then(|security| app_security(&security)),
        start_within: fields.duration("start-within").unwrap_or_default(),
        is_job: fields.choice("kind") == Some("job"),
        is_supervised: fields.choice("restart") == Some("always"),
        writes_irregularly: fields.choice("writes") == Some("irregular"),
        ignored_topics: ignored_topics
            .filter_map(|topic| words::name(topic, "ignore-topics", fields.problems))
            .map(str::to_owned)
            .collect(),
        existing_topics: consumers::existing_topics(fields),
        grace: fields.duration("grace").unwrap_or_default(),
    }
}

fn app_security(fields: &Fields<'_>) -> Option<AppSecurity> {
    let protocol = fields.choice("protocol")?;
    let has_tls = protocol.ends_with("SSL");
    let has_sasl = protocol.starts_with("SASL");
    reject_unless(
        fields,
        has_tls,
        &["certificate"],
        &format!("{protocol} does not use certificates"),
    );
    reject_unless(
        fields,
        has_sasl,
        &["session"],
        &format!("{protocol} does not use SASL"),
    );
    let session = fields.duration("session");
    if session.is_some_and(|session| session.as_secs() == 0) {
        fields.reject(
            "session",
            "`session` must be at least 1s",
            "a broker allows one authentication per second on a connection",
        );
    }
    let certificate = fields
        .texts("certificate")
        .iter()
        .flatten()
        .map(|path| path.value.to_owned())
        .collect();
    Some(AppSecurity {
        has_tls,
        has_sasl,
        certificate,
        session,
    })
}

fn compose_service(fields: &Fields<'_>) -> Option<ComposeService> {
    let name = |text: &At<&str>, key| words::name(text, key, fields.problems).map(str::to_owned);
    let service = name(&fields.text("service")?, "service")?;
    let with = fields
        .texts("with")
        .iter()
        .flatten()
        .filter_map(|other| name(other, "with"))
        .filter(|other| *other != service)
        .collect();
    let paths = |key| {
        fields
            .texts(key)
            .map(|paths| paths.iter().map(|path| path.value.to_owned()).collect())
    };
    Some(ComposeService {
        overrides: paths("overrides"),
        private_mounts: paths("private-mounts").unwrap_or_default(),
        shared_mounts: paths("shared-mounts").unwrap_or_default(),
        file: fields.text("file")?.value.to_owned(),
        service,
        with,
        kafka_host: name(&fields.text("kafka-host")?, "kafka-host")?,
    })
}

/// Two applications on loopback cannot share a port. A Compose service has a network of its own.
pub(super) fn check_ports(apps: &[AppSpec], sections: &[Fields<'_>]) {
    let port = |app: &AppSpec| app.listen.filter(|_| app.compose.is_none());
    for (at, fields) in sections
        .iter()
        .enumerate()
        .filter(|(at, _)| port(&apps[*at]).is_some())
    {
        if let Some(other) = apps[..at]
            .iter()
            .find(|other| port(other) == port(&apps[at]))
        {
            fields.reject(
                "listen",
                format!("`{}` already listens on this port", other.name),
                "choose another port",
            );
        }
    }
}

/// Adds the applications' existing topics to those of the plan.
pub(super) fn add_existing_topics(plan: &mut Scenario, sections: &[Fields<'_>]) {
    for (app, fields) in plan.apps.iter().zip(sections) {
        if let Some(topic) = app
            .existing_topics
            .iter()
            .find(|topic| plan.has_own_topic(topic.as_str()))
        {
            let hint = "remove it here to use the run's topic, or remove its [[topic]] and flows \
                        to use the cluster's";
            fields.reject(
                "existing-topics",
                format!("`{topic}` is also a topic of the run"),
                hint,
            );
        }
    }
    plan.existing_topics
        .extend(plan.apps.iter().flat_map(|app| app.existing_topics.clone()));
}

/// The names of the groups that opt in to the proxy, which identifies their clients by client ID.
pub(super) fn observed(producers: &[Fields<'_>], groups: &[Fields<'_>]) -> Vec<String> {
    let opts_in = |fields: &&Fields<'_>| fields.choice("observe") == Some("wire");
    let observed: Vec<_> = producers.iter().chain(groups).filter(opts_in).collect();
    for (fields, key) in observed
        .iter()
        .flat_map(|fields| ["share", "bootstrap"].map(|key| (fields, key)))
        .filter(|(fields, key)| fields.has(key))
    {
        fields.reject_key(
            key,
            format!("`{key}` cannot be combined with `observe = \"wire\"`"),
            "remove one of them",
        );
    }
    observed
        .into_iter()
        .filter_map(|fields| Some(fields.text("name")?.value.to_owned()))
        .collect()
}

/// The faults of names and credentials that can apply to each client behind the proxy.
pub(super) fn access<'a, 'p: 'a>(
    apps: &[Fields<'p>],
    groups: impl Iterator<Item = &'a Fields<'p>>,
    plan_state: &PlanState<'_>,
) -> BTreeMap<String, ClientAccess> {
    let mut all = BTreeMap::new();
    let mut add = |fields: &Fields<'_>, access| {
        all.extend(
            fields
                .text("name")
                .map(|name| (name.value.to_owned(), access)),
        );
    };
    for fields in apps {
        let AppSecurity {
            has_tls,
            has_sasl,
            certificate,
            ..
        } = fields
            .table("security")
            .as_ref()
            .and_then(app_security)
            .unwrap_or_default();
        let has_generated_certificate = has_tls && certificate.is_empty();
        add(
            fields,
            ClientAccess {
                can_resolve: true,
                has_sasl,
                may_use_tokens: has_sasl,
                has_generated_certificate,
                ..Default::default()
            },
        );
    }
    let (has_generated_certificate, has_sasl) = plan_state
        .security
        .as_ref()
        .map(|security| (security.tls, security.login.is_some()))
        .unwrap_or_default();
    for fields in groups.filter(|fields| fields.choice("observe") == Some("wire")) {
        let can_resolve = fields.choice("engine") != Some("librdkafka");
        add(
            fields,
            ClientAccess {
                can_resolve,
                has_sasl,
                has_generated_certificate,
                ..Default::default()
            },
        );
    }
    all
}
