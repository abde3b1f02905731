//! Recognises the commands that do their work in a process that does not descend from them, where
//! no rule would apply. Pure.

use std::path::Path;

use serde::{Deserialize, Serialize};

/// Gradle's client reads it. The build then runs in a descendant, and uses no running daemon.
pub const GRADLE_OPTIONS: (&str, &str) = ("GRADLE_OPTS", "-Dorg.gradle.daemon=false");

/// The commands of Docker and Compose that start no process.
const INSPECTING: [&str; 13] = [
    "config", "cp", "images", "info", "inspect", "logs", "ls", "port", "ps", "stats", "top",
    "version", "wait",
];

/// The options before a command of Docker or Compose whose value is the next argument.
const OPTIONS_WITH_VALUE: [&str; 17] = [
    "--ansi",
    "--config",
    "--context",
    "--env-file",
    "--file",
    "--host",
    "--log-level",
    "--parallel",
    "--profile",
    "--progress",
    "--project-directory",
    "--project-name",
    "-H",
    "-c",
    "-f",
    "-l",
    "-p",
];

/// Where the work would be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Delegation {
    NewContainer,
    OtherContainer,
    /// A program that uses the engine's API.
    ContainerEngine,
    GradleDaemon,
    MavenDaemon,
    SbtServer,
    ProcessManager,
    OtherMachine,
}

impl Delegation {
    /// What is refused and what to write instead, after the program's name.
    pub fn describe(self) -> String {
        let containers = "write `image = \"IMAGE\"` or `compose = { service = \"SERVICE\" }` in \
                          [[apps]], so that chaos starts the container";
        let (place, line) = match self {
            Self::NewContainer => ("starts a container of its own", containers),
            Self::ContainerEngine => ("uses the container engine", containers),
            Self::OtherContainer => (
                "runs a command in a container that the run has not started",
                "add that service to `with` of the application's `compose`, and write `command = \
                 [\"docker\", \"compose\", \"exec\", \"SERVICE\", ...]`",
            ),
            Self::GradleDaemon => (
                "runs in Gradle's daemon",
                "write `gradle --no-daemon` in place of `gradle --daemon`",
            ),
            Self::MavenDaemon => ("runs in Maven's daemon", "write `mvn` in place of `mvnd`"),
            Self::SbtServer => (
                "runs in sbt's server",
                "write `sbt`, without `--client`, in place of its client",
            ),
            Self::ProcessManager => (
                "has a process manager start its work",
                "write the service's own command, such as `command = [\"node\", \"server.js\"]`",
            ),
            Self::OtherMachine => (
                "runs a command on another machine",
                "write the command that runs the program here",
            ),
        };
        format!("{place}, where nothing keeps it from your real topics and groups\n  {line}")
    }
}

fn file_name(word: &str) -> &str {
    word.rsplit('/').next().unwrap_or(word)
}

/// Whether a program that connects to this socket can start containers.
pub(crate) fn is_engine_socket(path: &Path) -> bool {
    ["docker.sock", "podman.sock", "containerd.sock"]
        .iter()
        .any(|name| path.ends_with(name))
}

/// Whether [`of`] can tell what this command asks of a container engine.
pub(crate) fn is_engine_client(command: &[String]) -> bool {
    command.first().is_some_and(|program| {
        ["docker", "docker-compose", "nerdctl", "podman"].contains(&file_name(program))
    })
}

/// Where the options of `docker run` begin, if the command is that.
pub fn run_options_at(command: &[String]) -> Option<usize> {
    let words = Vec::from_iter(command.iter().map(|word| file_name(word)));
    match words[..] {
        ["docker", "run", ..] => Some(2),
        ["docker", "container", "run", ..] => Some(3),
        _ => None,
    }
}

/// `is_own_project` gets the Compose project that the command names, if it names one.
pub fn find_delegation(
    command: &[String],
    is_own_project: &dyn Fn(Option<&str>) -> bool,
) -> Option<Delegation> {
    if is_engine_client(command) {
        return engine_client_delegation(command, is_own_project);
    }
    let has = |wanted: &str| command.iter().any(|word| word == wanted);
    let mut programs = command.iter().map(|word| file_name(word));
    // A script runs as an argument of its interpreter.
    let program = programs.find(|name| !["bash", "node", "sh"].contains(name))?;
    match program {
        "mvnd" => Some(Delegation::MavenDaemon),
        "sbtn" => Some(Delegation::SbtServer),
        "sbt" if has("--client") => Some(Delegation::SbtServer),
        "pm2" | "supervisorctl" | "systemctl" if has("start") || has("restart") => {
            Some(Delegation::ProcessManager)
        }
        "systemd-run" if !has("--scope") => Some(Delegation::ProcessManager),
        "kubectl" | "oc" if has("exec") || has("run") => Some(Delegation::OtherMachine),
        "ssh" if !has("-N") && !mentions(command, "git-upload-pack") => {
            Some(Delegation::OtherMachine)
        }
        _ if mentions(command, "gradle") && requests_gradle_daemon(command) => {
            Some(Delegation::GradleDaemon)
        }
        _ => None,
    }
}

fn mentions(command: &[String], text: &str) -> bool {
    command.iter().any(|word| word.contains(text))
}

/// The last of these options counts.
fn requests_gradle_daemon(command: &[String]) -> bool {
    let mut is_requested = false;
    for word in command {
        match word.as_str() {
            "--daemon" | "-Dorg.gradle.daemon=true" => is_requested = true,
            "--no-daemon" | "-Dorg.gradle.daemon=false" => is_requested = false,
            _ => {}
        }
    }
    is_requested
}

fn engine_client_delegation(
    command: &[String],
    is_own_project: &dyn Fn(Option<&str>) -> bool,
) -> Option<Delegation> {
    let mut words = command.iter().map(String::as_str);
    let mut is_compose = words.next()?.ends_with("compose");
    let mut project = None;
    while let Some(word) = words.next() {
        let (option, value) = match word.split_once('=') {
            Some((option, value)) => (option, Some(value)),
            None if OPTIONS_WITH_VALUE.contains(&word) => (word, words.next()),
            None => (word, None),
        };
        match option {
            "-p" | "--project-name" => project = value,
            "compose" => is_compose = true,
            "container" | "image" => {}
            _ if option.starts_with('-') => {}
            _ if INSPECTING.contains(&option) => return None,
            "exec" if is_compose && is_own_project(project) => return None,
            "exec" => return Some(Delegation::OtherContainer),
            _ => return Some(Delegation::NewContainer),
        }
    }
    None
}

#[test]
fn a_command_is_recognised_by_where_it_works() {
    use Delegation::*;
    for (command, expected) in [
        ("docker run --rm billing", Some(NewContainer)),
        ("/usr/bin/podman container start x", Some(NewContainer)),
        ("docker --context ps run x", Some(NewContainer)),
        ("docker compose -f ps up", Some(NewContainer)),
        ("docker exec kafka sh", Some(OtherContainer)),
        ("docker compose -p shop exec db psql", Some(OtherContainer)),
        (
            "docker-compose --project-name=shop exec db",
            Some(OtherContainer),
        ),
        ("docker compose exec -T db psql -p 5432", None),
        ("/plugins/docker-compose compose -p own exec db", None),
        ("docker logs db", None),
        ("docker --version", None),
        ("./gradlew bootRun", None),
        ("./gradlew --daemon bootRun", Some(GradleDaemon)),
        (
            "java -Dorg.gradle.daemon=false -jar gradle-wrapper.jar --daemon run",
            Some(GradleDaemon),
        ),
        (
            "java -Dorg.gradle.daemon=true -Dorg.gradle.daemon=false -jar gradle.jar run",
            None,
        ),
        ("billing --daemon", None),
        ("mvnd exec:java", Some(MavenDaemon)),
        ("mvn exec:java", None),
        ("bash /usr/bin/sbt --client run", Some(SbtServer)),
        ("sbt run", None),
        ("node /usr/bin/pm2 start app.js", Some(ProcessManager)),
        ("kubectl exec billing -- sh", Some(OtherMachine)),
        ("kubectl port-forward db 5432", None),
        ("ssh host billing", Some(OtherMachine)),
        ("ssh -N -L 5432:db:5432 host", None),
        ("python docker run", None),
    ] {
        let words = Vec::from_iter(command.split(' ').map(str::to_owned));
        let is_own = |project: Option<&str>| project.is_none_or(|name| name == "own");
        assert_eq!(find_delegation(&words, &is_own), expected, "{command}");
    }
    let exec = ["docker", "compose", "exec", "db"].map(str::to_owned);
    assert_eq!(find_delegation(&exec, &|_| false), Some(OtherContainer));
}
