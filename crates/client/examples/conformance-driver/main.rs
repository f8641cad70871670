//! The driver of the conformance suite. `clients/conformance/README.md` describes the commands.

mod copies;

use std::collections::BTreeMap;
use std::error::Error;
use std::io::{Write as _, stderr, stdin, stdout};
use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures_util::{TryStreamExt as _, future::join_all};
use kvs_client::{
    BatchItem, BatchOutcome, BindError, ChangesQuery, Client, ClientError, Condition, Follow,
    ListOptions, OUTCOME_UNKNOWN, PageOptions, PutOptions, Settings, Stored, TreeOptions, Value,
    WatchUpdate,
};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use uuid::Uuid;

use self::copies::Copies;

type Json = Box<RawValue>;
type Outcome = Result<Json, Box<dyn Error>>;

/// Unlike `json!`, this keeps the digits of numbers.
macro_rules! object {
    ($($name:literal: $value:expr),*) => { raw(BTreeMap::from([$(($name, raw($value))),*])) };
}
use object;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Command {
    op: String,
    key: String,
    value: Json,
    r#type: Option<String>,
    base64: String,
    ttl: Option<u64>,
    if_match: Option<Uuid>,
    if_absent: bool,
    acks: Option<String>,
    sites: Option<u8>,
    revision: Uuid,
    after: Option<String>,
    cache: Option<String>,
    defaults: Option<BTreeMap<String, Json>>,
    values: Option<BTreeMap<String, Json>>,
    untyped: bool,
    outdated: bool,
    timeout: u64,
    servers: String,
    items: Vec<Self>,
}

#[derive(Default)]
struct Driver {
    client: Option<Client>,
    follow: Option<Follow>,
    copies: Copies,
}

struct Logger;

impl log::Log for Logger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        drop(writeln!(stderr(), "{}", record.args()));
    }

    fn flush(&self) {}
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    log::set_logger(&Logger).expect("the first logger");
    log::set_max_level(log::LevelFilter::Warn);
    let mut driver = Driver::default();
    for line in stdin().lines() {
        writeln!(stdout(), "{}", report(driver.run(&serde_json::from_str(&line?)?).await))?;
    }
    Ok(())
}

impl Driver {
    async fn run(&mut self, c: &Command) -> Outcome {
        match (c.op.as_str(), &self.client) {
            ("connect", ..) => {
                let mut settings = Settings::default();
                settings.timeout = Some(Duration::from_secs(c.timeout));
                settings.servers = c.servers.split_terminator(',').map(str::to_owned).collect();
                self.client = Some(Client::with_settings(settings)?);
            }
            ("watch", Some(client)) => {
                let query = ChangesQuery::new([&c.key]).with_values(true).after(c.after.as_deref());
                self.follow = Some(client.follow(query).await?);
            }
            ("next", ..) => return next(self.follow.as_mut().expect("a watch")).await,
            (op, client) if Copies::COMMANDS.contains(&op) => {
                return self.copies.run(c, client.as_ref()).await;
            }
            ("parallel", Some(client)) => {
                return Ok(raw(join_all(
                    c.items.iter().map(async |c| report(c.send(client).await)),
                )
                .await));
            }
            (_, client) => return c.send(client.as_ref().expect("a client")).await,
        }
        Ok(raw(()))
    }
}

impl Command {
    async fn send(&self, client: &Client) -> Outcome {
        let client = self.acks.as_ref().map_or(client.clone(), |acks| client.with_acks(acks));
        let client = self.sites.map_or(client.clone(), |sites| client.with_sites(sites));
        let (key, options) = (&self.key, self.options());
        Ok(match self.op.as_str() {
            "get" => show(client.get(key).await?),
            "decode" => decode(&client.get(key).await?.value)?,
            "revision" => show(client.get_revision(key, self.revision).await?),
            "put" => raw(client.put_with(key, self.value(), &options).await?),
            "patch" => raw(client.patch_with(key, &self.value, options.condition).await?),
            "delete" => client.delete_with(key, options.condition).await.map(raw)?,
            "list" => {
                let children = client.ls_all(key, ListOptions::default());
                let children = children.map_ok(|child| (child.name, child.value, child.children));
                raw(children.try_collect::<Vec<_>>().await?)
            }
            "tree" => {
                let items = client.tree_all(key, TreeOptions::default());
                let items = items.map_ok(|item| (item.key, object!("value": plain(item.value))));
                raw(items.try_collect::<Vec<_>>().await?)
            }
            "history" => {
                let versions = client.history(key, &PageOptions::default()).await?.items;
                raw(versions.iter().map(|v| (v.uuid, v.op, v.current)).collect::<Vec<_>>())
            }
            "batch" => {
                let results = client.batch(self.items.iter().map(Self::item).collect()).await?;
                let outcomes = results.into_iter().map(|result| match result.outcome {
                    BatchOutcome::Read(stored) => Ok(show(stored)),
                    BatchOutcome::Failed { problem } => {
                        Err(ClientError::Problem(problem.into()).into())
                    }
                    other => Ok(raw(other)),
                });
                raw(outcomes.map(report).collect::<Vec<_>>())
            }
            "atomic" => {
                raw(client.atomic_batch(self.items.iter().map(Self::item).collect()).await?)
            }
            other => panic!("unknown command {other}"),
        })
    }

    fn value(&self) -> Value {
        match &self.r#type {
            Some(kind) => Value::bytes(kind, STANDARD.decode(&self.base64).expect("base64")),
            None => Value::Json(self.value.clone()),
        }
    }

    fn options(&self) -> PutOptions {
        let otherwise = if self.if_absent { Condition::Absent } else { Condition::Always };
        let condition = self.if_match.map_or(otherwise, Condition::Matches);
        PutOptions { ttl: self.ttl.map(|seconds| format!("{seconds}s")), condition }
    }

    fn item(&self) -> BatchItem {
        let (key, value, ttl) = (self.key.clone(), self.value(), self.options().ttl);
        let if_match = self.if_match.map(|uuid| format!("\"{uuid}\""));
        let if_none_match = self.if_absent.then(|| "*".to_owned());
        match self.op.as_str() {
            "get" => BatchItem::Get { key },
            "put" => BatchItem::Put { key, value, ttl, if_match, if_none_match },
            _ => BatchItem::Delete { key, if_match },
        }
    }
}

async fn next(follow: &mut Follow) -> Outcome {
    loop {
        let (op, key, value) = match follow.next().await? {
            WatchUpdate::Change(change) | WatchUpdate::Older(change) => {
                (change.op.as_str(), change.key, change.value.map(plain))
            }
            WatchUpdate::Reset(_) => ("reset", String::new(), None),
            WatchUpdate::CaughtUp => ("caught-up", String::new(), None),
            _ => continue,
        };
        if op != "metadata" {
            return Ok(object!("op": op, "key": key, "value": value, "cursor": follow.cursor()));
        }
    }
}

fn raw(value: impl Serialize) -> Json {
    to_raw_value(&value).expect("JSON")
}

fn show(stored: Stored) -> Json {
    object!("uuid": stored.uuid, "value": plain(stored.value))
}

fn decode(value: &Value) -> Outcome {
    Ok(match (value, value.as_text()) {
        (Value::Bytes { .. }, None) => {
            object!("base64": STANDARD.encode(value.decode::<Vec<u8>>()?))
        }
        _ => raw(value.decode::<serde_json::Value>()?),
    })
}

fn plain(value: Value) -> Json {
    match value {
        Value::Json(json) => {
            RawValue::from_string(json.get().replace(['\r', '\n'], "")).expect("JSON")
        }
        Value::Bytes { content_type, data } => {
            object!("type": content_type, "base64": STANDARD.encode(data))
        }
    }
}

fn report(outcome: Outcome) -> Json {
    match outcome {
        Ok(result) => object!("ok": result),
        Err(error) => object!("error": describe(&*error)),
    }
}

fn describe(error: &(dyn Error + 'static)) -> String {
    let known = match error.downcast_ref() {
        Some(BindError::InvalidConfig(_)) => return format!("InvalidConfig [] {error}"),
        Some(BindError::Unavailable(_)) => return format!("Unavailable [] {error}"),
        Some(BindError::Refused(refusal)) => Some(&**refusal),
        _ => error.downcast_ref::<ClientError>(),
    };
    let code = match known {
        Some(ClientError::Key { .. }) => "key-malformed",
        Some(ClientError::Header { .. }) => "header-malformed",
        Some(ClientError::Problem(problem)) => problem.kind.trim_start_matches("urn:kvs:problem:"),
        _ => "",
    };
    let kind = match (code, known.and_then(ClientError::status)) {
        ("key-absent" | "revision-absent", _) => "NotFound",
        ("condition-failed", _) => "ConditionFailed",
        (OUTCOME_UNKNOWN, _) => "OutcomeUnknown",
        ("tls-required", _) => "Other",
        (_, Some(202)) => "Unacknowledged",
        (_, Some(401)) => "Unauthenticated",
        (_, Some(403)) => "Forbidden",
        (_, Some(429 | 503)) => "Unavailable",
        _ => "Other",
    };
    // The library offers the remedy apart from the message, since programs name their settings differently.
    let fault = known.and_then(ClientError::tls_fault);
    let remedy = fault.map_or_default(|fault| format!("; {}", fault.remedy("KVS_CA")));
    format!("{kind} [{code}] {error}{remedy} ({error:?})")
}
