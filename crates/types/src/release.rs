//! The releases that this one works with.

/// The oldest release whose nodes and edges this one supports.
pub const OLDEST: &str = "0.5";

/// Whether a version, such as `0.4.2`, is of a release before [`OLDEST`].
pub fn is_too_old(version: &str) -> bool {
    is_before(version, OLDEST)
}

/// Compares the first two numbers of two versions. A version without them is before no other.
pub fn is_before(version: &str, other: &str) -> bool {
    let numbers = |version: &str| -> Option<(u32, u32)> {
        let mut parts = version.split('.');
        Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
    };
    numbers(version).zip(numbers(other)).is_some_and(|(one, other)| one < other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_version_that_is_known_to_be_earlier_is_too_old() {
        assert_eq!(["0.1.0", "0.2", "0.4.9"].map(is_too_old), [true; 3]);
        assert_eq!(["0.5.0", "0.10.0-rc", "1.0.0", "", "x"].map(is_too_old), [false; 5]);
    }
}
