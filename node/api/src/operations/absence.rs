//! An edge that lacks keys of its hub serves what exists, and never reports a key as absent.
//!
//! | the prefix is | a key is read | keys are listed | a write that depends on its key runs |
//! | --- | --- | --- | --- |
//! | pulled, and being copied or dropped | never | never | never, as no other write |
//! | pulled, but held up by keys of clients | if it exists | if one exists | always |
//! | pushed, and its keys have yet to return | if it exists | never | if the key exists |
//!
//! The second row lasts until a person acts, and clients could list their keys before the prefix was to be pulled.

use kvs_core::consul::KeyPath;
use kvs_core::{Key, Kind, Prefix, Right};
use kvs_edge::is_within;
use kvs_runtime::node::Node;
use kvs_runtime::node::edge::NotCopied;
use kvs_storage::caller::Caller;
use kvs_storage::records::range_of_prefix;

use super::{Context, Error, scopes};

/// Why the hub may have what a read does not find. It is taken before the read, during which the copy may end.
#[derive(Clone, Default)]
#[must_use]
pub(crate) struct Doubt(Option<NotCopied>);

impl Doubt {
    /// Fails if the key must not be read even if it exists.
    pub(crate) fn of_key(node: &Node, key: &str) -> Result<Self, NotCopied> {
        match node.check_copied(key, |prefix| is_within(key, prefix)) {
            Err(reason @ NotCopied::Awaited(_)) => Ok(Self(Some(reason))),
            copied => Self::of_list(copied),
        }
    }

    /// The same for all keys at and below a prefix.
    pub(crate) fn of_subtree(node: &Node, top: &Prefix) -> Result<Self, NotCopied> {
        Self::of_list(node.check_copied(top.as_str(), |prefix| top.overlaps(prefix)))
    }

    fn of_list(copied: Result<(), NotCopied>) -> Result<Self, NotCopied> {
        match copied {
            Err(reason @ NotCopied::Occupied(_)) => Ok(Self(Some(reason))),
            copied => copied.map(|()| Self(None)),
        }
    }

    /// Checks that what the read has not found is absent.
    pub(crate) fn check_absent(self) -> Result<(), NotCopied> {
        self.0.map_or(Ok(()), Err)
    }

    /// Checks that a list of these rows would not be wrongly empty.
    async fn check_rows(
        self,
        node: &Node,
        caller: &Caller,
        rows: impl FnOnce() -> (Vec<u8>, Vec<u8>),
    ) -> Result<(), Error> {
        let Some(reason) = self.0 else { return Ok(()) };
        let rows = rows();
        // Boxed: it would otherwise enlarge the future of every request.
        let finding = Box::pin(node.database().view(caller, move |view| view.has_value(rows)));
        if finding.await? { Ok(()) } else { Err(reason.into()) }
    }
}

/// Checks that the keys at and below a prefix can be listed or watched.
pub(crate) async fn check_list(node: &Node, caller: &Caller, top: &Prefix) -> Result<(), Error> {
    Doubt::of_subtree(node, top)?.check_rows(node, caller, || top.range_with_own(Kind::Value)).await
}

/// The same for the keys that begin with `path`.
pub(crate) async fn check_consul_list(context: &Context, path: &KeyPath) -> Result<(), Error> {
    let Context { node, caller, .. } = context;
    let doubt = Doubt::of_list(node.check_copied(path.as_str(), |prefix| reaches(path, prefix)))?;
    doubt.check_rows(node, caller, || range_of_prefix(path.rows_of_prefix())).await
}

/// Whether a key that begins with `path` can be at or below a prefix.
pub(super) fn reaches(path: &KeyPath, prefix: &str) -> bool {
    is_within(path.as_str(), prefix) || prefix.starts_with(path.as_str())
}

/// Checks a write whose result depends on the current value. If that value ends before the write, the key is truly absent,
/// since the value has replaced that of the hub.
pub(crate) async fn check_write(context: &Context, key: &Key, right: Right) -> Result<(), Error> {
    let Err(reason) = context.node.check_returned(|prefix| is_within(key.as_str(), prefix)) else {
        return Ok(());
    };
    scopes::check_rights_on(&context.caller, &[right], key)?;
    // A key that the caller may not read gets the same answer as an absent one.
    let newest = Box::pin(context.database().newest(&context.caller, key)).await?;
    let exists = newest.is_some_and(|version| version.absence(context.database().now()).is_none());
    if exists { Ok(()) } else { Err(reason.into()) }
}
