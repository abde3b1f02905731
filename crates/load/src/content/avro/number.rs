//! Converts the text of a JSON number without changing its value. `None` means that the type cannot
//! hold it.

/// The most digits of a decimal.
pub(super) const DIGITS_MAX: usize = 1_000;

/// A double stands for any fraction near it, but not for another whole number.
pub(super) fn double(text: &str) -> Option<f64> {
    let value = text.parse::<f64>().ok().filter(|value| value.is_finite())?;
    let has_underflown =
        value == 0.0 && Decimal::parse(text).is_none_or(|exact| !exact.digits.is_empty());
    let is_whole = !text.contains(['.', 'e', 'E']);
    (!has_underflown && (!is_whole || format!("{value:.0}") == text || value.to_string() == text))
        .then_some(value)
}

/// The float must give the number back when it is printed with as many digits.
pub(super) fn float(text: &str) -> Option<f32> {
    let wide = double(text)?;
    let value = text.parse::<f32>().ok()?;
    let digits = format!("{wide:e}")
        .bytes()
        .take_while(|byte| *byte != b'e')
        .filter(u8::is_ascii_digit)
        .count();
    (format!("{:.*e}", digits - 1, f64::from(value)).parse() == Ok(wide)).then_some(value)
}

/// `digits` divided by ten to the power of `scale`.
#[derive(Debug)]
pub(super) struct Decimal {
    is_negative: bool,
    /// Without leading zeros, so zero has none.
    digits: String,
    pub(super) scale: i64,
}

impl Decimal {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let unsigned = mantissa.strip_prefix(['-', '+']).unwrap_or(mantissa);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let is_valid = !whole.is_empty()
            && whole
                .bytes()
                .chain(fraction.bytes())
                .all(|byte| byte.is_ascii_digit());
        let digits = [whole, fraction]
            .concat()
            .trim_start_matches('0')
            .to_owned();
        let scale = i64::try_from(fraction.len()).ok()? - i64::from(exponent.parse::<i32>().ok()?);
        (is_valid && digits.len() <= DIGITS_MAX).then_some(Self {
            is_negative: mantissa.starts_with('-'),
            digits,
            scale,
        })
    }

    /// The same value with another scale.
    pub(super) fn rescaled(self, scale: usize, precision: usize) -> Option<Self> {
        let scale = i64::try_from(scale).ok()?;
        if self.digits.is_empty() {
            return Some(Self { scale, ..self });
        }
        let length = usize::try_from(
            scale
                .checked_sub(self.scale)?
                .checked_add(self.digits.len() as i64)?,
        )
        .ok()?;
        let significant = self.digits.trim_end_matches('0');
        let fits = (significant.len()..=precision.min(DIGITS_MAX)).contains(&length);
        fits.then(|| Self {
            digits: format!("{significant:0<length$}"),
            scale,
            is_negative: self.is_negative,
        })
    }

    /// The unscaled value in two's complement, big-endian. Without a `size`, it has as few bytes as
    /// possible.
    pub(super) fn bytes(&self, size: Option<usize>) -> Option<Vec<u8>> {
        // Little-endian until the end, with room for the sign.
        let mut bytes = vec![0_u8; self.digits.len() / 2 + 2];
        for digit in self.digits.bytes() {
            let mut carry = u16::from(digit - b'0');
            for byte in &mut bytes {
                carry += u16::from(*byte) * 10;
                *byte = carry as u8;
                carry >>= 8;
            }
        }
        let is_negative = self.is_negative && !self.digits.is_empty();
        if is_negative {
            let mut has_carry = true;
            for byte in &mut bytes {
                (*byte, has_carry) = (!*byte).overflowing_add(u8::from(has_carry));
            }
        }
        let sign = if is_negative { 0xff } else { 0 };
        while matches!(bytes[..], [.., next, last] if last == sign && (next >= 0x80) == is_negative)
        {
            bytes.pop();
        }
        let size = Some(size.unwrap_or(bytes.len())).filter(|size| *size >= bytes.len())?;
        bytes.resize(size, sign);
        bytes.reverse();
        Some(bytes)
    }
}
