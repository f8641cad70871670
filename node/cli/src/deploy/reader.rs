//! Reads the layers and schemas of each stage.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use kvs_client::{JSON_CONTENT_TYPE, Value};
use kvs_formats::diagnostic::{Diagnostic, Remedy};
use kvs_formats::import::{Part, References, Selection, Syntax};
use kvs_schema::Schema;
use kvs_system::text;
use serde_json::value::RawValue;

use super::layers::{self, Values};
use super::manifest::{self, LayerEntry, Manifest, StageEntry};
use super::target::{FileValue, Source, Stage, below};
use super::{directives, document, overrides, review, violations};
use crate::fault::Fault;
use crate::import::boundary::Boundary;
use crate::import::folder::{self, Layer, Limits, Loaded, Naming, Patterns, ReadOptions, Request};

/// A prefix may be larger than one deployment can change. More than this is rather a wrong path.
const LIMITS: Limits = Limits { keys: 100_000, bytes: 256 << 20 };
const ADVICE: &str = "\nIf a file is meant like this, list it in kvs-apply.yaml: under `ignore` to leave it out, or under \
                      `read.verbatim` to store its text.";

pub(super) struct Reader<'a> {
    root: &'a Path,
    manifest: &'a Manifest,
    options: ReadOptions,
    /// What all layers share.
    shared: Layer,
    schemas: BTreeMap<&'a str, Box<RawValue>>,
    document_schemas: BTreeMap<&'a Path, Schema>,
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
        is_secret: bool,
    ) -> Result<Self, Fault> {
        // The error of a schema is only a text, so the remedy takes another way.
        let remedy = Cell::new(None);
        let admit = |path: &Path| {
            admit(root, &options, path).map_err(|outside| {
                remedy.set(outside.remedy);
                io::Error::other(outside.cause)
            })
        };
        let mut excluded = vec![root.join(manifest::NAME)];
        let mut load = |file: &Path| {
            let file = root.join(file);
            let (json, files) = kvs_schema::bundle_with_files(&file, &admit)
                .map_err(|error| Diagnostic::new(error.to_string()).with_remedy(remedy.take()))?;
            let schema = Schema::compile(json.get().as_bytes())
                .map_err(|error| Fault::new(format!("{}: {error}", file.display())))?;
            excluded.extend(files);
            Ok::<_, Fault>((json, schema))
        };
        let (mut schemas, mut document_schemas) = (BTreeMap::new(), BTreeMap::new());
        for (pattern, file) in &manifest.schemas {
            schemas.insert(pattern.as_str(), load(file)?.0);
        }
        // The files of stages that are not selected are no values either.
        let of_stages = manifest.stages.iter().flat_map(|stage| &stage.document_schema);
        for file in manifest.document_schema.iter().chain(of_stages) {
            document_schemas.insert(file.as_path(), load(file)?.1);
        }
        Ok(Self {
            root,
            manifest,
            options,
            shared: Layer { references: manifest.references, is_secret, ..Layer::default() },
            schemas,
            document_schemas,
            excluded,
            notes: BTreeSet::new(),
        })
    }

    pub(super) fn stage(
        &mut self,
        StageEntry { name, prefix, from, instances, groups, document_schema }: &StageEntry,
    ) -> Result<Stage, Fault> {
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
            groups: self
                .manifest
                .groups
                .iter()
                .chain(groups)
                .map(|(name, group)| (below(prefix, name), group.clone()))
                .collect(),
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
            ..Stage::default()
        };
        stage.values = self.values(from, &mut stage)?;
        if self.options.split {
            self.notes.extend(layers::unsplit_maps(&stage.values).map(Diagnostic::new));
            review::refuse(
                violations::of_split_maps(&mut stage, &mut self.notes),
                "Correct the files.",
            )?;
        }
        let file = document_schema.as_ref().or(self.manifest.document_schema.as_ref());
        if let Some((file, schema)) =
            file.and_then(|it| self.document_schemas.get_key_value(it.as_path()))
        {
            review::refuse(document::violations(&stage, schema, file), "Correct the files.")?;
        }
        Ok(stage)
    }

    /// Combines the layers. The stage learns which of their files give no values, or no readable ones.
    fn values(&mut self, from: &[LayerEntry], stage: &mut Stage) -> Result<Values, Fault> {
        let (mut entries, mut layers) = (Vec::new(), Vec::new());
        for entry in from {
            for (part, files) in self.load(&stage.prefix, entry, &layers)? {
                layers.push(self.layer(stage, (layers.len(), entry, part.as_ref()), files)?);
                entries.push(entry);
            }
        }
        let (refusals, notices) =
            overrides::find(&layers, self.manifest.merges, self.options.split);
        self.notes.extend(notices);
        review::refuse(refusals, "Correct the files.")?;
        if self.manifest.references == References::Expanded {
            self.notes.extend(directives::outdated_references(&layers));
        }
        if !self.manifest.merges {
            return Ok(layers::replacing(layers, &mut self.notes));
        }
        self.notes.extend(directives::ignored(&layers));
        self.note_unmerged(&entries, &layers);
        layers::merging(layers, self.options.split).map_err(Fault::new)
    }

    /// Helm merges `values.yaml` and `values-prod.yaml`, which have different keys here.
    fn note_unmerged(&mut self, from: &[&LayerEntry], layers: &[Values]) {
        for (LayerEntry { path, alias, .. }, values) in from.iter().zip(layers).skip(1) {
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

    /// The files of an entry. Each part that it selects is a layer of its own.
    fn load(
        &mut self,
        prefix: &str,
        entry: &LayerEntry,
        earlier: &[Values],
    ) -> Result<Vec<(Option<Part>, Loaded)>, Fault> {
        let path = path_of(self.root, &entry.path);
        if path != self.root {
            admit(self.root, &self.options, &path)
                .map_err(|outside| outside.in_file(path.to_string_lossy()))?;
        }
        let is_member = self.root.is_dir() && path.is_file();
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
        let selection = match &entry.select[..] {
            [] => None,
            _ if path.is_dir() => {
                let cause = Diagnostic::new("`select` needs a file, and this is a folder");
                return Err(cause.in_file(path.to_string_lossy()).into());
            }
            names => {
                let earlier: Vec<_> = directives::for_spring(earlier).map(|(_, it)| it).collect();
                folder::select(request, names, &earlier)?
            }
        };
        let Some(Selection { parts, notices }) = selection else {
            return Ok(vec![(None, folder::load(request)?)]);
        };
        self.notes.extend(notices);
        let load = |part: Part| {
            let layer = &Layer { part: Some(part.clone()), ..request.layer.clone() };
            Ok((Some(part), folder::load(Request { layer, ..request })?))
        };
        parts.into_iter().map(load).collect()
    }

    fn layer(
        &mut self,
        stage: &mut Stage,
        (index, entry, part): (usize, &LayerEntry, Option<&Part>),
        files: Loaded,
    ) -> Result<Values, Fault> {
        files.values.values().try_for_each(|value| refuse_manifest(&value.file.path))?;
        let (prefix, is_folder) = (&stage.prefix, self.root.is_dir());
        let above = below(prefix, entry.alias.as_deref().unwrap_or_default());
        let path = |name| path_of(self.root, &entry.path).join(name).to_string_lossy().into_owned();
        stage.left_out.extend(files.left_out.iter().map(|name| (below(&above, name), path(name))));
        stage.skipped.extend(files.skipped);
        let undecrypted = files.notes.iter().filter(|note| note.remedy == Some(Remedy::Decrypt));
        stage.undecrypted.extend(undecrypted.filter_map(|note| note.place.file.clone()));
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
                    sources: vec![Source { file, line, layer: index, part: part.cloned() }],
                },
            )
        };
        Ok(files.values.into_iter().map(entry).collect())
    }

    /// A layer is read even if a pattern ignores it, so that it can lie within another one.
    fn rules(&self, LayerEntry { path, alias, .. }: &LayerEntry, is_file: bool) -> Layer {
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
            is_member: is_file,
            ..self.shared.clone()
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
