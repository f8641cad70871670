//! Numbers as text.

use std::time::Duration;

use kvs_load::number::float;

/// The same as [`grouped`], for a whole number.
pub fn count(number: u64) -> String {
    grouped(float(number))
}

/// `1234567` as `1,234,567`.
pub fn grouped(number: f64) -> String {
    if number < 0.0 {
        return format!("-{}", grouped(-number));
    }
    let digits = format!("{number:.0}");
    let mut text = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats microseconds with a suitable unit: `32.5 µs`, `850 µs`, `1.25 ms`, `2.10 s`.
pub fn latency(microseconds: f64) -> String {
    if microseconds < 100.0 {
        format!("{microseconds:.1} µs")
    } else if microseconds < 1_000.0 {
        format!("{microseconds:.0} µs")
    } else if microseconds < 1_000_000.0 {
        format!("{:.2} ms", microseconds / 1_000.0)
    } else {
        format!("{:.2} s", microseconds / 1_000_000.0)
    }
}

/// A time that was chosen and not measured: `30 s`.
pub fn seconds(time: Duration) -> String {
    format!("{} s", time.as_secs_f64())
}

/// Formats bytes in MiB or GiB.
pub fn bytes(bytes: f64) -> String {
    let mebibytes = bytes / f64::from(1 << 20);
    if mebibytes < 1024.0 {
        format!("{mebibytes:.0} MiB")
    } else {
        format!("{:.2} GiB", mebibytes / 1024.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped_by_thousands() {
        assert_eq!(
            ["0", "999", "1,000", "1,234,567"],
            [0.0, 999.0, 1000.0, 1_234_567.0].map(grouped).each_ref().map(String::as_str)
        );
    }

    #[test]
    fn latencies_choose_their_unit() {
        assert_eq!(latency(32.46), "32.5 µs");
        assert_eq!(latency(850.0), "850 µs");
        assert_eq!(latency(1_250.0), "1.25 ms");
        assert_eq!(latency(2_100_000.0), "2.10 s");
    }

    #[test]
    fn sizes_choose_their_unit() {
        assert_eq!(bytes(f64::from(512 << 20)), "512 MiB");
        assert_eq!(bytes(f64::from(1 << 30)), "1.00 GiB");
    }
}
