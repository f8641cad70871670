//! Reads the layers and schemas of each stage.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kvs_client::{JSON_CONTENT_TYPE, Value};
use kvs_formats::diagnostic::Diagnostic;
use kvs_formats::import::Syntax;
use kvs_schema::Schema;
use kvs_system::text;
use serde_json::value::RawValue;

use super::layers::{self, Values};
use super::manifest::{self, LayerEntry, Manifest, StageEntry};
use super::target::{FileValue, Source, Stage, below};
use super::{review, violations};
use crate::fault::Fault;
use crate::import::boundary::Boundary;
use crate::import::folder::{
    self, Layer, Limits, Naming, Patterns, ReadOptions, Request, SourceFile,
};

/// A prefix may be larger than one deployment can change. More than this is rather a wrong path.
const LIMITS: Limits = Limits { keys: 100_000, bytes: 256 << 20 };
const ADVICE: &str = "\nIf a file is meant like this, list it in kvs-apply.yaml: under `ignore` to leave it out, or under \
                      `read.verbatim` to store its text.";

pub(super) struct Reader<'a> {
    root: &'a Path,
    manifest: &'a Manifest,
    options: ReadOptions,
    schemas: BTreeMap<&'a str, Box<RawValue>>,
    /// The manifest and the files of its schemas.
    excluded: Vec<PathBuf>,
    /// Stages share folders, so their notes repeat.
    pub(super) notes: BTreeSet<Diagnostic>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(
        root: &'a Path,
        manifest: &'a Manifest,
        options: ReadOptions,
    ) -> Result<Self, Fault> {
        // The error of a schema is only a text, so the remedy takes another way.
        let remedy = Cell::new(None);
        let admit = |path: &Path| {
            admit(root, &options, path).map_err(|outside| {
                remedy.set(outside.remedy);
                io::Error::other(outside.cause)
            })
        };
        let (mut schemas, mut excluded) = (BTreeMap::new(), vec![root.join(manifest::NAME)]);
        for (pattern, file) in &manifest.schemas {
            let file = root.join(file);
            let (schema, files) = kvs_schema::bundle_with_files(&file, &admit)
                .map_err(|error| Diagnostic::new(error.to_string()).with_remedy(remedy.take()))?;
            Schema::compile(schema.get().as_bytes())
                .map_err(|error| Fault::new(format!("{}: {error}", file.display())))?;
            schemas.insert(pattern.as_str(), schema);
            excluded.extend(files);
        }
        Ok(Self { root, manifest, options, schemas, excluded, notes: BTreeSet::new() })
    }

    pub(super) fn stage(
        &mut self,
        StageEntry { name, prefix, from, instances }: &StageEntry,
    ) -> Result<Stage, Fault> {
        let mut skipped = Vec::new();
        let layers = from
            .iter()
            .enumerate()
            .map(|layer| self.layer(prefix, layer, &mut skipped))
            .collect::<Result<Vec<_>, _>>()?;
        let values = if self.manifest.merges {
            self.note_unmerged(from, &layers);
            layers::merging(layers, self.options.split).map_err(Fault::new)?
        } else {
            layers::replacing(layers, &mut self.notes)
        };
        let twins = self
            .manifest
            .stages
            .iter()
            .filter(|other| other.prefix == *prefix && other.name != *name);
        let mut stage = Stage {
            name: name.clone(),
            twins: twins.filter_map(|other| other.name.clone()).collect(),
            prefix: prefix.clone(),
            instances: instances.clone(),
            values,
            skipped,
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
        };
        if self.options.split {
            self.notes.extend(layers::unsplit_maps(&stage.values).map(Diagnostic::new));
            review::refuse(
                violations::of_split_maps(&mut stage, &mut self.notes),
                "Correct the files.",
            )?;
        }
        Ok(stage)
    }

    /// Helm merges `values.yaml` and `values-prod.yaml`, which have different keys here.
    fn note_unmerged(&mut self, from: &[LayerEntry], layers: &[Values]) {
        for (LayerEntry { path, alias }, values) in from.iter().zip(layers).skip(1) {
            if let Some(key) = values.values().next().and_then(FileValue::document)
                && alias.is_none()
                && self.root.join(path).is_file()
                && layers.iter().filter(|layer| layer.contains_key(key)).count() == 1
            {
                let path = path.display();
                self.notes.insert(format!(
                    "{path} overrides nothing, and gives a key of its own; to merge it into another file, write {{path: {path}, as: NAME}}"
                ).into());
            }
        }
    }

    fn layer(
        &mut self,
        prefix: &str,
        (index, entry): (usize, &LayerEntry),
        skipped: &mut Vec<Arc<SourceFile>>,
    ) -> Result<Values, Fault> {
        let path = path_of(self.root, &entry.path);
        if path != self.root {
            admit(self.root, &self.options, &path)
                .map_err(|outside| outside.in_file(path.to_string_lossy()))?;
        }
        let is_folder = self.root.is_dir();
        let is_member = is_folder && path.is_file();
        let request = Request {
            path: &path,
            prefix,
            options: &ReadOptions {
                split: self.options.split && !self.manifest.merges,
                ..self.options.clone()
            },
            limits: LIMITS,
            excluded: &self.excluded,
            layer: &self.rules(entry, is_member),
        };
        let files = folder::load(request, is_member)?;
        skipped.extend(files.skipped);
        files.values.values().try_for_each(|value| refuse_manifest(&value.file.path))?;
        self.notes.extend(files.notes);
        // In a single file, such as an export, a text has the line endings that were meant.
        let converts = |value: &Value| {
            !self.manifest.keeps_crlf && (is_folder || value.content_type() == JSON_CONTENT_TYPE)
        };
        let entry = |(name, folder::FileValue { value, file, line }): (String, _)| {
            // Git cannot have changed what was encrypted.
            let converted =
                (converts(&value) && file.secret.is_none()).then(|| without_crlf(&value)).flatten();
            (
                below(prefix, &name),
                FileValue {
                    file: file.path.clone(),
                    value: converted.unwrap_or(value),
                    sources: vec![Source { file, line, layer: index }],
                },
            )
        };
        Ok(files.values.into_iter().map(entry).collect())
    }

    /// A layer is read even if a pattern ignores it, so that it can lie within another one.
    fn rules(&self, LayerEntry { path, alias }: &LayerEntry, is_file: bool) -> Layer {
        Layer {
            folder: path.parent().filter(|_| is_file).unwrap_or(path).to_owned(),
            ignored: if is_file { Patterns::default() } else { self.manifest.ignored.clone() },
            verbatim: self.manifest.verbatim.clone(),
            naming: alias
                .clone()
                .map_or(Naming::Own, if is_file { Naming::Instead } else { Naming::Below }),
            is_merged: self.manifest.merges,
            secrets: self.manifest.secrets,
            advice: if self.root.is_dir() { ADVICE } else { "" },
        }
    }
}

fn admit(root: &Path, options: &ReadOptions, path: &Path) -> Result<(), Diagnostic> {
    if options.follow_links { Ok(()) } else { Boundary::around(root)?.check(path) }
}

/// The modes of a misplaced manifest would not be set, and so would not protect the secrets beside it.
fn refuse_manifest(file: &str) -> Result<(), Fault> {
    let stem = Path::new(manifest::NAME).file_prefix();
    if Path::new(&file.to_lowercase()).file_prefix() != stem {
        return Ok(());
    }
    Err(Fault::new(format!(
        "{} looks like a manifest, but only {} directly in the given folder is one; give its folder, or rename it",
        text::escaped(file),
        manifest::NAME
    )))
}

pub(super) fn path_of(root: &Path, layer: &Path) -> PathBuf {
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
