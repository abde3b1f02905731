//! The client libraries of `libraries.toml`: how the wire identifies each, and its settings for
//! each mechanism.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;
use serde::{Deserialize, Deserializer};

use crate::apps::model::App;
use crate::explanation::model::Mechanism;
use chaos_model::EngineKind;
use chaos_recording::apps::Client;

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
    /// Its groups learn nothing from the Metadata requests of its other connections.
    #[serde(default)]
    pub(super) only_watch_finds_partitions: bool,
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
    pub(super) words: Option<String>,
    /// Why nothing is advised.
    pub(super) no_fix: Option<String>,
    #[serde(default)]
    least_ms: i64,
    /// The first version of the library that has these settings.
    since: Option<Vec<u32>>,
    /// Whether the settings also apply to a consumer without a group.
    #[serde(default)]
    pub(super) applies_without_group: bool,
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

    /// `None` unless its requests identify exactly one.
    pub(super) fn of_app(app: &App) -> Option<&'static Self> {
        let assignor = app.group().and_then(|group| group.assignor.as_ref());
        let mut found = LIBRARIES.iter().filter(|library| {
            app.clients.iter().any(|client| library.is_of(client))
                || (assignor.is_some() && library.assignor.as_ref() == assignor)
        });
        found.next().filter(|_| found.next().is_none())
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
                .split('.')
                .map_while(|part| part.parse::<u32>().ok());
            numbers.ge(since.iter().copied())
        })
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
        Some(&Library::of_app(&app(clients))?.name)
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
            let library = Library::of_app(&app).unwrap();
            library.fix(Mechanism::Retries).unwrap().fits(&app)
        };
        assert!(fits((Some("kafka-python"), "2.2.15", "")));
        assert!(!fits((Some("kafka-python"), "2.1.5", "")));
        assert!(!fits((None, "", "kafka-python-producer-1")));
    }

    /// `tests/it/histories/settings.rs` checks that the recorded lines are still the printed ones.
    #[test]
    fn every_setting_with_advice_has_passed_its_experiment() {
        assert_eq!(LIBRARIES.len(), 8);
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
