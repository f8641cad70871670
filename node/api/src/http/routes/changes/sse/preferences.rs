//! What a client that keeps a copy asks of its stream.
//!
//! These are preferences (RFC 7240), since a node ignores those that it does not know. It would refuse another parameter,
//! and make browsers refuse another header.

use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use kvs_storage::records::{ChangesCursor, Cursor as _};

use super::signals::parse_seconds;
use crate::http::request::session::preference;
use crate::http::request::strict;

pub(crate) const PREFERENCE_APPLIED: HeaderName = HeaderName::from_static("preference-applied");

/// A preference that is not understood is ignored.
pub(super) struct Preferences {
    /// For how long the client holds changes back until the event `settled`.
    pub(super) settle: Option<Duration>,
    /// The cursor of a client that asks for the whole content again.
    pub(super) reload: Option<ChangesCursor>,
    /// The digest of the versions that this client has.
    pub(super) digest: Option<String>,
    /// Whether to refuse a stream that the caller's scopes would leave empty.
    pub(super) is_strict: bool,
    pub(super) store: Option<Store>,
    /// Whether the client answers roll calls.
    pub(super) is_instance: bool,
}

/// Whether a client accepts another store than that of its cursor. It may have the addresses of other nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Store {
    Same,
    Any,
}

impl Store {
    const fn name(self) -> &'static str {
        match self {
            Self::Same => "same",
            Self::Any => "any",
        }
    }
}

impl Preferences {
    pub(super) fn of(headers: &HeaderMap) -> Self {
        let seconds = preference(headers, "settle").and_then(parse_seconds);
        let reload = preference(headers, "reload");
        Self {
            settle: seconds.map(|seconds| Duration::from_secs(seconds.into())),
            reload: reload.and_then(|text| ChangesCursor::from_text(text).ok()),
            digest: preference(headers, "digest").filter(|it| it.len() == 64).map(str::to_owned),
            is_instance: seconds.is_some() && preference(headers, "instance").is_some(),
            is_strict: strict::is_preferred(headers),
            store: [Store::Same, Store::Any]
                .into_iter()
                .find(|store| preference(headers, "store") == Some(store.name())),
        }
    }
}

/// The value of [`PREFERENCE_APPLIED`], unless none is applied.
pub(super) fn applied(
    settle: Option<Duration>,
    is_reload: bool,
    store: Option<Store>,
) -> Option<HeaderValue> {
    let settle = settle.map(|time| format!("settle={}", time.as_secs()));
    let store = store.map(|store| format!("store={}", store.name()));
    let names: Vec<_> =
        [settle, is_reload.then(|| "reload".to_owned()), store].into_iter().flatten().collect();
    HeaderValue::try_from(names.join(", ")).ok().filter(|value| !value.is_empty())
}
