//! The folders of node/tests/released, and the rule that the changelog names whatever the last release loses.

use std::fs;
use std::path::{Path, PathBuf};

const PROJECT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The folders of all releases, sorted by version.
pub fn all() -> Vec<PathBuf> {
    let entries = fs::read_dir(folder("")).expect("the project has the folder");
    let paths = entries.map(|entry| entry.expect("the folder is readable").path());
    let mut releases: Vec<_> = paths.filter(|path| !version(path).is_empty()).collect();
    releases.sort_by_key(|path| (version(path), path.clone()));
    releases
}

/// The folder of the last release.
pub fn last() -> PathBuf {
    all().pop().expect("there is a release")
}

/// The folder of the release with this name, such as `0.2.0-5841705`.
pub fn folder(name: &str) -> PathBuf {
    Path::new(PROJECT).join("node/tests/released").join(name)
}

/// The numbers with which the name of a folder begins.
fn version(path: &Path) -> Vec<u32> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.split(['.', '-']).take(3).map_while(|number| number.parse().ok()).collect()
}

/// A difference from the last release that breaks its callers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Break {
    pub difference: String,
    /// What a user would search for, such as a command and its option.
    pub names: Vec<String>,
}

impl Break {
    /// Whether one entry in the section of this version has all the names, each in backticks of its own.
    pub fn is_announced(&self, changelog: &str, version: &str) -> bool {
        let is_of_version = |section: &&str| section.split_whitespace().next() == Some(version);
        let section = changelog.split("\n## ").find(is_of_version).unwrap_or_default();
        let has_names = |entry: &String| {
            let code: Vec<&str> = entry.split('`').skip(1).step_by(2).collect();
            self.names.iter().all(|name| code.contains(&name.as_str()))
        };
        !self.names.is_empty() && entries(section).iter().any(has_names)
    }
}

/// The list items, table rows and paragraphs of some Markdown, each as one line.
fn entries(markdown: &str) -> Vec<String> {
    let mut entries: Vec<String> = Vec::new();
    for line in markdown.lines().map(str::trim) {
        let begins_entry = line.is_empty() || line.starts_with("- ") || line.starts_with('|');
        match entries.last_mut() {
            Some(entry) if !begins_entry => entry.extend([" ", line]),
            _ => entries.push(line.to_owned()),
        }
    }
    entries
}

/// Panics unless CHANGELOG.md announces each break in the section of the present version.
pub fn assert_announced(breaks: impl IntoIterator<Item = Break>) {
    let changelog = fs::read_to_string(Path::new(PROJECT).join("CHANGELOG.md"));
    let (changelog, version) =
        (changelog.expect("there is a changelog"), env!("CARGO_PKG_VERSION"));
    let silent = breaks.into_iter().filter(|found| !found.is_announced(&changelog, version));
    let line = |found: Break| format!("`{}`: {}", found.names.join("` and `"), found.difference);
    let lines: Vec<String> = silent.map(line).collect();
    assert!(
        lines.is_empty(),
        "callers of the last release miss the following. Restore it, or give the upgrade step in the section {version} of \
         CHANGELOG.md, in an entry with these names in backticks:\n{}",
        lines.join("\n")
    );
}
