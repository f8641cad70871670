//! Recognizes the values that a rollback has taken out of a key, also among later edits of the same document.
//!
//! A document is reduced to facts: the value of each field, and that the field exists. The [`Mark`]s of a rollback are the
//! facts in which the bad document differs from the good one, and one that returns is enough. Nobody knows which part of a
//! change was the bad one, and lifting a hold costs less than repeating an outage.
//!
//! The elements of a list and the lines of a text have no position, since unrelated edits move them. They are counted instead,
//! and the order of two values counts only if the bad document has reversed it.
//!
//! Marks have only salted hashes, also of the names of fields. They need no history, and reveal nothing that was erased.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::json;

/// What is nested deeper counts as one value. Each level is parsed again, so this also bounds the time.
const MAX_DEPTH: usize = 32;

/// The content of a key.
#[derive(Clone, Copy, Debug)]
pub enum Document<'a> {
    Json(&'a [u8]),
    Other(&'a [u8]),
}

/// A way in which a bad document differs from the good one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mark {
    /// The bad document has this fact more often than the good one. The number is the count in the good document.
    More(Digest, u32),
    /// The bad document has this fact less often than the good one. The number is the count in the good document.
    Fewer(Digest, u32),
    /// The bad document has these two values of a list in this order, and the good one has them in reverse order.
    Before(Digest, Digest),
}

/// A salted hash. Stored marks depend on how it is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Digest(u64);

/// The facts of a document, or none for an absent key.
#[derive(Debug, Default)]
pub struct Facts(BTreeMap<Digest, Fact>);

#[derive(Clone, Copy, Debug)]
struct Fact {
    count: u32,
    /// How many different facts precede it in the document.
    rank: usize,
    role: Role,
}

#[derive(Clone, Copy, Debug)]
enum Role {
    /// A place outside of lists exists. Only the key itself has no object around it.
    Exists { object: Option<Digest> },
    /// A place has an object with members.
    Object,
    /// A place has a value without parts.
    Leaf { place: Digest, list: Option<Digest> },
    /// A place has a list or a text of several lines.
    List,
    /// A place has exactly this list, which also covers its order.
    Sequence,
}

/// Where a value is in its document.
#[derive(Clone, Copy)]
struct Place {
    path: Digest,
    /// The fact of the outermost list around it.
    list: Option<Digest>,
    depth: usize,
}

impl Digest {
    fn with(self, tag: u8, bytes: &[u8]) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.0.to_be_bytes()).update(&[tag]).update(bytes);
        let mut digest = [0; 8];
        hasher.finalize_xof().fill(&mut digest);
        Self(u64::from_be_bytes(digest))
    }

    fn and(self, other: Self) -> Self {
        self.with(b'+', &other.0.to_be_bytes())
    }
}

impl Facts {
    /// Only facts with the same salt can be compared.
    pub fn of(document: Option<Document<'_>>, salt: u64) -> Self {
        let (mut facts, root) =
            (Self::default(), Place { path: Digest(salt), list: None, depth: 0 });
        let Some(document @ (Document::Json(bytes) | Document::Other(bytes))) = document else {
            return facts;
        };
        facts.add(root.path.with(b'e', &[]), Role::Exists { object: None });
        match (document, str::from_utf8(bytes)) {
            (Document::Json(_), Ok(text)) => facts.add_json(root, text.trim_ascii()),
            (Document::Other(_), Ok(text)) => facts.add_text(root, text),
            (_, Err(_)) => facts.add_leaf(root, b'b', bytes),
        };
        facts
    }

    pub fn has(&self, mark: Mark) -> bool {
        match mark {
            Mark::More(fact, good) => self.count(fact) > good,
            Mark::Fewer(fact, good) => self.count(fact) < good,
            Mark::Before(first, second) => {
                self.0.get(&first).zip(self.0.get(&second)).is_some_and(|(a, b)| a.rank < b.rank)
            }
        }
    }

    /// What tells this document from the good one. There is nothing if only their formatting differs.
    pub fn marks(&self, good: &Self) -> BTreeSet<Mark> {
        let (mut marks, mut replaced) = (BTreeSet::new(), BTreeSet::new());
        for (digest, fact) in self.0.iter().filter(|(it, fact)| fact.count > good.count(**it)) {
            if let Role::Leaf { place, .. } = fact.role {
                replaced.insert(place);
            }
            if matches!(fact.role, Role::Leaf { .. } | Role::Sequence) {
                marks.insert(Mark::More(*digest, good.count(*digest)));
            }
        }
        // What was replaced by another value has its mark already, and a fix need not bring the old value back.
        let is_removed = |role| match role {
            Role::Exists { object } => object.is_none_or(|object| self.count(object) > 0),
            Role::Leaf { place, list: Some(list) } => {
                self.count(list) > 0 && !replaced.contains(&place)
            }
            Role::Leaf { list: None, .. } | Role::Object | Role::List | Role::Sequence => false,
        };
        let lost = good.0.iter().filter(|(it, fact)| self.count(**it) < fact.count);
        let removed = lost.filter(|(_, fact)| is_removed(fact.role));
        marks.extend(removed.map(|(digest, fact)| Mark::Fewer(*digest, fact.count)));
        marks.extend(self.inversions(good));
        marks
    }

    /// Neighbours in a list that the good document has in the other order. Only values that occur once can be followed.
    fn inversions(&self, good: &Self) -> Vec<Mark> {
        let shared = self.0.iter().filter_map(|(digest, fact)| {
            let Role::Leaf { place, list: Some(_) } = fact.role else { return None };
            let old = good.0.get(digest).filter(|old| old.count == 1 && fact.count == 1)?;
            Some(((place, fact.rank), (*digest, place, old.rank)))
        });
        let ordered: Vec<_> = shared.collect::<BTreeMap<_, _>>().into_values().collect();
        let pairs = ordered.iter().zip(ordered.iter().skip(1));
        let reversed = pairs.filter(|((_, place, rank), (_, next_place, next_rank))| {
            place == next_place && rank > next_rank
        });
        reversed.map(|((first, ..), (second, ..))| Mark::Before(*first, *second)).collect()
    }

    fn count(&self, fact: Digest) -> u32 {
        self.0.get(&fact).map_or(0, |fact| fact.count)
    }

    fn add(&mut self, fact: Digest, role: Role) -> Digest {
        let rank = self.0.len();
        self.0.entry(fact).or_insert(Fact { count: 0, rank, role }).count += 1;
        fact
    }

    /// Returns a digest of the whole value, as the following methods do.
    fn add_json(&mut self, place: Place, text: &str) -> Digest {
        let whole = match text.bytes().next() {
            _ if place.depth == MAX_DEPTH => None,
            Some(b'{') => json::members(text).ok().map(|members| self.add_object(place, members)),
            Some(b'[') => serde_json::from_str::<Vec<&RawValue>>(text).ok().map(|items| {
                self.add_list(place, items, |facts, place, item| facts.add_json(place, item.get()))
            }),
            Some(b'"') => {
                serde_json::from_str::<String>(text).ok().map(|text| self.add_text(place, &text))
            }
            // A formatter may write `0.50` as `0.5`. The digits count too, since `1` and `1.0` differ for some types.
            _ => text.parse::<f64>().ok().map(|number| {
                self.add_leaf(place, b'n', &number.to_be_bytes());
                self.add_leaf(place, b'j', text.as_bytes())
            }),
        };
        whole.unwrap_or_else(|| self.add_leaf(place, b'j', json::compact(text).as_bytes()))
    }

    fn add_object(&mut self, place: Place, members: Vec<(String, &RawValue)>) -> Digest {
        let object = self.add(place.path.with(b'o', &[]), Role::Object);
        if members.is_empty() {
            return self.add_leaf(place, b'j', b"{}");
        }
        let members: BTreeMap<_, _> = members.into_iter().collect();
        members.into_iter().fold(object, |whole, (name, value)| {
            let path = place.path.with(b'.', name.as_bytes());
            if place.list.is_none() {
                self.add(path.with(b'e', &[]), Role::Exists { object: Some(object) });
            }
            whole.and(self.add_json(Place { path, depth: place.depth + 1, ..place }, value.get()))
        })
    }

    /// A file that was not parsed, or an entry of a `ConfigMap`, has its settings in lines.
    fn add_text(&mut self, place: Place, text: &str) -> Digest {
        if !text.contains('\n') {
            return self.add_leaf(place, b't', text.as_bytes());
        }
        let lines = text.lines().map(str::trim_end).filter(|line| !line.is_empty());
        self.add_list(place, lines, |facts, place, line| {
            facts.add_leaf(place, b't', line.as_bytes())
        })
    }

    fn add_list<T>(
        &mut self,
        place: Place,
        items: impl IntoIterator<Item = T>,
        add_item: impl Fn(&mut Self, Place, T) -> Digest,
    ) -> Digest {
        let list = self.add(place.path.with(b'l', &[]), Role::List);
        let (path, depth) = (place.path.with(b'[', &[]), place.depth + 1);
        let within = Place { path, list: place.list.or(Some(list)), depth };
        let whole = items.into_iter().fold(list, |whole, it| whole.and(add_item(self, within, it)));
        self.add(whole.with(b's', &[]), Role::Sequence)
    }

    fn add_leaf(&mut self, place: Place, tag: u8, value: &[u8]) -> Digest {
        self.add(place.path.with(tag, value), Role::Leaf { place: place.path, list: place.list })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    /// An empty text stands for an absent key.
    fn facts(json: &str) -> Facts {
        Facts::of((!json.is_empty()).then_some(Document::Json(json.as_bytes())), 7)
    }

    fn has_any(facts: &Facts, marks: &BTreeSet<Mark>) -> bool {
        marks.iter().any(|mark| facts.has(*mark))
    }

    #[track_caller]
    fn check([good, bad]: [&str; 2], still_bad: &[&str], fixed: &[&str]) {
        let marks = facts(bad).marks(&facts(good));
        for later in still_bad.iter().chain([&bad]) {
            assert!(has_any(&facts(later), &marks), "{later} passes");
        }
        for later in fixed.iter().chain([&good]) {
            assert!(!has_any(&facts(later), &marks), "{later} is refused");
        }
    }

    #[test]
    fn a_changed_field_is_bad_until_it_has_another_value() {
        check(
            [r#"{"a":{"limit":20},"b":1}"#, r#"{"a":{"limit":0},"b":1}"#],
            &[r#"{"b": 2, "a": {"new": 1, "limit": 0}}"#],
            &[r#"{"a":{"limit":30},"b":0}"#, r#"{"b":1}"#, r#"{"limit":0}"#, ""],
        );
        check(["1", "0.50"], &["0.5"], &["0.6"]);
        check(["1", "1.0"], &[], &["2"]);
        check(["1", r#""\u0061""#], &[r#""a""#], &["2", r#""b""#]);
        check([r#"{"db":{"host":1}}"#, r#"{"db":"x"}"#], &[], &[r#"{"db":{"url":1}}"#]);
    }

    #[test]
    fn what_was_created_is_bad_while_it_has_one_of_its_values() {
        check(["", r#"{"a":1,"b":2}"#], &[r#"{"a":1,"c":3}"#], &[r#"{"a":5}"#]);
        check([r#"{"a":1}"#, r#"{"a":1,"b":{}}"#], &[r#"{"a":2,"b":{}}"#], &[r#"{"b":{"c":1}}"#]);
    }

    #[test]
    fn what_was_deleted_is_missing_until_it_has_any_value() {
        check([r#"{"a":1}"#, ""], &[], &["2", "{}"]);
        check(
            [r#"{"a":1,"db":{"host":1}}"#, r#"{"a":1}"#],
            &[r#"{"a":2}"#, ""],
            &[r#"{"db":{"url":2}}"#],
        );
    }

    #[test]
    fn an_element_is_recognized_at_any_position() {
        check(["[1,2]", "[1,9]"], &["[0,1,9]"], &["[1,3]"]);
        check(["[1,2]", "[1]"], &["[0,1]"], &["[2,3]"]);
        check(["[1,2]", "[2,1]"], &["[0,2,1]", "[2,3,1]"], &["[1,2,3]", "[2]"]);
        check(
            [r#"[{"n":"a","t":1},{"n":"b","t":2}]"#, r#"[{"n":"b","t":2},{"n":"a","t":1}]"#],
            &[r#"[{"n":"b","t":3},{"n":"a","t":1}]"#, r#"[{"n":"b","t":2},{"n":"a","t":3}]"#],
            &[r#"[{"n":"a","t":3},{"n":"b","t":2}]"#],
        );
        check(
            [r#"[{"n":"a","t":0},{"n":"b","t":5}]"#, r#"[{"n":"a","t":0},{"n":"b","t":0}]"#],
            &[r#"[{"n":"c","t":1},{"n":"a","t":0},{"n":"B","t":0}]"#],
            &[r#"[{"n":"a","t":0},{"n":"b","t":6}]"#],
        );
    }

    #[test]
    fn a_text_is_judged_by_line() {
        check([r#""a\nb\n""#, r#""b\na\n""#], &[r#""c\nb\na\n""#], &[r#""c\na\nb\n""#]);
        check([r#""a=1\nb=2\n""#, r#""a=0\nb=2\n""#], &[r#""c=3\na=0\n""#], &[r#""a=5\nb=2\n""#]);
        let text = |bytes| Facts::of(Some(Document::Other(bytes)), 7);
        let marks = text(b"a: 0\nb: 1\n").marks(&text(b"a: 1\nb: 1\n"));
        assert!(has_any(&text(b"a: 0\r\nb: 2\r\n"), &marks) && !has_any(&text(b"a: 2\n"), &marks));
        assert_eq!(text(b"\xff1").marks(&text(b"\xff2")).len(), 1);
    }

    /// Holds outlast upgrades, and nodes of different releases judge them.
    #[test]
    fn the_stored_form_of_marks_stays() {
        let marks = facts(r#"{"a":[1,"x\ny"],"b":{}}"#).marks(&facts(r#"{"a":[1],"c":1}"#));
        let stored = serde_json::json!([
            {"more": [1_379_382_239_553_638_316_u64, 0]},
            {"more": [6_061_616_851_557_477_953_u64, 0]},
            {"more": [6_900_161_151_415_927_477_u64, 0]},
            {"more": [7_629_213_203_998_249_310_u64, 0]},
            {"more": [14_412_752_626_736_072_700_u64, 0]},
            {"fewer": [8_371_944_546_152_312_257_u64, 1]},
        ]);
        assert_eq!(serde_json::json!(marks), stored);
    }

    fn json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![(0..3).prop_map(Value::from), "[ab]".prop_map(Value::from)];
        leaf.prop_recursive(4, 16, 3, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..3).prop_map(Value::Array),
                prop::collection::btree_map("[ab]", inner, 0..3).prop_map(Value::from_iter),
            ]
        })
    }

    proptest! {
        #[test]
        fn marks_tell_any_two_documents_apart_whatever_their_formatting(good in json(), bad in json()) {
            let marks = facts(&bad.to_string()).marks(&facts(&good.to_string()));
            prop_assert_eq!(marks.is_empty(), good == bad);
            let [good, bad] = [good, bad].map(|json| facts(&format!("{json:#}")));
            prop_assert!(marks.iter().all(|mark| bad.has(*mark) && !good.has(*mark)));
        }
    }
}
