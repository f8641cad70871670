//! Reads a single file, or each file of a folder, into steps.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::iter;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kvs_formats::diagnostic::Diagnostic;
use kvs_formats::export::{OWN_VALUE, VERBATIM_LIST};
use kvs_formats::import::sops::{ENCRYPTED, is_ciphertext};
use kvs_formats::import::{
    self, Content, Entry, Format, Interrupted, Item, KeyWrite, References, Selection, Syntax,
    Writes, checkout_fault, first_repeated_name,
};
use kvs_system::text::{self, TextReader};
use kvs_types::secret;

use super::claims::{self, Claims};
use super::layer::Naming;
use super::reading::Reading;
use super::sops::{self, Secrets};
use super::walk::{self, Listed};
use crate::fault::Fault;

/// The largest value that a node can be configured to accept, in bytes.
const MAX_VALUE: usize = 64 << 20;
/// The bytes at the start of a file in which an import looks for mistakes that no parser reports.
const INSPECTED: usize = 1 << 20;

/// The extensions of formats that other programs merge by field.
const UNPARSED: [&str; 5] = ["json5", "jsonc", "hjson", "cson", "ini"];
const NOT_MERGED: &str = "this format is not parsed, so the file is one text and is not merged with other layers; convert it \
                          to JSON, YAML or TOML, or list it under `read.verbatim`";

/// The kind of a file that is left out instead of being decrypted.
pub(super) const SKIPPED_SECRET: &str = "secret";

pub(super) type Step = Item<KeyWrite>;

/// A file that gives keys.
#[derive(Debug, PartialEq, Eq)]
pub struct SourceFile {
    /// It begins with the path that was given, and is not escaped.
    pub path: String,
    /// If it was parsed as one document: its syntax, and the key that it has unless it is split.
    pub document: Option<(Syntax, String)>,
    /// If it has to be encrypted: the key that its values are at or below.
    pub secret: Option<String>,
}

impl SourceFile {
    pub(super) fn new(path: String, parsed: Option<(Format, &str)>, reading: &Reading) -> Self {
        let document = parsed.and_then(|(format, name)| {
            Some((Syntax::of_format(format)?, reading.keys.key(name).ok()?))
        });
        Self { path, document, secret: None }
    }
}

/// Recognises the format of a single file.
pub(super) fn recognise(
    name: &str,
    text: &mut TextReader<'_>,
    reading: &Reading,
) -> Result<Format, Fault> {
    Format::recognise(name, text, &reading.options, &reading.keys).map_err(|reason| {
        let formats = Format::ALL.map(Format::name).join(", ");
        Fault::usage(format!(
            "the format of {name} is not recognised: {reason}; name it with --from, which takes {formats}"
        ))
    })
}

/// Reads a file in its format. The segments of `above` precede its names. This first reads ahead, so it does not suit a
/// pipe whose records are written as they arrive.
pub(super) fn parse(
    above: &str,
    format: Format,
    mut text: TextReader<'static>,
    reading: &Reading,
) -> Result<Writes, Diagnostic> {
    let most = reading.limits.map_or(INSPECTED, |limits| limits.bytes);
    let start = text.peek(most.saturating_add(1));
    if reading.is_strict() && start.len() > most {
        return Err(too_large(most));
    }
    let start = String::from_utf8_lossy(&start);
    checkout_fault(&start).map_or(Ok(()), Err)?;
    let is_yaml = format == Format::Yaml;
    if is_yaml && reading.layer.is_merged && import::is_empty_yaml(&start) {
        return Ok(Box::new(iter::empty()));
    }
    let remarks = remarks(above, format, &start, reading);
    if format == Format::Env && reading.layer.references == References::Expanded {
        let expanded = import::expand_references(&text.read_to_text()?, most)?;
        text = TextReader::new(Cursor::new(expanded))?;
    }
    let keys = reading.keys.clone();
    let steps = import::writes(above.to_owned(), format, text, &reading.options, keys);
    Ok(Box::new(remarks.into_iter().map(Ok).chain(steps)))
}

/// What no parser reports about the start of a file.
fn remarks(above: &str, format: Format, start: &str, reading: &Reading) -> Vec<Step> {
    if let Some(remark) = reading.layer.secrets.remark(start, !reading.is_strict()) {
        return vec![remark];
    }
    match format {
        Format::Json => {
            let repeated = first_repeated_name(&import::without_comments(start));
            Vec::from_iter(repeated.map(|name| reading.doubt(name)))
        }
        Format::Yaml if start.starts_with("$ANSIBLE_VAULT;") => {
            let cause = "it is encrypted, and parsing joins its lines; store it verbatim instead";
            vec![Step::Note(cause.into())]
        }
        _ => {
            let is_marked = || secret::is_marked(&reading.keys.key(above).unwrap_or_default());
            let cut = (format == Format::Env).then(|| sops::cut_passwords(start, is_marked()));
            let differences = import::differences(format, start, reading.layer.references);
            differences.into_iter().chain(cut.flatten()).map(Step::Note).collect()
        }
    }
}

/// The steps of a folder, each with the path of its file. A file is read when it is needed. Messages do not name the
/// file yet: see [`in_file`].
pub(super) fn of_folder(
    root: &Path,
    only: Option<&OsStr>,
    reading: Reading,
    excluded: &[PathBuf],
) -> io::Result<impl Iterator<Item = (Arc<SourceFile>, Step)> + use<>> {
    let verbatim = verbatim_names(root)?;
    let listed = walk::list(root, only, &reading, excluded, &verbatim)?;
    let folder = Folder { root: root.to_owned(), verbatim, reading };
    let roots = listed.iter().map(|file| file.step.is_none().then(|| folder.root_key(&file.name)));
    let contested = claims::contested(roots);
    let listed = listed.into_iter().zip(contested);
    let steps = listed.flat_map(move |(Listed { name, step }, is_contested)| {
        let file = folder.source(&name);
        let steps =
            step.map_or_else(|| folder.read(&name, file.secret.is_some()), |step| Ok(one(step)));
        until_interrupted(steps).map(move |step| (Arc::clone(&file), is_contested, step))
    });
    let mut claims = Claims::default();
    Ok(steps.map(move |(file, is_contested, step)| {
        let step = claims.check(&file, is_contested, step);
        (file, step)
    }))
}

/// The parts of a file in a folder that these names select. It is `None` for a secret that is not decrypted.
pub(super) fn select(
    root: &Path,
    name: &str,
    reading: Reading,
    names: &[String],
    earlier: &[String],
) -> Result<Option<Selection>, Diagnostic> {
    let folder = Folder { root: root.to_owned(), verbatim: verbatim_names(root)?, reading };
    let (format, _) = folder.parsing(name).ok_or("`select` needs a file that is parsed")?;
    let mut bytes = folder.bytes(File::open(root.join(name))?)?;
    match folder.reading.layer.secrets {
        _ if folder.source(name).secret.is_none() => {}
        Secrets::Skipped => return Ok(None),
        _ => bytes = folder.reading.layer.decryptions.decrypt(name, &bytes)?,
    }
    let text = text::decode(&bytes)?;
    checkout_fault(&text).map_or(Ok(()), Err)?;
    let most = folder.reading.options.max_expansion.unwrap_or(MAX_VALUE);
    import::select(format, &text, names, earlier, most).map(Some)
}

/// Makes an invalid step of the error that ends a file.
pub(super) fn until_interrupted(steps: Result<Writes, Diagnostic>) -> impl Iterator<Item = Step> {
    let mut steps = Some(steps.unwrap_or_else(|message| one(Step::Invalid(message))));
    iter::from_fn(move || {
        Some(steps.as_mut()?.next()?.unwrap_or_else(|Interrupted { error, .. }| {
            steps = None;
            Step::Invalid(error.into())
        }))
    })
}

/// Puts the name of the file before a message.
pub(super) fn in_file(file: &str, step: Step) -> Step {
    match step {
        Step::Invalid(message) => Step::Invalid(message.in_file(file)),
        Step::Note(message) => Step::Note(message.in_file(file)),
        other => other,
    }
}

fn one(step: Step) -> Writes {
    Box::new(iter::once(Ok(step)))
}

fn too_large(most: usize) -> Diagnostic {
    format!("it is larger than the limit of {most} bytes").into()
}

fn verbatim_names(root: &Path) -> io::Result<HashSet<String>> {
    let path = root.join(VERBATIM_LIST);
    if !path.is_file() {
        return Ok(HashSet::new());
    }
    let list =
        text::read(&path).map_err(|error| io::Error::other(format!("{VERBATIM_LIST}: {error}")))?;
    Ok(list.lines().map(str::to_owned).collect())
}

struct Folder {
    root: PathBuf,
    /// The files, and with a final slash the folders, that are stored without a check.
    verbatim: HashSet<String>,
    reading: Reading,
}

impl Folder {
    fn read(&self, name: &str, is_encrypted: bool) -> Result<Writes, Diagnostic> {
        let file = File::open(self.root.join(name))?;
        if !is_encrypted && !self.reading.layer.is_secret {
            return self.convert(name, file);
        }
        let bytes = self.bytes(file)?;
        if !is_encrypted {
            return self.convert_secret(name, bytes);
        }
        if self.reading.layer.secrets == Secrets::Skipped {
            sops::check_without_key(name, &bytes)?;
            return Ok(one(Step::LeftOut { name: name.to_owned(), kind: SKIPPED_SECRET }));
        }
        let content = self.reading.layer.decryptions.decrypt(name, &bytes)?;
        let rounded = sops::rounded(&bytes, &content).map(|notice| Ok(Step::Note(notice)));
        Ok(Box::new(rounded.into_iter().chain(self.convert_secret(name, content)?)))
    }

    fn convert_secret(&self, name: &str, content: Vec<u8>) -> Result<Writes, Diagnostic> {
        match self.parsing(name) {
            // The metadata of SOPS has escapes too, and the cause is that nobody has decrypted the file.
            _ if is_ciphertext(&String::from_utf8_lossy(&content)) => {}
            Some((Format::Env, _)) => sops::check_variables(&content)?,
            Some((Format::Properties, _)) => sops::check_properties(&content)?,
            _ => {}
        }
        self.convert(name, Cursor::new(content))
    }

    fn convert(&self, name: &str, file: impl Read + 'static) -> Result<Writes, Diagnostic> {
        if self.is_verbatim(name) {
            return Ok(self.value(name, Content::untyped(self.bytes(file)?)));
        }
        let Some((format, stem)) = self.parsing(name) else {
            let extension = Path::new(name).extension().and_then(OsStr::to_str);
            let is_unmerged =
                self.reading.layer.is_merged && extension.is_some_and(|it| UNPARSED.contains(&it));
            let notice = is_unmerged.then(|| Ok(Step::Note(NOT_MERGED.into())));
            return Ok(Box::new(notice.into_iter().chain(self.store(name, &self.bytes(file)?)?)));
        };
        let Some(part) = self.reading.layer.part.clone() else {
            return parse(&stem, format, TextReader::new(file)?, &self.reading);
        };
        let own = part.text(&text::decode(&self.bytes(file)?)?).into_owned();
        let steps = parse(&stem, format, TextReader::new(Cursor::new(own))?, &self.reading)?;
        Ok(Box::new(steps.filter_map(move |step| match step {
            Ok(Step::Entry(write)) => part.narrow(write).map(|write| Ok(Step::Entry(write))),
            other => Some(other),
        })))
    }

    fn source(&self, name: &str) -> Arc<SourceFile> {
        let (path, parsing) = (self.root.join(name).to_string_lossy().into(), self.parsing(name));
        let file = SourceFile::new(
            path,
            parsing.as_ref().map(|(format, stem)| (*format, stem.as_str())),
            &self.reading,
        );
        let layer = &self.reading.layer;
        let key = (layer.secrets != Secrets::Ordinary).then(|| self.key(name));
        // The key counts too, so that a layer can give the mark to a file that must keep its place.
        let secret = key.filter(|key| {
            secret::is_marked(key) || secret::is_marked(&layer.folder.join(name).to_string_lossy())
        });
        Arc::new(SourceFile { secret, ..file })
    }

    /// The key that the path of a file stands for. It is empty if that is no valid key.
    fn key(&self, name: &str) -> String {
        let named = self.parsing(name).map_or_else(|| self.named(name), |(_, stem)| stem);
        self.reading.keys.key(without_own_value(&named)).unwrap_or_default()
    }

    /// The key that all values of a file are at or below. A rename can move them anywhere.
    fn root_key(&self, name: &str) -> String {
        if self.reading.keys.renames.is_empty() { self.key(name) } else { String::new() }
    }

    /// The format of a file that is parsed, and the name that precedes its own names.
    fn parsing(&self, name: &str) -> Option<(Format, String)> {
        let named = self.named(name);
        let (stem, of_named) = split_extension(&named);
        let format = self.reading.format.or(split_extension(name).1).or(of_named)?;
        (self.reading.parses && !self.is_verbatim(name))
            .then(|| (format, without_own_value(stem).to_owned()))
    }

    fn named(&self, name: &str) -> String {
        match &self.reading.layer.naming {
            Naming::Own => name.to_owned(),
            Naming::Instead(other) => other.clone(),
            Naming::Below(folder) => format!("{folder}/{name}"),
        }
    }

    fn is_verbatim(&self, name: &str) -> bool {
        let layer = &self.reading.layer;
        let folders = name.match_indices('/').filter_map(|(at, _)| name.get(..=at));
        // An export lists a key before it knows whether the key becomes a folder.
        folders.chain([name, without_own_value(name)]).any(|listed| self.verbatim.contains(listed))
            || layer.verbatim.covers(Path::new(""), &layer.folder.join(name), false)
    }

    fn bytes(&self, file: impl Read) -> Result<Vec<u8>, Diagnostic> {
        let most = self.reading.limits.map_or(MAX_VALUE, |limits| limits.bytes);
        let mut bytes = Vec::new();
        let mut start = file.take(u64::try_from(most).unwrap_or(u64::MAX).saturating_add(1));
        start.read_to_end(&mut bytes)?;
        if bytes.len() > most { Err(too_large(most)) } else { Ok(bytes) }
    }

    /// A file that is one value, as it was written.
    fn store(&self, name: &str, bytes: &[u8]) -> Result<Writes, Diagnostic> {
        let content = Content::of_file(name, bytes, None).map_err(|mut invalid| {
            invalid.cause = format!(
                "{} (a file that is meant like this belongs in {VERBATIM_LIST})",
                invalid.cause
            );
            invalid
        })?;
        let remark = match &content {
            Content::Json(_) | Content::SpacedJson(_) if Syntax::of_name(name).is_some() => {
                let json = String::from_utf8_lossy(content.as_bytes());
                first_repeated_name(&json).map(|message| self.reading.doubt(message))
            }
            Content::Bytes(bytes) if matches!(**bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) => {
                let message = "it is UTF-16, which programs get as bytes; save it as UTF-8";
                Some(self.reading.doubt(message.into()))
            }
            _ => None,
        };
        let text = str::from_utf8(content.as_bytes()).unwrap_or_default();
        let may_be_meant = !self.reading.is_strict() || !text.starts_with(ENCRYPTED);
        let remark = self.reading.layer.secrets.remark(text, may_be_meant).or(remark);
        let remark = remark.or_else(|| self.unused_extension(name).map(Step::Note));
        Ok(Box::new(remark.map(Ok).into_iter().chain(self.value(name, content))))
    }

    /// The notice for a layer such as `app.env.enc`, if its other name does not select a format either.
    fn unused_extension(&self, name: &str) -> Option<Diagnostic> {
        let Naming::Instead(other) = &self.reading.layer.naming else { return None };
        let extension = name.split('.').skip(1).find(|it| Format::of_extension(it).is_some())?;
        let cause =
            format!("it is stored as one value; to parse it, write `as: {other}.{extension}`");
        (self.reading.parses && !other.contains('.')).then(|| cause.into())
    }

    fn value(&self, name: &str, content: Content) -> Writes {
        let entry = Entry::new(0, without_own_value(&self.named(name)), content);
        one(import::write_of(entry, &self.reading.keys))
    }
}

/// Splits off an extension that stands for a format, also before `.gz`. A file such as `.env.production` is like `.env`.
fn split_extension(name: &str) -> (&str, Option<Format>) {
    let split = name.strip_suffix(".gz").unwrap_or(name).rsplit_once('.');
    let known = split.and_then(|(stem, extension)| Some((stem, Format::of_extension(extension)?)));
    let known = known.or(name.starts_with(".env.").then_some(("", Format::Env)));
    known.map_or((name, None), |(stem, format)| (stem, Some(format)))
}

fn without_own_value(name: &str) -> &str {
    let own = name.strip_suffix(OWN_VALUE).filter(|above| above.is_empty() || above.ends_with('/'));
    own.map_or(name, |above| above.trim_end_matches('/'))
}
