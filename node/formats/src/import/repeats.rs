//! Folds messages that differ only in their entry. A wrong file can have the same error in each of its lines.

use crate::diagnostic::Diagnostic;

/// The most causes whose messages are shown.
const MAX_CAUSES: usize = 20;
/// The most entries that are named for a cause, after the first one.
const MAX_PLACES: usize = 5;

/// The messages so far.
#[derive(Debug, Default)]
pub struct Repeats {
    causes: Vec<Cause>,
    /// The number of messages with further causes.
    others: u64,
}

#[derive(Debug)]
struct Cause {
    /// The cause without its key and its numbers, which the refusals of a node can have.
    words: String,
    first: String,
    /// The first places after that.
    places: Vec<String>,
    repeats: usize,
}

impl Repeats {
    /// Returns whether the diagnostic is the first of its cause, and so is to be shown.
    pub fn admits(&mut self, Diagnostic { place, cause, .. }: &Diagnostic) -> bool {
        let [file, line, key] = place.parts();
        let (name, place) = (place.key.as_deref(), file.or(key).or(line).unwrap_or_default());
        let is_general = |word: &&str| {
            Some(word.trim_matches(['"', '`', ':', ',', ';'])) != name
                && !word.contains(|c: char| c.is_ascii_digit())
        };
        let words: String = cause.split(' ').filter(is_general).collect();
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_shown_once_whatever_its_lines_and_keys_are() {
        let mut repeats = Repeats::default();
        let syntax = |line| Diagnostic::new("expected value").at_line(line);
        assert!(repeats.admits(&syntax(1)));
        for (line, key) in (1..).zip('a'..='h') {
            let denial = Diagnostic::new(format!("403: you may not write {key}"));
            assert_eq!(repeats.admits(&denial.at_line(line).of_key(key.to_string())), key == 'a');
        }
        assert!(repeats.admits(&Diagnostic::new("its value is not base64").at_line(9).of_key("i")));
        assert!(!repeats.admits(&syntax(10)));
        let summary = [
            "the message about line 1 applies to 1 more: line 10",
            "the message about key a applies to 7 more: key b, key c, key d, key e, key f, …",
        ];
        assert_eq!(repeats.summary(), summary);
    }

    #[test]
    fn diagnostics_are_folded_whatever_their_places_and_values_are() {
        let mut repeats = Repeats::default();
        let tag = |line, value| Diagnostic::new("a tag").at_line(line).with_value(value);
        assert!(repeats.admits(&tag(1, "!a")) && !repeats.admits(&tag(2, "!b")));
        assert_eq!(repeats.summary(), ["the message about line 1 applies to 1 more: line 2"]);
    }

    #[test]
    fn only_the_first_causes_are_shown() {
        let mut repeats = Repeats::default();
        let shown =
            ('a'..='z').filter(|field| repeats.admits(&format!("unknown field {field}").into()));
        assert_eq!(shown.count(), MAX_CAUSES);
        assert_eq!(repeats.summary(), ["6 more had other messages"]);
    }
}
