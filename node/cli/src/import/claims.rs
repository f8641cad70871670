//! Refuses a key that another file of a folder has given already.
//!
//! The keys of a file are kept only if a later file could give them too, so a folder of large exports needs no memory here.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use kvs_formats::diagnostic::Diagnostic;
use kvs_formats::import::KeyWrite;
use kvs_system::text::escaped;

use super::files::{SourceFile, Step};

/// Takes for each file the key that its values are at or below, unless it is left out. Returns for each whether that
/// overlaps with a later one.
pub(super) fn contested(roots: impl DoubleEndedIterator<Item = Option<String>>) -> Vec<bool> {
    let (mut later, mut contested) = (BTreeSet::<String>::new(), Vec::new());
    for root in roots.rev() {
        let Some(root) = root else {
            contested.push(false);
            continue;
        };
        let root = if root.is_empty() { root } else { root + "/" };
        let above = root.match_indices('/').filter_map(|(at, _)| root.get(..=at));
        let has_below = later.range(root.clone()..).next().is_some_and(|it| it.starts_with(&root));
        contested.push(has_below || above.chain([""]).any(|above| later.contains(above)));
        later.insert(root);
    }
    contested.reverse();
    contested
}

/// The first file that gave each key.
#[derive(Default)]
pub(super) struct Claims(HashMap<String, Arc<SourceFile>>);

impl Claims {
    pub(super) fn check(&mut self, file: &Arc<SourceFile>, is_contested: bool, step: Step) -> Step {
        let Step::Entry(KeyWrite { line, record, .. }) = &step else { return step };
        if let Some(first) = self.0.get(&record.key).filter(|first| *first != file) {
            let cause = format!("{} gives the same key", escaped(&first.path));
            return Step::Invalid(Diagnostic::new(cause).at_line(*line).of_key(&record.key));
        }
        if is_contested {
            self.0.insert(record.key.clone(), Arc::clone(file));
        }
        step
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_kept_only_if_a_later_file_could_give_them() {
        for (roots, expected) in [
            (["a", "ab", "a-b"], [false, false, false]),
            (["a", "b", "a"], [true, false, false]),
            (["a", "a-b", "a/b"], [true, false, false]),
            (["a/b", "a/c", "a"], [true, true, false]),
            (["a", "", "b"], [true, true, false]),
        ] {
            let keys = roots.into_iter().map(|root| Some(root.to_owned()));
            assert_eq!(contested(keys), expected, "{roots:?}");
        }
    }
}
