//! The client libraries of `libraries.toml`: how the wire identifies each, and its settings for
//! each mechanism.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;
use serde::{Deserialize, Deserializer};

use crate::apps::model::App;
use crate::explanation::model::Mechanism;
use chaos_common::digits::joined;
use chaos_model::EngineKind;
use chaos_recording::apps::{Client, ClientWork};

/// The backoff that the table's lines set beside a number of attempts.
const BACKOFF_MS: i64 = 500;

static LIBRARIES: LazyLock<Vec<Library>> = LazyLock::new(|| {
    #[derive(Deserialize)]
    struct Table {
        library: Vec<Library>,
    }
    let table: Table = toml::from_str(include_str!("libraries.toml")).expect("a test reads it");
    table.library
});

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Library {
    pub(super) name: String,
    #[serde(default, deserialize_with = "pattern")]
    software: Option<Regex>,
    #[serde(default, deserialize_with = "pattern")]
    client_id: Option<Regex>,
    assignor: Option<String>,
    /// Its producers send no client ID by default, so only its other clients identify them.
    #[serde(default)]
    writes_without_client_id: bool,
    /// Its groups learn nothing from the Metadata requests of its other connections.
    #[serde(default)]
    pub(super) only_watch_finds_partitions: bool,
    /// For a framework: the library that it is built on, and a line that only it prints.
    based_on: Option<String>,
    #[serde(default, deserialize_with = "pattern")]
    output: Option<Regex>,
    fixes: BTreeMap<Mechanism, LibraryFix>,
}

/// What stops one mechanism in one library.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) struct LibraryFix {
    pub(super) place: String,
    #[serde(default)]
    settings: Vec<Setting>,
    /// What to do beside the settings.
    words: Option<String>,
    /// What a binding or a framework needs beside that.
    remark: Option<Remark>,
    /// Why nothing is advised.
    pub(super) no_fix: Option<String>,
    #[serde(default)]
    least_ms: i64,
    /// The first version of the library that has these settings.
    since: Option<Vec<u32>>,
    /// What older versions do. Only the manual has it.
    #[serde(rename = "older")]
    _older: Option<String>,
    /// Whether the settings also apply to a consumer without a group.
    #[serde(default)]
    pub(super) applies_without_group: bool,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Remark {
    /// Only a client with this name in ApiVersions can need it.
    software: String,
    text: String,
}

#[derive(Debug, Deserialize)]
struct Setting {
    name: String,
    line: Option<String>,
    remove: Option<String>,
}

fn pattern<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Regex>, D::Error> {
    let text = String::deserialize(deserializer)?;
    Regex::new(&text)
        .map(Some)
        .map_err(serde::de::Error::custom)
}

impl Library {
    /// The native producer has Java's names.
    pub(super) fn of_engine(engine: EngineKind) -> Option<&'static Self> {
        let name = match engine {
            EngineKind::Native | EngineKind::Java => "java",
            EngineKind::Librdkafka => "librdkafka",
        };
        LIBRARIES.iter().find(|library| library.name == name)
    }

    /// The library of the clients that do this work, or of all. `None` unless the requests of each
    /// of them identify the same one.
    pub(super) fn of_app(app: &App, work: Option<ClientWork>) -> Option<&'static Self> {
        let working = app.client_work.iter();
        let working = working.filter(|(done, _)| work.is_none_or(|wanted| wanted == *done));
        let mut libraries = Vec::new();
        for (done, client) in working {
            let assignor = app.group().and_then(|group| group.assignor.as_ref());
            // KafkaJS has one client ID for its consumers and producers.
            let reads = app
                .client_work
                .contains(&(ClientWork::Reads, client.clone()));
            let has_assignor = |library: &Self| {
                (*done == ClientWork::Reads || reads)
                    && assignor.is_some()
                    && library.assignor.as_ref() == assignor
            };
            let is_unnamed_writer = |library: &Self| {
                library.writes_without_client_id
                    && client.software.is_none()
                    && client.client_id.is_empty()
                    && app.clients.iter().any(|other| library.is_of(other))
            };
            let mut all = LIBRARIES.iter();
            libraries.push(all.find(|library| {
                library.is_of(client) || has_assignor(library) || is_unnamed_writer(library)
            })?);
        }
        // A run without a history does not say which client does what.
        if app.client_work.is_empty() {
            let is_used = |library: &&Self| app.clients.iter().any(|client| library.is_of(client));
            libraries.extend(LIBRARIES.iter().filter(is_used));
        }
        let first = *libraries.first()?;
        let is_only = libraries.iter().all(|library| library.name == first.name);
        is_only.then_some(first)
    }

    /// The fix in the framework that the application has built on this library, or else in the
    /// library itself.
    pub(super) fn fix_in(
        &'static self,
        app: &App,
        mechanism: Mechanism,
    ) -> Option<(&'static Self, &'static LibraryFix)> {
        let framework = LIBRARIES.iter().find(|framework| {
            let is_printed =
                |output: &Regex| app.lives.last_lines().any(|line| output.is_match(line));
            framework.based_on.as_ref() == Some(&self.name)
                && framework.output.as_ref().is_some_and(is_printed)
        });
        let library = framework.unwrap_or(self);
        Some((library, library.fix(mechanism)?))
    }

    fn is_of(&self, client: &Client) -> bool {
        let (pattern, text) = match &client.software {
            Some(software) => (&self.software, software),
            None => (&self.client_id, &client.client_id),
        };
        pattern
            .as_ref()
            .is_some_and(|pattern| pattern.is_match(text))
    }

    pub(super) fn fix(&self, mechanism: Mechanism) -> Option<&LibraryFix> {
        self.fixes.get(&mechanism)
    }
}

impl LibraryFix {
    /// The name of the main setting. `None` if only a change to the program helps.
    pub(super) fn setting(&self) -> Option<&str> {
        Some(&self.settings.first()?.name)
    }

    /// Whether the application's version of the library is known to have the settings.
    pub(super) fn fits(&self, app: &App) -> bool {
        let Some(since) = &self.since else {
            return true;
        };
        let mut versions = app
            .clients
            .iter()
            .filter_map(|client| client.version.as_ref());
        versions.any(|version| {
            let numbers = version
                .trim_start_matches('v')
                .split('.')
                .map_while(|part| part.parse::<u32>().ok());
            numbers.ge(since.iter().copied())
        })
    }

    pub(super) fn words_for(&self, app: &App) -> String {
        let applies = |remark: &&Remark| {
            let mut clients = app.clients.iter();
            clients.any(|client| client.software.as_ref() == Some(&remark.software))
        };
        let remark = self.remark.as_ref().filter(applies);
        let sentences = self.words.iter().chain(remark.map(|remark| &remark.text));
        joined(sentences, " ")
    }

    /// The text to type, with this time.
    pub(super) fn lines(&self, time_ms: i64) -> Vec<String> {
        let time_ms = time_ms.max(self.least_ms);
        let lines = self
            .settings
            .iter()
            .filter_map(|setting| setting.line.as_ref());
        lines
            .map(|line| {
                line.replace("<ms>", &time_ms.to_string())
                    .replace("<seconds>", &(time_ms / 1_000).to_string())
                    .replace("<attempts>", &(time_ms / BACKOFF_MS).to_string())
            })
            .collect()
    }

    pub(super) fn removed(&self) -> Vec<String> {
        let removed = self
            .settings
            .iter()
            .filter_map(|setting| setting.remove.clone());
        removed.collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use chaos_causes::code;

    fn app(clients: &[(Option<&str>, &str, &str)]) -> App {
        let client = |(software, version, id): &(Option<&str>, &str, &str)| Client {
            software: software.map(str::to_owned),
            version: software.map(|_| (*version).to_owned()),
            client_id: (*id).to_owned(),
        };
        App {
            clients: clients.iter().map(client).collect(),
            ..App::default()
        }
    }

    fn identified(clients: &[(Option<&str>, &str, &str)]) -> Option<&'static str> {
        Some(&Library::of_app(&app(clients), None)?.name)
    }

    #[test]
    fn only_a_software_name_or_a_default_identifies_a_library() {
        let sarama = (Some("sarama"), "v1.62.0", "billing");
        assert_eq!(identified(&[sarama]), Some("sarama"));
        assert_eq!(identified(&[(None, "", "kafkajs")]), Some("kafkajs"));
        assert_eq!(identified(&[(None, "", "my-kafkajs-app")]), None);
        assert_eq!(identified(&[(Some("other"), "1", "kafkajs")]), None);
        assert_eq!(identified(&[sarama, (None, "", "kafkajs")]), None);
    }

    #[test]
    fn a_version_without_a_setting_does_not_get_its_name() {
        let fits = |client| {
            let app = app(&[client]);
            let library = Library::of_app(&app, None).unwrap();
            library.fix(Mechanism::Retries).unwrap().fits(&app)
        };
        assert!(fits((Some("kafka-python"), "2.2.15", "")));
        assert!(!fits((Some("kafka-python"), "2.1.5", "")));
        assert!(!fits((None, "", "kafka-python-producer-1")));
        assert!(fits((Some("kgo"), "v1.21.0", "")));
        assert!(!fits((Some("kgo"), "v1.20.7", "")));
    }

    #[test]
    fn each_kind_of_client_has_its_own_library() {
        let clients = [(Some("librdkafka"), "2.6.0", "p"), (None, "", "billing")];
        let mut app = app(&clients);
        for client in app.clients.clone() {
            let work = if client.software.is_some() {
                ClientWork::Writes
            } else {
                ClientWork::Reads
            };
            app.client_work.insert((work, client));
        }
        let names = [Some(ClientWork::Writes), Some(ClientWork::Reads), None]
            .map(|work| Some(Library::of_app(&app, work)?.name.as_str()));
        assert_eq!(names, [Some("librdkafka"), None, None]);
    }

    /// `tests/it/histories/settings.rs` checks that the recorded lines are still the printed ones.
    #[test]
    fn every_setting_with_advice_has_passed_its_experiment() {
        assert_eq!(LIBRARIES.len(), 9);
        for library in LIBRARIES.iter() {
            assert_eq!(library.fixes.len(), 9, "{}", library.name);
            for (mechanism, library_fix) in &library.fixes {
                let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
                let path = format!("{root}/results/client-settings/{}.json", code(mechanism));
                let result: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
                let harm = result["libraries"][&library.name]["fix"]["harm"].as_u64();
                assert_eq!(
                    harm.is_some_and(|harm| Some(harm) <= result["limit"].as_u64()),
                    library_fix.no_fix.is_none(),
                    "{mechanism:?} in {}",
                    library.name
                );
            }
        }
    }
}
