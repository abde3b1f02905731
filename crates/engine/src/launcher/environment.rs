//! What a program is started with: its variables, its command and its rules.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::policy::Policy;
use super::security::ProgramAccess;
use super::{Confined, Container, Launcher};
use crate::program_proxy;
use crate::workload::{SetupContext, Warnings};
use chaos_cluster::GuestHost;
use chaos_cluster::compose::{CreatedService, Project};
use chaos_cluster::confinement::addresses::{BrokerFinder, Invocation};
use chaos_cluster::confinement::delegation::GRADLE_OPTIONS;
use chaos_cluster::confinement::rules::Rules;
use chaos_cluster::proxy::PrivateResolver;
use chaos_common::digits::joined;
use chaos_common::ids::HostPort;
use chaos_common::masking::{self, Masker};
use chaos_kafka::proxy::NamespaceSpec;
use chaos_model::{AppSpec, Program};
use chaos_plan::Scenario;

/// The topics in `CHAOS_TOPICS`. Linux limits a variable to 128 KiB.
const TOPICS_MAX: usize = 500;

/// What the instances of an application, or the other programs of a run, have in common.
#[derive(Debug)]
pub(crate) struct LaunchEnv {
    run: String,
    /// How the proxy renames the topics that the program names.
    pub(crate) namespace: NamespaceSpec,
    /// The plan's topics, joined with commas.
    topics: String,
    /// Where the plan's relative paths start.
    pub(crate) directory: PathBuf,
    /// `None`: the run uses no container engine.
    pub(crate) guests: Option<GuestHost>,
    /// For a Compose service.
    pub(crate) project: Option<Arc<Project>>,
    /// What the program has without the plan: the variables of chaos, or the variables and the
    /// command of its image or service.
    pub(crate) inherited: Invocation,
    pub(crate) access: ProgramAccess,
    /// For a process with DNS faults.
    pub(crate) resolver: Option<PrivateResolver>,
    pub(crate) launcher: Arc<Launcher>,
    policy: Policy,
    warnings: Warnings,
}

impl LaunchEnv {
    pub(crate) fn of(plan: &Scenario, context: SetupContext<'_>, launcher: &Arc<Launcher>) -> Self {
        let SetupContext { cluster, run, .. } = context;
        let prefix = plan.prefix();
        let topics = plan
            .topics
            .iter()
            .take(TOPICS_MAX)
            .filter_map(|topic| topic.name.as_str().strip_prefix(&prefix));
        Self {
            run: run.to_string(),
            namespace: program_proxy::namespace(plan, context).unwrap_or_default(),
            topics: joined(topics, ","),
            directory: plan.directory(),
            guests: cluster.guests(),
            project: None,
            inherited: own_variables(),
            access: ProgramAccess::of_cluster(&cluster.access()),
            resolver: None,
            launcher: Arc::clone(launcher),
            policy: Policy::of(plan, context),
            warnings: context.warnings.clone(),
        }
    }

    /// `app` is the application that the program is, or whose service it is.
    pub(crate) fn finder(&self, program: &Program, app: Option<&AppSpec>) -> BrokerFinder {
        self.policy.finder(program, app)
    }

    /// For an application, or for another program if `app` is `None`.
    pub(super) async fn confine(
        &self,
        name: &str,
        program: &Program,
        app: Option<&AppSpec>,
    ) -> Arc<Confined> {
        let rules = self.rules(program, app, &self.inherited).await;
        self.confined(format!("`{name}`"), app.cloned(), rules)
    }

    /// Watches a service in the application's `with`, before its container starts.
    pub(crate) async fn adopt_service(&self, app: &AppSpec, service: &CreatedService) {
        let rules = self.rules(&app.program, Some(app), &service.invocation);
        let title = format!("the service `{}` beside `{}`", service.name, app.name);
        let confined = self.confined(title, None, rules.await);
        self.launcher
            .adopt(confined, Container::Created(service.container.clone()));
    }

    fn confined(&self, title: String, app: Option<AppSpec>, rules: Rules) -> Arc<Confined> {
        Arc::new(Confined {
            title,
            app,
            rules,
            violation: Arc::clone(&self.launcher.violation),
            warnings: self.warnings.clone(),
        })
    }

    /// `inherited` is what the program would have without the plan.
    async fn rules(
        &self,
        program: &Program,
        app: Option<&AppSpec>,
        inherited: &Invocation,
    ) -> Rules {
        let finder = self.finder(program, app);
        // A container does not get the variables of chaos, but can have their brokers in a file.
        let brokers = [inherited, &own_variables()].map(|known| finder.brokers_in(known));
        let proxy = self.project.as_ref().zip(app.and_then(|app| app.listen));
        let proxy = proxy.map(|(project, port)| SocketAddr::from((project.proxy_host(), port)));
        self.policy
            .rules(program, &finder, brokers.concat(), proxy)
            .await
    }

    /// Replaces the placeholders.
    pub(super) fn substitute(&self, text: &str, instance: u32, bootstrap: &[HostPort]) -> String {
        self.access.substitute(
            text.replace("{bootstrap}", &joined(bootstrap, ","))
                .replace("{instance}", &instance.to_string())
                .replace("{prefix}", ""),
        )
    }

    /// The variables that differ from the inherited ones, and the command. That is empty if a
    /// container keeps its own.
    pub(super) fn invocation(
        &self,
        program: &Program,
        app: Option<&AppSpec>,
        instance: u32,
        bootstrap: &[HostPort],
    ) -> Invocation {
        let substitute = |text: &str| self.substitute(text, instance, bootstrap);
        let redirected = self
            .finder(program, app)
            .redirect(&self.inherited, bootstrap);
        let mut invocation = Invocation::default();
        for (name, value) in &redirected.variables {
            invocation.set(name, &substitute(value));
        }
        invocation.set("CHAOS_INSTANCE", &instance.to_string());
        invocation.set("CHAOS_RUN_ID", &self.run);
        invocation.set("KAFKA_BOOTSTRAP_SERVERS", &joined(bootstrap, ","));
        if let Some(project) = self.policy.first_project() {
            invocation.set("COMPOSE_PROJECT_NAME", project);
        }
        invocation.set("CHAOS_PREFIX", "");
        invocation.set("CHAOS_TOPICS", &self.topics);
        for (name, value) in self.access.variables() {
            invocation.set(name, &value);
        }
        for (name, value) in &program.env {
            invocation.set(name, &substitute(value));
        }
        // In a container, no daemon is running yet, and none outlives it.
        if !app.is_some_and(AppSpec::is_container) {
            let (name, option) = GRADLE_OPTIONS;
            let earlier = invocation.get(name).or(self.inherited.get(name));
            let options = joined(earlier.into_iter().chain([option]), " ");
            invocation.set(name, &options);
        }
        let command = if program.command.is_empty() {
            &redirected.command
        } else {
            &program.command
        };
        invocation.command = command.iter().map(|word| substitute(word)).collect();
        invocation
    }

    /// Knows every secret that the program is given, including the variables that it inherits.
    pub(crate) fn masker(&self, program: &Program) -> Masker {
        let environment = own_variables();
        let inherited = masking::secrets_of(
            environment
                .variables
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_str())),
        );
        let of_project = self.project.iter().flat_map(|project| project.secrets());
        Masker::new(
            program
                .secrets
                .iter()
                .cloned()
                .chain(self.access.passwords())
                .chain(of_project)
                .chain(inherited),
        )
    }
}

/// The variables of chaos that are text.
fn own_variables() -> Invocation {
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    Invocation {
        command: Vec::new(),
        variables: variables.collect(),
    }
}

/// Detects a mistyped program before a cluster is started.
pub(crate) fn check_program(spec: &Program, plan_directory: &Path) -> Result<(), String> {
    let Some(program) = spec.command.first() else {
        return Ok(());
    };
    let directory = spec
        .directory
        .as_ref()
        .map(|directory| plan_directory.join(directory));
    if let Some(directory) = directory.as_ref().filter(|directory| !directory.is_dir()) {
        return Err(format!(
            "{} is not a directory; a relative path starts at the plan's directory",
            directory.display()
        ));
    }
    let path = spec
        .env
        .get("PATH")
        .map(Into::into)
        .or_else(|| std::env::var_os("PATH"));
    if which::which_in(program, path, directory.unwrap_or_else(|| ".".into())).is_ok() {
        return Ok(());
    }
    let hint = match () {
        () if program.contains(' ') => {
            "give each argument separately, because no shell is involved"
        }
        () if program.contains('/') => {
            "check the path, which is relative to `directory` or else to the current directory, \
             and its permissions"
        }
        () => "check PATH, or give a path such as ./my-service",
    };
    Err(format!("`{program}` is not an executable program; {hint}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(command: &[&str]) -> Program {
        Program {
            command: command.iter().map(|word| (*word).to_owned()).collect(),
            ..Program::default()
        }
    }

    #[test]
    fn a_missing_program_gets_a_hint() {
        assert_eq!(
            check_program(&spec(&["sh", "-c", "x"]), Path::new("")),
            Ok(())
        );
        let in_bin = Program {
            directory: Some("bin".to_owned()),
            ..spec(&["./sh"])
        };
        assert_eq!(check_program(&in_bin, Path::new("/")), Ok(()));
        assert!(
            check_program(&in_bin, Path::new("src"))
                .is_err_and(|error| error.starts_with("src/bin is not a directory"))
        );
        for (program, hint) in [
            ("no-such-program", "check PATH"),
            ("./Cargo.toml", "permissions"),
            ("sh -c x", "separately"),
        ] {
            assert!(
                check_program(&spec(&[program]), Path::new(""))
                    .is_err_and(|error| error.contains(hint)),
                "{program}"
            );
        }
    }
}
