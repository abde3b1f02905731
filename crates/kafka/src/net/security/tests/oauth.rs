//! OAUTHBEARER against a token endpoint on a loopback port.

use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::*;

const MESSAGE: &str = "n,,\u{1}auth=Bearer t0ken\u{1}logicalCluster=lkc-1\u{1}\u{1}";

/// A client of an HTTPS endpoint that always gives this response, and the requests that the
/// endpoint receives.
async fn client_of(
    status: &'static str,
    body: String,
    more: &str,
) -> (Security, Arc<Mutex<Vec<String>>>) {
    client_with_statuses(vec![status], body, more).await
}

/// The endpoint responds with each status in turn, and repeats the last.
async fn client_with_statuses(
    mut statuses: Vec<&'static str>,
    body: String,
    more: &str,
) -> (Security, Arc<Mutex<Vec<String>>>) {
    chaos_common::clock::loopback::pace_time();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let file = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=oauthbearer\nsasl.oauthbearer.token.endpoint.url=https://{}/token?key=pencil\n\
         sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler\n\
         sasl.jaas.config=module required clientId='app' clientSecret='pencil+' scope='a b' extension_logicalCluster='lkc-1' \
         ssl.truststore.location='ca.pem';\n{more}",
        listener.local_addr().unwrap()
    );
    let acceptor = TlsAcceptor::from(Arc::new(
        ServerTls::of((text("broker.pem"), text("broker.key"))).config(),
    ));
    let requests = Arc::new(Mutex::new(Vec::new()));
    let received = Arc::clone(&requests);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            stream.set_nodelay(true).unwrap();
            let mut stream = acceptor.accept(stream).await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"&scope=a+b") {
                request.push(stream.read_u8().await.unwrap());
            }
            received
                .lock()
                .unwrap()
                .push(String::from_utf8(request).unwrap());
            let status = if statuses.len() > 1 {
                statuses.remove(0)
            } else {
                statuses[0]
            };
            // The client may close early.
            let _ = stream
                .write_all(
                    format!(
                        "HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}",
                        body.len()
                    )
                    .as_bytes(),
                )
                .await;
            let _ = stream.shutdown().await;
        }
    });
    (configured(&file).unwrap(), requests)
}

async fn log_in(security: &Security) -> Result<(), HandshakeError> {
    secure(
        security,
        Broker {
            bearer: Some(MESSAGE.to_owned()),
            ..Broker::default()
        },
        "localhost",
    )
    .await
    .map(drop)
}

#[tokio::test(start_paused = true)]
async fn a_token_is_shared_until_most_of_its_lifetime_has_passed() {
    for lifetime in ["1000", "\"1000\""] {
        let (security, requests) = client_of(
            "200 OK",
            format!(r#"{{"access_token":"t0ken","expires_in":{lifetime}}}"#),
            "",
        )
        .await;
        for (seconds, count) in [(0, 1), (790, 1), (20, 2)] {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            tokio::try_join!(log_in(&security), log_in(&security)).unwrap();
            assert_eq!(requests.lock().unwrap().len(), count);
        }
        let request = requests.lock().unwrap().remove(0);
        assert!(
            request.starts_with("POST /token?key=pencil HTTP/1.1\r\n")
                && request.contains("Basic YXBwOnBlbmNpbCs=\r\n"),
            "{request}"
        );
        assert!(
            request.ends_with("\r\n\r\ngrant_type=client_credentials&scope=a+b"),
            "{request}"
        );
        let shown = format!("{security:?}");
        assert!(
            !shown.contains("t0ken") && !shown.contains("pencil"),
            "{shown}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_is_repeated_while_the_endpoint_is_overloaded() {
    let body = r#"{"access_token":"t0ken"}"#.to_owned();
    let (security, requests) =
        client_with_statuses(vec!["503 No", "429 No", "200 OK"], body.clone(), "").await;
    log_in(&security).await.unwrap();
    assert_eq!(requests.lock().unwrap().len(), 3);

    let (security, _) = client_of("503 No", body, "").await;
    let error = log_in(&security).await.unwrap_err().to_string();
    assert!(
        error.ends_with("/token returned HTTP 503 Service Unavailable"),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_token_outlives_a_failed_refresh_but_not_its_expiry() {
    let body = r#"{"access_token":"t0ken","expires_in":10000}"#.to_owned();
    let (security, requests) =
        client_with_statuses(vec!["200 OK", "400 No", "400 No", "200 OK"], body, "").await;
    for (seconds, is_logged_in, count) in [
        (0, true, 1),
        (8_100, true, 2),
        (1_800, true, 2),
        (200, false, 3),
        (10, true, 4),
    ] {
        tokio::time::advance(Duration::from_secs(seconds)).await;
        assert_eq!(
            (
                log_in(&security).await.is_ok(),
                requests.lock().unwrap().len()
            ),
            (is_logged_in, count),
            "after {seconds} s"
        );
    }
}

#[tokio::test]
async fn a_token_comes_from_a_command_or_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("token");
    std::fs::write(&file, "\u{feff}t0ken\r\n").unwrap();
    let head = "security.protocol=SASL_PLAINTEXT\nsasl.jaas.config=module required \
                extension_logicalCluster='lkc-1';\nsasl.mechanism";
    let msk = "AWS_MSK_IAM\nsasl.client.callback.handler.class=software.amazon.msk.auth.iam.\
               IAMClientCallbackHandler";
    for rest in [
        format!(
            "OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file://{}",
            file.display()
        ),
        "OAUTHBEARER\nsasl.oauthbearer.token.command=echo t0ken".to_owned(),
        format!("{msk}\nsasl.oauthbearer.token.command=echo t0ken"),
    ] {
        let security = configured(&format!("{head}={rest}")).unwrap();
        log_in(&security).await.unwrap();
        assert!(!format!("{security:?}").contains("t0ken"));
    }
    let failing = configured(&format!(
        "{head}=OAUTHBEARER\nsasl.oauthbearer.token.command=exit 7"
    ))
    .unwrap();
    assert_eq!(
        log_in(&failing).await.unwrap_err().to_string(),
        "requires an OAuth token, but the token command failed (exit status: 7)"
    );
}

#[test]
fn the_login_class_of_a_managed_service_is_answered_with_its_command() {
    let handler = "OAUTHBEARER\nsasl.login.callback.handler.class";
    for (rest, command) in [
        (
            "AWS_MSK_IAM".to_owned(),
            "AWS_ROLE_SESSION_NAME=chaos python3 -c \"from aws_msk_iam_sasl_signer",
        ),
        (
            format!("{handler}=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler"),
            "AWS_ROLE_SESSION_NAME=chaos python3",
        ),
        (
            format!("{handler}=com.google.cloud.hosted.kafka.auth.GcpLoginCallbackHandler"),
            "curl",
        ),
        (
            format!(
                "{handler}=io.conduktor.kafka.security.oauthbearer.azure.\
                 AzureManagedIdentityCallbackHandler"
            ),
            "az account",
        ),
    ] {
        let error = configured(&format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={rest}"
        ))
        .unwrap_err()
        .to_string();
        assert!(
            error.contains(&format!("\n  sasl.oauthbearer.token.command={command}")),
            "{error}"
        );
    }
    for (option, function) in [
        ("awsRoleArn", "from_role_arn("),
        ("awsProfileName", "from_profile("),
    ] {
        let file = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=AWS_MSK_IAM\nsasl.jaas.config=m \
             required {option}=x;"
        );
        assert!(
            configured(&file)
                .unwrap_err()
                .to_string()
                .contains(function),
            "{option}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn properties_override_jaas_options() {
    let more =
        "sasl.oauthbearer.client.credentials.client.id=a:b\nsasl.oauthbearer.header.urlencode=TRUE";
    let (security, requests) =
        client_of("200 OK", r#"{"access_token":"t0ken"}"#.to_owned(), more).await;
    log_in(&security).await.unwrap();
    // a%3Ab:pencil%2B
    assert!(requests.lock().unwrap()[0].contains("Basic YSUzQWI6cGVuY2lsJTJC\r\n"));
}

#[tokio::test(start_paused = true)]
async fn failures_are_named_without_secrets() {
    let rows = [
        (
            "401 No",
            r#"{"error":"invalid_client","error_description":"pencil"}"#,
            "/token returned HTTP 401 Unauthorized (invalid_client)",
        ),
        (
            "400 No",
            r#"{"error":"pencil"}"#,
            "/token returned HTTP 400 Bad Request",
        ),
        (
            "200 OK",
            "<html>pencil",
            "/token returned no valid `access_token`",
        ),
        ("200 OK", &" ".repeat(2 << 20), "larger than 1 MiB"),
        (
            "200 OK",
            r#"{"access_token":"pencil"}"#,
            r#"rejected the credentials: invalid OAuth token: {"status":"invalid_token"}"#,
        ),
    ];
    for (status, body, expected) in rows {
        let (security, requests) = client_of(status, body.to_owned(), "").await;
        security.prefetch_token().await;
        let error = log_in(&security).await.unwrap_err();
        assert!(
            error.to_string().ends_with(expected) && !error.to_string().contains("pencil"),
            "{error}"
        );
        assert_eq!(
            (
                error.to_failure().kind.as_str(),
                requests.lock().unwrap().len()
            ),
            ("SaslAuthenticationException", 1)
        );
    }
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!(
        "sasl.oauthbearer.token.endpoint.url=http://{}",
        silent.local_addr().unwrap()
    );
    let error = log_in(&client_of("", String::new(), &url).await.0)
        .await
        .unwrap_err();
    assert!(
        error.to_string().ends_with("did not respond within 4s"),
        "{error}"
    );
}
