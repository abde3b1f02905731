//! The keys `kafka` and `image`, of `[cluster]` and of `upgrade`.

use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::Fields;
use chaos_config::properties::server_config::RELEASES;

const KAFKA_OLDEST: (u32, u32) = (3, 9);

pub fn image<'p>(fields: &Fields<'p>) -> Option<&'p str> {
    let image = fields.text("image")?;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._/:@-".contains(c);
    if image.value.starts_with(|c: char| c.is_ascii_alphanumeric())
        && image.value.chars().all(is_allowed)
    {
        return Some(image.value);
    }
    let problem = Problem::error(
        image.span,
        format!("`image` = {:?} is not a valid image name", image.value),
    );
    fields
        .problems
        .push(problem.hint("use NAME:TAG or NAME@DIGEST, such as \"example/kafka:4.3.0\""));
    None
}

pub fn kafka(fields: &Fields<'_>) -> Option<String> {
    let text = fields.text("kafka")?;
    let version = release_of(text.value);
    let Err((wrong, hint)) = kafka_version(&version) else {
        return Some(version);
    };
    fields
        .problems
        .push(Problem::error(text.span, wrong).hint(hint));
    None
}

/// `MAJOR.MINOR` means the tested release of that series, or else its first. Any other text is
/// unchanged.
pub fn release_of(version: &str) -> String {
    if !version.split_once('.').is_some_and(|parts| {
        <[&str; 2]>::from(parts)
            .iter()
            .all(|part| part.parse::<u32>().is_ok())
    }) {
        return version.to_owned();
    }
    let tested = RELEASES
        .iter()
        .find(|release| release.starts_with(&format!("{version}.")));
    tested.map_or_else(|| format!("{version}.0"), |release| (*release).to_owned())
}

/// Checks that a Kafka version is supported. The error is a message and a hint.
pub fn kafka_version(text: &str) -> Result<(), (String, &'static str)> {
    let parts: Option<Vec<u32>> = text.split('.').map(|part| part.parse().ok()).collect();
    match parts.as_deref() {
        Some([major, minor, _]) if (*major, *minor) >= KAFKA_OLDEST => Ok(()),
        Some([_, _, _]) => Err((format!("Kafka {text} is too old"), "use 3.9.0 or later")),
        _ => Err((
            format!("`kafka` = {text:?} is not a valid version"),
            "use MAJOR.MINOR.PATCH, such as \"4.3.0\"",
        )),
    }
}
