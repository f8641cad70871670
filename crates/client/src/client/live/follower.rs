//! The task of a live copy. It feeds a [`Content`] with a stream and with reads, and publishes the result.

use std::collections::BTreeMap;

use kvs_types::causes::with_causes;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::{Cache, State, is_expired, millis, now};
use crate::client::retry;
use crate::client::servers::SECOND;
use crate::{
    Client, ClientError, Content, ErrorClass, Follow, FollowEvent, Selection, TreeItem, WatchUpdate,
};

const CUT_OFF: &str = "the node reaches no other member";

pub(super) struct Follower {
    prefix: String,
    stream: Follow,
    content: Content,
    phase: Phase,
    state: watch::Sender<State>,
    cache: Option<Cache>,
    is_unsaved: bool,
    /// The problem type of the last warning.
    logged_kind: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Starting,
    Following,
    /// After a reset, the old values stay until the new ones are complete.
    Reloading,
}

impl Follower {
    pub(super) fn new(
        client: &Client,
        prefix: &str,
        state: watch::Sender<State>,
        cache: Option<Cache>,
    ) -> Self {
        let (mut stream, content) = (Follow::of(client), empty(prefix));
        stream.select(content.selection());
        Self {
            prefix: prefix.to_owned(),
            stream,
            content,
            phase: Phase::Starting,
            state,
            cache,
            is_unsaved: false,
            logged_kind: None,
        }
    }

    pub(super) async fn run(
        mut self,
        started: oneshot::Sender<Result<(), ClientError>>,
        mut stopped: oneshot::Receiver<()>,
    ) {
        let (mut started, mut tidied_at) = (Some(started), Instant::now());
        loop {
            let result = tokio::select! {
                result = self.step() => result,
                _ = &mut stopped => return self.tidy().await,
            };
            if let Err(error) = &result {
                self.report(error);
            }
            if started.is_some() || tidied_at.elapsed() > SECOND {
                self.tidy().await;
                tidied_at = Instant::now();
            }
            let is_final = match &result {
                Ok(()) => self.phase != Phase::Starting,
                Err(error) => error.class() == ErrorClass::Refused,
            };
            if let Some(started) = started.take_if(|_| is_final) {
                drop(started.send(result));
            }
        }
    }

    async fn step(&mut self) -> Result<(), ClientError> {
        match self.stream.step().await {
            Some(FollowEvent::Update(update)) => self.apply(&update),
            Some(FollowEvent::Connected(_)) => self.content.note_reconnect(),
            Some(FollowEvent::Failed(error)) => return Err(error),
            _ => {}
        }
        if !self.stream.has_begun() {
            return Ok(());
        }
        let is_cut_off = self.stream.cut_off().is_some();
        // A node that is cut off may lack what the copy already has.
        let is_held = self.phase == Phase::Reloading && is_cut_off;
        if self.content.until_read(now()).is_zero() && !is_held {
            self.read().await?;
        }
        if is_cut_off {
            self.report(&retry::unavailable(CUT_OFF.to_owned()));
        }
        self.state.send_modify(|state| {
            state.error = is_cut_off.then(|| CUT_OFF.to_owned());
            if !is_held {
                state.current_at = now().saturating_sub(millis(self.stream.age()));
            }
        });
        Ok(())
    }

    /// Publishes the error. Logs only the first one of an outage, and each new kind of refusal.
    fn report(&mut self, error: &ClientError) {
        let (text, kind) =
            (with_causes(error), error.problem().map(|problem| problem.kind.clone()));
        let is_new_refusal = error.class() == ErrorClass::Refused && kind != self.logged_kind;
        if is_new_refusal || self.state.borrow().error.is_none() {
            let suffix = kind.as_ref().map(|kind| format!(" [{kind}]")).unwrap_or_default();
            log::warn!("the live copy of {:?} is not current: {text}{suffix}", self.prefix);
            self.logged_kind = kind;
        }
        self.state.send_modify(|state| state.error = Some(text));
    }

    fn apply(&mut self, update: &WatchUpdate) {
        if matches!(update, WatchUpdate::Reset(_)) {
            self.content = empty(&self.prefix);
            if self.phase == Phase::Following {
                self.phase = Phase::Reloading;
                self.stream.forget_session();
            }
        } else if self.content.apply(update, now())
            && self.phase == Phase::Following
            && let WatchUpdate::Change(full) | WatchUpdate::Older(full) = update
        {
            let key = &full.change.key;
            self.state.send_modify(|state| state.set(&self.prefix, key, self.content.item(key)));
            self.is_unsaved = true;
        }
    }

    async fn read(&mut self) -> Result<(), ClientError> {
        let client = self.stream.reader()?;
        let (items, _) = self.stream.read(&client, self.content.selection()).await?;
        if self.phase == Phase::Starting && client.cut_off().is_some() && !self.covers_cache(&items)
        {
            return Err(self.stream.leave(retry::unavailable(CUT_OFF.to_owned())));
        }
        self.content.merge_items(items, &client, now());
        self.state.send_modify(|state| {
            let values = self.content.values();
            state.remove_if(&self.prefix, |item| !values.contains_key(&item.key));
            for key in values.keys() {
                state.set(&self.prefix, key, self.content.item(key));
            }
        });
        self.stream.finish_start();
        (self.phase, self.is_unsaved) = (Phase::Following, true);
        Ok(())
    }

    /// Whether a read has each saved value or a newer one.
    fn covers_cache(&self, items: &[TreeItem]) -> bool {
        let read: BTreeMap<_, _> = items.iter().map(|item| (&item.key, item.timestamp)).collect();
        self.state
            .borrow()
            .items
            .values()
            .all(|saved| read.get(&saved.key) >= Some(&saved.timestamp))
    }

    async fn tidy(&mut self) {
        self.state.send_modify(|state| state.remove_if(&self.prefix, is_expired));
        if let Some(cache) = self.cache.as_ref().filter(|_| std::mem::take(&mut self.is_unsaved)) {
            cache.save(&self.state).await;
        }
    }
}

fn empty(prefix: &str) -> Content {
    let (mut content, mut selection) = (Content::default(), Selection::default());
    selection.add_below(prefix);
    content.select(selection);
    content
}
