//! ACLs of the fake brokers, which store them but enforce nothing.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
    DescribeAclsRequest, DescribeAclsResponse,
};

use super::FakeState;

pub(super) fn create(request: CreateAclsRequest, state: &mut FakeState) -> CreateAclsResponse {
    state.acls.extend(request.creations);
    CreateAclsResponse::default()
}

pub(super) fn delete(request: &DeleteAclsRequest, state: &mut FakeState) -> DeleteAclsResponse {
    let filter = &request.filters[0];
    let wanted = (
        filter.resource_name_filter.as_ref(),
        filter.operation,
        filter.permission_type,
    );
    state
        .acls
        .retain(|acl| (Some(&acl.resource_name), acl.operation, acl.permission_type) != wanted);
    DeleteAclsResponse::default()
}

pub(super) fn describe(request: &DescribeAclsRequest, state: &FakeState) -> DescribeAclsResponse {
    let describe = |acl: &AclCreation| {
        let entry = AclDescription::default()
            .with_principal(acl.principal.clone())
            .with_host(acl.host.clone());
        DescribeAclsResource::default()
            .with_resource_name(acl.resource_name.clone())
            .with_pattern_type(acl.resource_pattern_type)
            .with_acls(vec![
                entry
                    .with_operation(acl.operation)
                    .with_permission_type(acl.permission_type),
            ])
    };
    let matching = state
        .acls
        .iter()
        .filter(|acl| request.resource_name_filter.as_ref() == Some(&acl.resource_name));
    DescribeAclsResponse::default().with_resources(matching.map(describe).collect())
}
