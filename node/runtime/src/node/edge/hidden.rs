//! Finds the keys that the hub hides although they have no value, and passes hidden keys on to the edges of this edge.

use std::collections::BTreeSet;
use std::time::Duration;

use kvs_core::{Key, Prefix};
use kvs_edge::is_within;
use kvs_edge::message::{Entry, Follow, Range, Request, Response};
use kvs_storage::caller::Caller;

use crate::database::ReadError;
use crate::node::Node;

/// Many changes of metadata within this time cause one check, unless they cause a comparison.
const RECHECK_INTERVAL: Duration = Duration::from_mins(1);

/// A comparison covers only values. So after a change of metadata or groups, the mirror reads the deleted keys again.
#[derive(Debug, Default)]
pub(super) struct Recheck {
    prefixes: BTreeSet<String>,
    /// The prefixes in which the mirror may have missed such a change, since it has taken a new cursor.
    unobserved: BTreeSet<String>,
    /// The keys that are read for that reason alone. A hub that has purged them must not cost their history at each start.
    unsuspected: BTreeSet<String>,
    /// [`Changes::privacy`](kvs_edge::message::Changes::privacy) of the last answer.
    privacy: Option<u32>,
    /// Whether that has changed since the last check, which concerns all prefixes.
    has_new_privacy: bool,
    /// The earliest uptime of the next check.
    due: Duration,
}

impl Recheck {
    pub(super) fn note_request(&mut self, request: &Request) {
        match request {
            Request::Changes(Follow { after: None, prefixes, .. }) => {
                self.unobserved.extend(prefixes.iter().cloned());
            }
            // The mirror wakes up to compare the values after such a change, and then waits for nothing before its next step.
            // Deleted keys thus follow as fast as the others, without a timer of their own.
            Request::Compare { range: Range { prefix, after: None, .. }, .. }
                if self.prefixes.contains(prefix) =>
            {
                self.due = Duration::ZERO;
            }
            _ => {}
        }
    }

    /// Whether a pulled entry withdraws the history of its key.
    pub(super) fn hides(&self, entry: &Entry) -> bool {
        let is_unknown = entry.content.is_none() && entry.written.is_none();
        is_unknown && (entry.is_hidden || !self.unsuspected.contains(&entry.key))
    }

    pub(super) fn note(&mut self, response: &Response) {
        match response {
            Response::Changes(changes) => {
                self.prefixes.extend(changes.metadata.iter().cloned());
                let last = self.privacy.replace(changes.privacy);
                self.has_new_privacy |= last.is_some_and(|last| last != changes.privacy);
            }
            Response::Report(welcome) => {
                self.prefixes
                    .extend(welcome.assignment.iter().flat_map(|new| new.grant.pull.clone()));
            }
            Response::Read(entries) => {
                for entry in entries.iter().filter(|entry| entry.written.is_some()) {
                    self.unsuspected.remove(&entry.key);
                }
            }
            _ => {}
        }
    }

    /// Takes the keys that are to be read now.
    pub(super) async fn take_due(
        &mut self,
        node: &Node,
        pulled: Vec<Prefix>,
    ) -> Result<Vec<String>, ReadError> {
        let (mut keys, caller, uptime) =
            (Vec::new(), Caller::local_admin(), node.database.uptime());
        if std::mem::take(&mut self.has_new_privacy) {
            self.prefixes.extend(pulled.iter().map(|prefix| prefix.as_str().to_owned()));
        }
        let changed =
            if self.due <= uptime { std::mem::take(&mut self.prefixes) } else { BTreeSet::new() };
        let unobserved = std::mem::take(&mut self.unobserved);
        for prefix in pulled {
            let has_changed = changed.contains(prefix.as_str());
            if !has_changed && !unobserved.contains(prefix.as_str()) {
                continue;
            }
            self.unsuspected.retain(|key| !is_within(key, prefix.as_str()));
            let found = node
                .database
                .view(&caller, move |view| view.keys_with_only_a_past(&prefix))
                .await?;
            if !has_changed {
                self.unsuspected.extend(found.iter().cloned());
            } else if !found.is_empty() {
                self.due = uptime + RECHECK_INTERVAL;
            }
            keys.extend(found);
        }
        Ok(keys)
    }
}

impl Node {
    /// An entry for an edge of this store. A key that this store's own hub hides must not look like a deleted one.
    pub async fn pass_on(&self, entry: Entry) -> Result<Entry, ReadError> {
        if entry.content.is_some() || self.check_not_pulled(|at| is_within(&entry.key, at)).is_ok()
        {
            return Ok(entry);
        }
        let Ok(key) = Key::client(&entry.key) else { return Ok(entry) };
        let caller = Caller::local_admin();
        let is_hidden =
            self.database.view(&caller, move |view| view.has_withdrawn_past(&key)).await?;
        Ok(Entry {
            written: entry.written.filter(|_| !is_hidden),
            is_hidden: is_hidden || entry.is_hidden,
            ..entry
        })
    }
}
