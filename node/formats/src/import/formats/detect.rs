//! Recognises a format by the name of a file and the start of its text.

use super::Format;

/// The fields of a record of `kvs export`, and those that people write.
const RECORD: [&str; 8] =
    ["key", "data", "content_type", "data_base64", "text", "ttl", "expires", "uuid"];

pub(super) fn detect(name: &str, start: &str) -> Option<Format> {
    let name = name.rsplit('/').next().unwrap_or(name).to_ascii_lowercase();
    let name = name.strip_suffix(".gz").unwrap_or(&name);
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    match extension {
        "ndjson" | "jsonl" => Some(Format::Kvs),
        "json" => Some(json(start)),
        "yaml" | "yml" => Some(yaml(start)),
        "toml" => Some(Format::Toml),
        "properties" => Some(Format::Properties),
        "csv" | "tsv" => Some(Format::Csv),
        "env" => Some(Format::Env),
        _ if name.starts_with(".env") => Some(Format::Env),
        _ => by_text(start),
    }
}

/// Lines with any kind of ending. Between CR and LF there is an empty one.
fn lines_of(text: &str) -> impl Iterator<Item = &str> + Clone {
    text.split(['\n', '\r'])
}

fn by_text(start: &str) -> Option<Format> {
    let is_comment = |line: &str| line.starts_with(['#', '!']);
    let mut lines = lines_of(start).map(str::trim).filter(|line| !line.is_empty());
    // Invalid records before it do not hide a record.
    if lines.clone().any(|line| line.starts_with('{') && json(line) == Format::Kvs) {
        return Some(Format::Kvs);
    }
    let first = lines.find(|line| !is_comment(line));
    let Some(first) = first else { return start.trim().is_empty().then_some(Format::Kvs) };
    if is_toml_header(first) {
        return Some(Format::Toml);
    }
    if first.starts_with(['{', '[']) {
        return Some(json(start));
    }
    if first.starts_with("---") || first.starts_with("- ") || first.ends_with(':') {
        return Some(yaml(start));
    }
    // Binary data has separators by chance. Old text files end with 0x1A.
    if first.contains(|c: char| c.is_control() && !matches!(c, '\t' | '\u{1a}')) {
        return None;
    }
    let separator = first.find(['=', ':', ',', ';', '\t'])?;
    let (name, rest) = first.split_at(separator);
    match rest.as_bytes()[0] {
        b'=' => Some(assignment(name, rest[1..].trim_start())),
        b':' if rest.starts_with(": ") => Some(yaml(start)),
        b':' => None,
        _ => Some(Format::Csv),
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

/// The format of a line `name = value`.
fn assignment(name: &str, value: &str) -> Format {
    let is_variable = |c: char| c.is_ascii_alphanumeric() || c == '_';
    if name.strip_prefix("export ").unwrap_or(name).chars().all(is_variable) {
        return Format::Env;
    }
    let is_toml = name.ends_with(' ')
        && (value.starts_with(['"', '\'', '[', '{', '+', '-'])
            || value.starts_with(|c: char| c.is_ascii_digit())
            || value.starts_with("true")
            || value.starts_with("false"));
    if is_toml { Format::Toml } else { Format::Properties }
}

fn yaml(start: &str) -> Format {
    let has = |name: &str| lines_of(start).any(|line| line.starts_with(name));
    let is_manifest = has("apiVersion:") && has("kind:");
    let kinds = ["ConfigMap", "Secret", "List"];
    let is_known = kinds.iter().any(|kind| start.contains(&format!("kind: {kind}")));
    if is_manifest && is_known { Format::Kubernetes } else { Format::Yaml }
}

fn json(start: &str) -> Format {
    let text = start.trim_start();
    let names = first_names(text);
    let has = |name: &str| names.contains(&name);
    let has_value = has("data") || has("content_type") || has("text") || has("rescued");
    let is_array = text.starts_with('[');
    if is_array && (has("key") && has("value") || has("Key") && has("Value")) {
        Format::Consul
    } else if has("kvs") || has("header") && text.contains("\"cluster_id\"") {
        Format::Etcd
    } else if has("rows") && (has("total_rows") || has("offset")) {
        Format::CouchDb
    } else if has("key") && (has_value || names.iter().all(|name| RECORD.contains(name))) {
        Format::Kvs
    } else if has("apiVersion") && has("kind") {
        Format::Kubernetes
    } else if !names.is_empty() && !is_array && names.iter().all(|name| name.contains(':')) {
        Format::Redis
    } else if is_array && text[1..].trim_start().starts_with(']') {
        // An export of no keys.
        Format::Kvs
    } else {
        Format::Json
    }
}

/// The names of the members of the first object in a JSON text, which may end within it.
fn first_names(text: &str) -> Vec<&str> {
    let (mut names, mut depth, mut string, mut last) = (Vec::new(), 0_u32, None, None);
    let mut is_escaped = false;
    for (at, byte) in text.bytes().enumerate().skip(text.find('{').unwrap_or(text.len())) {
        match (string, byte) {
            (Some(_), _) if is_escaped => is_escaped = false,
            (Some(_), b'\\') => is_escaped = true,
            (Some(begin), b'"') => (string, last) = (None, Some(&text[begin..at])),
            (None, b'"') => string = Some(at + 1),
            (None, b':') if depth == 1 => names.extend(last.take()),
            (None, b'{' | b'[') => depth += 1,
            (None, b'}' | b']') if depth == 1 => return names,
            (None, b'}' | b']') => depth -= 1,
            _ => {}
        }
    }
    names
}
