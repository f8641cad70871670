//! Reads a folder, with its manifest and schemas, into the target of a rollout.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use kvs_client::{JSON_CONTENT_TYPE, Value};
use kvs_formats::import::Syntax;
use kvs_schema::Schema;
use kvs_system::text;
use serde_json::value::RawValue;

use super::git::{self, Git};
use super::manifest::{self, Manifest, StageEntry};
use super::target::{FileValue, Stage, Target, below, parse_prefix};
use super::{checkout, unmatched};
use crate::import::boundary::Boundary;
use crate::import::folder::{self, Limits, ReadOptions, Request};
use crate::{Failure, output};

/// A prefix may be larger than one deployment can change. More than this is rather a wrong path.
const LIMITS: Limits = Limits { keys: 100_000, bytes: 256 << 20 };

#[derive(Debug, Args)]
pub(super) struct SourceOptions {
    /// Prefix that is made equal to the files, unless kvs-apply.yaml has stages
    #[arg(long, value_name = "PREFIX", value_parser = parse_prefix)]
    under: Option<String>,

    /// Git commit of the files [default: that of their work tree]
    #[arg(long, value_name = "HASH", value_parser = git::parse_commit)]
    commit: Option<String>,

    #[command(flatten, next_help_heading = "Files")]
    reading: ReadOptions,
}

impl SourceOptions {
    pub(super) fn is_given(&self) -> bool {
        let ReadOptions { from, parse, split, key, decimal, rename, follow_links } = &self.reading;
        let texts = [&self.under, &self.commit, key].map(Option::is_some);
        let others =
            [from.is_some(), decimal.is_some(), !rename.is_empty(), *parse, *split, *follow_links];
        texts.contains(&true) || others.contains(&true)
    }

    pub(super) fn read(&self, path: &Path, git: &Git) -> Result<Target, Failure> {
        let manifest = read_manifest(path)?;
        self.require_repository(path, git)?;
        let entries = self.stages(path, &manifest)?;
        let layers = entries.iter().flat_map(|entry| &entry.from);
        checkout::require_complete(layers.map(|layer| path_of(path, layer)).collect())?;
        let mut reader = Reader::new(path, &manifest, self.options(&manifest.options))?;
        let stages: Result<Vec<_>, _> = entries.iter().map(|entry| reader.stage(entry)).collect();
        reader.notes.iter().for_each(output::notice);
        let stages = stages?;
        unmatched::check(&manifest, &stages)?;
        let commit = self.commit.clone().or_else(|| git.commit(path));
        if commit.as_ref().is_some_and(|commit| commit.ends_with(git::DIRTY)) {
            output::notice(
                "these files differ from their commit; `git status --ignored` shows how",
            );
        }
        let subject = commit.as_deref().and_then(|commit| git.subject(commit));
        Ok(Target { commit, subject, retention: manifest.retention, stages })
    }

    /// An older or incomplete checkout would otherwise pass for a plain folder.
    fn require_repository(&self, path: &Path, git: &Git) -> Result<(), Failure> {
        let Some(obstacle) = git.obstacle(path).filter(|_| path.exists()) else { return Ok(()) };
        let reason = format!("cannot check that this checkout is current and complete: {obstacle}");
        if self.commit.is_none() {
            return Err(Failure::new(format!(
                "{reason}\nCorrect that, or add --commit to go on without these checks."
            )));
        }
        output::notice(reason);
        Ok(())
    }

    fn stages(&self, path: &Path, manifest: &Manifest) -> Result<Vec<StageEntry>, Failure> {
        match (&self.under, manifest.stages.is_empty()) {
            (Some(prefix), true) => {
                Ok(vec![StageEntry { prefix: prefix.clone(), from: vec![PathBuf::new()] }])
            }
            (None, false) => Ok(manifest.stages.clone()),
            (Some(_), false) => {
                let file = path.join(manifest::NAME);
                Err(Failure::usage(format!(
                    "the stages in {} have their prefixes; omit --under",
                    file.display()
                )))
            }
            (None, true) => Err(Failure::usage(format!(
                "{} has no {} with stages; name the prefix with --under",
                path.display(),
                manifest::NAME
            ))),
        }
    }

    /// Those of the command take precedence.
    fn options(&self, of_manifest: &ReadOptions) -> ReadOptions {
        let (given, other) = (self.reading.clone(), of_manifest.clone());
        ReadOptions {
            from: given.from.or(other.from),
            parse: given.parse || other.parse,
            split: given.split || other.split,
            key: given.key.or(other.key),
            decimal: given.decimal.or(other.decimal),
            rename: [other.rename, given.rename].concat(),
            follow_links: given.follow_links,
        }
    }
}

fn read_manifest(folder: &Path) -> Result<Manifest, Failure> {
    let unusable =
        |path: &Path, reason: String| Failure::new(format!("{}: {reason}", path.display()));
    folder.metadata().map_err(|error| unusable(folder, error.to_string()))?;
    // Either file would otherwise be deployed as a value.
    let misnamed = folder.join(manifest::NAME).with_extension("yml");
    if misnamed.exists() {
        return Err(unusable(&misnamed, format!("rename it to {}", manifest::NAME)));
    }
    if folder.ends_with(manifest::NAME) {
        return Err(unusable(folder, "give its folder instead".to_owned()));
    }
    let file = folder.join(manifest::NAME);
    if file.symlink_metadata().is_err() {
        return Ok(Manifest::default());
    }
    let text = text::read(&file).map_err(|error| unusable(&file, error.to_string()))?;
    manifest::parse(&text).map_err(|error| unusable(&file, error.to_string()))
}

struct Reader<'a> {
    root: &'a Path,
    manifest: &'a Manifest,
    options: ReadOptions,
    schemas: BTreeMap<&'a str, Box<RawValue>>,
    /// The manifest and the files of its schemas.
    excluded: Vec<PathBuf>,
    /// Stages share folders, so their notes repeat.
    notes: BTreeSet<String>,
}

impl<'a> Reader<'a> {
    fn new(root: &'a Path, manifest: &'a Manifest, options: ReadOptions) -> Result<Self, Failure> {
        let admit = |path: &Path| -> io::Result<()> {
            if options.follow_links { Ok(()) } else { Boundary::around(root)?.check(path) }
        };
        for layer in manifest.stages.iter().flat_map(|stage| &stage.from) {
            let path = path_of(root, layer);
            admit(&path).map_err(|error| Failure::new(format!("{}: {error}", path.display())))?;
        }
        let (mut schemas, mut excluded) = (BTreeMap::new(), vec![root.join(manifest::NAME)]);
        for (pattern, file) in &manifest.schemas {
            let file = root.join(file);
            let (schema, files) = kvs_schema::bundle_with_files(&file, &admit)
                .map_err(|error| Failure::new(error.to_string()))?;
            Schema::compile(schema.get().as_bytes())
                .map_err(|error| Failure::new(format!("{}: {error}", file.display())))?;
            schemas.insert(pattern.as_str(), schema);
            excluded.extend(files);
        }
        Ok(Self { root, manifest, options, schemas, excluded, notes: BTreeSet::new() })
    }

    fn stage(&mut self, StageEntry { prefix, from }: &StageEntry) -> Result<Stage, Failure> {
        let mut values = BTreeMap::new();
        for layer in from {
            values.extend(self.layer(prefix, layer)?);
        }
        Ok(Stage {
            prefix: prefix.clone(),
            values,
            schemas: self
                .schemas
                .iter()
                .map(|(name, schema)| (below(prefix, name), schema.clone()))
                .collect(),
            modes: self
                .manifest
                .modes
                .iter()
                .map(|(name, mode)| (below(prefix, name), *mode))
                .collect(),
        })
    }

    fn layer(&mut self, prefix: &str, layer: &Path) -> Result<Vec<(String, FileValue)>, Failure> {
        let path = path_of(self.root, layer);
        let request = Request {
            path: &path,
            prefix,
            options: &self.options,
            limits: LIMITS,
            excluded: &self.excluded,
        };
        let is_folder = self.root.is_dir();
        let is_member = is_folder && path.is_file();
        let files = if is_member { folder::read_member(request) } else { folder::read(request) }?;
        files.values.values().try_for_each(|value| refuse_manifest(&value.file))?;
        self.notes.extend(files.notes);
        // In a single file, such as an export, a text has the line endings that were meant.
        let converts = |value: &Value| {
            !self.manifest.keeps_crlf && (is_folder || value.content_type() == JSON_CONTENT_TYPE)
        };
        let entry = |(name, folder::FileValue { value, file }): (String, _)| {
            let converted = converts(&value).then(|| without_crlf(&value)).flatten();
            (below(prefix, &name), FileValue { file, value: converted.unwrap_or(value) })
        };
        Ok(files.values.into_iter().map(entry).collect())
    }
}

/// The modes of a misplaced manifest would not be set, and so would not protect the secrets beside it.
fn refuse_manifest(file: &str) -> Result<(), Failure> {
    let stem = Path::new(manifest::NAME).file_prefix();
    if Path::new(&file.to_lowercase()).file_prefix() != stem {
        return Ok(());
    }
    Err(Failure::new(format!(
        "{} looks like a manifest, but only {} directly in the given folder is one; give its folder, or rename it",
        text::escaped(file),
        manifest::NAME
    )))
}

fn path_of(root: &Path, layer: &Path) -> PathBuf {
    if layer.as_os_str().is_empty() { root.to_owned() } else { root.join(layer) }
}

/// Git for Windows checks text out with CRLF. One commit must give the same values wherever it is applied.
fn without_crlf(value: &Value) -> Option<Value> {
    let content_type = value.content_type();
    let is_text =
        content_type.starts_with("text/") || Syntax::of_content_type(content_type).is_some();
    let text =
        str::from_utf8(value.as_bytes()).ok().filter(|text| is_text && text.contains("\r\n"))?;
    Some(Value::bytes(content_type, text.replace("\r\n", "\n")))
}
