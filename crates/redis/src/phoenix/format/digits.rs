//! Converts numbers of any size between decimal digits and terms.

use wingbeat_token::hooks::etf::Term;

use super::{BridgeError, MAX_DIGITS};

/// The number of decimal digits that `parse` and `format` handle in one step.
const STEP_DIGITS: usize = 16;
const STEP: u64 = 10_u64.pow(STEP_DIGITS as u32);

/// The integer with these ASCII digits.
pub(super) fn parse(negative: bool, digits: &[u8]) -> Result<Term, BridgeError> {
    if digits.len() > MAX_DIGITS {
        return Err(BridgeError::Number);
    }
    let mut magnitude = Vec::<u8>::new();
    for digits in digits.rchunks(STEP_DIGITS).rev() {
        let mut carry = digits.iter().fold(0, |value, digit| value * 10 + u64::from(digit - b'0'));
        for byte in &mut magnitude {
            carry += u64::from(*byte) * STEP;
            *byte = carry as u8;
            carry >>= 8;
        }
        while carry > 0 {
            magnitude.push(carry as u8);
            carry >>= 8;
        }
    }
    Ok(Term::integer(negative, &magnitude))
}

/// The digits of a little-endian magnitude.
pub(super) fn format(magnitude: &[u8]) -> Result<String, BridgeError> {
    // Each byte gives more than two decimal digits, so a longer magnitude has too many digits.
    if magnitude.len() > MAX_DIGITS / 2 {
        return Err(BridgeError::Number);
    }
    let mut steps = vec![0];
    for byte in magnitude.iter().rev() {
        let mut carry = u64::from(*byte);
        for step in &mut steps {
            carry += *step << 8;
            *step = carry % STEP;
            carry /= STEP;
        }
        if carry > 0 {
            steps.push(carry);
        }
    }
    let mut digits = steps.pop().unwrap_or_default().to_string();
    digits.extend(steps.iter().rev().map(|step| format!("{step:0STEP_DIGITS$}")));
    if digits.len() > MAX_DIGITS { Err(BridgeError::Number) } else { Ok(digits) }
}

/// Formats a float as Erlang does: with the fewest digits that identify it. The text has an exponent if that makes it
/// shorter, and always from 2^53 on.
pub(super) fn float(value: f64) -> String {
    let scientific = format!("{value:e}");
    let scientific = if scientific.contains('.') { scientific } else { scientific.replace('e', ".0e") };
    let plain = if value.fract() == 0.0 { format!("{value}.0") } else { value.to_string() };
    if scientific.len() < plain.len() || value.abs() >= (1_u64 << 53) as f64 { scientific } else { plain }
}
