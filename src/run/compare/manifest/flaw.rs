//! Validates a manifest that parses but may have been edited.
//!
//! Directories are created, read and moved by the names in it, so no name may lead outside the
//! comparison's directory.

use std::collections::BTreeSet;
use std::path::{Component, Path};

use super::{Manifest, RunEntry};

pub(super) fn flaw(manifest: &Manifest) -> Option<String> {
    if manifest.variants.is_empty() {
        return Some("it has no variants".to_owned());
    }
    if manifest.runs.is_empty() {
        return Some("it has no runs".to_owned());
    }
    let of_run = |(position, run): (u32, &RunEntry)| {
        let RunEntry {
            number,
            variant,
            folder,
            ..
        } = run;
        if *number != position {
            return Some(format!("run {position} is numbered {number}"));
        }
        if *variant >= manifest.variants.len() {
            return Some(format!(
                "run {position} has variant index {variant}, but the number of variants is {}",
                manifest.variants.len()
            ));
        }
        if !is_plain(folder) {
            return Some(format!(
                "the directory of run {position}, `{folder}`, is not a plain file name"
            ));
        }
        None
    };
    (1..)
        .zip(&manifest.runs)
        .find_map(of_run)
        .or_else(|| duplicate_folder(manifest))
}

fn duplicate_folder(manifest: &Manifest) -> Option<String> {
    let mut folders = BTreeSet::new();
    let run = manifest
        .runs
        .iter()
        .find(|run| !folders.insert(run.folder.as_str()))?;
    Some(format!("two runs share the directory `{}`", run.folder))
}

/// Whether `name` is a single normal path component.
fn is_plain(name: &str) -> bool {
    let mut parts = Path::new(name).components();
    matches!((parts.next(), parts.next()), (Some(Component::Normal(only)), None) if only == name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::compare::manifest::tests::manifest;

    type Row = (fn(&mut Manifest), &'static str);

    #[test]
    fn an_inconsistent_manifest_is_rejected() {
        let valid = manifest(&[], 3, "");
        assert_eq!(flaw(&valid), None);
        let rows: [Row; 8] = [
            (|manifest| manifest.variants.clear(), "it has no variants"),
            (|manifest| manifest.runs.clear(), "it has no runs"),
            (
                |manifest| drop(manifest.runs.remove(1)),
                "run 2 is numbered 3",
            ),
            (
                |manifest| manifest.runs[0].variant = 7,
                "run 1 has variant index 7, but the number of variants is 1",
            ),
            (
                |manifest| manifest.runs[1].folder = "../../precious".to_owned(),
                "the directory of run 2, `../../precious`, is not a plain file name",
            ),
            (
                |manifest| manifest.runs[1].folder = "..".to_owned(),
                "the directory of run 2, `..`, is not a plain file name",
            ),
            (
                |manifest| manifest.runs[1].folder = String::new(),
                "the directory of run 2, ``, is not a plain file name",
            ),
            (
                |manifest| manifest.runs[1].folder = "001".to_owned(),
                "two runs share the directory `001`",
            ),
        ];
        for (damage, expected) in rows {
            let mut damaged = valid.clone();
            damage(&mut damaged);
            assert_eq!(flaw(&damaged).as_deref(), Some(expected));
        }
    }
}
