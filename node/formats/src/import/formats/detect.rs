//! Recognises a format by the name of a file and the start of its text.
//!
//! A wrong guess would store other values than the file has, so a text that fits several formats has none.

mod json;

use kvs_system::text::TextReader;

use super::{Format, Item, Items, document, manifest, variables, without_comments};

/// A format, or why there is none.
pub(super) type Guess = Result<Format, &'static str>;

const UNKNOWN: &str = "neither its name nor its text fits a known format";
const SEVERAL: &str = "it may be env, properties or toml, which read it differently";

pub(super) fn detect(name: &str, start: &str, takes_document: bool) -> Guess {
    let name = name.rsplit('/').next().unwrap_or(name).to_ascii_lowercase();
    let name = name.strip_suffix(".gz").unwrap_or(&name);
    match name.rsplit_once('.').and_then(|(_, extension)| Format::of_extension(extension)) {
        Some(format @ (Format::Toml | Format::Properties | Format::Csv | Format::Env)) => {
            Ok(format)
        }
        _ if manifest::is_in(start) => Ok(Format::Kubernetes),
        Some(Format::Json) => json::detect(name, &without_comments(start), takes_document),
        Some(format) => Ok(format),
        None if name.starts_with(".env") => Ok(Format::Env),
        None => by_text(name, start, takes_document),
    }
}

/// Lines with any kind of ending, without empty ones and comments.
fn lines_of(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.split(['\n', '\r']).map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with(['#', '!']))
}

fn by_text(name: &str, start: &str, takes_document: bool) -> Guess {
    let Some(first) = lines_of(start).next() else {
        return start.trim().is_empty().then_some(Format::Kvs).ok_or(UNKNOWN);
    };
    if is_toml_header(first) {
        return Ok(Format::Toml);
    }
    let json = without_comments(start);
    if first.starts_with(['{', '[']) || json.trim_start().starts_with(['{', '[']) {
        return json::detect(name, &json, takes_document);
    }
    if json::has_record(start) {
        return Ok(Format::Kvs);
    }
    if first.starts_with("---") || first.starts_with("- ") || first.ends_with(':') {
        return Ok(Format::Yaml);
    }
    // Binary data has separators by chance. Old text files end with 0x1A.
    if first.contains(|c: char| c.is_control() && !matches!(c, '\t' | '\u{1a}')) {
        return Err(UNKNOWN);
    }
    let rest = &first[first.find(['=', ':', ',', ';', '\t']).ok_or(UNKNOWN)?..];
    match rest.as_bytes()[0] {
        b'=' => assignments(start),
        b':' if rest.starts_with(": ") => Ok(Format::Yaml),
        b':' => Err(UNKNOWN),
        _ => Ok(Format::Csv),
    }
}

/// `[section]`, which is not a JSON array of a word.
fn is_toml_header(line: &str) -> bool {
    let name = line.trim_start_matches('[').split(']').next().unwrap_or_default().trim();
    let is_name = |c: char| c.is_alphanumeric() || "_-.\"' ".contains(c);
    line.starts_with('[')
        && line.contains(']')
        && name.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && name.chars().all(is_name)
        && !["true", "false", "null"].contains(&name)
}

/// Lines such as `name=value`. Their formats differ in quotation marks, backslashes and comments.
fn assignments(start: &str) -> Guess {
    let read = |parse: fn(TextReader<'_>) -> Items<'_>| -> Vec<Item> {
        let entries = TextReader::new(start.as_bytes()).map(parse);
        entries.into_iter().flatten().map_while(Result::ok).collect()
    };
    let found = read(variables::env);
    let has_name = |is_wanted: fn(&str) -> bool| {
        found.iter().any(|found| matches!(found, Item::Entry(entry) if is_wanted(&entry.name)))
    };
    let has_dots = has_name(|name| name.contains('.'));
    let has_upper_case =
        has_name(|name| name.contains(char::is_uppercase) && !name.contains(char::is_lowercase));
    let is_exported = lines_of(start).any(|line| line.starts_with("export "));
    // Within a quoted value, such a line is no error.
    let has_header = lines_of(start).any(is_toml_header)
        && found.iter().any(|found| matches!(found, Item::Invalid(_)));
    let is_toml = start.contains(" = ") && document::toml(start).is_ok();
    let has_string_or_list = [" = \"", " = '", " = ["].iter().any(|mark| start.contains(mark));
    if has_header {
        Ok(Format::Toml)
    } else if is_exported || has_upper_case && !has_dots {
        Ok(Format::Env)
    } else if is_toml {
        has_string_or_list.then_some(Format::Toml).ok_or(SEVERAL)
    } else if has_dots && !has_upper_case {
        Ok(Format::Properties)
    } else if found == read(variables::properties) {
        Ok(if has_dots { Format::Properties } else { Format::Env })
    } else {
        Err(SEVERAL)
    }
}
