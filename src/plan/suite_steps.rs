//! The steps of `chaos suite`. Each has its fault's name as its `label`, by which the scorecard finds it.

use crate::model::AppSpec;
use crate::model::suite::{CLUSTER_FAULTS, FAULTS, SuiteFault};
use crate::ordering::Order;

#[derive(Clone, Copy, Debug)]
pub(super) struct Targets<'a> {
    pub(super) brokers: [i32; 3],
    pub(super) topics: &'a [String],
    pub(super) apps: &'a [AppSpec],
}

const ISR_FULL: &str = r#"wait = { for = "isr-full" }"#;

/// Longer than the usual session of 45 s. If an application has not recovered by then, the remaining steps are dropped: restarting it
/// again would hide that it hangs.
const RECOVERED: &str = r#"wait = { for = "apps-recovered", within = "70s" }"#;

fn wait(seconds: u32) -> String {
    format!(r#"wait = {{ for = "{seconds}s" }}"#)
}

/// The steps follow each other without fixed times. The application's own faults come first, so that no restart ends a later hang, and new
/// addresses last, because a client that does not find them cannot be tested further.
pub(super) fn steps(faults: &[&SuiteFault], targets: Targets<'_>) -> String {
    let mut faults = faults.to_vec();
    faults.order_by_key(|fault| match fault.name {
        "addresses" => 3,
        "auth-failure" | "token-expiry" | "dns-failure" | "dns-dead-first" | "dns-move" | "dns-silent" => 2,
        _ => u8::from(FAULTS[..CLUSTER_FAULTS].contains(fault)),
    });
    let mut text = String::new();
    for SuiteFault { name, .. } in faults {
        text.extend(actions(name, targets).iter().map(|action| format!("\n[[step]]\nat = \"0s\"\nlabel = \"{name}\"\n{action}\n")));
    }
    text
}

fn actions(fault: &str, Targets { brokers: [first, second, third], topics, apps }: Targets<'_>) -> Vec<String> {
    let then = |action: String, seconds| vec![action, wait(seconds)];
    let restart = |broker: &str, how, down| {
        vec![format!(r#"restart = {{ broker = {broker}, how = "{how}", down = "{down}" }}"#), ISR_FULL.to_owned(), wait(6)]
    };
    // A job that is restarted would do its work again.
    let services = || apps.iter().filter(|app| app.count > 0 && !app.is_job);
    let only_if = |usage: &str, any_of: &[&AppSpec], actions: &[String]| -> Vec<String> {
        let names = any_of.iter().map(|app| app.name.as_str()).collect::<Vec<_>>().join(", ");
        actions.iter().filter(|_| !any_of.is_empty()).map(|action| format!("if = \"{usage}({names})\"\n{action}")).collect()
    };
    let started: Vec<&AppSpec> = apps.iter().filter(|app| app.count > 0).collect();
    let protocol = |name: &str, keys: &str| format!(r#"protocol = {{ fault = "{name}"{keys} }}"#);
    let settled = |actions: Vec<String>| [actions, vec![wait(6), RECOVERED.to_owned(), wait(4)]].concat();
    // Naming each application makes the plan's check reject one to which the fault does not apply.
    let for_each_app =
        |keys: &str| Vec::from_iter(started.iter().map(|app| protocol(fault, &format!(r#", group = "{}"{keys}"#, app.name))));
    let secured = || started.iter().filter_map(|app| app.security.as_ref());
    let has_sasl = secured().any(|security| security.has_sasl);
    let has_certificate = secured().any(|security| security.has_tls && security.certificate.is_empty());
    match fault {
        "slow-link" => then(format!(r#"link = {{ from = {third}, to = "all", delay = "300ms", for = "15s" }}"#), 8),
        "narrow-link" => then(format!(r#"link = {{ from = {third}, to = "all", rate = "2 kB/s", for = "15s" }}"#), 8),
        "dns-failure" => settled(for_each_app(r#", for = "8s""#)),
        // A JVM still has the address that it has looked up after the last fault.
        "dns-dead-first" => settled([vec![wait(25)], for_each_app(r#", for = "10s""#)].concat()),
        "dns-move" => settled(for_each_app("")),
        "dns-silent" => settled(Vec::from_iter(
            started.iter().map(|app| protocol("dns-move", &format!(r#", group = "{}", dead = "silent""#, app.name))),
        )),
        "new-certificate" | "new-ca" if has_sasl && !has_certificate => Vec::new(),
        "new-password" | "auth-failure" if has_certificate && !has_sasl => Vec::new(),
        "new-certificate" => settled(for_each_app("")),
        "auth-failure" => settled(for_each_app(r#", for = "8s""#)),
        "token-expiry" => settled([for_each_app(""), vec![wait(60)]].concat()),
        "new-password" | "new-ca" => {
            let members = Vec::from_iter(services().flat_map(|app| (0..app.count).map(|instance| format!("{}/{instance}", app.name))));
            let restarts = members.iter().map(|member| format!(r#"restart = {{ member = "{member}", how = "stop", down = "0s" }}"#));
            let overlap = 15 * members.len().max(1) as u32;
            settled([for_each_app(&format!(r#", overlap = "{overlap}s""#)), restarts.collect(), vec![wait(overlap)]].concat())
        }
        "restart" => restart(&first.to_string(), "stop", "5s"),
        "kill" => restart(&second.to_string(), "kill", "15s"),
        "pause" => {
            let [pause, unpause] = ["pause", "unpause"].map(|action| format!("{action} = {{ broker = {third} }}"));
            vec![pause, wait(15), unpause, ISR_FULL.to_owned(), wait(6)]
        }
        "election" => {
            let elect = |topic: &String| {
                format!(r#"elect-leaders = {{ topic = {}, election = "preferred", unchanged = "continue" }}"#, toml::Value::from(&**topic))
            };
            topics.iter().map(elect).chain([wait(8)]).collect()
        }
        "black-hole" => then(format!(r#"link = {{ from = "clients", to = {first}, fault = "black-hole", for = "15s" }}"#), 15),
        "drop-ack" => then(r#"protocol = { fault = "drop-ack", share = 0.1, for = "8s" }"#.to_owned(), 8),
        "error" => then(r#"protocol = { fault = "error", api = "Produce", error = "NOT_ENOUGH_REPLICAS", for = "5s" }"#.to_owned(), 8),
        "addresses" => vec![r#"protocol = { fault = "new-addresses" }"#.to_owned()],
        "app-restart" | "app-kill" if services().next().is_some() => {
            let how = if fault == "app-kill" { "kill" } else { "stop" };
            let restart = |app: &AppSpec| format!(r#"restart = {{ member = "{}/0", how = "{how}", down = "1s" }}"#, app.name);
            services().map(restart).chain([wait(6), RECOVERED.to_owned(), wait(4)]).collect()
        }
        "app-scale" => {
            // A fixed port serves one instance.
            let services = || services().filter(|app| app.listen.is_none());
            let by = |more: u32| {
                let scale = |app: &AppSpec| format!(r#"scale = {{ group = "{}", to = {} }}"#, app.name, app.count + more);
                let settle = only_if("subscribes", &Vec::from_iter(services()), &[wait(8), RECOVERED.to_owned()]);
                services().flat_map(|app| only_if("subscribes", &[app], &[scale(app)])).chain(settle).collect::<Vec<_>>()
            };
            [by(1), by(0)].concat()
        }
        // Three kills reach the coordinator of every group.
        "group-coord" if started.len() > 3 => {
            only_if("uses-group", &started, &[first, second, third].map(|broker| restart(&broker.to_string(), "kill", "10s")).concat())
        }
        "group-coord" | "txn-coord" => {
            let (usage, role) = if fault == "txn-coord" { ("uses-transactions", "transaction-") } else { ("uses-group", "") };
            let kill =
                |app: &&AppSpec| only_if(usage, &[app], &restart(&format!(r#""{role}coordinator-of({})""#, app.name), "kill", "10s"));
            started.iter().flat_map(kill).collect()
        }
        _ => Vec::new(),
    }
}
