//! Packs one file as a tar archive, the format in which the container engine accepts uploads.

/// The UID and GID under which the official image runs Kafka. Images that run as root can read the
/// file too.
const OWNER: u64 = 1000;

/// An archive with one file that only its owner can read.
pub(in super::super) fn tarball(path: &str, content: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut header = tar::Header::new_ustar();
    header.set_entry_type(tar::EntryType::Regular);
    header.set_mode(0o600);
    header.set_uid(OWNER);
    header.set_gid(OWNER);
    header.set_size(content.len() as u64);
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_data(&mut header, path, content)?;
    archive.into_inner()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn tar_reads_it() {
        const BLOCK: usize = 512;
        for content in [
            "",
            "a secret\n",
            &"x".repeat(BLOCK),
            &"y".repeat(5 * BLOCK + 1),
        ] {
            let archive =
                tarball("mnt/shared/config/server.properties", content.as_bytes()).unwrap();
            assert_eq!(archive.len() % BLOCK, 0);
            let mut tar = Command::new("tar")
                .args(["-xOf", "-"])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            tar.stdin.take().unwrap().write_all(&archive).unwrap();
            let output = tar.wait_with_output().unwrap();
            assert!(output.status.success());
            assert_eq!(output.stdout, content.as_bytes());
        }
    }
}
