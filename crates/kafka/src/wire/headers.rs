//! Record headers in their wire format.

/// The header count and the headers; empty for none. Reading ends at the first malformed one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Headers<'a>(pub(super) &'a [u8]);

impl<'a> Headers<'a> {
    /// Each name with its value, which may be null.
    #[inline]
    pub fn iter(self) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> {
        let mut rest = self.0;
        let count = varint(&mut rest).unwrap_or(0);
        (0..count).map_while(move |_| Some((nullable(&mut rest)??, nullable(&mut rest)?)))
    }

    #[inline]
    pub fn is_empty(self) -> bool {
        matches!(self.0, [] | [0])
    }

    /// The value of the last header with this name.
    pub fn get(self, name: &str) -> Option<&'a [u8]> {
        self.iter()
            .filter(|(header_name, _)| *header_name == name.as_bytes())
            .last()?
            .1
    }

    /// The wire format, including the count even if it is zero.
    #[inline]
    pub(crate) fn encoded(self) -> &'a [u8] {
        if self.0.is_empty() { &[0] } else { self.0 }
    }
}

#[inline]
fn nullable<'a>(rest: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let Ok(length) = usize::try_from(varint(rest)?) else {
        return Some(None);
    };
    rest.split_off(..length).map(Some)
}

/// A zigzag varint of up to ten bytes.
#[inline(always)]
pub(super) fn varint(rest: &mut &[u8]) -> Option<i64> {
    let (value, after) = match **rest {
        [low @ ..0x80, ref after @ ..] => (i64::from(low), after),
        [low, high @ ..0x80, ref after @ ..] => {
            (i64::from(low & 0x7f) | i64::from(high) << 7, after)
        }
        _ => return long_varint(rest),
    };
    *rest = after;
    Some((value >> 1) ^ -(value & 1))
}

fn long_varint(rest: &mut &[u8]) -> Option<i64> {
    let mut value = 0_u64;
    for shift in (0..70).step_by(7) {
        let byte = rest.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some((value >> 1).cast_signed() ^ -(value & 1).cast_signed());
        }
    }
    None
}

#[derive(Debug, Default)]
pub struct HeaderBuffer(Vec<u8>);

impl HeaderBuffer {
    /// Exactly `count` calls of [`Self::push`] must follow.
    #[inline]
    pub fn begin(&mut self, count: usize) {
        self.0.clear();
        self.put_length(Some(count));
    }

    #[inline]
    pub fn push(&mut self, name: &[u8], value: Option<&[u8]>) {
        for part in [Some(name), value] {
            self.put_length(part.map(<[u8]>::len));
            self.0.extend_from_slice(part.unwrap_or_default());
        }
    }

    pub fn headers(&self) -> Headers<'_> {
        Headers(&self.0)
    }

    #[inline]
    fn put_length(&mut self, length: Option<usize>) {
        let zigzag = length.map_or(1, |length| length << 1);
        chaos_common::varint::encode(zigzag as u64, |byte| self.0.push(byte));
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::RecordBatchDecoder;

    use super::*;
    use crate::wire::batch::BatchBuilder;
    use crate::wire::log::next_unpacked;

    #[test]
    fn headers_and_tombstones_are_read_back_by_both_decoders() {
        let mut buffer = HeaderBuffer::default();
        let long = [7; 300];
        buffer.begin(2);
        buffer.push(b"long", Some(&long));
        buffer.push(b"null", None);
        let mut builder = BatchBuilder::new(1_000, 0);
        assert!(
            builder.try_append(5, Some(b"key"), None, buffer.headers())
                && builder.try_append(6, None, Some(b"plain"), Headers::default())
        );
        let batch = builder.finish(None);
        let theirs = RecordBatchDecoder::decode(&mut batch.clone())
            .unwrap()
            .records;
        let headers = Vec::from_iter(
            theirs[0]
                .headers
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_deref())),
        );
        assert_eq!(
            (headers, &theirs[0].value),
            (vec![("long", Some(&long[..])), ("null", None)], &None)
        );
        let ours = next_unpacked(&mut batch.clone()).unwrap().unwrap();
        let entries = Vec::from_iter(ours.entries().map(Result::unwrap));
        assert_eq!(
            (entries[0].record.value, entries[0].headers),
            (None, buffer.headers())
        );
        assert_eq!(
            [
                entries[0].headers.get("long"),
                entries[1].headers.get("long")
            ],
            [Some(&long[..]), None]
        );
    }

    #[test]
    fn a_count_beyond_the_bytes_yields_only_whole_headers() {
        assert_eq!(
            Vec::from_iter(Headers(&[0xfe, 0xff, 0x7f, 2, b'a', 1, 20, b'b']).iter()),
            [(&b"a"[..], None)]
        );
    }
}
