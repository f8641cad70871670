//! Reads a whole folder, or a single file, for a command that makes a prefix equal to it.
//!
//! The rules and options are those of `kvs import`, but strict: a file that is skipped would become a delete, so each one
//! is either read, named in a note, or an error.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kvs_client::Value;
use kvs_formats::diagnostic::Diagnostic;
use kvs_formats::import::{Effect, Expiry, KeyWrite, Record, Repeats, Selection};
use kvs_system::text::{TextReader, escaped};

pub use super::files::SourceFile;
use super::files::{self, Step, in_file, until_interrupted};
pub use super::layer::{Layer, Naming, Patterns};
use super::reading::Reading;
pub use super::reading::{Limits, ReadOptions};
pub use super::sops::Secrets;
use super::walk::{EMPTY_FOLDER, MOUNTED_DATA, is_machinery};
use crate::fault::Fault;

#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// A folder, or a single file, which is parsed as `kvs import FILE` does.
    pub path: &'a Path,
    /// The key that all keys are at or below. It counts toward the length of keys.
    pub prefix: &'a str,
    pub options: &'a ReadOptions,
    pub limits: Limits,
    /// Files and folders that are no values, such as a manifest and its schemas. They need not exist.
    pub excluded: &'a [PathBuf],
    pub layer: &'a Layer,
}

#[derive(Debug, Default)]
pub(crate) struct Loaded {
    /// By their keys below the prefix, without a leading slash. The empty key is the prefix itself.
    pub(crate) values: BTreeMap<String, FileValue>,
    /// What was left out or may surprise. Always show these.
    pub(crate) notes: Vec<Diagnostic>,
    /// The secrets that were not decrypted.
    pub(crate) skipped: Vec<Arc<SourceFile>>,
    /// The paths below the folder of the files and folders that are hidden, or look like leftovers.
    pub(crate) left_out: Vec<String>,
}

#[derive(Clone, Debug)]
pub struct FileValue {
    /// JSON may have white space around it, which a read omits: compare with [`crate::difference::is_same`].
    pub value: Value,
    pub file: Arc<SourceFile>,
    /// Where its entry begins, counted from 1. It is 0 for a whole file, and for the parts of a document.
    pub line: u64,
}

/// The parts of a file that these names select. It is `None` for a secret that is not decrypted.
pub(crate) fn select(
    request: Request<'_>,
    names: &[String],
    earlier: &[String],
) -> Result<Option<Selection>, Fault> {
    let (path, reading) = (request.path, request.reading()?);
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let in_file = |diagnostic: Diagnostic| diagnostic.in_file(path.to_string_lossy());
    let selection = files::select(path.parent().unwrap_or(path), &name, reading, names, earlier);
    Ok(selection.map_err(in_file)?.map(|Selection { parts, notices }| Selection {
        parts,
        notices: notices.into_iter().map(in_file).collect(),
    }))
}

/// Reads all values. The fault has a line for each invalid file, with its name and line number but no value.
///
/// A folder without values is no error here, since one of several layers may be empty.
pub(crate) fn load(request: Request<'_>) -> Result<Loaded, Fault> {
    let Request { path, limits, excluded, layer, .. } = request;
    let reading = request.reading()?;
    let name = path.display().to_string();
    let prefix = reading.keys.key_above();
    let mut collector = Collector::new(prefix, limits);
    let unreadable = |error| Fault::new(format!("cannot read {name}: {}", Diagnostic::from(error)));
    let folder = if layer.is_member {
        path.parent().map(|folder| (folder, path.file_name()))
    } else {
        path.is_dir().then_some((path, None))
    };
    if let Some((folder, only)) = folder {
        let excluded: Vec<_> =
            excluded.iter().filter_map(|path| path.canonicalize().ok()).collect();
        let mounted = || fs::read_link(folder.join(MOUNTED_DATA)).ok();
        let before = mounted();
        let steps = files::of_folder(folder, only, reading, &excluded);
        for (file, step) in steps.map_err(unreadable)? {
            collector.add(&file, step)?;
        }
        if mounted() != before {
            return Err(Fault::new(format!("{name} changed while it was read; try again")));
        }
    } else {
        let text = File::open(path).and_then(TextReader::new);
        let mut text = text.map_err(unreadable)?;
        let format =
            reading.format.map_or_else(|| files::recognise(&name, &mut text, &reading), Ok)?;
        let file = Arc::new(SourceFile::new(name.clone(), Some((format, "")), &reading));
        for step in until_interrupted(files::parse("", format, text, &reading)) {
            collector.add(&file, step)?;
        }
    }
    collector.finish(layer.advice)
}

impl Request<'_> {
    fn reading(&self) -> Result<Reading, Fault> {
        let plain = Reading::new(self.options.clone(), self.prefix.to_owned(), Some(self.limits))?;
        Ok(Reading { layer: self.layer.clone(), ..plain })
    }
}

struct Collector {
    prefix: String,
    limits: Limits,
    files: Loaded,
    bytes: usize,
    errors: Vec<Diagnostic>,
    needs_advice: bool,
    /// Folds the errors that repeat within one file. Each invalid file is named.
    repeats: (String, Repeats),
}

impl Collector {
    fn new(prefix: String, limits: Limits) -> Self {
        let (files, errors, repeats) = Default::default();
        Self { prefix, limits, files, bytes: 0, errors, needs_advice: false, repeats }
    }

    /// Fails at once if a limit is exceeded.
    fn add(&mut self, source: &Arc<SourceFile>, step: Step) -> Result<(), Fault> {
        let file = &source.path;
        let step = match step {
            Step::Entry(KeyWrite { line, record, .. }) => {
                let key = record.key.clone();
                let Err(reason) = self.insert(source, line, record) else {
                    return self.check_limits(file);
                };
                Step::Invalid(Diagnostic::new(reason).at_line(line).of_key(key))
            }
            Step::LeftOut { kind: files::SKIPPED_SECRET, .. } => {
                self.files.skipped.push(Arc::clone(source));
                return Ok(());
            }
            Step::LeftOut { name, kind } if file.ends_with(&name) => {
                let is_quiet = is_bookkeeping(&name);
                self.files.left_out.extend((kind != EMPTY_FOLDER).then_some(name));
                if is_quiet {
                    return Ok(());
                }
                Step::Note(format!("left out ({kind})").into())
            }
            Step::LeftOut { name, kind } => {
                Step::Note(format!("left out {} ({kind})", escaped(&name)).into())
            }
            other => other,
        };
        match in_file(file, step) {
            Step::Note(message) => self.files.notes.push(message),
            Step::Invalid(message) => {
                self.needs_advice |= source.secret.is_none();
                self.refuse(file, message);
            }
            Step::Entry(_) | Step::LeftOut { .. } => {}
        }
        Ok(())
    }

    fn insert(
        &mut self,
        file: &Arc<SourceFile>,
        line: u64,
        record: Record,
    ) -> Result<(), &'static str> {
        let has_flags = record.flags.is_some_and(|flags| flags != 0);
        if record.expiry != Expiry::Never || record.effect != Effect::Write || has_flags {
            return Err("only `kvs import` writes expiry times, flags and rescued values");
        }
        let below = record.key.strip_prefix(&self.prefix).unwrap_or(&record.key);
        let key = below.trim_start_matches('/');
        if self.files.values.contains_key(key) {
            return Err("an earlier entry has the same key");
        }
        self.bytes += record.value.as_bytes().len();
        let value = FileValue { value: record.value, file: Arc::clone(file), line };
        self.files.values.insert(key.to_owned(), value);
        Ok(())
    }

    fn check_limits(&self, file: &str) -> Result<(), Fault> {
        let Limits { keys, bytes } = self.limits;
        let limit = if self.files.values.len() > keys {
            format!("{keys} keys")
        } else if self.bytes > bytes {
            format!("{bytes} bytes")
        } else {
            return Ok(());
        };
        Err(Fault::new(format!("with {}, the files exceed the limit of {limit}", escaped(file))))
    }

    fn refuse(&mut self, file: &str, message: Diagnostic) {
        if self.repeats.0 != file {
            let (_, earlier) =
                std::mem::replace(&mut self.repeats, (file.to_owned(), Repeats::default()));
            self.errors.extend(earlier.count_line().map(Diagnostic::new));
        }
        if self.repeats.1.admits(&message) {
            self.errors.push(message);
        }
    }

    fn finish(mut self, advice: &str) -> Result<Loaded, Fault> {
        self.errors.extend(self.repeats.1.count_line().map(Diagnostic::new));
        if self.errors.is_empty() {
            return Ok(self.files);
        }
        self.errors
            .extend((self.needs_advice && !advice.is_empty()).then(|| advice.trim_start().into()));
        Err(Fault::of_all(self.errors))
    }
}

/// Whether a hidden name belongs to Git, SOPS, macOS or a mounted ConfigMap, and so cannot be content.
fn is_bookkeeping(name: &str) -> bool {
    let name = name.rsplit('/').next().unwrap_or(name);
    is_machinery(name)
        || [".gitattributes", ".gitignore", ".gitkeep", ".sops.yaml", ".DS_Store"].contains(&name)
}
