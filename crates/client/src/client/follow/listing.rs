//! Reads a selection of keys with every atomic batch whole.
//!
//! Pages of changes from `after=start` end with one state of the node, however many there are and whatever is written
//! meanwhile. They have the deletes too, and the node reports whether it can prove that its batches are complete.

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use serde::Deserialize;
use tokio::time::{Instant, sleep};

use crate::client::add_parameter;
use crate::client::watch::copying::{NO_SETTLING, Preferences};
use crate::{
    Change, ChangeOp, ChangesQuery, Client, ClientError, ErrorCode, SESSION_INVALID, Selection,
};

/// The most changes that a node returns on a page.
const PAGE: u32 = 1_000;
/// How often to ask a node that has no proof yet.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Writes that never pause could keep adding pages.
const MAX_PAGES: usize = 100;
/// A request has the keys below single keys too, and those beside them if it cannot name them all.
pub(in crate::client) const MAX_UNSELECTED: usize = 10_000;

/// One read of a selection. Call [`Self::advance`] until it ends.
#[derive(Debug)]
pub(crate) struct Listing {
    pub(super) selection: Selection,
    query: ChangesQuery,
    /// The last change of each selected key.
    pub(crate) changes: BTreeMap<String, Change>,
    pub(crate) is_whole: bool,
    /// For how long the keys at an edge had not followed its hub at the last page.
    pub(super) stale: Option<Duration>,
    /// How long to wait for the node's proof.
    patience: Duration,
    /// When that ends, once the node has listed all that it has.
    deadline: Option<Instant>,
    pages: usize,
    unselected: usize,
}

/// How far a [`Listing`] has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ListingProgress {
    /// It needs another request.
    More,
    /// It can be merged.
    Done,
    /// The node is an edge that lacks keys, has lost the cursor, or would have to read far more than the selection. Read the keys in another way.
    Unavailable,
}

#[derive(Deserialize)]
struct Page {
    items: Vec<Change>,
    next: Option<String>,
    /// A node reports this only if it has got the preference `settle`.
    whole: Option<bool>,
    #[serde(default)]
    behind: bool,
    /// In seconds.
    stale: Option<u64>,
    cursor: String,
}

impl Listing {
    /// `patience` is how long to wait for the node's proof.
    pub(crate) fn of(selection: Selection, patience: Duration) -> Self {
        Self {
            query: selection.changes().after(Some(ChangesQuery::START)),
            selection,
            changes: BTreeMap::new(),
            is_whole: false,
            stale: None,
            patience,
            deadline: None,
            pages: 0,
            unselected: 0,
        }
    }

    /// Reads the next page.
    pub(super) async fn advance(
        &mut self,
        client: &Client,
    ) -> Result<ListingProgress, ClientError> {
        // A query without prefixes would list all keys.
        if self.selection == Selection::default() {
            self.is_whole = true;
            return Ok(ListingProgress::Done);
        }
        let Page { items, next, whole, stale, cursor, .. } = match self.read_page(client).await {
            Err(error) if is_unsupported(&error) => return Ok(ListingProgress::Unavailable),
            page => page?,
        };
        let Some(whole) = whole else {
            return Err(ClientError::unexpected(self.query.url(client)?, 200, NO_SETTLING));
        };
        (self.query.after, self.stale) = (Some(cursor), stale.map(Duration::from_secs));
        for change in items {
            self.add(change);
        }
        if next.is_some() {
            self.pages += 1;
            let is_wasteful = self.pages > MAX_PAGES || self.unselected > MAX_UNSELECTED;
            return Ok(if is_wasteful {
                ListingProgress::Unavailable
            } else {
                ListingProgress::More
            });
        }
        self.is_whole = whole;
        let now = Instant::now();
        if self.is_whole || *self.deadline.get_or_insert(now + self.patience) <= now {
            return Ok(ListingProgress::Done);
        }
        sleep(POLL_INTERVAL).await;
        Ok(ListingProgress::More)
    }

    async fn read_page(&self, client: &Client) -> Result<Page, ClientError> {
        let mut url = self.query.url(client)?;
        add_parameter(&mut url, "after", self.query.after.as_ref());
        add_parameter(&mut url, "limit", Some(PAGE));
        let mut client = client.clone();
        let prefer = Preferences::default().header(client.session_wait.take());
        client.call(client.request(Method::GET, url).header("prefer", prefer)).await
    }

    /// Behind a load balancer, an older change may follow a later one.
    fn add(&mut self, change: Change) {
        if !self.selection.has_key(&change.key) {
            self.unselected += 1;
            return;
        }
        let is_later = |known: &Change| known.order <= change.order;
        if change.op != ChangeOp::Metadata && self.changes.get(&change.key).is_none_or(is_later) {
            self.changes.insert(change.key.clone(), change);
        }
    }
}

impl Client {
    /// Whether the node still awaits writes that a [`Subscriber`](crate::Subscriber) of these keys had at its cursor. That is
    /// not so if they are lost for good.
    pub async fn is_behind_cursor(
        &self,
        selection: &Selection,
        cursor: &str,
    ) -> Result<bool, ClientError> {
        let mut listing = Listing::of(selection.clone(), Duration::ZERO);
        listing.query = listing.query.with_values(false).after(Some(cursor));
        match listing.read_page(self).await {
            Err(error) if is_unsupported(&error) => Ok(false),
            page => Ok(page?.behind),
        }
    }
}

/// Whether the node cannot use the cursor, or is an edge that lacks some keys.
fn is_unsupported(error: &ClientError) -> bool {
    let problem = error.problem().filter(|problem| problem.kind != SESSION_INVALID);
    problem.is_some_and(|problem| matches!(problem.status, 400 | super::CURSOR_UNKNOWN))
        || error.code() == Some(ErrorCode::NotCopied)
}
