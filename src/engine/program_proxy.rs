//! The proxy of a user's program: an application, a Compose service, a helper or a check. What it is denied becomes a warning.

use std::sync::Arc;

use super::workload::{SetupContext, Warnings};
use crate::cluster::existing::{GroupJournal, missing_acl};
use crate::cluster::proxy::ProxyConfig;
use crate::kafka::proxy::ProxyOwner;
use crate::kafka::wire::error::ErrorCode;
use crate::kafka::wire::names::api_name;

#[derive(Debug)]
struct Program {
    /// As warnings name it.
    title: String,
    warnings: Warnings,
    /// `None`: chaos has started the cluster, so only a step revokes an ACL, and nothing has to be restored.
    journal: Option<GroupJournal>,
}

impl ProxyOwner for Program {
    fn denied(&self, what: &str) {
        self.warnings.add(format!("the namespace denied a request of {}: {what}", self.title));
    }

    fn unauthorized(&self, api: i16, code: ErrorCode) {
        if self.journal.is_some() {
            self.warnings.add(format!("a broker returned {} to {} for {}; {}", code.name(), self.title, api_name(api), missing_acl(code)));
        }
    }

    fn will_remove_group_config(&self, group: &str) -> bool {
        self.journal.as_ref().is_none_or(|journal| journal.add(group))
    }
}

/// `group` is the name that link faults refer to.
pub(super) fn config(context: SetupContext<'_>, title: String, group: &str, seed: u64) -> ProxyConfig {
    let mut config = ProxyConfig::of(context.cluster, group, seed);
    // The program gets its own tokens from the endpoint.
    if config.security.uses_token_endpoint() {
        config.security = config.security.without_sasl();
    }
    config.owner = Some(Arc::new(Program { title, warnings: context.warnings.clone(), journal: context.cluster.group_journal() }));
    config
}
