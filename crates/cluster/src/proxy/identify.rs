//! Identifies a connection's group from the client ID in its first request header. Nothing else of
//! the protocol is parsed.
//!
//! Bytes are buffered until the ID is complete. That delays nothing: real clients send it in their
//! first write, and a broker cannot act on an incomplete header.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};

/// Size of the fields before the client ID: length, API key, API version and correlation ID.
const BEFORE_ID: usize = 12;
/// A longer client ID cannot belong to one of our clients, so it is not waited for.
const ID_BYTES_MAX: usize = 512;
/// Client ID suffix of a probe that checks a link on behalf of a group.
pub(super) const PROBE_SUFFIX: &str = "look";

#[derive(Debug, Default)]
pub(super) struct ClientIdentifier {
    first: BytesMut,
    is_finished: bool,
}

impl ClientIdentifier {
    pub(super) fn is_finished(&self) -> bool {
        self.is_finished
    }

    /// Adds bytes from the client. Each of the `consumers` uses its name as its client ID and is a
    /// group by itself. Once the ID is complete, returns the buffered bytes, and the group if the
    /// ID names one.
    pub(super) fn push(
        &mut self,
        bytes: &[u8],
        consumers: &BTreeSet<String>,
    ) -> Option<(Bytes, Option<String>)> {
        self.first.extend_from_slice(bytes);
        let group = client_id(&self.first)?
            .and_then(|id| {
                if consumers.contains(id) {
                    Some(id)
                } else {
                    group_of(id)
                }
            })
            .map(str::to_owned);
        Some((self.finish(), group))
    }

    /// Ends identification and returns the buffered bytes.
    pub(super) fn finish(&mut self) -> Bytes {
        self.is_finished = true;
        std::mem::take(&mut self.first).freeze()
    }
}

/// The client ID in a request's first bytes. `None`: more bytes are needed. `Some(None)`: there is
/// no usable ID.
fn client_id(bytes: &[u8]) -> Option<Option<&str>> {
    let length = bytes.get(BEFORE_ID..BEFORE_ID + 2)?;
    let Ok(length) = usize::try_from(i16::from_be_bytes([length[0], length[1]])) else {
        return Some(None);
    };
    if length > ID_BYTES_MAX {
        return Some(None);
    }
    let id = bytes.get(BEFORE_ID + 2..BEFORE_ID + 2 + length)?;
    Some(std::str::from_utf8(id).ok())
}

/// The group of a client id: clients are called `GROUP-0`, `GROUP-1` and so on.
fn group_of(client_id: &str) -> Option<&str> {
    let (group, member) = client_id.rsplit_once('-')?;
    let is_member = !member.is_empty()
        && (member == PROBE_SUFFIX || member.bytes().all(|byte| byte.is_ascii_digit()));
    is_member.then_some(group)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The start of an ApiVersions v3 request with this client ID.
    fn request(id: Option<&str>) -> Vec<u8> {
        let length = id
            .map_or(-1, |id| i16::try_from(id.len()).unwrap())
            .to_be_bytes();
        [
            &[0, 0, 0, 40, 0, 18, 0, 3, 0, 0, 0, 1][..],
            &length,
            id.unwrap_or_default().as_bytes(),
            b"and the rest",
        ]
        .concat()
    }

    fn identify(bytes: &[u8]) -> Option<(Bytes, Option<String>)> {
        ClientIdentifier::default().push(bytes, &BTreeSet::new())
    }

    #[test]
    fn a_client_belongs_to_the_group_that_its_id_begins_with() {
        let rows = [
            (Some("steady-0"), Some("steady")),
            (Some("steady-2-17"), Some("steady-2")),
            (Some("steady-look"), Some("steady")),
            (Some("chaos-probe"), None),
            (Some("rdkafka"), None),
            (Some("steady-"), None),
            (Some(""), None),
            (None, None),
        ];
        for (id, group) in rows {
            assert_eq!(
                identify(&request(id)),
                Some((request(id).into(), group.map(str::to_owned))),
                "{id:?}"
            );
        }
    }

    #[test]
    fn a_client_is_identified_at_the_same_byte_for_any_split() {
        let bytes = request(Some("steady-0"));
        let needed = BEFORE_ID + 2 + "steady-0".len();
        for cut in 0..bytes.len() {
            let mut identifier = ClientIdentifier::default();
            let first = identifier.push(&bytes[..cut], &BTreeSet::new());
            if cut < needed {
                assert_eq!(first, None, "cut at {cut}");
                assert_eq!(
                    identifier.push(&bytes[cut..], &BTreeSet::new()),
                    Some((bytes.clone().into(), Some("steady".to_owned())))
                );
            } else {
                assert_eq!(
                    first,
                    Some((bytes[..cut].to_vec().into(), Some("steady".to_owned())))
                );
            }
            assert!(identifier.is_finished());
        }
    }

    #[test]
    fn an_unknown_request_is_forwarded_without_a_group() {
        let mut tls = vec![0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3, 9, 0x7f, 0xff];
        assert_eq!(identify(&tls), Some((tls.clone().into(), None)));
        tls[12..].copy_from_slice(&[0, 2]);
        tls.extend_from_slice(&[0xff, 0xfe]);
        assert_eq!(identify(&tls), Some((tls.clone().into(), None)), "no text");
        let mut identifier = ClientIdentifier::default();
        assert_eq!(identifier.push(b"short", &BTreeSet::new()), None);
        assert_eq!(identifier.finish(), Bytes::from_static(b"short"));
    }
}
