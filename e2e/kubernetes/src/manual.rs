//! Commands and manifests of the manual, which scenarios take from its pages as they are printed.
//!
//! [`blocks`] names them, and a [`Terminal`] runs them. The pages are read from the current folder, which is the root of
//! the repository.

pub(crate) mod blocks;
mod markdown;
mod terminal;
#[cfg(test)]
mod tests;

use std::fs;
use std::path::Path;

use serde_json::Value;

pub(crate) use self::terminal::Terminal;
use crate::failure::{Failure, expect};

/// The place of a code block in the manual.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Block<'a> {
    page: &'a str,
    /// The nearest heading above the block.
    heading: &'a str,
    /// The number of code blocks between the heading and this one.
    index: usize,
}

impl Block<'_> {
    pub(crate) fn read(self) -> Result<Text, Failure> {
        self.read_below(Path::new("."))
    }

    fn read_below(self, root: &Path) -> Result<Text, Failure> {
        let page = fs::read_to_string(root.join(self.page))?;
        let mut all = markdown::code_blocks(&page).into_iter();
        let found = all.find(|one| (one.heading, one.index) == (self.heading, self.index));
        let missing = || Failure::new(format!("the manual has no {self:?}"));
        Ok(Text(found.ok_or_else(missing)?.text))
    }

    /// A command that the prose of the same page quotes. Fails if the page does not quote it.
    pub(crate) fn quoted(self, command: &str) -> Result<Text, Failure> {
        let page = fs::read_to_string(self.page)?;
        let unwrapped = page.split_whitespace().collect::<Vec<_>>().join(" ");
        expect(unwrapped.contains(&format!("`{command}`")), || {
            format!("{} does not quote `{command}`", self.page)
        })?;
        Ok(Text(command.to_owned()))
    }
}

/// Commands or YAML from a page.
#[derive(Clone, Debug)]
pub(crate) struct Text(String);

impl Text {
    /// Replaces an example, such as a name or an address, as a reader would. Fails if the text lacks it, so that a
    /// changed page cannot send a scenario to the address of an example.
    pub(crate) fn replace(self, example: &str, own: &str) -> Result<Self, Failure> {
        expect(self.0.contains(example), || format!("{example:?} is not in {:?}", self.0))?;
        Ok(Self(self.0.replace(example, own)))
    }

    pub(crate) fn yaml(&self) -> Result<Value, Failure> {
        Ok(serde_saphyr::from_str(&self.0)?)
    }
}
