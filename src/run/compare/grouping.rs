//! Groups existing runs into variants.
//!
//! The caller may assign the directories to variants. Otherwise runs with the same plan, seed and
//! Kafka version form one variant. Exactly two such runs still form two variants, because the user
//! evidently wants them compared.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use super::CompareError;
use super::load::{complete, renumber_by_start, run_metrics};
use super::manifest::Manifest;
use chaos_analysis::compare::runs::{RunMetrics, VariantRuns};
use chaos_common::masking::MASK;
use chaos_common::ordering::CollectTree;
use chaos_model::secret;
use chaos_plan::vary;

const DIFFERING_KEYS_MAX: usize = 4;

/// `existing` has the run's own prefix and the state of the cluster.
const UNCOMPARED_KEYS: [&str; 3] = ["name", "about", "existing"];

/// The run directories of one variant: `NAME=DIR,DIR`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct VariantFolders {
    /// The variant's name.
    pub(crate) name: String,
    /// The runs' folders.
    pub(crate) folders: Vec<PathBuf>,
}

impl FromStr for VariantFolders {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, folders) = text.split_once('=').ok_or("expected NAME=DIR,DIR")?;
        let folders: Vec<&str> = folders.split(',').map(str::trim).collect();
        if name.trim().is_empty() || folders.iter().any(|folder| folder.is_empty()) {
            return Err("expected NAME=DIR,DIR");
        }
        Ok(Self {
            name: name.trim().to_owned(),
            folders: folders.into_iter().map(PathBuf::from).collect(),
        })
    }
}

struct LoadedRun {
    folder: PathBuf,
    metrics: RunMetrics,
    /// The grouping key: plan hash, seed and Kafka version.
    setting: String,
    plan: toml::Table,
}

/// Reads runs and groups equivalent ones into variants. The first directory's variant comes first.
///
/// # Errors
/// If a directory is not a run, is a comparison, or is the only one.
pub(crate) fn group_folders(folders: &[PathBuf]) -> Result<Vec<VariantRuns>, CompareError> {
    let found = read(folders)?;
    let settings: Vec<&str> = found.iter().map(|run| run.setting.as_str()).collect();
    let groups = group(&settings);
    let variants = groups.iter().map(|members| VariantFolders {
        name: name_of(&found[members[0]], &found),
        folders: members
            .iter()
            .map(|index| found[*index].folder.clone())
            .collect(),
    });
    to_variants(variants.collect(), found)
}

/// Reads runs into the given variants.
///
/// # Errors
/// As [`of_folders`]; also if two variants have the same name, or a directory is in two of them.
pub(crate) fn from_variants(variants: &[VariantFolders]) -> Result<Vec<VariantRuns>, CompareError> {
    let mut names: Vec<&str> = variants
        .iter()
        .map(|variant| variant.name.as_str())
        .collect();
    names.sort_unstable();
    if let Some(twice) = names.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(CompareError::VariantTwice {
            name: twice[0].to_owned(),
        });
    }
    let folders: Vec<PathBuf> = variants
        .iter()
        .flat_map(|variant| variant.folders.iter().cloned())
        .collect();
    to_variants(variants.to_vec(), read(&folders)?)
}

fn read(folders: &[PathBuf]) -> Result<Vec<LoadedRun>, CompareError> {
    if let [only] = folders {
        return Err(CompareError::OneRun {
            folder: only.clone(),
        });
    }
    let mut found: Vec<LoadedRun> = Vec::new();
    for folder in folders {
        if Manifest::read(folder)?.is_some() {
            return Err(CompareError::AmongRuns {
                folder: folder.clone(),
            });
        }
        if found.iter().any(|run| is_same(&run.folder, folder)) {
            return Err(CompareError::FolderTwice {
                folder: folder.clone(),
            });
        }
        let (metrics, run) = run_metrics(folder, 0, None)?;
        let kafka = metrics.versions.get("kafka").map_or("", String::as_str);
        let setting = format!("{} {} {kafka}", metrics.plan_sha256, run.seed);
        found.push(LoadedRun {
            folder: folder.clone(),
            metrics,
            setting,
            // A plan that was built in code has no text, and so no key that differs.
            plan: secret::mask_secrets(&run.plan_text)
                .parse()
                .unwrap_or_default(),
        });
    }
    renumber_by_start(found.iter_mut().map(|run| &mut run.metrics));
    Ok(found)
}

fn is_same(a: &Path, b: &Path) -> bool {
    a == b
        || a.canonicalize()
            .ok()
            .zip(b.canonicalize().ok())
            .is_some_and(|(a, b)| a == b)
}

/// Groups indices by equal key, in order of first appearance. If there are only two, they stay
/// apart.
fn group(settings: &[&str]) -> Vec<Vec<usize>> {
    let mut groups: Vec<Vec<usize>> = Vec::new();
    for (index, setting) in settings.iter().enumerate() {
        match groups
            .iter_mut()
            .find(|members| settings[members[0]] == *setting)
        {
            Some(members) => members.push(index),
            None => groups.push(vec![index]),
        }
    }
    if groups.len() == 1 && settings.len() == 2 {
        vec![vec![0], vec![1]]
    } else {
        groups
    }
}

/// The name of the directory of a variant's first run, or its whole path if that name is ambiguous.
fn name_of(first: &LoadedRun, found: &[LoadedRun]) -> String {
    let is_unique = found
        .iter()
        .filter(|run| run.metrics.name == first.metrics.name)
        .count()
        == 1;
    if is_unique {
        first.metrics.name.clone()
    } else {
        first.folder.display().to_string()
    }
}

/// Each variant's values of the keys in which the plans of their first runs differ. Plans with many
/// differences are no variants of one plan, and get none.
fn differing_settings(
    variants: &[VariantFolders],
    found: &[LoadedRun],
) -> Vec<Vec<(String, String)>> {
    let mut plans = Vec::new();
    for variant in variants {
        let first = found
            .iter()
            .find(|run| variant.folders.first() == Some(&run.folder));
        plans.extend(first.map(|run| &run.plan));
    }
    let mut settings = vary::differences(&plans, &UNCOMPARED_KEYS);
    // A run before 3.0.0 has stored the values of `env`, which must not be shown as a difference
    // from the masked ones of a later run.
    let masked = settings.iter().flatten().filter(|(_, value)| value == MASK);
    let masked = Vec::from_iter(masked.map(|(path, _)| path.clone()));
    for settings in &mut settings {
        settings.retain(|(path, _)| !masked.contains(path));
    }
    settings.retain(|settings| settings.len() <= DIFFERING_KEYS_MAX);
    settings.resize(variants.len(), Vec::new());
    settings
}

fn to_variants(
    variants: Vec<VariantFolders>,
    found: Vec<LoadedRun>,
) -> Result<Vec<VariantRuns>, CompareError> {
    let folders: BTreeMap<u32, PathBuf> = found
        .iter()
        .map(|run| (run.metrics.order, run.folder.clone()))
        .collect_tree();
    let settings = differing_settings(&variants, &found);
    let mut by_folder: BTreeMap<PathBuf, RunMetrics> = found
        .into_iter()
        .map(|run| (run.folder, run.metrics))
        .collect_tree();
    let variant = |(variant, settings): (VariantFolders, _)| {
        let runs = variant
            .folders
            .iter()
            .filter_map(|folder| by_folder.remove(folder))
            .collect();
        VariantRuns {
            name: variant.name,
            settings,
            is_control: false,
            runs,
        }
    };
    let mut grouped: Vec<VariantRuns> = variants.into_iter().zip(settings).map(variant).collect();
    complete(&mut grouped, &folders)?;
    Ok(grouped)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use chaos_report::replay::sample_run;

    #[test]
    fn equivalent_runs_are_grouped_unless_there_are_only_two() {
        let rows: [(&[&str], &[&[usize]]); 5] = [
            (&["a", "b"], &[&[0], &[1]]),
            (&["a", "b", "a", "c", "b"], &[&[0, 2], &[1, 4], &[3]]),
            (&["a", "a"], &[&[0], &[1]]),
            (&["a", "a", "a"], &[&[0, 1, 2]]),
            (&["a", "b", "b"], &[&[0], &[1, 2]]),
        ];
        for (settings, expected) in rows {
            assert_eq!(group(settings), expected, "{settings:?}");
        }
    }

    #[test]
    fn a_variant_is_parsed_from_its_name_and_folders() {
        let expected = VariantFolders {
            name: "before".into(),
            folders: vec!["a/b".into(), "c".into()],
        };
        assert_eq!("before=a/b, c".parse(), Ok(expected));
        for text in ["before", "=a", "before=", "before=a,,b"] {
            assert!(text.parse::<VariantFolders>().is_err(), "{text}");
        }
    }

    #[test]
    fn runs_are_grouped_automatically_or_as_specified() {
        let root = tempfile::tempdir().unwrap();
        let folders: Vec<PathBuf> = ["x/one", "y/one", "two"]
            .iter()
            .map(|name| root.path().join(name))
            .collect();
        for folder in &folders {
            sample_run(folder, true);
        }
        let names = |variants: &[VariantRuns]| {
            variants
                .iter()
                .map(|variant| (variant.name.clone(), variant.runs.len()))
                .collect::<Vec<_>>()
        };
        let variants = group_folders(&folders[1..]).unwrap();
        assert_eq!(
            names(&variants),
            [("one".to_owned(), 1), ("two".to_owned(), 1)]
        );
        assert_eq!(
            variants
                .iter()
                .map(|variant| variant.runs[0].order)
                .collect::<Vec<_>>(),
            [1, 2]
        );
        let variants = group_folders(&folders).unwrap();
        assert_eq!(names(&variants), [(folders[0].display().to_string(), 3)]);
        let variant = |name: &str, folders: &[PathBuf]| VariantFolders {
            name: name.into(),
            folders: folders.to_vec(),
        };
        let variants = from_variants(&[
            variant("before", &folders[..1]),
            variant("after", &folders[1..]),
        ])
        .unwrap();
        assert_eq!(
            names(&variants),
            [("before".to_owned(), 1), ("after".to_owned(), 2)]
        );
    }

    #[test]
    fn invalid_folders_are_rejected() {
        let root = tempfile::tempdir().unwrap();
        let [run, comparison, empty] =
            ["run", "comparison", "empty"].map(|name| root.path().join(name));
        sample_run(&run, true);
        fs::create_dir(&comparison).unwrap();
        fs::write(comparison.join(crate::run::compare::MANIFEST), "{}").unwrap();
        fs::create_dir(&empty).unwrap();
        let group = |folders: &[&PathBuf]| {
            group_folders(
                &folders
                    .iter()
                    .map(|folder| (*folder).clone())
                    .collect::<Vec<_>>(),
            )
            .unwrap_err()
        };
        assert!(matches!(group(&[&run]), CompareError::OneRun { .. }));
        assert!(matches!(
            group(&[&run, &run.join(".")]),
            CompareError::FolderTwice { .. }
        ));
        assert!(matches!(
            group(&[&run, &comparison]),
            CompareError::Manifest { .. }
        ));
        assert!(matches!(group(&[&run, &empty]), CompareError::Replay(_)));
        let twice = [
            VariantFolders {
                name: "a".into(),
                folders: vec![run],
            },
            VariantFolders {
                name: "a".into(),
                folders: vec![empty],
            },
        ];
        assert!(matches!(
            from_variants(&twice),
            Err(CompareError::VariantTwice { .. })
        ));
    }
}
