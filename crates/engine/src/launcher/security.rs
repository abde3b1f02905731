//! The TLS and SASL between a program and its proxy: what the proxy offers, and the settings that
//! the program gets.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use chaos_cluster::compose::ServiceAccess;
use chaos_cluster::proxy::ProxyConfig;
use chaos_cluster::proxy::issuer::{CA_FILE, Issuer, PASSWORD_FILE, TRUSTSTORE_FILE};
use chaos_cluster::temporary::{Readers, TemporaryDirectory};
use chaos_cluster::{Access, RunId};
use chaos_kafka::net::security::{Credentials, Secret, ServerTls, TRUSTSTORE_PASSWORD, protocol};
use chaos_kafka::proxy::LoginPolicy;
use chaos_load::content::PlanFiles;
use chaos_model::{AppSecurity, AppSpec};

const PROTOCOL: &str = "KAFKA_SECURITY_PROTOCOL";
const MECHANISM: &str = "KAFKA_SASL_MECHANISM";
const USER: &str = "KAFKA_SASL_USERNAME";
pub(crate) const PASSWORD: &str = "KAFKA_SASL_PASSWORD";

/// Unlike `JAVA_TOOL_OPTIONS`, it overrides the command line, and images rarely set it.
const JAVA_OPTIONS: &str = "_JAVA_OPTIONS";

/// How a program is to connect.
#[derive(Debug, Default)]
pub(crate) struct ProgramAccess {
    variables: Vec<(&'static str, Secret)>,
    /// The directory of a generated CA or a password file.
    directory: Option<TemporaryDirectory>,
    issuer: Option<Arc<Issuer>>,
}

impl ProgramAccess {
    /// For a program that authenticates to the cluster, unless its proxy has the tokens.
    pub(crate) fn of_cluster(access: &Access) -> Self {
        let mut this = Self::default();
        if let Some(Credentials {
            mechanism,
            user,
            password,
        }) = access
            .parts
            .as_ref()
            .and_then(|parts| parts.credentials.as_ref())
        {
            this.set([
                (PROTOCOL, protocol(false, true)),
                (MECHANISM, mechanism.name()),
                (USER, user),
                (PASSWORD, password.expose()),
            ]);
        } else if access.clients.uses_token_endpoint() {
            this.set([
                (PROTOCOL, protocol(false, true)),
                (MECHANISM, "OAUTHBEARER"),
            ]);
        } else if access.clients.uses_oauth() {
            this.set([(PROTOCOL, protocol(false, false))]);
        }
        this
    }

    /// Makes the proxy offer the application's own protocol. `variable` returns a variable that the
    /// application would have without chaos.
    pub(crate) fn of_proxy(
        (spec, security): (&AppSpec, &AppSecurity),
        run: &RunId,
        has_password_file: bool,
        directory: &Path,
        variable: &dyn Fn(&str) -> Option<String>,
        proxy: &mut ProxyConfig,
    ) -> Result<Self, String> {
        let mut this = Self::default();
        this.set([(PROTOCOL, security.protocol())]);
        if security.has_sasl {
            let generated = || Secret::generated().map_err(|error| error.to_string());
            let password =
                variable(PASSWORD).map_or_else(generated, |password| Ok(Secret::new(password)))?;
            let [mechanism, user] = [(MECHANISM, "PLAIN"), (USER, "chaos")]
                .map(|(name, default)| variable(name).unwrap_or(default.to_owned()));
            this.set([
                (MECHANISM, mechanism.as_str()),
                (USER, &user),
                (PASSWORD, password.expose()),
            ]);
            let policy = LoginPolicy::required(password.expose(), security.session);
            proxy.login = Some(Arc::new(if proxy.allows_plaintext {
                policy.optional()
            } else {
                policy
            }));
        }
        proxy.tls = own_certificate(security, directory)?;
        let host_name = spec
            .compose
            .as_ref()
            .map_or("localhost", |compose| &compose.kafka_host);
        let needs_certificate = security.has_tls && proxy.tls.is_none();
        let mut issue = || {
            let readers = if has_password_file {
                Readers::User
            } else {
                Readers::Everyone
            };
            this.directory = (needs_certificate || has_password_file)
                .then(|| TemporaryDirectory::create(Some(run), readers))
                .transpose()?;
            let hosts = vec![proxy.host().to_string(), host_name.to_owned()];
            let password = this.passwords().next().map(Secret::new);
            let issuer = Issuer::new(hosts, this.directory().map(Path::to_owned), password)?;
            if needs_certificate {
                issuer.new_authority()?;
                proxy.tls = Some(issuer.new_certificate()?);
                this.trust(variable);
            }
            if has_password_file {
                issuer.write_password()?;
                this.set([("KAFKA_SASL_PASSWORD_FILE", &this.path_of(PASSWORD_FILE))]);
            }
            Ok(Arc::new(issuer))
        };
        proxy.issuer = Some(issue().map_err(|error: std::io::Error| {
            format!("cannot create the proxy's credentials: {error}")
        })?);
        Ok(Self {
            issuer: proxy.issuer.clone(),
            ..this
        })
    }

    fn path_of(&self, file: &str) -> String {
        self.directory()
            .unwrap_or(Path::new(""))
            .join(file)
            .display()
            .to_string()
    }

    fn set<const N: usize>(&mut self, variables: [(&'static str, &str); N]) {
        self.variables
            .extend(variables.map(|(name, value)| (name, Secret::new(value))));
    }

    /// Names the CA in the variables of chaos, and in those from which Java, Go, OpenSSL and Node
    /// take their defaults.
    fn trust(&mut self, variable: &dyn Fn(&str) -> Option<String>) {
        let [ca, truststore] = [CA_FILE, TRUSTSTORE_FILE].map(|file| self.path_of(file));
        let java = [
            ("", truststore.as_str()),
            ("Type", "JKS"),
            ("Password", TRUSTSTORE_PASSWORD),
        ];
        let java =
            java.map(|(suffix, value)| format!("-Djavax.net.ssl.trustStore{suffix}={value}"));
        self.set([(
            JAVA_OPTIONS,
            &Vec::from_iter(variable(JAVA_OPTIONS).into_iter().chain(java)).join(" "),
        )]);
        self.set([
            ("KAFKA_SSL_CA_LOCATION", &ca),
            ("SSL_CERT_FILE", &ca),
            ("NODE_EXTRA_CA_CERTS", &ca),
        ]);
        self.set([
            ("KAFKA_SSL_TRUSTSTORE_LOCATION", &truststore),
            ("KAFKA_SSL_TRUSTSTORE_PASSWORD", TRUSTSTORE_PASSWORD),
        ]);
    }

    /// For a process that starts now, with the current password.
    pub(crate) fn variables(&self) -> impl Iterator<Item = (&'static str, String)> {
        let password = self.issuer.as_ref().and_then(|issuer| issuer.password());
        self.variables
            .iter()
            .map(move |(name, value)| match &password {
                Some(password) if *name == PASSWORD => (*name, password.expose().to_owned()),
                _ => (*name, value.expose().to_owned()),
            })
    }

    /// The first password, and the secret part of all later ones.
    pub(crate) fn passwords(&self) -> impl Iterator<Item = String> {
        let first = self
            .variables
            .iter()
            .filter(|(name, _)| *name == PASSWORD)
            .map(|(_, value)| value);
        first
            .chain(self.issuer.as_ref().map(|issuer| &issuer.password_stem))
            .map(|secret| secret.expose().to_owned())
    }

    /// The directory that a container needs, at the same path.
    pub(crate) fn directory(&self) -> Option<&Path> {
        self.directory.as_ref().map(TemporaryDirectory::path)
    }

    /// Replaces `{ca}` and `{truststore}`, if there is a generated CA.
    pub(crate) fn substitute(&self, text: String) -> String {
        let Some(directory) = self.directory() else {
            return text;
        };
        let [ca, truststore] =
            [CA_FILE, TRUSTSTORE_FILE].map(|name| directory.join(name).display().to_string());
        text.replace("{ca}", &ca)
            .replace("{truststore}", &truststore)
    }
}

impl ServiceAccess for ProgramAccess {
    /// A service keeps its own protocol and credentials.
    fn environment(
        &self,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Vec<(&'static str, String)> {
        let merged = |(name, value): (&'static str, String)| match (name, variable(name)) {
            (PROTOCOL | MECHANISM | USER | PASSWORD, Some(given)) => (name, given),
            (JAVA_OPTIONS, Some(given)) => (name, format!("{given} {value}")),
            _ => (name, value),
        };
        self.variables().map(merged).collect()
    }

    fn shared_directory(&self) -> Option<&Path> {
        self.directory()
    }

    fn with_paths(&self, text: String) -> String {
        self.substitute(text)
    }
}

/// The user's certificate, if the plan names one.
pub(crate) fn own_certificate(
    security: &AppSecurity,
    directory: &Path,
) -> Result<Option<ServerTls>, String> {
    if security.certificate.is_empty() {
        return Ok(None);
    }
    let files = PlanFiles {
        directory: PathBuf::from(directory),
        ..PlanFiles::default()
    };
    let unusable = |why: &str| {
        format!(
            "{}: {why}; `certificate` needs PEM files with a certificate and its unencrypted key",
            security.certificate.join(", ")
        )
    };
    let texts = security
        .certificate
        .iter()
        .map(|path| files.text(path).map_err(|error| unusable(error.problem())));
    ServerTls::of_pem(&texts.collect::<Result<String, _>>()?)
        .map(Some)
        .map_err(|why| unusable(&why))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use chaos_kafka::net::security::Security;

    #[test]
    fn the_applications_own_login_is_kept_and_both_truststores_can_be_read() {
        let security = AppSecurity {
            has_tls: true,
            has_sasl: true,
            ..AppSecurity::default()
        };
        let variable = |name: &str| {
            [
                (MECHANISM, "SCRAM-SHA-512"),
                (PASSWORD, "pencil"),
                (JAVA_OPTIONS, "-Xmx1g"),
            ]
            .into_iter()
            .find(|(known, _)| *known == name)
            .map(|(_, value)| value.to_owned())
        };
        let mut proxy = ProxyConfig::default();
        let access = ProgramAccess::of_proxy(
            (&AppSpec::default(), &security),
            &RunId::new("run").unwrap(),
            true,
            Path::new(""),
            &variable,
            &mut proxy,
        )
        .unwrap();
        let variables = std::collections::BTreeMap::from_iter(access.variables());
        assert_eq!(
            [PROTOCOL, MECHANISM, USER, PASSWORD].map(|name| &*variables[name]),
            ["SASL_SSL", "SCRAM-SHA-512", "chaos", "pencil"]
        );
        assert!(variables[JAVA_OPTIONS].starts_with("-Xmx1g -Djavax.net.ssl.trustStore=/"));
        assert!(proxy.tls.is_some() && proxy.login.is_some());
        let authorities = ["{ca}", "{truststore}\nssl.truststore.password=changeit"].map(|store| {
            let properties = access.substitute(format!(
                "security.protocol=SSL\nssl.truststore.location={store}"
            ));
            Security::of_client_properties(&properties, &|path| std::fs::read(path))
                .unwrap()
                .stores()
                .unwrap()
                .authorities
                .clone()
        });
        assert_eq!(authorities[0], authorities[1]);
        let directory = access.directory().unwrap().to_owned();
        assert_eq!(
            std::fs::read_to_string(&variables["KAFKA_SASL_PASSWORD_FILE"]).unwrap(),
            "pencil"
        );
        assert_eq!(
            directory
                .parent()
                .unwrap()
                .metadata()
                .unwrap()
                .permissions()
                .mode()
                & 0o777,
            0o700
        );
        drop(access);
        assert!(!directory.exists());
    }
}
