//! `comparison.json`: a comparison's definition and run order, from which it can be resumed and
//! reported again.
//!
//! It does not record progress, which `state` derives from the runs' directories.

mod flaw;

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use self::flaw::flaw;
use super::CompareError;
use super::order::{Role, Slot, order};
use chaos_model::secret;
use chaos_plan::vary::{Change, Setting, Variant, VaryError};
use chaos_plan::{Scenario, vary};
use chaos_recording::files::replace;
use chaos_recording::format::{FORMAT, Versioned, unversioned};

/// The file's name, in the comparison's folder.
pub(crate) const MANIFEST: &str = "comparison.json";
/// The folder of the runs, in the comparison's folder.
pub const RUNS: &str = "runs";
/// Maximum length of the variant's name within a directory name.
const SLUG_CHARACTERS_MAX: usize = 40;

/// The content of `comparison.json`. The field names are an interface.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    #[serde(default = "unversioned")]
    format: u32,
    /// The version of `chaos` that started the comparison.
    pub(crate) chaos: String,
    /// The plan's name.
    pub(crate) plan: String,
    /// The plan's file.
    pub(crate) plan_path: String,
    /// SHA-256 of the plan's text.
    pub(crate) plan_sha256: String,
    /// The variations, as given on the command line.
    pub(crate) changes: Vec<Change>,
    /// The number of runs per variant, excluding controls.
    pub(crate) repeats: u32,
    /// The seed of the run order.
    pub(crate) seed: u64,
    /// Whether all runs share one cluster, which is restored between them.
    pub(crate) one_cluster: bool,
    /// The variants, baseline first.
    #[serde(rename = "cells")]
    pub variants: Vec<VariantEntry>,
    /// The runs in their order.
    pub runs: Vec<RunEntry>,
    /// The plan's text before any variation.
    pub plan_text: String,
}

/// A variant of the plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VariantEntry {
    /// The variant's name.
    pub(crate) name: String,
    /// The varied settings, with this variant's values.
    pub(crate) settings: Vec<Setting>,
    /// SHA-256 of its plan's text.
    pub plan_sha256: String,
}

/// A scheduled run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunEntry {
    /// The run's position in the order, from 1.
    pub(crate) number: u32,
    /// The index of its variant.
    #[serde(rename = "cell")]
    pub(crate) variant: usize,
    /// Whether it is a control or belongs to a round.
    pub role: Role,
    /// Its folder, below `runs/`.
    pub folder: String,
}

impl Manifest {
    /// The manifest of a new comparison. `seed` determines the run order and defaults to the plan's
    /// seed.
    pub fn of(
        plan: &Scenario,
        changes: &[Change],
        repeats: u32,
        seed: Option<u64>,
        variants: &[Variant],
    ) -> Self {
        let seed = seed.unwrap_or(plan.seed);
        let run = |slot: Slot| {
            let name = &variants[slot.variant].name;
            let is_control = slot.role == Role::Control;
            RunEntry {
                number: slot.number,
                variant: slot.variant,
                role: slot.role,
                folder: folder_name(slot.number, name, is_control),
            }
        };
        Self {
            format: FORMAT,
            chaos: env!("CARGO_PKG_VERSION").to_owned(),
            plan: plan.name.clone(),
            plan_path: plan.source.path.clone(),
            plan_sha256: plan.source.sha256.clone(),
            changes: changes.to_vec(),
            repeats,
            seed,
            one_cluster: can_share(variants),
            variants: variants
                .iter()
                .map(|variant| VariantEntry {
                    name: variant.name.clone(),
                    settings: variant.settings.clone(),
                    plan_sha256: variant.checked.plan.source.sha256.clone(),
                })
                .collect(),
            runs: order(variants.len(), repeats, seed)
                .into_iter()
                .map(run)
                .collect(),
            plan_text: secret::mask_plan(&plan.source.text),
        }
    }

    /// Reads the manifest in `folder`; `None` if there is none.
    ///
    /// # Errors
    /// If the file cannot be read, is invalid, or has another format version.
    pub fn read(folder: &Path) -> Result<Option<Self>, CompareError> {
        let path = folder.join(MANIFEST);
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error)
                if matches!(
                    error.kind(),
                    std::io::ErrorKind::NotFound | std::io::ErrorKind::NotADirectory
                ) =>
            {
                return Ok(None);
            }
            Err(source) => return Err(CompareError::File { path, source }),
        };
        let invalid = |source| CompareError::Manifest {
            path: path.clone(),
            source,
        };
        // Checks the version first, because other formats may have other fields.
        let Versioned { format } = serde_json::from_str(&text).map_err(invalid)?;
        if format != FORMAT {
            return Err(CompareError::Format {
                path,
                found: format,
                known: FORMAT,
            });
        }
        let manifest: Self = serde_json::from_str(&text).map_err(invalid)?;
        match flaw(&manifest) {
            Some(what) => Err(CompareError::Flawed { path, what }),
            None => Ok(Some(manifest)),
        }
    }

    /// Writes the manifest atomically.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&self, folder: &Path) -> Result<(), CompareError> {
        let path = folder.join(MANIFEST);
        let text = serde_json::to_string_pretty(self).map_err(|source| CompareError::Manifest {
            path: path.clone(),
            source,
        })? + "\n";
        Ok(replace(&path, text.as_bytes())?)
    }

    /// This manifest with what is masked in its plan, if that gives the plan that it was started
    /// with. The values of `env` are those of `plan_file`, the text of its plan's file. The node
    /// commands are those of that text, or of one of the `node_maps`.
    pub(crate) fn unmasked(&self, plan_file: &str, node_maps: &[String]) -> Self {
        let is_original = |text: &String| {
            chaos_plan::read(&self.plan_path, text)
                .is_ok_and(|read| read.plan.source.sha256 == self.plan_sha256)
        };
        let mut candidates = Vec::new();
        // A command after `--` makes tables of an inline list, which can change their quotes.
        for source in [
            plan_file,
            &chaos_plan::command::extendable(plan_file, "apps"),
        ] {
            let with_env = secret::restore_env(&self.plan_text, source);
            for nodes in node_maps.iter().map(String::as_str).chain([plan_file]) {
                candidates.extend(secret::restore_node_commands(&with_env, nodes));
            }
            candidates.push(with_env);
        }
        let restored = candidates.into_iter().find(is_original);
        Self {
            plan_text: restored.unwrap_or_else(|| self.plan_text.clone()),
            ..self.clone()
        }
    }

    /// Rebuilds the variants from the stored plan. Fails if the plan was changed, or if this
    /// version would vary it differently.
    pub fn variants(&self, folder: &Path) -> Result<Vec<Variant>, CompareError> {
        let variants = vary::stored_variants(&self.plan_path, &self.plan_text, &self.changes)?;
        let base = chaos_plan::read(&self.plan_path, &self.plan_text)
            .map_err(VaryError::from)?
            .plan;
        if base.source.sha256 != self.plan_sha256 {
            if self.plan_text.contains("***") {
                let why = format!(
                    "the stored plan has no secrets and no values of `env`, and {} does not restore \
                     them; repeat the original command with --out {}",
                    self.plan_path,
                    folder.display()
                );
                return Err(VaryError::Unfit {
                    change: "--resume".to_owned(),
                    why,
                }
                .into());
            }
            return Err(CompareError::Flawed {
                path: folder.join(MANIFEST),
                what: "the text of its plan was changed".to_owned(),
            });
        }
        let variants = self.variants_for_resume(&base, &self.changes, variants);
        match Self::of(
            &base,
            &self.changes,
            self.repeats,
            Some(self.seed),
            &variants,
        )
        .differs(self)
        {
            Some(_) => Err(CompareError::VariedDifferently {
                folder: folder.to_owned(),
                chaos: self.chaos.clone(),
            }),
            None => Ok(variants),
        }
    }

    /// The variants to resume with: as the first release built them if their hashes match the
    /// stored ones, otherwise `variants`.
    pub(crate) fn variants_for_resume(
        &self,
        plan: &Scenario,
        changes: &[Change],
        variants: Vec<Variant>,
    ) -> Vec<Variant> {
        let hashes = || self.variants.iter().map(|variant| &variant.plan_sha256);
        let are_stored = |variants: &Vec<Variant>| {
            hashes().eq(variants
                .iter()
                .map(|variant| &variant.checked.plan.source.sha256))
        };
        if are_stored(&variants) {
            return variants;
        }
        vary::released_variants(&plan.source.path, &plan.source.text, changes)
            .ok()
            .filter(are_stored)
            .unwrap_or(variants)
    }

    /// The runs without the controls, which a single round had before 2.0.0.
    fn rounds(&self) -> impl Iterator<Item = (Role, usize)> {
        let rounds = self.runs.iter().filter(|run| run.role != Role::Control);
        rounds.map(|run| (run.role, run.variant))
    }

    /// Describes how the started comparison `stored` differs from this one; `None` if it is the
    /// same and can be resumed.
    pub(crate) fn differs(&self, stored: &Self) -> Option<String> {
        let changes = |changes: &[Change]| {
            changes
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(" ")
        };
        if self.plan_sha256 != stored.plan_sha256 {
            return Some(format!("the text of the plan ({})", stored.plan_path));
        }
        if self.changes != stored.changes {
            return Some(format!("the varied settings: {}", changes(&stored.changes)));
        }
        if self.repeats != stored.repeats {
            return Some(format!("--repeat {}", stored.repeats));
        }
        if self.seed != stored.seed {
            return Some(format!("--seed {}", stored.seed));
        }
        let is_same = self.variants == stored.variants
            && self.rounds().eq(stored.rounds())
            && self.one_cluster == stored.one_cluster;
        (!is_same).then(|| {
            format!(
                "the runs scheduled by version {} for the same arguments",
                stored.chaos
            )
        })
    }
}

/// Whether the variants can share a cluster: they all specify the same one, and no plan changes it
/// permanently.
fn can_share(variants: &[Variant]) -> bool {
    let specs = variants.iter().map(|variant| &variant.checked.plan.cluster);
    variants.first().is_some_and(|first| {
        specs
            .into_iter()
            .all(|spec| *spec == first.checked.plan.cluster && spec.is_reusable())
    })
}

/// A directory name that sorts in run order, identifies the variant, and is valid on every file
/// system.
fn folder_name(number: u32, variant: &str, is_control: bool) -> String {
    let plain = |c: char| {
        if c.is_ascii_alphanumeric() || matches!(c, '_' | '.') {
            c
        } else {
            '-'
        }
    };
    let words: String = variant.chars().map(plain).collect();
    let words: Vec<&str> = words.split('-').filter(|word| !word.is_empty()).collect();
    let slug: String = words.join("-").chars().take(SLUG_CHARACTERS_MAX).collect();
    let parts = [
        format!("{number:03}"),
        slug,
        if is_control {
            "control".to_owned()
        } else {
            String::new()
        },
    ];
    parts
        .into_iter()
        .filter(|part| !part.is_empty())
        .collect::<Vec<_>>()
        .join("-")
}

#[cfg(test)]
pub(super) mod tests;
