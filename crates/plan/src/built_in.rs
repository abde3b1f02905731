//! The plans of `plans/`, compiled into the program. Commands accept their names in place of a
//! file.

use chaos_embedded::PLANS;

use chaos_config::grammar::problem::nearest;

pub fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    PLANS.iter().filter_map(|(path, text)| {
        Some((path.strip_prefix("plans/")?.strip_suffix(".toml")?, *text))
    })
}

pub fn text(name: &str) -> Option<&'static str> {
    all()
        .find(|(known, _)| *known == name)
        .map(|(_, text)| text)
}

/// The built-in plan that a missing file's name, without directory and extension, resembles.
pub fn nearest_to(stem: &str) -> Option<&'static str> {
    let names: Vec<_> = all().map(|(name, _)| name).collect();
    names
        .iter()
        .copied()
        .find(|name| *name == stem)
        .or_else(|| nearest(stem, &names))
}
