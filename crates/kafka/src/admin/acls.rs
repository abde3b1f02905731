//! ACLs on one topic or group, for any host.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use super::describe::text;
use super::{Admin, AdminError, AttemptError};
use chaos_common::ids::HostPort;

/// Kafka's code for any operation or permission in a filter.
const ANY: i8 = 1;
/// Pattern types. In a filter, `MATCH` also selects wildcards and prefixes.
const MATCH: i8 = 2;
const LITERAL: i8 = 3;
const ANY_HOST: &str = "*";

/// The discriminants of this and the next two enums are Kafka's codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclResource {
    Topic = 2,
    Group = 3,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclOperation {
    All = 2,
    Read = 3,
    Write = 4,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclPermission {
    Deny = 2,
    Allow = 3,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acl {
    pub resource: AclResource,
    pub name: String,
    pub principal: String,
    pub operation: AclOperation,
    pub permission: AclPermission,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AclState {
    pub exists: bool,
    /// Whether any ACL applies to the resource.
    pub is_restricted: bool,
}

impl Admin {
    /// Creates ACLs in order. One that exists is left as it is.
    pub async fn create_acls(&self, acls: &[Acl]) -> Result<(), AdminError> {
        let creation = |acl: &Acl| {
            AclCreation::default()
                .with_resource_type(acl.resource as i8)
                .with_resource_name(text(&acl.name))
                .with_resource_pattern_type(LITERAL)
                .with_principal(text(&acl.principal))
                .with_host(text(ANY_HOST))
                .with_operation(acl.operation as i8)
                .with_permission_type(acl.permission as i8)
        };
        self.send_any(
            &CreateAclsRequest::default().with_creations(acls.iter().map(creation).collect()),
            |response| {
                response.results.iter().try_for_each(|result| {
                    AttemptError::check(
                        "CreateAcls",
                        result.error_code,
                        result.error_message.as_ref(),
                    )
                })
            },
        )
        .await
    }

    pub async fn delete_acl(&self, acl: &Acl) -> Result<(), AdminError> {
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(acl.resource as i8)
            .with_resource_name_filter(Some(text(&acl.name)))
            .with_pattern_type_filter(LITERAL)
            .with_principal_filter(Some(text(&acl.principal)))
            .with_host_filter(Some(text(ANY_HOST)))
            .with_operation(acl.operation as i8)
            .with_permission_type(acl.permission as i8);
        self.send_any(
            &DeleteAclsRequest::default().with_filters(vec![filter]),
            |response| {
                response.filter_results.iter().try_for_each(|result| {
                    AttemptError::check(
                        "DeleteAcls",
                        result.error_code,
                        result.error_message.as_ref(),
                    )?;
                    result.matching_acls.iter().try_for_each(|acl| {
                        AttemptError::check(
                            "DeleteAcls",
                            acl.error_code,
                            acl.error_message.as_ref(),
                        )
                    })
                })
            },
        )
        .await
    }

    /// Queries one broker, without retries.
    pub async fn acl_state(&self, broker: &HostPort, acl: &Acl) -> Result<AclState, AdminError> {
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(acl.resource as i8)
            .with_resource_name_filter(Some(text(&acl.name)))
            .with_pattern_type_filter(MATCH)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let response = self.send(broker, &request).await?;
        AttemptError::check(
            "DescribeAcls",
            response.error_code,
            response.error_message.as_ref(),
        )
        .map_err(AttemptError::into_error)?;
        let resource_acls = response.resources.iter().filter(|found| {
            found.pattern_type == LITERAL && found.resource_name.as_str() == acl.name
        });
        let wanted = (
            acl.principal.as_str(),
            ANY_HOST,
            acl.operation as i8,
            acl.permission as i8,
        );
        let mut entries = resource_acls.flat_map(|found| &found.acls);
        let exists = entries.any(|found| {
            (
                found.principal.as_str(),
                found.host.as_str(),
                found.operation,
                found.permission_type,
            ) == wanted
        });
        Ok(AclState {
            exists,
            is_restricted: !response.resources.is_empty(),
        })
    }
}
