//! The command lines of workers, brokers in pods, `chaos capacity` and `chaos forecast`, as far as
//! they need no cluster.

use serde_json::{Value, json};

use crate::program::{chaos, text};

fn run(arguments: &str) -> (Option<i32>, String) {
    let output = chaos(&arguments.split(' ').collect::<Vec<_>>())
        .env_remove("CHAOS_WORKER_IMAGE")
        .output()
        .unwrap();
    (output.status.code(), text(&output))
}

#[test]
fn a_dry_run_prints_the_shares_the_role_and_the_job() {
    let options = "--workers 7 --on kubernetes --worker-image \"}$(x) --namespace load \
                   --node-selector pool=big --worker-memory 2Gi";
    let dry: Value =
        serde_json::from_str(&run(&format!("run fleet --dry-run --json {options}")).1).unwrap();
    let shares: Vec<&Value> = dry["workers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|worker| &worker["producers"])
        .collect();
    assert_eq!(json!(shares), json!([43, 43, 43, 43, 43, 43, 42]));
    let [role, job, secret] = &dry["manifests"].as_array().unwrap()[..] else {
        panic!("{dry}")
    };
    assert_eq!(
        json!([role["kind"], role["metadata"]["namespace"], secret["data"]]),
        json!(["Role", "load", { "credentials.json": "********" }])
    );
    let (spec, pod) = (&job["spec"], &job["spec"]["template"]["spec"]);
    assert_eq!(
        json!([
            spec["completionMode"],
            spec["completions"],
            pod["nodeSelector"]
        ]),
        json!(["Indexed", 7, { "pool": "big" }])
    );
    let container = &pod["containers"][0];
    let found = json!([
        container["image"],
        container["resources"]["limits"],
        container["ports"],
        pod["securityContext"]["runAsNonRoot"]
    ]);
    assert_eq!(found, json!(["\"}$(x)", { "memory": "2Gi" }, null, true]));
    assert!(
        run(&format!("run fleet --dry-run {options}"))
            .1
            .contains("\"pods/portforward\"")
    );
}

#[test]
fn mistakes_are_rejected_before_anything_starts() {
    for (arguments, expected) in [
        ("run fleet --workers 0", "0 is not in 1..=1000"),
        ("run fleet --workers 301", "use at most 300"),
        (
            "run fleet --workers 2 --on kubernetes --worker-image i",
            "requires --bootstrap",
        ),
        (
            "run fleet --workers 2 --on kubernetes --dry-run",
            "requires --worker-image",
        ),
        (
            "run fleet --workers 2 --worker-cpu 2",
            "--worker-cpu applies to pods",
        ),
        (
            "run fleet --workers 2 --on kubernetes --worker-memory 2GB",
            "a Kubernetes quantity",
        ),
        ("run fleet --namespace ../kube-system", "lower-case letters"),
        ("run fleet --broker-pods app=kafka", "--bootstrap"),
        ("capacity fleet --group nobody", "it has fleet"),
        (
            "capacity fleet --from 20 --to 10",
            "--to is below the first load",
        ),
        (
            "capacity fleet --raise clients --to 100001",
            "at most 100,000 producers",
        ),
        ("forecast plans --clients 10", "is not the folder of a run"),
        (
            "forecast plans --clients 10 --max-age 0",
            "expected milliseconds",
        ),
    ] {
        let (code, output) = run(arguments);
        assert!(
            code == Some(2) && output.contains(expected),
            "{arguments}: {code:?} {output}"
        );
    }
}

#[test]
fn a_plan_for_pods_cannot_choose_when_they_return() {
    let parse = |step: &str, pods: &str| {
        let text =
            format!("name = 'p'\nproducers = []\nstep = [{{ at = '0s', {step} }}]\n[pods]\n{pods}");
        chaos_plan::read("p.toml", &text)
            .map(|checked| checked.plan.steps[0].operation.summary.clone())
            .unwrap_or_else(|problems| problems.to_string())
    };
    for (step, pods, expected) in [
        (
            "kill = { broker = 1 }",
            "selector = 'a'",
            "restart node 1: kill, 0s down",
        ),
        (
            "rolling = { restart = 'stop' }",
            "selector = 'a'",
            "0s down",
        ),
        (
            "rolling = { down = '4s' }",
            "selector = 'a'",
            "its downtime cannot be chosen",
        ),
        (
            "restart = { broker = 1, down = '4s' }",
            "selector = 'a'",
            "its downtime cannot be chosen",
        ),
        (
            "start = { broker = 1 }",
            "selector = 'a'",
            "cannot be started later",
        ),
        (
            "kill = { broker = 1 }",
            "selector = ' '",
            "would select every pod",
        ),
        (
            "kill = { broker = 1 }",
            "selector = 'a'\nnamespace = 'a/b'",
            "not a valid name",
        ),
        (
            "kill = { broker = 1 }",
            "selector = 'a'\n[compose]\nproject = 'p'",
            "[pods] excludes",
        ),
    ] {
        assert!(
            parse(step, pods).contains(expected),
            "{step}: {}",
            parse(step, pods)
        );
    }
}
