//! Reads, decodes and replaces whole files.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8};

/// Reads to the end. A pipe or a device has no size, so the limit applies to what is read.
pub fn read_up_to(reader: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    reader.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        let limit = if bytes_max.is_multiple_of(1 << 20) {
            format!("{} MiB", bytes_max >> 20)
        } else {
            format!("{bytes_max} bytes")
        };
        return Err(io::Error::other(format!("it exceeds the limit of {limit}")));
    }
    Ok(bytes)
}

/// Decodes UTF-8, or UTF-16 with a byte order mark, as Windows PowerShell writes it. Removes the
/// mark, and keeps the line ends.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    // UTF-32, UTF-16 without a mark and some key stores decode without an error, but to nonsense.
    if text.contains('\0') {
        return Err(io::Error::other(
            "it is binary, or in UTF-32, or in UTF-16 without a byte order mark; name a text file \
             in UTF-8",
        ));
    }
    if is_malformed {
        return Err(io::Error::other(format!(
            "it is not valid {}; save it as UTF-8",
            encoding.name()
        )));
    }
    Ok(text.into_owned())
}

/// Like [`decode`], for a Java properties file, which can also be in ISO 8859-1.
pub fn decode_properties(bytes: &[u8]) -> io::Result<String> {
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    if Encoding::for_bom(bytes).is_some() || detector.guess(None, Utf8Detection::Allow) == UTF_8 {
        return decode(bytes);
    }
    // Kafka's tools read ISO 8859-1, whichever code page the detector's statistics would suggest.
    decode(encoding_rs::mem::decode_latin1(bytes).as_bytes())
}

/// How [`replace`] creates its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteMode {
    /// The umask decides who can read it.
    Ordinary,
    /// Every user can read it, whatever the umask.
    Public,
    /// Only its owner can read it, and its content is on disk before it replaces the former file.
    PrivateAndSynced,
}

/// Replaces a file atomically: a reader gets the former content or the new one, even if this
/// process is killed.
pub fn replace(path: &Path, content: &[u8], mode: WriteMode) -> io::Result<()> {
    let partial = partial_path(path);
    let permissions = if mode == WriteMode::PrivateAndSynced {
        0o600
    } else {
        0o666
    };
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(permissions)
        .open(&partial)?;
    // A file that a killed process has left behind keeps its permissions when it is opened.
    match mode {
        WriteMode::Ordinary => {}
        WriteMode::Public => file.set_permissions(Permissions::from_mode(0o644))?,
        WriteMode::PrivateAndSynced => file.set_permissions(Permissions::from_mode(0o600))?,
    }
    file.write_all(content)?;
    if mode == WriteMode::PrivateAndSynced {
        file.sync_all()?;
    }
    fs::rename(partial, path)
}

/// The temporary file of [`replace`]. Its name is fixed, so that one left by a killed process is
/// reused or can be removed.
pub fn partial_path(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_os_string();
    name.push(".part");
    path.with_file_name(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_private_file_does_not_inherit_the_permissions_of_a_leftover() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("journal");
        fs::write(partial_path(&path), "left").unwrap();
        fs::set_permissions(partial_path(&path), Permissions::from_mode(0o644)).unwrap();
        replace(&path, b"secret", WriteMode::PrivateAndSynced).unwrap();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_read_may_reach_its_limit_but_not_exceed_it() {
        assert_eq!(read_up_to(&b"abc"[..], 3).unwrap(), b"abc");
        assert_eq!(
            read_up_to(&b"abcd"[..], 3).unwrap_err().to_string(),
            "it exceeds the limit of 3 bytes"
        );
        assert_eq!(
            read_up_to(io::repeat(0), 1 << 20).unwrap_err().to_string(),
            "it exceeds the limit of 1 MiB"
        );
    }

    #[test]
    fn utf8_and_utf16_with_a_byte_order_mark_give_the_same_text() {
        let text = "a=ä😀\r\n";
        let marked = format!("\u{feff}{text}");
        let utf16 =
            |to_bytes: fn(u16) -> [u8; 2]| Vec::from_iter(marked.encode_utf16().flat_map(to_bytes));
        for bytes in [
            text.as_bytes(),
            marked.as_bytes(),
            &utf16(u16::to_le_bytes),
            &utf16(u16::to_be_bytes),
        ] {
            assert_eq!(decode(bytes).unwrap(), text);
            assert_eq!(decode_properties(bytes).unwrap(), text);
        }
    }

    /// In ISO 8859-1, each byte is the code point of its character.
    #[test]
    fn every_character_of_latin_1_in_a_properties_file_is_read_as_in_java() {
        for byte in 0x80..=u8::MAX {
            assert_eq!(
                decode_properties(&[b"password=p", &[byte][..], b"ss"].concat()).unwrap(),
                format!("password=p{}ss", char::from(byte))
            );
        }
        let error = decode_properties(b"\xfe\xed\xfe\xed\0\0").unwrap_err();
        assert!(error.to_string().contains("it is binary"), "{error}");
    }

    #[test]
    fn any_other_encoding_is_an_error_that_names_the_cause() {
        for (bytes, expected) in [
            (&b"a=\xe4"[..], "it is not valid UTF-8"),
            (b"\xff\xfea\0=", "it is not valid UTF-16LE"),
            (b"a\0=\0", "UTF-16 without a byte order mark"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"\xfe\xed\xfe\xed\0\0", "it is binary"),
        ] {
            let error = decode(bytes).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_replaced_file_has_its_mode_and_leaves_no_other_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.json");
        for (content, mode, permissions) in [
            ("private", WriteMode::PrivateAndSynced, 0o600),
            ("public", WriteMode::Public, 0o644),
        ] {
            replace(&path, content.as_bytes(), mode).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), content);
            assert_eq!(
                path.metadata().unwrap().permissions().mode() & 0o777,
                permissions
            );
            assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        }
    }
}
