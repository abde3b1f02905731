//! Gives a worker the record files and schema IDs of its producer groups.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::{Deserialize, Serialize};

use crate::contents;
use chaos_common::ordering::CollectTree;
use chaos_load::content::{Contents, PlanFiles};
use chaos_plan::Scenario;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Delivery {
    directory: PathBuf,
    /// File contents in Base64, keyed by their path in the plan. Only for a worker on another
    /// machine.
    copies: BTreeMap<String, Arc<str>>,
    schema_ids: BTreeMap<String, u32>,
}

impl Delivery {
    pub(super) fn of(plan: &Scenario, loaded: &Contents, is_remote: bool) -> Result<Self, String> {
        let files = contents::files(plan);
        let mut copies = BTreeMap::new();
        if is_remote {
            let imported = loaded
                .values()
                .flat_map(|content| content.schema_files())
                .map(|file| file.path.as_str());
            for path in plan
                .contents()
                .flat_map(|(_, content)| content.paths())
                .chain(imported)
            {
                copies.insert(
                    path.to_owned(),
                    BASE64
                        .encode(files.copy(path).map_err(|error| error.to_string())?)
                        .into(),
                );
            }
        }
        Ok(Self {
            directory: files.directory,
            copies,
            schema_ids: BTreeMap::new(),
        })
    }

    pub(super) fn with_schema_ids(&self, loaded: &Contents) -> Self {
        Self {
            schema_ids: loaded
                .iter()
                .map(|(group, content)| (group.clone(), content.schema_id()))
                .collect_tree(),
            ..self.clone()
        }
    }

    /// Blocks while it reads the files.
    pub(super) fn load(self, plan: &Scenario) -> Result<Contents, String> {
        let decoded = |(path, text): (String, Arc<str>)| {
            Ok((
                path,
                BASE64
                    .decode(&*text)
                    .map_err(|error| error.to_string())?
                    .into(),
            ))
        };
        let copies = self
            .copies
            .into_iter()
            .map(decoded)
            .collect::<Result<_, String>>()?;
        let files = PlanFiles {
            directory: self.directory,
            copies,
            are_records_valid: true,
        };
        let mut loaded = Contents::new();
        for (group, content) in contents::load(plan, &files).map_err(|error| error.to_string())? {
            content.set_schema_id(
                *self
                    .schema_ids
                    .get(&group)
                    .ok_or("a schema ID is missing")?,
            );
            loaded.insert(group, Arc::new(content));
        }
        Ok(loaded)
    }
}
