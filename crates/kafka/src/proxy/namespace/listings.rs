//! Removes what others own from the responses that list topics or groups.

use bytes::Bytes;
use kafka_protocol::messages::describe_topic_partitions_request::Cursor;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    ApiKey, DescribeTopicPartitionsRequest, ListGroupsRequest, MetadataRequest, TopicName,
};
use kafka_protocol::protocol::{Encodable, Request};

use super::{FOREIGN_ID, Namespace, denial, outside};
use crate::proxy::model::{Body, Call};
use crate::proxy::request::decode;
use crate::wire::frame::{decode_response, encode_response, request_body, with_length};

impl Namespace {
    /// Brokers page through all topics in the order of their names, so the first page begins at the
    /// prefix.
    pub(super) fn with_first_cursor(&self, frame: Bytes, version: i16) -> Result<Bytes, String> {
        const API: ApiKey = ApiKey::DescribeTopicPartitions;
        let mut request: DescribeTopicPartitionsRequest = decode(&frame.slice(4..), API, version)?;
        if !request.topics.is_empty()
            || request
                .cursor
                .as_ref()
                .is_some_and(|cursor| !cursor.topic_name.is_empty())
        {
            return Ok(frame);
        }
        request.cursor =
            Some(Cursor::default().with_topic_name(TopicName(self.spec.prefix.clone().into())));
        let mut content =
            frame[4..frame.len() - request_body(&frame.slice(4..), API, version)?.len()].to_vec();
        request
            .encode(&mut content, version)
            .map_err(|error| error.to_string())?;
        Ok(with_length(&content))
    }

    pub(super) fn without_foreign(
        &self,
        frame: &Bytes,
        api: ApiKey,
        call: &Call,
    ) -> Result<Bytes, String> {
        let is_foreign = |name: Option<&TopicName>| {
            name.is_some_and(|name| !name.is_empty() && !self.spec.is_visible(name.as_bytes()))
        };
        match api {
            ApiKey::Metadata => edit::<MetadataRequest>(frame, call, |response| {
                if !matches!(call.body, Body::Metadata(Some(1..))) {
                    response
                        .topics
                        .retain(|topic| !is_foreign(topic.name.as_ref()));
                }
                // Metadata accepts any ID, because a member of a group can get an ID before the
                // name.
                for topic in response
                    .topics
                    .iter_mut()
                    .filter(|topic| is_foreign(topic.name.as_ref()))
                {
                    self.owner.denied(&outside(api, FOREIGN_ID));
                    *topic = MetadataResponseTopic::default()
                        .with_name(None)
                        .with_topic_id(topic.topic_id)
                        .with_error_code(denial::TOPIC);
                }
            }),
            ApiKey::DescribeTopicPartitions => {
                edit::<DescribeTopicPartitionsRequest>(frame, call, |response| {
                    response
                        .topics
                        .retain(|topic| !is_foreign(topic.name.as_ref()));
                    response
                        .next_cursor
                        .take_if(|cursor| is_foreign(Some(&cursor.topic_name)));
                })
            }
            ApiKey::ListGroups => edit::<ListGroupsRequest>(frame, call, |response| {
                response
                    .groups
                    .retain(|group| group.group_id.starts_with(&self.spec.prefix));
            }),
            _ => Err(format!("the proxy cannot filter a {api:?} response")),
        }
    }
}

fn edit<R: Request>(
    frame: &Bytes,
    call: &Call,
    edit: impl FnOnce(&mut R::Response),
) -> Result<Bytes, String> {
    let mut response =
        decode_response::<R>(frame.slice(4..), call.version).map_err(|error| error.to_string())?;
    edit(&mut response);
    encode_response(call.correlation_id, call.version, &response)
}
