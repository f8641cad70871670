//! A stored null that the type refuses removes the member of the defaults beneath it.

use serde::de::DeserializeOwned;

use super::{DecodeError, Document};

type Path = Vec<String>;

impl Document {
    /// Converts the result of merging `stored` into `defaults`.
    pub(crate) fn convert_over<T: DeserializeOwned>(
        &self,
        defaults: &Self,
        stored: &Self,
    ) -> Result<T, DecodeError> {
        let attempt = |removed: &[Path]| self.without(removed).convert_merged::<T>(Some(stored));
        let (mut nulls, mut removed) = (stored.nulls_over(defaults, &[]), Vec::<Path>::new());
        let mut value = loop {
            let error = match attempt(&removed) {
                Ok(value) => break value,
                Err(error) => error,
            };
            let count = removed.len();
            removed.extend(nulls.extract_if(.., |path| path.starts_with(error.path())));
            if removed.len() == count {
                return Err(error);
            }
        };
        // Where serde buffers, an error names only the object around a null. The type may accept others in that object.
        for index in (0..removed.len()).rev() {
            let path = removed.remove(index);
            match attempt(&removed) {
                Ok(fuller) => value = fuller,
                Err(_) => removed.push(path),
            }
        }
        Ok(value)
    }

    fn nulls_over(&self, defaults: &Self, path: &[String]) -> Vec<Path> {
        let mut nulls = Vec::new();
        for (name, default) in defaults.members().into_iter().flatten() {
            let path = [path, std::slice::from_ref(name)].concat();
            match self.members().and_then(|members| members.get(name)) {
                Some(Self::Null) => nulls.push(path),
                Some(member) => nulls.extend(member.nulls_over(default, &path)),
                None => {}
            }
        }
        nulls
    }

    fn without(&self, paths: &[Path]) -> Self {
        let mut rest = self.clone();
        for (name, parent) in paths.iter().filter_map(|path| path.split_last()) {
            if let Some(Self::Object(members)) = rest.part(parent) {
                members.remove(name);
            }
        }
        rest
    }
}
