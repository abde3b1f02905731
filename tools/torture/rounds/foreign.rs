//! A container, a network and a volume that do not belong to `chaos`. No round may change them.

use std::process::Command;

use anyhow::Context as _;

/// The `docker inspect` fields that must stay the same.
const CONTAINER: &str = "{{.Id}} {{.State.Status}} {{.State.Pid}} {{.State.StartedAt}} \
                         {{.RestartCount}} {{json .Config.Labels}} {{json \
                         .NetworkSettings.Networks}}";
const NETWORK: &str = "{{.Id}} {{.Created}} {{json .Labels}} {{json .IPAM}} {{json .Containers}}";
const VOLUME: &str = "{{.Name}} {{.CreatedAt}} {{json .Labels}}";

/// The unrelated resources. They are removed on drop.
#[derive(Debug)]
pub(crate) struct UnrelatedResources {
    name: String,
    before: String,
}

impl UnrelatedResources {
    /// Creates them. The container has one of chaos's labels, but not the one that marks ownership.
    ///
    /// # Errors
    /// The container engine rejects a command.
    pub(crate) fn create(image: &str) -> anyhow::Result<Self> {
        let name = format!("torture-stranger-{}", std::process::id());
        let mut foreign = Self {
            name: name.clone(),
            before: String::new(),
        };
        docker(&["network", "create", &name])?;
        docker(&["volume", "create", &name])?;
        let mount = format!("{name}:/stranger");
        let node = "io.kafka-chaos.node=1";
        let run = [
            "run",
            "-d",
            "--name",
            &name,
            "--network",
            &name,
            "--label",
            node,
            "--volume",
            &mount,
            "--entrypoint",
            "sleep",
        ];
        docker(&[&run[..], &[image, "1000000"]].concat())?;
        foreign.before = foreign.inspect()?;
        Ok(foreign)
    }

    /// Describes how they have changed, if they have.
    ///
    /// # Errors
    /// The container engine does not respond, or one of them is gone.
    pub(crate) fn change(&self) -> anyhow::Result<Option<String>> {
        let now = self.inspect()?;
        Ok((now != self.before).then(|| {
            format!(
                "an unrelated Docker resource changed: {} became {now}",
                self.before
            )
        }))
    }

    fn inspect(&self) -> anyhow::Result<String> {
        let kinds = [
            ("container", CONTAINER),
            ("network", NETWORK),
            ("volume", VOLUME),
        ];
        let printed: anyhow::Result<Vec<String>> = kinds
            .map(|(kind, format)| docker(&[kind, "inspect", "--format", format, &self.name]))
            .into_iter()
            .collect();
        Ok(printed?.concat())
    }
}

impl Drop for UnrelatedResources {
    fn drop(&mut self) {
        // Errors are ignored, because some may not have been created.
        let _ = docker(&["rm", "-f", "-v", &self.name]);
        let _ = docker(&["network", "rm", &self.name]);
        let _ = docker(&["volume", "rm", &self.name]);
    }
}

fn docker(arguments: &[&str]) -> anyhow::Result<String> {
    let output = Command::new("docker")
        .args(arguments)
        .output()
        .context("cannot start docker")?;
    let printed = String::from_utf8_lossy(&output.stderr);
    anyhow::ensure!(
        output.status.success(),
        "docker {}: {}",
        arguments.join(" "),
        printed.trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
