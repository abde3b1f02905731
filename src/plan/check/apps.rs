//! `[[apps]]`, and the groups with `observe = "wire"`.

use super::group_names::GroupNames;
use crate::grammar::problem::Problem;
use crate::grammar::raw::Fields;
use crate::model::{AppSpec, secret};
use crate::step::scene::Scene;

pub(super) fn read(fields: &Fields<'_>, names: &mut GroupNames, scene: &Scene<'_>) -> AppSpec {
    let (words, image, variables) = (fields.texts("command"), fields.text("image"), fields.config("env"));
    if !fields.has("command") && !fields.has("image") {
        let problem = Problem::error(fields.span.clone(), "[[apps]] requires `command` or `image`");
        scene.report(problem.hint("for example `command = [\"python\", \"service.py\"]`").absent());
    }
    if words.as_ref().is_some_and(|words| words.first().is_none_or(|program| program.value.is_empty())) {
        scene
            .report(Problem::error(fields.span_of("command"), "`command` must begin with a program").hint("for example `[\"./service\"]`"));
    }
    let is_reference = |image: &str| {
        image.starts_with(char::is_alphanumeric) && image.chars().all(|one| one.is_ascii_alphanumeric() || "._-/:@".contains(one))
    };
    if let Some(image) = image.as_ref().filter(|image| !is_reference(image.value) || image.value.contains("..")) {
        scene.report(Problem::error(image.span.clone(), "`image` is not an image reference").hint("for example `image = \"service:1.4\"`"));
    }
    for variable in variables.iter().filter(|one| one.key.is_empty() || one.key.contains(['=', '\0']) || one.value.contains('\0')) {
        let problem = Problem::error(variable.key_span.clone(), "this is not a valid environment variable");
        scene.report(problem.hint("a name cannot be empty or contain `=`, and neither part can contain NUL"));
    }
    for word in words.iter().flatten().filter(|word| word.value.contains('\0')) {
        scene.report(Problem::error(word.span.clone(), "an argument cannot contain NUL").hint("remove the character"));
    }
    let command: Vec<String> = words.iter().flatten().map(|word| word.value.to_owned()).collect();
    let env = variables.iter().map(|variable| (variable.key.clone(), variable.value.clone())).collect();
    AppSpec {
        name: names.read(fields, scene),
        count: fields.integer("count").map_or(1, |count| count as u32),
        image: image.map(|image| image.value.to_owned()),
        start_within: fields.duration("start-within").unwrap_or_default(),
        is_job: fields.choice("kind") == Some("job"),
        writes_irregularly: fields.choice("writes") == Some("irregular"),
        grace: fields.duration("grace").unwrap_or_default(),
        secrets: secret::of_invocation(&command, &env),
        command,
        env,
    }
}

/// The names of the groups that opt in to the proxy. It tells their clients apart by client ID.
pub(super) fn observed(producers: &[Fields<'_>], groups: &[Fields<'_>]) -> Vec<String> {
    let opts_in = |fields: &&Fields<'_>| fields.choice("observe") == Some("wire");
    let observed: Vec<_> = producers.iter().chain(groups).filter(opts_in).collect();
    for (fields, key) in
        observed.iter().flat_map(|fields| ["share", "bootstrap"].map(|key| (fields, key))).filter(|(fields, key)| fields.has(key))
    {
        let problem = Problem::error(fields.key_span(key), format!("`{key}` cannot be combined with `observe = \"wire\"`"));
        fields.problems.push(problem.hint("remove one of them"));
    }
    observed.into_iter().filter_map(|fields| Some(fields.text("name")?.value.to_owned())).collect()
}
