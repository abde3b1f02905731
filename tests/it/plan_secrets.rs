//! A secret in a plan or in `--vary` is neither printed nor stored.

use chaos_plan::show;
use chaos_plan::vary::{self, Change};
use kafka_chaos::run::compare::Manifest;

use crate::plan_check::BASE;
use crate::program::{chaos, text};

const SECRET: &str = "made-up";
const CONFIG: &str = "config = { acks = \"all\" }";

fn assert_masked(output: &str) {
    assert!(
        !output.contains(SECRET) && output.contains("***"),
        "{output}"
    );
}

#[test]
fn diagnostics_mask_secrets() {
    for lines in [
        r#"config = { "ssl.keystore.password" = "made-up" }"#,
        r#"config = { "ssl.keystore.pasword" = "made-up" }"#,
        r#"config = { ssl.key.password = "made-up", acks = 7 }"#,
        r#"config = { "ssl.key.password" = ["made-up"] }"#,
        r#"config = { "ssl.key.password" = made-up }"#,
        r#"config = { "ssl.key.password" = "ü made-up }"#,
        r#"config = { "ssl.key.password": "made-up" }"#,
        r#"config = { "ssl.key.password" "made-up" }"#,
        r#"config = { "sasl.jaas.config" = "Module required user_a="made-up";" }"#,
        r#"config = { acks = 7 } # token = "made-up""#,
        r#"bootstrap = ["https://me:made-up@host"]"#,
        "config = { 'ssl.keystore.key' = '''made-up\nmade-up''', acks = 7 }",
        "config.'ssl.keystore.key' = \"made-up\nmade-up=1\nmade-up\"",
        "sasl.jaas.config=Module required \\\n  user_a=\"made-up\";",
        "password = 'made-up'\npassword = 'made-up'",
        "[cluster.security]\nprotocol = 'SASL_SSL'\npassword = 'made-up'",
    ] {
        let problems = chaos_plan::read("plan.toml", &BASE.replace(CONFIG, lines)).unwrap_err();
        assert_masked(&format!("{problems} {problems:?} {:?}", problems.lines()));
    }
}

#[test]
fn commands_mask_a_rejected_secret() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(
        folder.path().join("p.toml"),
        BASE.replace("acks = \"all\"", "'ssl.keystore.password' = 'made-up'"),
    )
    .unwrap();
    for command in [
        "plan check",
        "plan show --json",
        "run --dry-run",
        "run --dry-run --json",
        "compare --dry-run --vary seed=1,2",
    ] {
        let output = chaos(&command.split(' ').collect::<Vec<_>>())
            .arg("p.toml")
            .current_dir(&folder)
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(2), "{command}");
        assert_masked(&text(&output));
    }
}

#[test]
fn a_secret_cannot_be_varied() {
    let variants =
        |argument: &str| vary::variants("plan.toml", BASE, &[Change::Vary(argument.to_owned())]);
    for argument in [
        "producers.*.config.\"ssl.key.password\"=made-up-1,made-up-2",
        "producers.*.config.\"ssl.key.password=made-up",
        "cluster.config.delegation.token.secret.key=made-up,made-up",
        "cluster.config={ 'sasl.jaas.config' = 'made-up' },{}",
        "cluster.security.password=made-up,",
        "apps.a.env.REDIS_AUTH=made-up-1,made-up-2",
        "apps.a.env.STRIPE made-up-1,made-up-2",
    ] {
        assert_masked(&variants(argument).unwrap_err().render(false));
    }
    let plan = BASE.replace("\"steady\"", "\"password-resets\"")
        + "\n[cluster.security]\nprotocol = 'SASL_SSL'\nmechanism = 'PLAIN'";
    for argument in [
        "cluster.security.password.env=A,B",
        "cluster.security.password={env='A'},{file='b'}",
        "producers.password-resets.count=1,2",
    ] {
        assert_eq!(
            vary::variants("plan.toml", &plan, &[Change::Vary(argument.to_owned())])
                .unwrap()
                .len(),
            2,
            "{argument}"
        );
    }
}

#[test]
fn an_accepted_secret_reaches_only_the_broker() {
    let text = BASE.replace(
        "\"broker.session.timeout.ms\" = 9000",
        "'delegation.token.secret.key' = 'made-up'",
    );
    let text = text.replace(
        "\"min.insync.replicas\" = 2",
        "'plugin.password' = 'made-up'",
    );
    let text = text
        + "[[step]]\nat = '90s'\nconfig = { broker = 2, set = { 'plugin.api.key' = 'made-up' } }";
    let checked = chaos_plan::read("plan.toml", &text).unwrap();
    assert_eq!(
        checked.plan.cluster.config["delegation.token.secret.key"],
        SECRET
    );
    let manifest = manifest(&checked.plan);
    for output in [
        show::to_text(&checked.plan),
        show::to_json(&checked.plan).to_string(),
        checked.warnings.to_string(),
        format!("{manifest:?}"),
    ] {
        assert_masked(&output);
    }
    let error = manifest
        .variants("stored".as_ref())
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("repeat the original command with --out stored"),
        "{error}"
    );
}

#[test]
fn a_secret_in_a_comment_does_not_prevent_resuming() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("# password = 'made-up'\n{BASE}")).unwrap();
    let manifest = manifest(&chaos_plan::read_file(file.path()).unwrap().plan);
    assert_masked(&manifest.plan_text);
    assert_eq!(manifest.variants("stored".as_ref()).unwrap().len(), 1);
}

const ENV: &str = "\n[[apps]]\nname = 'a'\ncommand = ['true']\nenv = { STRIPE = 'made-up', MODE = 'x', \
                   BROKERS = 'at-{bootstrap}' }\n";

fn output_with_env(plan: &str, arguments: &[&str], code: i32) -> String {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("p.toml"), format!("{BASE}{plan}")).unwrap();
    let mut command = chaos(arguments);
    let output = command.arg("p.toml").current_dir(&folder).output().unwrap();
    assert_eq!(
        output.status.code(),
        Some(code),
        "{arguments:?}: {}",
        text(&output)
    );
    text(&output)
}

#[test]
fn only_a_variable_with_a_placeholder_is_shown() {
    for arguments in [&["plan", "show"][..], &["plan", "show", "--json"]] {
        let output = output_with_env(ENV, arguments, 0);
        assert_masked(&output);
        assert!(output.contains("at-{bootstrap}"), "{output}");
    }
    for mistake in ["MODE = []", "MODE = x"] {
        let plan = ENV.replace("MODE = 'x'", mistake);
        assert_masked(&output_with_env(&plan, &["plan", "check"], 2));
    }
}

#[test]
fn a_rejected_assignment_does_not_show_the_value_of_a_variable() {
    for assignment in [
        "apps.a.env.DB_PASSWORD made-up",
        "apps.a.env.DB_PASSWORD:made-up",
        "apps.a.env.DB_PASSWORD=made-up",
        "apps.a.env.STRIPE made-up==",
        "apps.typo.env.STRIPE=made-up",
        "OTHER=made-up",
    ] {
        assert_masked(&output_with_env(
            ENV,
            &["run", "--dry-run", "--set", assignment],
            2,
        ));
    }
}

fn manifest(plan: &chaos_plan::Scenario) -> Manifest {
    Manifest::of(
        plan,
        &[],
        2,
        None,
        &vary::variants("plan.toml", &plan.source.text, &[]).unwrap(),
    )
}
