//! Validates a request or response against its layout before it is decoded.
//!
//! The codec crate allocates by declared array counts, so a 30-byte frame that claims two billion
//! partitions would abort the process. Every count and length is therefore checked against the
//! available bytes first, which keeps allocation proportional to the frame size.

use std::ops::Range;

use kafka_protocol::messages::ApiKey;

use crate::wire::layouts::layout_of;
use crate::wire::proxy_layouts::request_layout_of;

/// A decoded element can be a hundred times larger than its bytes. No client names this many topics
/// and partitions in one request.
const REQUEST_ELEMENTS_MAX: usize = 500_000;

/// One field or run of fields.
#[derive(Debug)]
pub(crate) struct Field {
    pub(super) since: i16,
    pub(super) until: i16,
    /// Set for a tagged field.
    pub(super) tag: Option<u32>,
    pub(super) kind: FieldKind,
}

#[derive(Debug)]
pub(crate) enum FieldKind {
    /// This number of bytes.
    Fixed(usize),
    /// A nullable string.
    Text,
    /// A string that names a topic. In a response, it can also name a group or a transactional ID.
    Name,
    /// A string in a request that names a group or the key of a coordinator. Kafka accepts an empty
    /// one.
    Group,
    /// A string in a request. An empty one names nothing.
    TransactionalId,
    /// The ID of a topic that is read or changed.
    TopicId,
    /// A string with a regular expression for topics.
    Pattern,
    /// The type of a configuration resource, and its name.
    Resource,
    /// The same in a request that changes it.
    ChangedResource,
    /// The error code of a topic, a partition or a configuration resource.
    Code,
    /// The string that explains that code.
    Message,
    /// Nullable bytes or records.
    Bytes,
    /// A nullable array.
    Array(&'static Self),
    Struct(&'static [Field]),
    /// A nullable structure, preceded by a presence byte.
    Optional(&'static [Field]),
}

pub(super) const fn since(since: i16, kind: FieldKind) -> Field {
    within(since, i16::MAX, kind)
}

/// A field of these versions.
pub(super) const fn within(since: i16, until: i16, kind: FieldKind) -> Field {
    Field {
        since,
        until,
        tag: None,
        kind,
    }
}

pub(super) const fn tagged(tag: u32, since: i16, kind: FieldKind) -> Field {
    Field {
        since,
        until: i16::MAX,
        tag: Some(tag),
        kind,
    }
}

/// Whether the request and the response have compact lengths and tagged fields (KIP-482).
pub(crate) fn is_flexible(api: ApiKey, version: i16) -> bool {
    api.request_header_version(version) > 1
}

pub(super) fn check(
    frame: &[u8],
    api: ApiKey,
    version: i16,
    header_version: i16,
) -> Result<(), String> {
    Validator::new(frame, version, None).response(api, header_version)
}

/// Validates a request frame and returns the length of its header.
pub(super) fn check_request(frame: &[u8], api: ApiKey, version: i16) -> Result<usize, String> {
    Validator::new(frame, version, None).request(api)
}

/// The location of a field that names a resource, or that has the error for one. Null names are
/// excluded.
#[derive(Clone, Debug)]
pub(crate) struct Span {
    pub(crate) kind: &'static FieldKind,
    /// The whole field, with any resource type and length.
    pub(crate) field: Range<usize>,
    pub(crate) value: Range<usize>,
    /// The innermost structure that has the field.
    pub(crate) parent: Range<usize>,
    pub(crate) is_compact: bool,
}

/// The spans of a request frame without its length prefix, in order.
pub(crate) fn request_spans(frame: &[u8], api: ApiKey, version: i16) -> Result<Vec<Span>, String> {
    let mut validator = Validator::new(frame, version, Some(Vec::new()));
    validator
        .request(api)
        .map(|_| validator.spans.unwrap_or_default())
}

/// The same for a response.
pub(crate) fn response_spans(frame: &[u8], api: ApiKey, version: i16) -> Result<Vec<Span>, String> {
    let mut validator = Validator::new(frame, version, Some(Vec::new()));
    validator
        .response(api, api.response_header_version(version))
        .map(|()| validator.spans.unwrap_or_default())
}

struct Validator<'a> {
    rest: &'a [u8],
    version: i16,
    is_flexible: bool,
    elements_left: usize,
    frame_bytes: usize,
    /// `None` if they are not collected.
    spans: Option<Vec<Span>>,
}

impl<'a> Validator<'a> {
    fn new(frame: &'a [u8], version: i16, spans: Option<Vec<Span>>) -> Self {
        Self {
            rest: frame,
            version,
            is_flexible: false,
            elements_left: usize::MAX,
            frame_bytes: frame.len(),
            spans,
        }
    }

    fn response(&mut self, api: ApiKey, header_version: i16) -> Result<(), String> {
        let layout = layout_of(api).ok_or("this client has no schema for the response")?;
        self.is_flexible = header_version > 0;
        self.fields(const { &[since(0, FieldKind::Fixed(4))] })?;
        self.is_flexible = is_flexible(api, self.version);
        self.fields(layout)
    }

    /// Returns the length of the header.
    fn request(&mut self, api: ApiKey) -> Result<usize, String> {
        let layout = request_layout_of(api).ok_or("the proxy has no schema for the request")?;
        self.elements_left = REQUEST_ELEMENTS_MAX;
        // The client ID is never a compact string.
        self.fields(const { &[since(0, FieldKind::Fixed(8)), since(0, FieldKind::Text)] })?;
        self.is_flexible = is_flexible(api, self.version);
        self.fields(&[])?;
        let header_bytes = self.position();
        self.fields(layout).map(|()| header_bytes)
    }

    /// Not valid inside a tagged field, where no layout has a name.
    fn position(&self) -> usize {
        self.frame_bytes - self.rest.len()
    }

    /// Reads the value of a field that began at `start`.
    fn span(
        &mut self,
        kind: &'static FieldKind,
        start: usize,
        what: &str,
        bytes: usize,
    ) -> Result<(), String> {
        self.skip(what, bytes)?;
        let end = self.position();
        if let Some(spans) = &mut self.spans {
            spans.push(Span {
                kind,
                field: start..end,
                value: end - bytes..end,
                parent: 0..0,
                is_compact: self.is_flexible,
            });
        }
        Ok(())
    }

    fn text_span(&mut self, kind: &'static FieldKind, start: usize) -> Result<(), String> {
        self.text_bytes()?
            .map_or(Ok(()), |bytes| self.span(kind, start, "string", bytes))
    }

    fn fields(&mut self, fields: &'static [Field]) -> Result<(), String> {
        let version = self.version;
        let start = self.position();
        let earlier_spans = self.spans.as_ref().map_or(0, Vec::len);
        let is_present = |field: &&Field| (field.since..=field.until).contains(&version);
        for field in fields
            .iter()
            .filter(is_present)
            .filter(|field| field.tag.is_none())
        {
            self.value(&field.kind)?;
        }
        if self.is_flexible {
            self.tagged_fields(fields)?;
        }
        let end = self.position();
        if let Some(spans) = &mut self.spans {
            for span in spans[earlier_spans..]
                .iter_mut()
                .filter(|span| span.parent.is_empty())
            {
                span.parent = start..end;
            }
        }
        Ok(())
    }

    fn tagged_fields(&mut self, fields: &'static [Field]) -> Result<(), String> {
        let count = self.varint()?;
        self.count_elements(count as usize)?;
        for _ in 0..count {
            let tag = self.varint()?;
            let bytes = self.varint()? as usize;
            let known = fields.iter().find(|field| {
                field.tag == Some(tag) && (field.since..=field.until).contains(&self.version)
            });
            let (value, after) = self
                .rest
                .split_at_checked(bytes)
                .ok_or_else(|| self.truncated("tagged field", bytes))?;
            if let Some(field) = known {
                self.rest = value;
                self.value(&field.kind)?;
                if !self.rest.is_empty() {
                    return Err(format!(
                        "tagged field {tag} declares {bytes} bytes, {} more than its value uses",
                        self.rest.len()
                    ));
                }
            }
            self.rest = after;
        }
        Ok(())
    }

    fn value(&mut self, kind: &'static FieldKind) -> Result<(), String> {
        let start = self.position();
        match kind {
            FieldKind::Fixed(bytes) => self.skip("field", *bytes),
            FieldKind::Text => self
                .text_bytes()?
                .map_or(Ok(()), |bytes| self.skip("string", bytes)),
            FieldKind::Name
            | FieldKind::Group
            | FieldKind::TransactionalId
            | FieldKind::Pattern
            | FieldKind::Message => self.text_span(kind, start),
            FieldKind::Resource | FieldKind::ChangedResource => self
                .skip("field", 1)
                .and_then(|()| self.text_span(kind, start)),
            FieldKind::TopicId => self.span(kind, start, "field", 16),
            FieldKind::Code => self.span(kind, start, "field", 2),
            // Bytes have the same length prefix as an array.
            FieldKind::Bytes => self.array(&FieldKind::Fixed(1)),
            FieldKind::Array(element) => self.array(element),
            FieldKind::Struct(fields) => self.fields(fields),
            FieldKind::Optional(fields) => match self.take()? {
                [1] => self.fields(fields),
                [0xff] => Ok(()),
                [byte] => Err(format!(
                    "invalid marker byte {byte}, expected 1 (present) or 255 (null)"
                )),
            },
        }
    }

    fn array(&mut self, element: &'static FieldKind) -> Result<(), String> {
        let Some(count) = self.count()? else {
            return Ok(());
        };
        if let FieldKind::Fixed(bytes) = element {
            return self.skip("array", count.saturating_mul(*bytes));
        }
        if count > self.rest.len() {
            return Err(format!(
                "an array declares {count} elements, but only {} bytes remain",
                self.rest.len()
            ));
        }
        self.count_elements(count)?;
        for _ in 0..count {
            self.value(element)?;
        }
        Ok(())
    }

    fn count_elements(&mut self, elements: usize) -> Result<(), String> {
        let too_many = || format!("the request has more than {REQUEST_ELEMENTS_MAX} elements");
        self.elements_left = self
            .elements_left
            .checked_sub(elements)
            .ok_or_else(too_many)?;
        Ok(())
    }

    /// The length of a string, or `None` for null.
    fn text_bytes(&mut self) -> Result<Option<usize>, String> {
        if self.is_flexible {
            return Ok((self.varint()? as usize).checked_sub(1));
        }
        match i16::from_be_bytes(self.take()?) {
            -1 => Ok(None),
            length => usize::try_from(length)
                .map(Some)
                .map_err(|_| format!("a string of length {length}")),
        }
    }

    /// The length of an array, or `None` for null.
    fn count(&mut self) -> Result<Option<usize>, String> {
        if self.is_flexible {
            return Ok((self.varint()? as usize).checked_sub(1));
        }
        match i32::from_be_bytes(self.take()?) {
            -1 => Ok(None),
            count => usize::try_from(count)
                .map(Some)
                .map_err(|_| format!("an array of length {count}")),
        }
    }

    fn varint(&mut self) -> Result<u32, String> {
        varint(|| self.take())?.ok_or_else(|| "a number of more than 32 bits".to_owned())
    }

    fn take<const BYTES: usize>(&mut self) -> Result<[u8; BYTES], String> {
        let (taken, rest) = self
            .rest
            .split_first_chunk()
            .ok_or_else(|| self.truncated("number", BYTES))?;
        self.rest = rest;
        Ok(*taken)
    }

    fn skip(&mut self, what: &str, bytes: usize) -> Result<(), String> {
        self.rest = self
            .rest
            .get(bytes..)
            .ok_or_else(|| self.truncated(what, bytes))?;
        Ok(())
    }

    fn truncated(&self, what: &str, bytes: usize) -> String {
        format!(
            "a {what} declares {bytes} bytes, but only {} remain",
            self.rest.len()
        )
    }
}

/// Reads an unsigned varint byte by byte. Returns `None` if it exceeds 32 bits.
pub(crate) fn varint<E>(mut next: impl FnMut() -> Result<[u8; 1], E>) -> Result<Option<u32>, E> {
    let mut value = 0_u32;
    for shift in [0, 7, 14, 21, 28] {
        let [byte] = next()?;
        let part = u32::from(byte & 0x7f);
        if part << shift >> shift != part {
            break;
        }
        value |= part << shift;
        if byte & 0x80 == 0 {
            return Ok(Some(value));
        }
    }
    Ok(None)
}
