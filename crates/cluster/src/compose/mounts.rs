//! Keeps a run away from the user's files, and from the ports of the user's running containers.
//!
//! Locks such as PostgreSQL's do not work across containers, so a second server would open the
//! first one's data directory.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

use bollard::models::ContainerSummary;
use serde_json::{Value, json};

use super::file::services;
use super::program::unescaped;
use chaos_model::ComposeService;

/// The path without symbolic links, even if its end does not exist yet.
fn real_path(path: &Path) -> PathBuf {
    let existing = path.ancestors().find_map(|start| {
        Some(
            start
                .canonicalize()
                .ok()?
                .join(path.strip_prefix(start).ok()?),
        )
    });
    existing.as_deref().unwrap_or(path).components().collect()
}

struct BindMount {
    source: PathBuf,
    target: String,
    is_writable: bool,
}

impl BindMount {
    fn of(mount: &Value) -> Option<Self> {
        let path = |key: &str| {
            mount[key]
                .as_str()
                .filter(|_| mount["type"] == "bind")
                .map(unescaped)
        };
        Some(Self {
            source: real_path(Path::new(&path("source")?)),
            target: path("target")?,
            is_writable: mount["read_only"] != true,
        })
    }

    /// A plan names a mount by its target, or by its source as the Compose file in `directory`
    /// would.
    fn is_named(&self, name: &str, directory: &Path) -> bool {
        Path::new(name) == Path::new(&self.target)
            || real_path(&directory.join(name)) == self.source
    }

    /// Its source, as a plan would name it.
    fn name(&self, directory: &Path) -> String {
        match self.source.strip_prefix(real_path(directory)) {
            Ok(rest) => Path::new(".").join(rest).display().to_string(),
            Err(_) => self.source.display().to_string(),
        }
    }

    /// The engine creates a missing source as a directory.
    fn can_become_volume(&self) -> bool {
        self.source.is_dir() || !self.source.exists()
    }

    /// A container that only reads a directory far above, as a monitoring agent reads `/`, has no
    /// data here.
    fn user<'a>(&self, running: &'a [ContainerSummary]) -> Option<&'a ContainerSummary> {
        let holds_data = self
            .source
            .metadata()
            .map_or(true, |found| found.is_dir() || found.is_file());
        running.iter().filter(|_| holds_data).find(|container| {
            container.mounts.iter().flatten().any(|other| {
                let source = other
                    .source
                    .as_deref()
                    .filter(|source| !source.is_empty())
                    .map(|source| real_path(source.as_ref()));
                source.is_some_and(|source| {
                    source.starts_with(&self.source)
                        || (other.rw != Some(false) && self.source.starts_with(source))
                })
            })
        })
    }
}

fn bind_mounts(model: &Value) -> impl Iterator<Item = (&String, BindMount)> {
    services(model).flat_map(|(name, service)| {
        service["volumes"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(move |mount| Some((name, BindMount::of(mount)?)))
    })
}

fn name_of(container: &ContainerSummary) -> &str {
    container
        .names
        .iter()
        .flatten()
        .next()
        .map_or("without a name", |name| name.trim_start_matches('/'))
}

/// Replaces the private mounts with volumes. All mounts of one source share a volume.
pub(super) fn make_private(
    model: &mut Value,
    spec: &ComposeService,
    directory: &Path,
    labels: &HashMap<String, String>,
) -> Result<(), String> {
    let mut volumes = BTreeMap::new();
    for (name, is_private) in spec
        .private_mounts
        .iter()
        .map(|name| (name, true))
        .chain(spec.shared_mounts.iter().map(|name| (name, false)))
    {
        let named = Vec::from_iter(
            bind_mounts(model)
                .map(|(_, mount)| mount)
                .filter(|mount| mount.is_named(name, directory)),
        );
        if named.is_empty() {
            let known = Vec::from_iter(
                bind_mounts(model).map(|(_, mount)| mount.source.display().to_string()),
            );
            return Err(format!(
                "no service has the bind mount {name:?}; their bind mounts are {known:?}"
            ));
        }
        if is_private {
            for mount in named {
                if !mount.can_become_volume() {
                    return Err(format!(
                        "{name:?} cannot become a volume, because it is not a directory; mount it \
                         with `:ro`"
                    ));
                }
                let volume = format!("chaos-private-{}", volumes.len());
                volumes.entry(mount.source).or_insert(volume);
            }
        }
    }
    let all = model["services"].as_object_mut().into_iter().flatten();
    for mount in all
        .filter_map(|(_, service)| service.get_mut("volumes")?.as_array_mut())
        .flatten()
    {
        if let Some(volume) = BindMount::of(mount).and_then(|bind| volumes.get(&bind.source)) {
            *mount = json!(
                {
                    "type": "volume",
                    "source": volume,
                    "target": mount["target"],
                    "read_only": mount["read_only"] == true
                }
            );
        }
    }
    for volume in volumes.values() {
        model["volumes"][volume] = json!({ "labels": labels });
    }
    Ok(())
}

/// Refuses every writable mount that the plan does not share, with the lines to add. Returns a
/// warning for each shared one.
pub(super) fn check(
    model: &Value,
    spec: &ComposeService,
    directory: &Path,
    running: &[ContainerSummary],
) -> Result<Vec<String>, String> {
    let mut warnings = Vec::new();
    let mut refusal = Vec::new();
    let mut private = spec.private_mounts.clone();
    let mut shared = spec.shared_mounts.clone();
    for (service, mount) in bind_mounts(model).filter(|(_, mount)| mount.is_writable) {
        let mut writes = format!(
            "the service `{service}` can write to {}",
            mount.source.display()
        );
        if let Some(user) = mount.user(running) {
            writes += &format!(", which the running container {} uses", name_of(user));
        }
        if spec
            .shared_mounts
            .iter()
            .any(|name| mount.is_named(name, directory))
        {
            warnings.push(writes);
            continue;
        }
        refusal.push(writes);
        let list = if mount.can_become_volume() {
            &mut private
        } else {
            &mut shared
        };
        let name = mount.name(directory);
        if !list.contains(&name) {
            list.push(name);
        }
    }
    if private != spec.private_mounts {
        let private = toml::Value::from(private);
        refusal.push(format!(
            "add `private-mounts = {private}` to `compose` for an empty volume in its place, \
             mount it with `:ro`, or allow it with `shared-mounts`"
        ));
    }
    if shared != spec.shared_mounts {
        let shared = toml::Value::from(shared);
        refusal.push(format!(
            "mount a file or a socket with `:ro`, or add `shared-mounts = {shared}` to `compose` \
             to allow the writes"
        ));
    }
    if refusal.is_empty() {
        Ok(warnings)
    } else {
        Err(refusal.join("\n  "))
    }
}

/// The service could not start, and a command that uses the port would reach the user's own server.
pub(super) fn check_ports(model: &Value, running: &[ContainerSummary]) -> Result<(), String> {
    let is_any = |address: &str| ["", "0.0.0.0", "::"].contains(&address);
    for (name, port) in services(model).flat_map(|(name, service)| {
        service["ports"]
            .as_array()
            .into_iter()
            .flatten()
            .map(move |port| (name, port))
    }) {
        let (Some(number), address) = (
            port["published"]
                .as_str()
                .and_then(|text| text.parse().ok()),
            port["host_ip"].as_str(),
        ) else {
            continue;
        };
        let has_it = |container: &&ContainerSummary| {
            container.ports.iter().flatten().any(|other| {
                let addresses = [address, other.ip.as_deref()].map(Option::unwrap_or_default);
                let is_same_protocol = other.typ.is_some_and(|protocol| {
                    protocol.as_ref() == port["protocol"].as_str().unwrap_or("tcp")
                });
                other.public_port == Some(number)
                    && is_same_protocol
                    && (addresses.into_iter().any(is_any) || addresses[0] == addresses[1])
            })
        };
        if let Some(user) = running.iter().find(has_it).map(name_of) {
            return Err(format!(
                "the service `{name}` publishes port {number}, which the running container {user} \
                 has\n  stop that container, or give the service `ports: !reset []` in a file of \
                 `overrides`"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn running(source: &Path, is_writable: bool) -> Vec<ContainerSummary> {
        let ports =
            json!([{ "IP": "127.0.0.1", "PrivatePort": 1, "PublicPort": 5432, "Type": "tcp" }]);
        serde_json::from_value(json!(
            [
                {
                    "Names": ["/mine"],
                    "Mounts": [{ "Source": source, "RW": is_writable }],
                    "Ports": ports
                }
            ]
        ))
        .unwrap()
    }

    fn model(source: &Path, is_read_only: bool) -> Value {
        let mount = json!(
            { "type": "bind", "source": source, "target": "/data", "read_only": is_read_only }
        );
        json!({ "services": { "db": { "volumes": [mount] } }, "volumes": {} })
    }

    fn spec(private: &[&str], shared: &[&str]) -> ComposeService {
        let [private_mounts, shared_mounts] =
            [private, shared].map(|names| names.iter().map(|name| (*name).to_owned()).collect());
        ComposeService {
            private_mounts,
            shared_mounts,
            ..ComposeService::default()
        }
    }

    #[test]
    fn a_writable_mount_is_refused_and_a_container_that_uses_any_part_of_it_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        let data = folder.path().join("data");
        std::fs::create_dir(&data).unwrap();
        std::os::unix::fs::symlink(&data, root.join("link")).unwrap();
        for (other, is_writable, is_named) in [
            ("data", true, true),
            ("data", false, true),
            ("link", true, true),
            ("data/base", true, true),
            ("", true, true),
            ("", false, false),
            ("data2", true, false),
        ] {
            let running = running(&root.join(other), is_writable);
            let checked = |model, shared| {
                check(&model, &spec(&[], shared), root, &running).map(|warnings| warnings.len())
            };
            let refusal = checked(model(&data, false), &[]).unwrap_err();
            assert!(
                refusal.contains("\n  add `private-mounts = [\"./data\"]`"),
                "{refusal}"
            );
            assert_eq!(refusal.contains("mine uses"), is_named, "{other}");
            assert_eq!(
                [
                    checked(model(&data, true), &[]),
                    checked(model(&data, false), &["data/"])
                ],
                [Ok(0), Ok(1)],
                "{other}"
            );
        }
    }

    #[test]
    fn the_lines_of_a_refusal_cover_every_mount_and_are_accepted() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"))
            .ancestors()
            .nth(2)
            .unwrap();
        let mounts = ["src", "absent", "src", "docs", "Cargo.toml"].map(|source| {
            json!(
                { "type": "bind", "source": root.join(source), "target": format!("/{source}") }
            )
        });
        let checked = |spec: ComposeService| {
            let mut model = json!({ "services": { "db": { "volumes": mounts } }, "volumes": {} });
            make_private(&mut model, &spec, root, &HashMap::new())?;
            check(&model, &spec, root, &[])
        };
        let refusal = checked(spec(&["./docs"], &[])).unwrap_err();
        assert!(
            refusal.contains(r#"`private-mounts = ["./docs", "./src", "./absent"]`"#),
            "{refusal}"
        );
        assert!(
            refusal.contains(r#"`shared-mounts = ["./Cargo.toml"]`"#),
            "{refusal}"
        );
        assert_eq!(
            checked(spec(&["./docs", "./src", "./absent"], &["./Cargo.toml"]))
                .unwrap()
                .len(),
            1
        );
    }

    #[test]
    fn a_private_mount_becomes_a_volume_of_the_run() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"))
            .ancestors()
            .nth(2)
            .unwrap();
        let private = |source: &str, name: &str| {
            let mut model = model(&root.join(source), false);
            make_private(
                &mut model,
                &spec(&[name], &[]),
                root,
                &[("run".to_owned(), "r".to_owned())].into(),
            )
            .map(|()| model)
        };
        let mount = json!(
            { "type": "volume", "source": "chaos-private-0", "target": "/data", "read_only": false }
        );
        let expected = json!(
            {
                "services": { "db": { "volumes": [mount] } },
                "volumes": { "chaos-private-0": { "labels": { "run": "r" } } }
            }
        );
        assert_eq!(
            [private("absent", "./absent"), private("src", "/data")],
            [Ok(expected.clone()), Ok(expected)]
        );
        assert!(
            private("src", "./scr")
                .unwrap_err()
                .starts_with("no service has the bind mount \"./scr\"")
        );
        assert!(
            private("Cargo.toml", "/data")
                .unwrap_err()
                .contains("not a directory")
        );
    }

    #[test]
    fn a_port_that_a_container_publishes_is_refused() {
        for (port, is_free) in [
            (json!({ "published": "5432", "protocol": "tcp" }), false),
            (json!({ "published": "5432", "protocol": "udp" }), true),
            (json!({ "published": "5432", "host_ip": "127.0.0.2" }), true),
            (json!({ "published": "5433" }), true),
            (json!({ "target": 5432 }), true),
        ] {
            assert_eq!(
                check_ports(
                    &json!({ "services": { "db": { "ports": [port] } } }),
                    &running(Path::new(""), true)
                )
                .is_ok(),
                is_free
            );
        }
    }
}
