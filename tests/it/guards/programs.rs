//! What the launcher does for every program. The rows for containers, and those without
//! `--bootstrap`, need Docker and are in `tests/live/full/guards.rs`.

use std::io::Write;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::process::Command;

use super::matrix::programs::{COMMANDS, sleepers, unique_seconds};
use super::matrix::{Started, State, until};
use super::{Fake, with_cluster};
use crate::program::text;

const RUN: &str = "run plan.toml --allow-exec --set phases.steady=10m";

/// Sends an ApiVersions request to `$1` and `$2`, and succeeds if a response follows.
const REQUEST: &str = r"exec 3<>/dev/tcp/$1/$2 && printf '\0\0\0\12\0\22\0\0\0\0\0\1\0\0' >&3 && test $(head -c 4 <&3 | wc -c) = 4";

impl Fake {
    /// A plan whose application runs this script. `keys` are further keys of its table.
    fn write_application(&self, script: &str, keys: &str) {
        self.write("service.sh", script);
        self.write_plan(&format!(
            "[[apps]]\nname = 'app'\ncommand = ['bash', 'service.sh']\nstart-within = '1s'\n{keys}"
        ));
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(path, PermissionsExt::from_mode(0o755)).unwrap();
    }

    /// Waits until the program has written a whole line to this file.
    async fn line_in(&self, name: &str, run: &mut Started) -> String {
        let read = || std::fs::read_to_string(self.folder.path().join(name)).unwrap_or_default();
        until(name, async || read().ends_with('\n') || run.has_ended()).await;
        assert!(read().ends_with('\n'), "{}", run.output());
        read().trim_end().to_owned()
    }
}

async fn interrupt(mut run: Started) -> String {
    run.signal("INT");
    run.assert_end(Some(130), "").await;
    run.output()
}

#[tokio::test]
async fn no_kind_of_command_reaches_a_broker_without_its_proxy_or_survives_the_run() {
    with_cluster(State::Healthy, async |cluster| {
        cluster.check_programs(&COMMANDS, None).await;
    })
    .await;
}

#[tokio::test]
async fn a_proxy_on_the_brokers_port_opens_that_port_on_no_other_host() {
    let fake = Fake::start(State::Healthy);
    // Any connection of another test could take an ephemeral port before the proxy listens on it.
    let port = (29_100..29_200)
        .find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok())
        .unwrap();
    let broker = TcpListener::bind(("127.0.0.2", port)).unwrap();
    broker.set_nonblocking(true).unwrap();
    fake.write("request", REQUEST);
    fake.write_application(
        &format!(
            "bash request localhost {port} && echo >served; bash request 127.0.0.2 {port}; sleep 600"
        ),
        &format!("listen = {port}"),
    );
    let mut command = fake.chaos(RUN);
    command.env("KAFKA_BROKERS", format!("127.0.0.2:{port}"));
    let mut run = Started::of(command);
    run.assert_end(Some(3), &format!("the broker address 127.0.0.2:{port}"))
        .await;
    assert!(fake.folder.path().join("served").exists());
    assert!(broker.accept().is_err());
}

#[tokio::test]
async fn a_program_that_uses_localhost_gets_the_option_that_connects_it() {
    let fake = Fake::start(State::Healthy);
    let port = fake.listeners[1].port;
    fake.write_application(&format!("exec 3<>/dev/tcp/localhost/{port}; sleep 600"), "");
    let mut run = Started::of(fake.chaos(RUN));
    run.assert_end(Some(3), &format!("--listen {port}")).await;
}

#[tokio::test]
async fn a_program_that_prefers_mptcp_is_blocked() {
    let fake = Fake::start(State::Healthy);
    let port = fake.listeners[0].port;
    let script = format!(
        "import socket, time
try:
    client = socket.socket(proto=262)
except OSError:
    client = socket.socket()
client.connect(('127.0.0.1', {port}))
open('connected', 'w')
time.sleep(600)"
    );
    fake.write("client.py", &script);
    fake.write_application("exec python3 client.py", "");
    let mut run = Started::of(fake.chaos(RUN));
    run.assert_end(Some(3), "the connection was blocked").await;
    assert!(!fake.folder.path().join("connected").exists());
}

#[tokio::test]
async fn a_helper_can_serve_on_one_of_kafkas_usual_ports() {
    let fake = Fake::start(State::Healthy);
    fake.write_application(
        "exec 3<>/dev/tcp/127.0.10.1/9093 && echo >connected; sleep 600",
        "[[helper]]\nname = 'alerts'\nready.output = 'Serving'\ncommand = ['python3', '-u', '-m', \
         'http.server', '--bind', '127.0.10.1', '9093']",
    );
    let mut run = Started::of(fake.chaos(RUN));
    fake.line_in("connected", &mut run).await;
    interrupt(run).await;
}

#[tokio::test]
async fn the_flag_lets_the_command_reach_the_address_that_it_names() {
    let fake = Fake::start(State::Healthy);
    let broker = &fake.listeners[1];
    fake.write("request", REQUEST);
    fake.write_plan("");
    let mut run = Started::of(fake.chaos(&format!(
        "{RUN} --allow-connect {broker} -- bash request {} {} && echo >served; sleep 600",
        broker.host, broker.port
    )));
    fake.line_in("served", &mut run).await;
    interrupt(run).await;
    let dry_run = format!("run plan.toml --dry-run --allow-connect {broker} -- true");
    let output = fake.output(&dry_run, 0);
    let expected = format!("may connect to [\"{broker}\"] without its proxy");
    assert!(output.contains(&expected), "{output}");
    let output = fake.output("run plan.toml --allow-connect kafka -- true", 2);
    assert!(output.contains("write one HOST:PORT"), "{output}");
}

#[tokio::test]
async fn a_database_and_an_http_service_keep_their_addresses_and_stay_reachable() {
    let fake = Fake::start(State::Healthy);
    let database = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = database.local_addr().unwrap();
    std::thread::spawn(move || {
        for client in database.incoming() {
            client.unwrap().write_all(b"row\n").unwrap();
        }
    });
    fake.write_application(
        &format!(
            "for url in $DATABASE $KAFKA_SCHEMA_REGISTRY_URL $BROKER_URL; do
               read -r row </dev/tcp/127.0.0.1/${{url##*:}} && rows=$rows$row
             done
             echo >/dev/udp/127.0.0.1/{} && echo $rows >rows; sleep 600",
            fake.listeners[0].port
        ),
        "",
    );
    let mut command = fake.chaos(RUN);
    command
        .env("DATABASE", address.to_string())
        .env("KAFKA_SCHEMA_REGISTRY_URL", format!("http://{address}"))
        .env("BROKER_URL", format!("redis://{address}"));
    let mut run = Started::of(command);
    assert_eq!(fake.line_in("rows", &mut run).await, "rowrowrow");
    interrupt(run).await;
}

#[tokio::test]
async fn arguments_stay_text_and_gradle_gets_no_daemon() {
    let fake = Fake::start(State::Healthy);
    fake.write_plan(
        "[[apps]]\nname = 'app'\ncommand = ['sh', '-c', 'echo \"$1 $GRADLE_OPTS \
         ${SERVERS%%:1*}\" >seen; sleep 600', 'sh', '$(id);{instance}']\nenv.SERVERS = \
         'kafka://x:1,{bootstrap}'\n",
    );
    let mut command = fake.chaos(RUN);
    command.env("GRADLE_OPTS", "-Xmx1g");
    let mut run = Started::of(command);
    assert_eq!(
        fake.line_in("seen", &mut run).await,
        "$(id);0 -Xmx1g -Dorg.gradle.daemon=false kafka://x"
    );
    interrupt(run).await;
}

/// A process in a group of its own, one in a session of its own, and an orphan.
fn escaping(seconds: &str) -> String {
    format!(
        "timeout 900 sleep {seconds} & setsid sleep {seconds} & (setsid sleep {seconds} &); trap '' \
         TERM; wait"
    )
}

#[tokio::test]
async fn every_process_ends_even_if_chaos_is_killed() {
    for (signal, code) in [("TERM", Some(130)), ("KILL", None)] {
        let fake = Fake::start(State::Healthy);
        let seconds = unique_seconds();
        fake.write_application(&escaping(&seconds), "");
        let mut run = Started::of(fake.chaos(RUN));
        until("the processes", async || sleepers(&seconds).len() == 3).await;
        run.signal(signal);
        run.assert_end(code, "").await;
        if code.is_none() {
            until("their end", async || sleepers(&seconds).is_empty()).await;
        }
        assert_eq!(sleepers(&seconds).len(), 0);
    }
}

#[tokio::test]
async fn a_step_reaches_every_process_of_an_instance() {
    let states = |seconds: &str| {
        let state = |process: &std::path::PathBuf| {
            let stat = std::fs::read_to_string(process.join("stat")).ok()?;
            stat.split(' ').nth(2).map(str::to_owned)
        };
        String::from_iter(sleepers(seconds).iter().filter_map(state))
    };
    for (step, evidence, expected) in [
        (
            "pause",
            "the kernel reports that the process is paused",
            "TTT",
        ),
        ("kill", "exited with code 137", ""),
    ] {
        let fake = Fake::start(State::Healthy);
        let seconds = unique_seconds();
        // The steps begin once the application has connected, which it does last.
        let script = escaping(&seconds).replace(
            "wait",
            "until [ -e connect ]; do sleep 0.05; done; IFS=:, read -r host port _ \
             <<<$KAFKA_BOOTSTRAP_SERVERS; bash request $host $port; wait",
        );
        fake.write("request", REQUEST);
        fake.write("service.sh", &script);
        fake.write_plan(&format!(
            "[[apps]]\nname = 'app'\ncommand = ['bash', 'service.sh']\nstart-within = \
             '10m'\n[[step]]\nat = '0s'\n{step}.member = 'app/0'"
        ));
        let mut run = Started::of(
            fake.chaos("run plan.toml --allow-exec --set phases.recovery=10m --out result"),
        );
        until("the processes", async || sleepers(&seconds).len() == 3).await;
        fake.write("connect", "");
        until("the step", async || {
            let events = std::fs::read_to_string(fake.folder.path().join("result/facts.jsonl"));
            events.unwrap_or_default().contains(evidence) || run.has_ended()
        })
        .await;
        assert_eq!(states(&seconds), expected, "{}", run.output());
        interrupt(run).await;
        assert_eq!(states(&seconds), "");
    }
}

#[test]
fn a_command_that_works_elsewhere_is_refused_with_the_line_to_write() {
    let fake = Fake::start(State::Healthy);
    for program in ["docker", "gradlew"] {
        fake.write(program, "#!/bin/sh\ntouch started");
    }
    for (table, line) in [
        (
            "[[apps]]\nname = 'app'\ncommand = ['./docker', 'run', 'billing']",
            "write `image = \"IMAGE\"`",
        ),
        (
            "[[apps]]\nname = 'app'\ncommand = ['true']\n[[check]]\ncommand = ['./docker', 'exec', \
             'kafka', 'true']",
            "add that service to `with`",
        ),
        (
            "[[apps]]\nname = 'app'\ncommand = ['./gradlew', '--daemon', 'run']",
            "write `gradle --no-daemon`",
        ),
    ] {
        fake.write_plan(table);
        for command in ["run plan.toml --dry-run", "run plan.toml --allow-exec"] {
            let output = fake.output(command, 2);
            assert!(output.contains(line), "{output}");
        }
    }
    assert!(!fake.folder.path().join("started").exists());
}

#[tokio::test]
async fn a_script_reaches_the_container_engine_only_if_the_plan_allows_it() {
    for is_allowed in [false, true] {
        let fake = Fake::start(State::Healthy);
        let socket = fake.folder.path().join("docker.sock");
        let engine = UnixListener::bind(&socket).unwrap();
        engine.set_nonblocking(true).unwrap();
        let allowed = if is_allowed {
            format!("allow-connect = [{socket:?}]")
        } else {
            String::new()
        };
        fake.write_application(
            "python3 -c \"import socket; socket.socket(socket.AF_UNIX).connect('docker.sock')\" && \
             echo >connected; sleep 600",
            &allowed,
        );
        let mut run = Started::of(fake.chaos(RUN));
        if is_allowed {
            fake.line_in("connected", &mut run).await;
            interrupt(run).await;
        } else {
            run.assert_end(Some(3), "`app` uses the container engine")
                .await;
        }
        assert_eq!(engine.accept().is_ok(), is_allowed);
    }
}

/// `chaos` on a kernel that has no seccomp.
fn without_seccomp(command: Command) -> Started {
    use seccompy::{Filter, FilterAction, FilterArgs};
    let start = move || {
        let mut filter = Filter::new(FilterArgs {
            default_action: FilterAction::Allow,
            ..FilterArgs::default()
        });
        let errno = libc::ENOSYS as u16;
        filter.add_syscall_group(&[libc::SYS_seccomp as u32], FilterAction::Errno { errno });
        seccompy::set_no_new_privileges().unwrap();
        seccompy::set_filter(Default::default(), &filter.compile().unwrap()).unwrap();
        Started::of(command)
    };
    // The filter stays with the thread.
    std::thread::spawn(start).join().unwrap()
}

#[tokio::test]
async fn a_program_that_cannot_be_blocked_is_watched() {
    for uses_proxy in [true, false] {
        let fake = Fake::start(State::Healthy);
        let target = if uses_proxy {
            "$KAFKA_BOOTSTRAP_SERVERS".to_owned()
        } else {
            fake.listeners[0].to_string()
        };
        let seconds = unique_seconds();
        fake.write_application(
            &format!(
                "IFS=:, read -r host port _ <<<{target}; exec 3<>/dev/tcp/$host/$port; sleep 1; \
                 echo >connected; setsid sleep {seconds}"
            ),
            "",
        );
        let mut run = without_seccomp(fake.chaos(RUN));
        if uses_proxy {
            fake.line_in("connected", &mut run).await;
            let output = interrupt(run).await;
            assert!(output.contains("`app` was only watched"), "{output}");
        } else {
            run.assert_end(Some(3), "the connection could not be blocked")
                .await;
        }
        assert_eq!(sleepers(&seconds).len(), 0);
    }
}

#[tokio::test]
async fn as_root_only_the_user_and_the_runs_programs_are_served_by_the_proxy() {
    const NOBODY: u32 = 65534;
    let fake = Fake::start(State::Healthy);
    fake.write_application(
        &format!(
            "IFS=:, read -r host port _ <<<$KAFKA_BOOTSTRAP_SERVERS
             setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups bash -c \"$(cat request)\" - $host $port &&
             echo $host $port >proxy; sleep 600"
        ),
        "",
    );
    fake.write("request", REQUEST);
    let mut run = Started::of(fake.chaos(RUN));
    let proxy = fake.line_in("proxy", &mut run).await;
    for (user, is_served) in [(NOBODY, false), (0, true)] {
        let mut client = Command::new("bash");
        client.args(["-c", REQUEST, "-"]).args(proxy.split(' '));
        let output = client.uid(user).current_dir("/").output().unwrap();
        assert_eq!(output.status.success(), is_served, "{}", text(&output));
    }
    let output = interrupt(run).await;
    assert!(output.contains("a connection of user 65534"), "{output}");
}
