//! Checks that every node has all acknowledged writes, and that all nodes have the same data.

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream;
use http::StatusCode;
use http::header::ETAG;
use kvs_testing::ledger::Ledger;
use serde_json::Value;

use crate::load::Checked;

/// Number of concurrent reads.
const AT_ONCE: usize = 32;
/// Maximum number of described errors.
const EXAMPLES: usize = 20;

/// A node's version of a key, if it has one.
type Has = Option<Version>;

/// A version of a key.
#[derive(Debug, PartialEq, Eq)]
struct Version {
    id: String,
    value: Bytes,
}

/// A node, and its versions of all keys of the ledger, in the same order.
struct Read<'a> {
    node: &'a str,
    all: Vec<Result<Has, String>>,
}

/// Reads every written key on every node. Each node must have the last acknowledged write or a later one, and all
/// nodes must have the same versions, also of unacknowledged writes.
pub(super) async fn check(
    http: &reqwest::Client,
    ledger: &Ledger,
    at: &[String],
    token: Option<&str>,
) -> Checked {
    let written = ledger.names();
    let keys = written.iter().filter(|key| ledger.has_acknowledged(key)).count() as u64;
    let mut checked = Checked { keys, ..Checked::default() };
    let mut nodes: Vec<Read<'_>> = Vec::new();
    for node in at {
        let looks: Vec<_> =
            written.iter().map(|key| look(http, node, key, ledger, token)).collect();
        let all = stream::iter(looks).buffered(AT_ONCE).collect().await;
        nodes.push(Read { node, all });
    }
    for Read { all, .. } in &nodes {
        for wrong in all.iter().filter_map(|has| has.as_ref().err()) {
            record_error(&mut checked, wrong.clone());
        }
    }
    let Some((first, others)) = nodes.split_first() else { return checked };
    let sum = digest(&written, first);
    for other in others.iter().filter(|other| digest(&written, other) != sum) {
        if let Some(wrong) = difference(&written, first, other) {
            record_error(&mut checked, wrong);
        }
    }
    Checked { digest: sum, ..checked }
}

fn record_error(checked: &mut Checked, wrong: String) {
    checked.wrong += 1;
    if checked.examples.len() < EXAMPLES {
        checked.examples.push(wrong);
    }
}

/// Checksum of all keys of a node, with their versions and values.
fn digest(written: &[String], Read { all, .. }: &Read<'_>) -> String {
    let mut hasher = blake3::Hasher::new();
    let mut add = |bytes: &[u8]| {
        // With their lengths, so that different lists have different bytes.
        hasher.update(&(bytes.len() as u64).to_be_bytes()).update(bytes);
    };
    for (key, has) in written.iter().zip(all) {
        // Failed reads are reported separately.
        let Ok(Some(Version { id, value })) = has else { continue };
        add(key.as_bytes());
        add(id.as_bytes());
        add(value);
    }
    hasher.finalize().to_hex().to_string()
}

/// Describes the first key whose versions or values differ between two nodes. Ignores failed reads.
fn difference(written: &[String], one: &Read<'_>, other: &Read<'_>) -> Option<String> {
    let pairs = one.all.iter().zip(&other.all);
    written.iter().zip(pairs).find_map(|(key, pair)| match pair {
        (Ok(here), Ok(there)) if here != there => Some(format!(
            "{key}: {} has {}, {} has {}",
            one.node,
            describe(here),
            other.node,
            describe(there)
        )),
        _ => None,
    })
}

fn describe(has: &Has) -> String {
    match has {
        Some(Version { id, value }) => {
            format!("{} of version {id}", String::from_utf8_lossy(value))
        }
        None => "nothing".into(),
    }
}

async fn look(
    http: &reqwest::Client,
    node: &str,
    key: &str,
    ledger: &Ledger,
    token: Option<&str>,
) -> Result<Has, String> {
    let url = format!("{node}/kv/{key}?raw");
    let failed = |what: &dyn std::fmt::Display| format!("{url}: {what}");
    let check = |found| ledger.check(key, found).map_err(|why| format!("{node}: {why}"));
    let mut request = http.get(&url);
    if let Some(token) = token {
        request = request.bearer_auth(token);
    }
    let answer = request.send().await.map_err(|error| failed(&error))?;
    let status = answer.status();
    let id = answer.headers().get(ETAG).and_then(|tag| tag.to_str().ok()).map(str::to_owned);
    let value = answer.bytes().await.map_err(|error| failed(&error))?;
    let text = String::from_utf8_lossy(&value);
    if status == StatusCode::NOT_FOUND {
        return check(None).map(|()| None);
    }
    let Some(id) = id.filter(|_| status == StatusCode::OK) else {
        return Err(failed(&format_args!("{status} {text}")));
    };
    let read: Value = serde_json::from_slice(&value).map_err(|_malformed| failed(&text))?;
    check(Some(read["n"].as_u64().ok_or_else(|| failed(&text))?))?;
    Ok(Some(Version { id, value }))
}

#[cfg(test)]
mod tests;
