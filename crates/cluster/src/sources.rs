//! The sources of the fallback Kafka image and of the Java engine, compiled into the program for
//! `chaos setup`.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use chaos_embedded::IMAGE_SOURCES;

/// Builds the fallback image. Argument: Kafka's version.
pub const BUILD_KAFKA: &str = "images/kafka/build";
/// Builds the Java engine. Arguments: a Kafka image and its version.
pub const BUILD_JAVA: &str = "clients/java/build";

/// Writes the files below a directory, as in a checkout.
pub fn extract(root: &Path) -> io::Result<()> {
    for (path, content) in IMAGE_SOURCES {
        let path = root.join(path);
        fs::create_dir_all(path.parent().unwrap_or(root))?;
        fs::write(&path, content)?;
        fs::set_permissions(
            &path,
            Permissions::from_mode(if content.starts_with(b"#!") {
                0o755
            } else {
                0o644
            }),
        )?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn the_extracted_files_equal_the_checkout() {
        let folder = tempfile::tempdir().unwrap();
        let checkout = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
        extract(folder.path()).unwrap();
        for part in ["images/kafka", "clients/java"] {
            let diff = Command::new("diff")
                .arg("-r")
                .args([folder.path().join(part), checkout.join(part)])
                .output()
                .unwrap();
            assert!(
                diff.status.success(),
                "{}",
                String::from_utf8_lossy(&diff.stdout)
            );
        }
        let is_executable =
            |path: &Path| path.metadata().unwrap().permissions().mode() & 0o100 != 0;
        for path in IMAGE_SOURCES
            .iter()
            .map(|(path, _)| *path)
            .filter(|path| is_executable(&checkout.join(path)))
            .chain([BUILD_KAFKA, BUILD_JAVA])
        {
            assert!(is_executable(&folder.path().join(path)), "{path}");
        }
    }
}
