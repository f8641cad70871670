//! Folds messages that differ only in their entry. A wrong file can have the same error in each of its lines.

/// The most causes whose messages are shown.
const MAX_CAUSES: usize = 20;
/// The most entries that are named for a cause, after the first one.
const MAX_PLACES: usize = 5;

/// The messages so far. Most begin with their place: `file a.csv: line 3: key a/b: …`.
#[derive(Debug, Default)]
pub struct Repeats {
    causes: Vec<Cause>,
    /// The number of messages with further causes.
    others: u64,
}

#[derive(Debug)]
struct Cause {
    /// The message without its place, its key and its numbers.
    words: String,
    first: String,
    /// The first places after that.
    places: Vec<String>,
    repeats: usize,
}

impl Repeats {
    /// Returns whether the message is the first of its cause, and so is to be shown.
    pub fn add(&mut self, message: &str) -> bool {
        let (file, rest) = split_off(message, "file ");
        let (line, rest) = split_off(rest, "line ");
        let (key, reason) = split_off(rest, "key ");
        let name = key.strip_prefix("key ");
        let is_general = |word: &&str| {
            Some(word.trim_matches(['"', '`', ':', ',', ';'])) != name
                && !word.contains(|c: char| c.is_ascii_digit())
        };
        let words: String = reason.split(' ').filter(is_general).collect();
        let place = [file, key, line].into_iter().find(|place| !place.is_empty());
        let place = place.unwrap_or_default().to_owned();
        if let Some(cause) = self.causes.iter_mut().find(|cause| cause.words == words) {
            cause.repeats += 1;
            cause.places.extend((cause.repeats <= MAX_PLACES).then_some(place));
            return false;
        }
        let has_room = self.causes.len() < MAX_CAUSES;
        if has_room {
            self.causes.push(Cause { words, first: place, places: Vec::new(), repeats: 0 });
        } else {
            self.others += 1;
        }
        has_room
    }

    /// One line with the number of messages that were not shown, if there are any.
    pub fn count_line(&self) -> Option<String> {
        let repeats = self.causes.iter().map(|cause| cause.repeats).sum::<usize>();
        let count = self.others.saturating_add(u64::try_from(repeats).unwrap_or(u64::MAX));
        (count > 0).then(|| format!("and {count} more in that file"))
    }

    /// Lines about the messages that were not shown.
    pub fn summary(&self) -> Vec<String> {
        let line = |Cause { first, places, repeats, .. }: &Cause| {
            if first.is_empty() {
                return format!("a message above applies to {repeats} more");
            }
            let more = if *repeats > places.len() { ", …" } else { "" };
            format!(
                "the message about {first} applies to {repeats} more: {}{more}",
                places.join(", ")
            )
        };
        let others = (self.others > 0).then(|| format!("{} more had other messages", self.others));
        self.causes.iter().filter(|cause| cause.repeats > 0).map(line).chain(others).collect()
    }
}

/// Splits off a part such as `line 3`, which is empty if the message does not begin with it.
fn split_off<'a>(message: &'a str, start: &str) -> (&'a str, &'a str) {
    message.split_once(": ").filter(|_| message.starts_with(start)).unwrap_or(("", message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_shown_once_whatever_its_lines_and_keys_are() {
        let mut repeats = Repeats::default();
        assert!(repeats.add("line 1, column 7: expected value"));
        for (line, key) in ('a'..='h').enumerate() {
            let message = format!("line {line}: key {key}: 403: you may not write {key}");
            assert_eq!(repeats.add(&message), key == 'a');
        }
        assert!(repeats.add("line 9: key i: its value is not base64"));
        assert!(!repeats.add("line 10, column 2: expected value"));
        let summary = [
            "the message about line 1, column 7 applies to 1 more: line 10, column 2",
            "the message about key a applies to 7 more: key b, key c, key d, key e, key f, …",
        ];
        assert_eq!(repeats.summary(), summary);
    }

    #[test]
    fn only_the_first_causes_are_shown() {
        let mut repeats = Repeats::default();
        let shown = ('a'..='z').filter(|field| repeats.add(&format!("unknown field {field}")));
        assert_eq!(shown.count(), MAX_CAUSES);
        assert_eq!(repeats.summary(), ["6 more had other messages"]);
    }
}
