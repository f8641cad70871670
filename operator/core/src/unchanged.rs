//! The law of all kinds: an unchanged situation causes no write.
//!
//! Errors of nodes, S3, webhooks and the API server differ with each attempt. Each new status triggers the next attempt, so
//! one lasting error would otherwise be written without end. A status therefore keeps the text of the first attempt.

use serde::Serialize;
use serde_json::{Value, json};
use uuid::Uuid;

/// The fields of statuses that can quote an error.
const TEXTS: [&str; 6] = ["message", "problem", "error", "waitsFor", "cause", "notAtomic"];
/// The ends of the words that precede the id of a request, in lower case.
const BEFORE_ID: [&str; 5] = ["request", "requestid", "hostid", "-id", "_id"];
const TIME_UNITS: [&str; 8] = ["ms", "s", "second", "seconds", "min", "minutes", "h", "hours"];

/// Whether two statuses differ at most in the [details of an attempt](is_same_text).
pub fn is_same_status<S: Serialize>(before: &S, after: &S) -> bool {
    is_same("", &json!(before), &json!(after))
}

fn is_same(field: &str, before: &Value, after: &Value) -> bool {
    match (before, after) {
        (Value::Object(before), Value::Object(after)) => {
            let has = |(name, was): (&String, _)| {
                after.get(name).is_some_and(|now| is_same(name, was, now))
            };
            before.len() == after.len() && before.iter().all(has)
        }
        (Value::Array(before), Value::Array(after)) => {
            before.len() == after.len()
                && before.iter().zip(after).all(|(was, now)| is_same(field, was, now))
        }
        (Value::String(before), Value::String(after)) if TEXTS.contains(&field) => {
            is_same_text(before, after)
        }
        _ => before == after,
    }
}

/// Whether two texts differ at most in ids of requests, times, durations and the source ports of connections. Other numbers
/// count, such as that of a line or a pod.
pub fn is_same_text(before: &str, after: &str) -> bool {
    before == after || lasting_words(before) == lasting_words(after)
}

fn lasting_words(text: &str) -> Vec<&str> {
    let words = text.split(|c: char| c.is_whitespace() || r#"()[]{}<>"'`,;=&\"#.contains(c));
    let words = words.map(|word| word.trim_matches(['.', ':'])).filter(|word| !word.is_empty());
    let words: Vec<&str> = ["", ""].into_iter().chain(words).chain([""]).collect();
    let is_lasting = |around: &&[&str]| {
        let [second_last, last, word, next] = **around else { return true };
        let last = if last.eq_ignore_ascii_case("id") { second_last } else { last };
        let is_source_port = word.contains(':') && word.ends_with('-');
        !(is_id(last, word) || is_time(word) || is_duration(word, next) || is_source_port)
    };
    words.windows(4).filter(is_lasting).map(|around| around[2]).collect()
}

fn is_id(before: &str, word: &str) -> bool {
    let before = before.to_ascii_lowercase();
    let is_no_word = word.len() >= 16 || word.contains(|c: char| c.is_ascii_digit());
    Uuid::try_parse(word).is_ok() || is_no_word && BEFORE_ID.iter().any(|end| before.ends_with(end))
}

fn is_time(word: &str) -> bool {
    let shape: String = word.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
    ["0000-00-00", "00:00:00", "00000000T000000"].iter().any(|start| shape.starts_with(start))
}

fn is_duration(word: &str, next: &str) -> bool {
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let is_joined =
        word.ends_with('s') && word.chars().all(|c| is_numeric(c) || "hmsµn".contains(c));
    word.starts_with(is_numeric)
        && (is_joined || word.chars().all(is_numeric) && TIME_UNITS.contains(&next))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_details_of_an_attempt_are_ignored() {
        let (one, other) = (Uuid::from_u128(1).to_string(), Uuid::from_u128(2).to_string());
        for (text, before, after, expected) in [
            ("403 Quota exceeded: a (request #)", "0f3a9c1e", "77b0d2aa", true),
            ("<RequestId>#</RequestId>", "4442587FB7D0A2F9", "ABCDEFABCDEFABCD", true),
            ("denied, request id: #.", "a1", "b2", true),
            ("denied the request with the uid #", &one, &other, true),
            ("expired at #", "2027-01-05T09:00:01Z", "2027-01-05T09:00:02.5Z", true),
            ("at 2027-01-05 #: no", "09:00:01", "09:00:02", true),
            ("failed after #", "980ms", "1m2.5s", true),
            ("its clock is # s ahead", "7.1", "7.2", true),
            ("read tcp 10.0.0.1:#->10.0.0.2:443: reset", "40001", "40002", true),
            ("cart.yaml: line #", "1", "5", false),
            ("pod # is not ready", "0", "1", false),
            ("node at 10.0.0.#:8081 does not answer", "1", "2", false),
            ("requested: cpu=#", "500m", "600m", false),
            ("the request #", "failed", "expired", false),
            ("template #", "0123456789abcdef", "fedcba9876543210", false),
            ("the last backup is kvs-ab-#Z", "20270105T090001000", "20270105T090002000", false),
        ] {
            let [before, after] = [before, after].map(|part| text.replace('#', part));
            assert_eq!(is_same_text(&before, &after), expected, "{before}");
        }
    }

    #[test]
    fn only_texts_may_differ() {
        let status = |field: &str, second: u8| json!({ "members": [{ field: format!("2027-01-05T09:00:0{second}Z") }] });
        assert!(is_same_status(&status("problem", 1), &status("problem", 2)));
        assert!(!is_same_status(&status("since", 1), &status("since", 2)));
        for other in [status("error", 1), json!({ "members": [] }), json!({ "members": [{}] })] {
            assert!(!is_same_status(&status("problem", 1), &other));
            assert!(!is_same_status(&other, &status("problem", 1)));
        }
    }
}
