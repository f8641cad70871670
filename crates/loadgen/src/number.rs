//! Conversions of numbers.

/// Converts a count.
#[expect(clippy::cast_precision_loss, reason = "counts here stay far below 2^53")]
pub fn float(count: u64) -> f64 {
    count as f64
}

/// Drops the fraction; negative numbers become 0.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates, which is what is wanted"
)]
pub fn whole(number: f64) -> u64 {
    number as u64
}

/// Converts a length in memory.
pub fn float_len(length: usize) -> f64 {
    float(length as u64)
}
