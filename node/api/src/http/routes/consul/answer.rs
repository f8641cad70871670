//! What a read finds, and its response.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use axum::body::Body as HttpBody;
use bytes::Bytes;
use http::header::{CONTENT_SECURITY_POLICY, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderValue, Response, StatusCode};
use kvs_client::JSON_CONTENT_TYPE;
use kvs_core::consul::{Content, KeyPath, PairList, key_list};
use kvs_core::key::RecordId;
use kvs_core::session::Session;
use kvs_core::{Body, Head, Key, UnixMillis, Version};
use kvs_runtime::node::Node;
use kvs_storage::caller::Caller;
use kvs_storage::records::{View, decode, range_of_prefix};
use kvs_storage::store::StoreError;

use super::ConsulError;
use crate::http::Problem;
use crate::http::handler::response::with_type;
use crate::operations::room::{Room, SMALL_RESPONSE, attach};

/// For the initial capacity of a list.
const TYPICAL_PAIRS: usize = 64;

/// What a request reads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Selection {
    pub(super) path: KeyPath,
    pub(super) form: Form,
}

/// The form of the response.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Form {
    /// One value, with its flags and indexes.
    Pair,
    /// The bytes of one value.
    Raw,
    /// All values whose keys begin with the path.
    Pairs,
    /// Only these keys, up to a separator.
    Keys { separator: String },
}

#[derive(Debug, Default)]
pub(super) struct Answer {
    pub(super) content: Content,
    /// `None` if there is nothing to return.
    pub(super) body: Option<Bytes>,
    /// When the first of the values expires.
    pub(super) expiry: Option<UnixMillis>,
    /// What the client knows afterwards.
    pub(super) shown: Session,
    /// While responses share this answer, the room that they have together.
    sending: Mutex<Weak<Room>>,
}

impl Selection {
    /// Whether this is a single key, which is read fast.
    pub(super) const fn is_single(&self) -> bool {
        matches!(self.form, Form::Pair | Form::Raw)
    }

    /// What the rows begin with that the response depends on.
    pub(super) fn rows(&self) -> Vec<u8> {
        match self.path.key() {
            Ok(key) if self.is_single() => RecordId::value(key).encode(),
            // There can be no such key, and no row begins with this.
            Err(_malformed) if self.is_single() => vec![u8::MAX],
            _ => self.path.rows_of_prefix(),
        }
    }

    pub(super) async fn read(&self, node: &Arc<Node>, caller: &Caller) -> Result<Answer, Problem> {
        let expected = if self.is_single() {
            0
        } else {
            node.database().settings().limits.answer_size.as_len()
        };
        let room = Room::new(node.database(), caller.subject(), expected);
        let reading = room.fill(|room| async move {
            let answer = if self.is_single() {
                self.read_key(node, caller).await?
            } else {
                self.read_list(node, caller, room.clone()).await?
            };
            room.cover(answer.body.as_ref().map_or(0, Bytes::len));
            Ok::<_, Problem>(answer)
        });
        let answer = reading.await?;
        Ok(Answer { body: answer.body.map(|body| room.hold(body)), ..answer })
    }

    async fn read_list(
        &self,
        node: &Arc<Node>,
        caller: &Caller,
        room: Room,
    ) -> Result<Answer, Problem> {
        let selection = self.clone();
        let limits = &node.database().settings().limits;
        let limit = Limit { keys: limits.scan_keys, bytes: limits.answer_size.as_len() };
        let (found, shown) = node
            .database()
            .list_and_note(caller, range_of_prefix(self.rows()), move |view| {
                selection.read_prefix(view, limit, &room)
            })
            .await?;
        Ok(Answer { shown, ..found? })
    }

    async fn read_key(&self, node: &Arc<Node>, caller: &Caller) -> Result<Answer, Problem> {
        let mut answer = Answer::default();
        let Ok(key) = self.path.key() else { return Ok(answer) };
        let Some(version) = node.database().newest(caller, &key).await? else { return Ok(answer) };
        let head = version.head();
        answer.shown.add(head.origin.node, head.timestamp);
        if let Some(index) = answer.add(&key, &head, node.database().now()) {
            let bytes = value_of(&version)?;
            answer.body = if self.form == Form::Raw {
                Some(bytes)
            } else {
                let mut pairs = PairList::default();
                pairs.add(&key, &head, index, &bytes);
                pairs.finish().map(Bytes::from)
            };
        }
        Ok(answer)
    }

    fn read_prefix(
        &self,
        view: &View<'_>,
        limit: Limit,
        room: &Room,
    ) -> Result<Result<Answer, ConsulError>, StoreError> {
        let mut answer = Answer::default();
        let (mut pairs, mut keys) = (PairList::with_capacity(TYPICAL_PAIRS), Vec::new());
        let mut found = 0;
        let mut exceeded = None;
        view.visit_prefix(self.rows(), |key, row, (row_key, value)| {
            let head = &row.head;
            if let Some(index) = answer.add(key, head, view.now) {
                found += 1;
                if self.form != Form::Pairs {
                    keys.push(key.clone());
                } else if let Ok(Some(bytes)) = row.plain_value() {
                    pairs.add(key, head, index, bytes);
                } else {
                    // This decompresses the value, or reports how the row is damaged.
                    pairs.add(key, head, index, &value_of(&decode(row_key, value.to_vec())?.1)?);
                }
            }
            exceeded = limit.check(found, pairs.size());
            Ok(exceeded.is_none() && room.cover(pairs.size()))
        })?;
        if let Some(exceeded) = exceeded {
            return Ok(Err(exceeded));
        }
        let body = if let Form::Keys { separator } = &self.form {
            // On disk, a slash sorts before all other characters.
            keys.sort_unstable_by(|one, other| one.as_str().cmp(other.as_str()));
            let path = self.path.as_str();
            (path.is_empty() || found > 0).then(|| key_list(&keys, path, separator))
        } else {
            pairs.finish()
        };
        answer.body = body.map(Bytes::from);
        let exceeded = limit.check(0, answer.body.as_ref().map_or(0, Bytes::len));
        Ok(exceeded.map_or(Ok(answer), Err))
    }

    /// The response, without the headers that all have.
    pub(super) fn respond(&self, answer: &Answer) -> Response<HttpBody> {
        let Some(body) = answer.body.clone() else {
            let mut missing = Response::new(HttpBody::empty());
            *missing.status_mut() = StatusCode::NOT_FOUND;
            return missing;
        };
        if self.form != Form::Raw {
            return with_type(JSON_CONTENT_TYPE, body);
        }
        let mut response = with_type("text/plain", body);
        // A stored HTML page must not run with the origin of the API.
        let headers = response.headers_mut();
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox"));
        response
    }
}

impl Answer {
    /// Gives an answer from the cache room for as long as any response has it, since the cache may drop it before. `None`
    /// if there is no room.
    pub(super) fn for_sending(self: Arc<Self>, room: Room) -> Option<Arc<Self>> {
        let Some(body) = self.body.clone().filter(|body| body.len() > SMALL_RESPONSE) else {
            return Some(self);
        };
        let mut sending = self.sending.lock().unwrap_or_else(PoisonError::into_inner);
        let room = sending
            .upgrade()
            .or_else(|| room.take(body.len()).then(|| room.shrunk_to(body.len()).into()))?;
        *sending = Arc::downgrade(&room);
        let (body, shown) = (Some(attach(room, body)), self.shown.clone());
        Some(Arc::new(Self { body, shown, sending: Mutex::default(), ..*self }))
    }

    /// Adds the newest version of a value. Returns its index if it exists.
    fn add(&mut self, key: &Key, head: &Head, now: UnixMillis) -> Option<u64> {
        if head.absence(now).is_some() {
            self.content.add_absent(head);
            return None;
        }
        self.expiry = self.expiry.into_iter().chain(head.expires_at).min();
        Some(self.content.add(key, head))
    }
}

/// Consul has no pages, so a response is complete or an error. Deleted and expired keys do not count, since a client
/// can do nothing about them.
#[derive(Clone, Copy)]
struct Limit {
    keys: usize,
    bytes: usize,
}

impl Limit {
    fn check(self, keys: usize, bytes: usize) -> Option<ConsulError> {
        if keys > self.keys {
            return Some(ConsulError::TooManyKeys(self.keys));
        }
        (bytes > self.bytes).then_some(ConsulError::TooManyBytes(self.bytes))
    }
}

fn value_of(version: &Version) -> Result<Bytes, StoreError> {
    let damaged = |reason: &str| StoreError::Damaged(format!("version {}: {reason}", version.uuid));
    match &version.body {
        Body::Value(value) => value.bytes().map_err(|error| damaged(&error.to_string())),
        _ => Err(damaged("it is no value")),
    }
}
