//! Unsigned varints, as in Kafka's protocol: seven bits per byte, the lowest first.

/// Passes each byte of the value's encoding to `put`.
#[inline]
pub fn encode(mut value: u64, mut put: impl FnMut(u8)) {
    while value >= 0x80 {
        put(value as u8 | 0x80);
        value >>= 7;
    }
    put(value as u8);
}
