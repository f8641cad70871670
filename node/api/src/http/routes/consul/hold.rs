//! Blocking queries: a request with `index` is held until the index differs.
//!
//! A client with a [`provisional`] index is answered as soon as all members have the content, too: what it read of it may be from a
//! node that did not.

use std::cmp::Ordering;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::UnixMillis;
use kvs_core::consul::{MISSING, parse_duration, provisional, written_before};
use kvs_core::session::Session;
use kvs_runtime::cluster::Cluster;
use kvs_runtime::database::admin::Departure;
use kvs_runtime::node::Node;
use tokio::time::{Instant, sleep, sleep_until};

use super::ConsulError;
use super::answer::{Answer, Selection};
use crate::http::handler::query::Query;
use crate::http::{Call, Problem};
use crate::operations::{Error, roll_call, scopes};

/// By default, and at most.
const DEFAULT_WAIT: Duration = Duration::from_mins(5);
const LONGEST_WAIT: Duration = Duration::from_mins(10);
/// The part of `wait` after which requests are answered: many clients and proxies give up after the whole time.
const PART_OF_WAIT: f64 = 0.95;
/// How long to wait for newer data that the client has seen on another node.
const REPLICATION_TIME: Duration = Duration::from_secs(2);
/// The same if there may be none: both changes were within a second.
const SHORT_REPLICATION_TIME: Duration = Duration::from_millis(100);
/// How long a change is kept back until the members that can be reached have it, too. So it rarely needs a provisional index.
const SPREADING_TIME: Duration = Duration::from_secs(1);
/// How far the clocks of other members may be behind, on which a value expires later.
const CLOCK_DIFFERENCE: Duration = Duration::from_millis(100);
/// How long requests for prefixes without any value are held. Spring waits for several prefixes in turn, of which most
/// do not exist, and Consul answers it whenever something near them changes.
const EMPTY_WAIT: Duration = Duration::from_secs(1);
/// How long requests are held while clients should change to other nodes.
const DRAINING_WAIT: Duration = Duration::from_secs(1);

/// What a client knows, and how long it waits for news.
#[derive(Clone, Copy, Debug)]
pub(super) struct Blocking {
    /// 0 if it knows nothing yet. It is then answered at once.
    pub(super) index: u64,
    wait: Duration,
}

impl Blocking {
    /// Takes the parameters; `None` if the client does not wait, nor will with the index of this response.
    pub(super) fn take(query: &mut Query) -> Result<Option<Self>, ConsulError> {
        let wait = query.take("wait").filter(|text| !text.is_empty());
        let waits = wait.is_some();
        let wait = match wait {
            None => Duration::ZERO,
            Some(text) => parse_duration(&text).ok_or(ConsulError::Wait)?,
        };
        let wait = if wait.is_zero() { DEFAULT_WAIT } else { wait.min(LONGEST_WAIT) };
        let index = match query.take("index").as_deref() {
            // Some clients send this after a response without an index.
            None | Some("" | "-1") => 0,
            Some(text) => text.parse().map_err(|_number| ConsulError::Index)?,
        };
        Ok((index > 0 || waits).then(|| Self { index, wait: wait.mul_f64(PART_OF_WAIT) }))
    }

    /// Waits until there is a response that the client does not know, or until its time is over. Returns it with its index.
    pub(super) async fn answer(
        self,
        call: &mut Call,
        selection: &Selection,
    ) -> Result<(Arc<Answer>, u64), Problem> {
        if self.index != 0 {
            let (answer, index) = self.hold(call, selection).await?;
            if let Some(answer) = answer.for_sending(call.room()) {
                return Ok((answer, index));
            }
        }
        let answer = selection.read(&call.node, &call.caller).await?;
        Ok(self.finish(&call.node, selection, answer.into()).await)
    }

    async fn hold(
        self,
        call: &mut Call,
        selection: &Selection,
    ) -> Result<(Arc<Answer>, u64), Problem> {
        let (node, started) = (call.node.clone(), Instant::now());
        let shared = call.shared.clone();
        let mut watch = shared.blocking_queries.watch(
            &shared.watchers,
            &node,
            call.caller.subject(),
            selection,
        )?;
        let _unknown =
            roll_call::listen(call, [selection.path.as_str().trim_end_matches('/')], false);
        watch.rows.catch_up(&node).await;
        let mut accounts = node.database().authenticator().changes();
        let has_rights = call.caller.authenticated().is_some();
        let was_draining = node.database().is_draining();
        let wait = if was_draining { self.wait.min(DRAINING_WAIT) } else { self.wait };
        loop {
            let answer = watch.read(&node, &call.caller).await?;
            let is_empty = answer.content.index() == MISSING && !selection.is_single();
            let wait = if is_empty { wait.min(EMPTY_WAIT) } else { wait };
            let end = started + self.hold_time(&node, &answer)?.min(wait);
            let is_draining = node.database().is_draining() && !was_draining;
            if is_draining || node.database().lifecycle().finishing_requests().is_cancelled() {
                let index = self.response_index(&node, selection, &answer);
                return Ok((answer, index));
            }
            if end <= Instant::now() {
                return Ok(self.finish(&node, selection, answer).await);
            }
            let expiry = answer.expiry;
            let spreading = self.is_provisional(&answer).then(|| answer.shown.clone());
            // Thousands of requests may wait, each with another response.
            drop(answer);
            tokio::select! {
                () = watch.rows.changed() => {}
                () = sleep_until(end) => {}
                () = until(&node, expiry) => {}
                () = until_everywhere(&node, spreading) => {}
                () = node.database().until_draining(), if !was_draining => {}
                () = node.database().lifecycle().ending_streams().cancelled() => {}
                Ok(()) = accounts.changed(), if has_rights => {}
            }
            if node.database().admin().has_left() {
                return Err(Error::Departing(Departure::Left).into());
            }
            scopes::update_rights(&node, &mut call.context.caller)?;
            super::check_read(call, selection)?;
        }
    }

    /// Keeps a change back for a short time, so that other members have it.
    async fn finish(
        self,
        node: &Node,
        selection: &Selection,
        answer: Arc<Answer>,
    ) -> (Arc<Answer>, u64) {
        if self.response_index(node, selection, &answer) != answer.content.index()
            && !self.is_provisional(&answer)
        {
            let spreading = node.wait_until_on_reachable_members(&answer.shown, SPREADING_TIME);
            node.database().lifecycle().finishing_requests().run_until_cancelled(spreading).await;
        }
        let index = self.response_index(node, selection, &answer);
        (answer, index)
    }

    fn response_index(self, node: &Node, selection: &Selection, answer: &Answer) -> u64 {
        let index = answer.content.index();
        // Clients do not read single keys a second time.
        if index == self.index || selection.is_single() || node.is_everywhere(&answer.shown) {
            index
        } else {
            provisional(index)
        }
    }

    /// Whether the client knows this content, but may have read it where it was missing.
    fn is_provisional(self, answer: &Answer) -> bool {
        self.index == provisional(answer.content.index())
    }

    /// How long after its start a request is held for the present response.
    fn hold_time(self, node: &Node, answer: &Answer) -> Result<Duration, ConsulError> {
        if answer.content.index() == self.index {
            return Ok(Duration::MAX);
        }
        if self.is_provisional(answer) {
            let is_everywhere = node.is_everywhere(&answer.shown);
            return Ok(if is_everywhere { Duration::ZERO } else { Duration::MAX });
        }
        // Without others, the index went down because something was deleted.
        let Some(cluster) = node.cluster().filter(|cluster| has_others(cluster)) else {
            return Ok(Duration::ZERO);
        };
        // The node has everything that the client can know: the newest value was deleted, and its tombstone purged.
        let complete_up_to = cluster.engine.latest().coverage.seen.complete_up_to();
        if written_before(self.index) <= complete_up_to.millis() {
            return Ok(Duration::ZERO);
        }
        match answer.content.compare_age(self.index) {
            Ordering::Less => Ok(Duration::ZERO),
            Ordering::Equal => Ok(SHORT_REPLICATION_TIME),
            // The client would take old content for new, until the network is repaired.
            Ordering::Greater if cluster.is_isolated() => Err(ConsulError::Outdated),
            Ordering::Greater => Ok(REPLICATION_TIME),
        }
    }
}

fn has_others(cluster: &Cluster) -> bool {
    !cluster.engine.latest().coverage.others_with_data.is_empty()
}

/// Waits as long as a request of something that never changes is held.
pub(super) async fn hold_constant(node: &Node, blocking: Blocking) {
    let wait = if node.database().is_draining() { DRAINING_WAIT } else { blocking.wait };
    tokio::select! {
        () = sleep(wait) => {}
        () = node.database().until_draining(), if !node.database().is_draining() => {}
        () = node.database().lifecycle().finishing_requests().cancelled() => {}
    }
}

/// Waits for the time of an expiry. If the wall clock is set forward meanwhile, the request is answered later, with the
/// next change or the end of its time.
async fn until(node: &Node, expiry: Option<UnixMillis>) {
    let Some(expiry) = expiry else { return std::future::pending().await };
    let left = expiry.0.saturating_sub(node.database().now().0).max(1);
    sleep(Duration::from_millis(left) + CLOCK_DIFFERENCE).await;
}

/// Waits until all members have what the client was shown.
async fn until_everywhere(node: &Node, shown: Option<Session>) {
    match shown {
        Some(shown) => node.wait_until_everywhere(&shown).await,
        None => std::future::pending().await,
    }
}
