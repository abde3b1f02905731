//! Gets an OAUTHBEARER token from the user's command, and finds the token and its lifetime in the
//! output.

use std::process::Stdio;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64_URL;
use jiff::Timestamp;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;

use super::secret::Secret;
use chaos_common::files;

/// A cloud's command-line tool takes seconds to start.
const TIMEOUT: Duration = Duration::from_secs(15);

const OUTPUT_BYTES_MAX: u64 = 1 << 20;

/// Runs the command in [`VARIABLE`], and kills its process group when standard input closes, which
/// also happens if chaos is killed.
const SUPERVISOR: &str = r#"exec 3<&0 </dev/null; { read -r _ <&3; kill -KILL 0; } >/dev/null 2>&1 &
exec /bin/sh -c 'eval "unset CHAOS_TOKEN_COMMAND; $CHAOS_TOKEN_COMMAND"' 3<&-"#;

/// Every user can read the arguments of a process, but not its environment.
const VARIABLE: &str = "CHAOS_TOKEN_COMMAND";

/// A longer word of an error message could be a token or a key.
const WORD_CHARS_MAX: usize = 32;
const MESSAGE_CHARS_MAX: usize = 300;

/// A token, and how long it is still valid if that is known.
pub(super) type Token = (Secret, Option<Duration>);

/// Errors read as the predicate of a sentence about the command.
pub(super) async fn run(script: &Secret, now: Timestamp) -> Result<Token, String> {
    let mut command = Command::new("/bin/sh");
    command
        .args(["-c", SUPERVISOR])
        .env(VARIABLE, script.expose());
    command
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command
        .spawn()
        .map_err(|error| format!("could not be started: {error}"))?;
    let input = child.stdin.take();
    let out = child.stdout.take();
    let err = child.stderr.take();
    let status = async {
        let status = child.wait().await;
        drop(input);
        status
    };
    let ended = tokio::time::timeout(TIMEOUT, async {
        tokio::try_join!(status, read_output(out), read_output(err))
    })
    .await;
    let ended = ended.map_err(|_| {
        format!(
            "did not end within {} s, and was killed; it cannot ask for input",
            TIMEOUT.as_secs()
        )
    })?;
    let (status, out, err) = ended.map_err(|error| error.to_string())?;
    if status.success() {
        return parse(&out, now).ok_or_else(|| format!("printed no token; {EXPECTED}"));
    }
    let last_line = err
        .lines()
        .rfind(|line| !line.trim().is_empty())
        .map(|line| format!(": {}", masked(line, script.expose(), &out)));
    Err(format!(
        "failed ({status}){}",
        last_line.unwrap_or_default()
    ))
}

const EXPECTED: &str = "expected the token alone, or JSON with `access_token`";

/// Errors read as the predicate of a sentence about the file.
pub(super) fn read_file(path: &str, now: Timestamp) -> Result<Token, String> {
    let unreadable = |error| format!("cannot be read: {error}");
    // Opening a pipe could block forever.
    let file = std::fs::metadata(path).map_err(unreadable)?;
    if !file.is_file() || file.len() > OUTPUT_BYTES_MAX {
        return Err("is not a regular file of at most 1 MiB".to_owned());
    }
    let text = std::fs::read(path)
        .and_then(|bytes| files::decode(&bytes))
        .map_err(unreadable)?;
    parse(&text, now).ok_or_else(|| format!("has no token; {EXPECTED}"))
}

async fn read_output(pipe: Option<impl AsyncRead + Unpin>) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe
        && pipe
            .take(OUTPUT_BYTES_MAX + 1)
            .read_to_end(&mut bytes)
            .await? as u64
            > OUTPUT_BYTES_MAX
    {
        return Err(std::io::Error::other(
            "printed more than 1 MiB, and was killed",
        ));
    }
    // An error message is worth showing even if some of its characters are invalid.
    Ok(encoding_rs::UTF_8.decode(&bytes).0.into_owned())
}

/// An error message without long words, and without those in the command's text or result. The name
/// of its program stays.
fn masked(message: &str, script: &str, result: &str) -> String {
    let parts = |text: &str| {
        Vec::from_iter(
            text.split(|character: char| !character.is_alphanumeric())
                .filter(|part| !part.is_empty())
                .map(str::to_owned),
        )
    };
    let program = script
        .split_whitespace()
        .next()
        .filter(|word| !word.contains('='))
        .unwrap_or_default();
    let arguments = &script.trim_start()[program.len()..];
    // The shell removes quotes, and a program may repeat only the value of an option such as
    // `-pSECRET`.
    let of_script = [
        parts(arguments),
        parts(&arguments.replace(['"', '\'', '\\'], "")),
    ]
    .concat();
    let is_of_script = |part: &String| {
        of_script
            .iter()
            .any(|script_word| script_word == part || script_word.get(1..) == Some(part))
    };
    let is_secret = |word: &str| {
        word.chars().count() > WORD_CHARS_MAX
            || result
                .split_whitespace()
                .any(|printed| word.contains(printed))
            || parts(word).iter().any(is_of_script)
    };
    let words = Vec::from_iter(
        message
            .split_whitespace()
            .map(|word| if is_secret(word) { "[hidden]" } else { word }),
    );
    words
        .join(" ")
        .chars()
        .filter(|character| !character.is_control())
        .take(MESSAGE_CHARS_MAX)
        .collect()
}

pub(super) fn is_token(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

/// Some providers send a number as a string.
pub(super) fn seconds(value: &Value) -> Option<Duration> {
    let seconds = value.as_f64().or_else(|| value.as_str()?.parse().ok())?;
    Duration::try_from_secs_f64(seconds.min(u32::MAX.into())).ok()
}

/// The broker decides whether a token has expired, because this machine's clock can be wrong.
fn parse(text: &str, now: Timestamp) -> Option<Token> {
    let text = text.trim();
    let json: Value = if text.starts_with(['{', '"']) {
        serde_json::from_str(text).ok()?
    } else {
        text.into()
    };
    let token = [&json, &json["access_token"], &json["accessToken"]]
        .into_iter()
        .find_map(Value::as_str)
        .filter(|token| is_token(token))?;
    let expiry = seconds(&json["expires_on"])
        .or_else(|| jwt_expiry(token))
        .or_else(|| msk_expiry(token));
    let remaining = expiry.and_then(|expiry| expiry.checked_sub(now.as_duration().unsigned_abs()));
    Some((
        Secret::new(token),
        remaining
            .into_iter()
            .chain(seconds(&json["expires_in"]))
            .min(),
    ))
}

fn decoded(text: &str) -> Option<Vec<u8>> {
    BASE64_URL.decode(text.trim_end_matches('=')).ok()
}

/// Since 1970.
fn jwt_expiry(token: &str) -> Option<Duration> {
    let claims: Value = serde_json::from_slice(&decoded(token.split('.').nth(1)?)?).ok()?;
    seconds(&claims["exp"])
}

/// Since 1970. A token for Amazon MSK is a presigned URL.
fn msk_expiry(token: &str) -> Option<Duration> {
    let url = decoded(token)?;
    let parameter = |wanted| {
        form_urlencoded::parse(&url)
            .find(|(name, _)| name == wanted)
            .map(|(_, value)| value)
    };
    let signed_at: Timestamp = parameter("X-Amz-Date")?.parse().ok()?;
    Some(
        signed_at.as_duration().unsigned_abs()
            + Duration::from_secs(parameter("X-Amz-Expires")?.parse::<u32>().ok()?.into()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lifetime_comes_from_the_output_or_from_the_token() {
        let now: Timestamp = "2026-01-01T00:00:00Z".parse().unwrap();
        let jwt = |exp: i64| format!("e30.{}.", BASE64_URL.encode(format!(r#"{{"exp":{exp}}}"#)));
        let msk = BASE64_URL.encode("https://kafka.eu-west-1.amazonaws.com/?Action=x&X-Amz-Date=20251231T235900Z&X-Amz-Expires=900");
        let rows = [
            ("opaque\r\n".to_owned(), "opaque".to_owned(), None),
            ("\"quoted\"\n".to_owned(), "quoted".to_owned(), None),
            (
                r#"{"access_token":"a","expires_in":29.5}"#.to_owned(),
                "a".to_owned(),
                Some(29_500),
            ),
            (
                "{\n \"accessToken\": \"a\",\n \"expires_on\": 1767225660\n}".to_owned(),
                "a".to_owned(),
                Some(60_000),
            ),
            (jwt(1_767_225_630), jwt(1_767_225_630), Some(30_000)),
            (jwt(1), jwt(1), None),
            (msk.clone(), msk, Some(840_000)),
        ];
        for (output, token, lifetime_ms) in rows {
            assert_eq!(
                parse(&output, now),
                Some((Secret::new(token), lifetime_ms.map(Duration::from_millis))),
                "{output}"
            );
        }
        for output in ["", "Please log in", "a\nb", r#"{"error":"denied"}"#, "{"] {
            assert_eq!(parse(output, now), None, "{output}");
        }
    }

    #[tokio::test]
    async fn a_failure_is_reported_without_the_token() {
        let rows = [
            (
                "echo $((6*7)); echo DENIED $((6*7)) | tr A-Z a-z >&2; exit 3",
                "failed (exit status: 3): denied [hidden]",
            ),
            (
                "printf 'BAD %040d' 7 | tr A-Z a-z >&2; false",
                "failed (exit status: 1): bad [hidden]",
            ),
            (
                "set -x; false --secret=Pen-cil 'pen'cil",
                "failed (exit status: 1): + [hidden] [hidden] [hidden]",
            ),
            (
                "echo two words",
                "printed no token; expected the token alone, or JSON with `access_token`",
            ),
            ("yes", "printed more than 1 MiB, and was killed"),
        ];
        for (script, expected) in rows {
            assert_eq!(
                run(&Secret::new(script), Timestamp::UNIX_EPOCH)
                    .await
                    .unwrap_err(),
                expected
            );
        }
        // A process that it leaves behind keeps the output open until it is killed.
        assert_eq!(
            run(
                &Secret::new("sleep 600 & echo t0ken"),
                Timestamp::UNIX_EPOCH
            )
            .await
            .unwrap()
            .0
            .expose(),
            "t0ken"
        );
    }

    #[tokio::test]
    async fn the_text_is_in_no_argument_and_not_in_the_environment_of_its_programs() {
        let script =
            ": marker-$0; { cat /proc/[0-9]*/cmdline; env; } | grep -ac 'marker-[$]0'; true";
        assert_eq!(
            run(&Secret::new(script), Timestamp::UNIX_EPOCH)
                .await
                .unwrap()
                .0
                .expose(),
            "0"
        );
        let error = run(
            &Secret::new("no-such-signer -pPencil"),
            Timestamp::UNIX_EPOCH,
        )
        .await
        .unwrap_err();
        assert!(
            error.contains("no-such-signer") && error.ends_with("not found"),
            "{error}"
        );
        assert_eq!(
            masked("wrong password Pencil", "signer -pPencil", ""),
            "wrong password [hidden]"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_that_hangs_is_killed() {
        let error = run(&Secret::new("sleep 600"), Timestamp::UNIX_EPOCH)
            .await
            .unwrap_err();
        assert!(error.starts_with("did not end within 15 s"), "{error}");
    }
}
