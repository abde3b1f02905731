//! The steps of `chaos suite`. Each has its fault's name as its `label`, by which the scorecard
//! finds it.

use chaos_model::AppSpec;
use chaos_model::suite::SuiteFault;

#[derive(Clone, Copy, Debug)]
pub(super) struct Targets<'a> {
    pub(super) brokers: [i32; 3],
    pub(super) topics: &'a [String],
    /// The topic to which the applications most probably write.
    pub(super) output: &'a str,
    pub(super) apps: &'a [AppSpec],
}

const ISR_FULL: &str = r#"wait = { for = "isr-full" }"#;

/// Some libraries have a session of 60 s, and then need time to start. If an application has not recovered by then, the
/// remaining steps are dropped: restarting it again would hide that it hangs.
const RECOVERED: &str = r#"wait = { for = "apps-recovered", within = "120s" }"#;

/// For faults after which no step restarts an application. A hang stays visible there, so the other
/// applications can go on.
const RECOVERED_OR_HUNG: &str =
    r#"wait = { for = "apps-recovered", within = "120s", unmet = "continue" }"#;

const REJECT_WRITES: &str = r#"fault = "error", api = "Produce", error = "NOT_ENOUGH_REPLICAS""#;

/// How long a fault waits for an application to meet it.
const HOLD: &str = r#"hold = "35s""#;
const MET: &str = r#"wait = { for = "apps-met", within = "35s", unmet = "continue" }"#;

/// Just after a write, a service that collects its inputs holds none.
const NEXT_BATCH: &str = r#"wait = { for = "700ms" }"#;

/// Without a committed offset, a restarted consumer goes where `auto.offset.reset` says. Kafka
/// Streams commits every 30 s.
const COMMITTED: &str = r#"wait = { for = "apps-committed", within = "40s", unmet = "continue" }"#;

/// An application that the fault did not apply to fails no step.
const ACCEPT_REQUESTS: &str = r#"protocol = { fault = "none", unchanged = "continue" }"#;

fn held(fault: &str) -> String {
    format!("{HOLD}\n{fault}")
}

/// Follows a restart of applications with their recovery.
fn settled(actions: Vec<String>) -> Vec<String> {
    [actions, vec![wait(6), RECOVERED.to_owned(), wait(2)]].concat()
}

/// A fault may have ended the instance. A failed step would leave that fault in force until the end of the run.
fn restart_instance(app: &AppSpec, instance: u32, how: &str) -> String {
    format!(
        r#"restart = {{ member = "{}/{instance}", how = "{how}", down = "1s", unchanged = "continue" }}"#,
        app.name
    )
}

fn wait(seconds: u32) -> String {
    format!(r#"wait = {{ for = "{seconds}s" }}"#)
}

/// Follows `actions` with the applications' recovery. A stall has `seconds` to appear, and the last
/// wait lets a backlog drain.
fn then_recover(mut actions: Vec<String>, seconds: u32) -> Vec<String> {
    actions.extend([wait(seconds), RECOVERED_OR_HUNG.to_owned(), wait(2)]);
    actions
}

/// Gives each action the condition that one of the applications has used a feature.
fn only_if(usage: &str, any_of: &[&AppSpec], actions: &[String]) -> Vec<String> {
    if any_of.is_empty() {
        return Vec::new();
    }
    let names = any_of
        .iter()
        .map(|app| app.name.as_str())
        .collect::<Vec<_>>()
        .join(", ");
    actions
        .iter()
        .map(|action| format!("if = \"{usage}({names})\"\n{action}"))
        .collect()
}

/// Kills each service while its output is not safe yet. One that commits its input first loses records.
fn kill_during_errors(services: &[&AppSpec]) -> Vec<String> {
    if services.is_empty() {
        return Vec::new();
    }
    // The wait is longer than the usual interval of automatic commits, which is 5 s.
    let mut actions = only_if(
        "writes",
        services,
        &[
            format!("protocol = {{ {REJECT_WRITES} }}"),
            MET.to_owned(),
            wait(7),
        ],
    );
    for app in services {
        // What a reader does with a record is not on the wire. It is killed when the broker has
        // taken a commit, and before it learns that.
        let delay = format!(
            r#"protocol = {{ fault = "delay", group = "{}", api = "OffsetCommit", delay = "2s" }}"#,
            app.name
        );
        actions.extend(only_if("only-reads", &[app], &[delay, MET.to_owned()]));
        actions.push(restart_instance(app, 0, "kill"));
    }
    actions.push(ACCEPT_REQUESTS.to_owned());
    settled(actions)
}

/// One that ignores the error commits its input, at the latest when it is stopped.
fn reject_for_good(services: &[&AppSpec]) -> Vec<String> {
    let mut actions = Vec::new();
    for app in services {
        let reject = format!(
            r#"protocol = {{ fault = "reject", group = "{}", times = 3 }}"#,
            app.name
        );
        actions.extend(only_if("writes", &[app], &[reject]));
    }
    actions.extend(only_if("writes", services, &[MET.to_owned()]));
    actions.extend(only_if("was-rejected", services, &[wait(6)]));
    actions.extend(only_if("writes", services, &[ACCEPT_REQUESTS.to_owned()]));
    for app in services {
        let restarts =
            Vec::from_iter((0..app.count).map(|instance| restart_instance(app, instance, "stop")));
        actions.extend(only_if("was-rejected", &[app], &restarts));
    }
    actions.extend(only_if("was-rejected", services, &settled(Vec::new())));
    actions
}

/// The steps follow each other without fixed times.
pub(super) fn steps(faults: &[&SuiteFault], targets: Targets<'_>) -> String {
    let mut text = format!("\n[[step]]\nat = \"0s\"\n{COMMITTED}\n");
    for SuiteFault { name, .. } in faults {
        text.extend(
            actions(name, targets)
                .iter()
                .map(|action| format!("\n[[step]]\nat = \"0s\"\nlabel = \"{name}\"\n{action}\n")),
        );
    }
    text
}

fn actions(
    fault: &str,
    Targets {
        brokers: [first, second, third],
        topics,
        output,
        apps,
    }: Targets<'_>,
) -> Vec<String> {
    let then = |fault: String, seconds| then_recover(vec![held(&fault)], seconds);
    let restart = |broker: &str, how, down| {
        then_recover(
            vec![
                held(&format!(
                    r#"restart = {{ broker = {broker}, how = "{how}", down = "{down}" }}"#
                )),
                ISR_FULL.to_owned(),
            ],
            2,
        )
    };
    // A job that is restarted would do its work again.
    let services = || apps.iter().filter(|app| app.count > 0 && !app.is_job);
    let started: Vec<&AppSpec> = apps.iter().filter(|app| app.count > 0).collect();
    let protocol = |name: &str, keys: &str| format!(r#"protocol = {{ fault = "{name}"{keys} }}"#);

    // Naming each application makes the plan's check reject one to which the fault does not apply.
    let for_each_app = |keys: &str| {
        Vec::from_iter(
            started
                .iter()
                .map(|app| protocol(fault, &format!(r#", group = "{}"{keys}"#, app.name))),
        )
    };
    let secured = || started.iter().filter_map(|app| app.security.as_ref());
    let has_sasl = secured().any(|security| security.has_sasl);
    let has_certificate =
        secured().any(|security| security.has_tls && security.certificate.is_empty());
    match fault {
        "slow-link" => then(
            format!(r#"link = {{ from = {third}, to = "all", delay = "300ms", for = "15s" }}"#),
            5,
        ),
        "narrow-link" => then(
            format!(r#"link = {{ from = {third}, to = "all", rate = "2 kB/s", for = "15s" }}"#),
            5,
        ),
        "dns-failure" => settled(for_each_app(r#", for = "8s""#)),
        // A JVM still has the address that it has looked up after the last fault.
        "dns-dead-first" => settled([vec![wait(25)], for_each_app(r#", for = "10s""#)].concat()),
        "dns-move" => settled(for_each_app("")),
        "dns-silent" => settled(Vec::from_iter(started.iter().map(|app| {
            protocol(
                "dns-move",
                &format!(r#", group = "{}", dead = "silent""#, app.name),
            )
        }))),
        "new-certificate" | "new-ca" if has_sasl && !has_certificate => Vec::new(),
        "new-password" | "auth-failure" if has_certificate && !has_sasl => Vec::new(),
        "new-certificate" => settled(for_each_app("")),
        "auth-failure" => settled(for_each_app(r#", for = "8s""#)),
        "token-expiry" => settled([for_each_app(""), vec![wait(60)]].concat()),
        "new-password" | "new-ca" => {
            let members =
                Vec::from_iter(services().flat_map(|app| {
                    (0..app.count).map(|instance| format!("{}/{instance}", app.name))
                }));
            let restarts = members.iter().map(|member| {
                format!(r#"restart = {{ member = "{member}", how = "stop", down = "0s" }}"#)
            });
            let overlap = 15 * members.len().max(1) as u32;
            settled(
                [
                    for_each_app(&format!(r#", overlap = "{overlap}s""#)),
                    restarts.collect(),
                    vec![wait(overlap)],
                ]
                .concat(),
            )
        }
        "restart" => restart(&first.to_string(), "stop", "5s"),
        "kill" => restart(&second.to_string(), "kill", "15s"),
        "pause" => {
            let [pause, unpause] =
                ["pause", "unpause"].map(|action| format!("{action} = {{ broker = {third} }}"));
            then_recover(
                vec![
                    pause,
                    MET.to_owned(),
                    wait(15),
                    unpause,
                    ISR_FULL.to_owned(),
                ],
                2,
            )
        }
        "election" => {
            let elect = |topic: &String| {
                format!(
                    r#"elect-leaders = {{ topic = {}, election = "preferred", unchanged = "continue" }}"#,
                    toml::Value::from(&**topic)
                )
            };
            then_recover(
                topics.iter().map(elect).chain([MET.to_owned()]).collect(),
                4,
            )
        }
        "black-hole" => then(
            format!(
                r#"link = {{ from = "clients", to = {first}, fault = "black-hole", for = "15s" }}"#
            ),
            4,
        ),
        // A share alone could miss an application that writes rarely.
        "drop-ack" => then_recover(
            vec![
                protocol(fault, ", times = 1"),
                MET.to_owned(),
                protocol(
                    fault,
                    r#", share = 0.1, for = "8s", unchanged = "continue""#,
                ),
            ],
            4,
        ),
        "error" => then(
            format!(r#"protocol = {{ {REJECT_WRITES}, for = "5s" }}"#),
            4,
        ),
        "error-kill" => kill_during_errors(&Vec::from_iter(services())),
        "reject" => reject_for_good(&Vec::from_iter(services())),
        "isolation" => {
            // Long enough for a new leader even if the isolated node is the active controller,
            // whose successor first waits a whole session.
            let isolate = format!(
                r#"link = {{ from = "leader-of({output})", to = "all", fault = "black-hole", for = "20s" }}"#
            );
            then_recover(vec![held(&isolate), ISR_FULL.to_owned()], 2)
        }
        "addresses" => vec![r#"protocol = { fault = "new-addresses" }"#.to_owned()],
        "app-restart" | "app-kill" if services().next().is_some() => {
            let how = if fault == "app-kill" { "kill" } else { "stop" };
            let restart = |app: &AppSpec| {
                format!(
                    r#"restart = {{ member = "{}/0", how = "{how}", down = "1s" }}"#,
                    app.name
                )
            };
            let with_work = [MET, NEXT_BATCH].map(str::to_owned);
            settled(
                with_work
                    .into_iter()
                    .chain(services().map(restart))
                    .collect(),
            )
        }
        "app-scale" => {
            // A fixed port serves one instance.
            let services = || services().filter(|app| app.listen.is_none());
            let by = |more: u32| {
                let scale = |app: &AppSpec| {
                    format!(
                        r#"scale = {{ group = "{}", to = {} }}"#,
                        app.name,
                        app.count + more
                    )
                };
                let settle = only_if(
                    "subscribes",
                    &Vec::from_iter(services()),
                    &[wait(8), RECOVERED.to_owned()],
                );
                services()
                    .flat_map(|app| only_if("subscribes", &[app], &[scale(app)]))
                    .chain(settle)
                    .collect::<Vec<_>>()
            };
            [by(1), by(0)].concat()
        }
        // Three kills reach the coordinator of every group.
        "group-coord" if started.len() > 3 => only_if(
            "uses-group",
            &started,
            &[first, second, third]
                .map(|broker| restart(&broker.to_string(), "kill", "10s"))
                .concat(),
        ),
        "group-coord" | "txn-coord" => {
            let (usage, role) = if fault == "txn-coord" {
                ("uses-transactions", "transaction-")
            } else {
                ("uses-group", "")
            };
            let kill = |app: &&AppSpec| {
                only_if(
                    usage,
                    &[app],
                    &restart(
                        &format!(r#""{role}coordinator-of({})""#, app.name),
                        "kill",
                        "10s",
                    ),
                )
            };
            started.iter().flat_map(kill).collect()
        }
        _ => Vec::new(),
    }
}
