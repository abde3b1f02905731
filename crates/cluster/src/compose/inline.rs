//! The configs and secrets that have no file. Compose copies them into a container when it starts
//! it, so the instances need the same.

use serde_json::Value;

use super::program::{Compose, unescaped};

/// It has no `Debug`, because the content may be a secret.
pub(super) struct InlineFile {
    path: String,
    content: String,
    is_secret: bool,
    mode: u32,
    owner: [u64; 2],
}

pub(super) async fn inline_files(
    compose: &Compose,
    model: &Value,
    service: &str,
) -> Result<Vec<InlineFile>, String> {
    let mut files = Vec::new();
    for (kind, directory) in [("configs", "/"), ("secrets", "/run/secrets/")] {
        for used in model["services"][service][kind]
            .as_array()
            .into_iter()
            .flatten()
        {
            let name = used["source"].as_str().unwrap_or_default();
            let content = match (
                model[kind][name]["content"].as_str(),
                model[kind][name]["environment"].as_str(),
            ) {
                (Some(content), _) => unescaped(content),
                (None, Some(variable)) => compose.variable(variable).await?,
                (None, None) => continue,
            };
            let target = used["target"].as_str().unwrap_or(name);
            let mode = used["mode"]
                .as_u64()
                .map(|mode| mode as u32)
                .or_else(|| u32::from_str_radix(used["mode"].as_str()?, 8).ok());
            files.push(InlineFile {
                path: if target.starts_with('/') {
                    target.to_owned()
                } else {
                    format!("{directory}{target}")
                },
                content,
                is_secret: kind == "secrets",
                mode: mode.unwrap_or(0o444),
                owner: ["uid", "gid"].map(|key| {
                    used[key]
                        .as_str()
                        .and_then(|id| id.parse().ok())
                        .unwrap_or(0)
                }),
            });
        }
    }
    Ok(files)
}

/// A tar archive for the container's root directory. `fill` replaces the placeholders of configs.
pub(super) fn archive(
    files: &[InlineFile],
    fill: &dyn Fn(&str) -> String,
) -> std::io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    for InlineFile {
        path,
        content,
        is_secret,
        mode,
        owner: [uid, gid],
    } in files
    {
        let mut header = tar::Header::new_gnu();
        let content = if *is_secret {
            content.clone()
        } else {
            fill(content)
        };
        header.set_size(content.len() as u64);
        header.set_mode(*mode);
        header.set_uid(*uid);
        header.set_gid(*gid);
        archive.append_data(
            &mut header,
            path.trim_start_matches('/'),
            content.as_bytes(),
        )?;
    }
    archive.into_inner()
}
