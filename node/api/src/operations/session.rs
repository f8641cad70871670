//! What a client knows while its request runs: what its session had, what it is shown, and what it writes.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_core::session::{ClientSession, Session};
use kvs_core::{Command, Version};
use kvs_runtime::node::Node;
use kvs_storage::writer::Write;

use super::Error;

#[derive(Clone, Debug, Default)]
pub(crate) struct SessionState(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// What the client knows by its request, and in the end by the response.
    session: ClientSession,
    /// What the response shows.
    shown: Session,
    /// Whether the request shows or changes metadata or accounts.
    is_of_rules: bool,
    /// What the node had accepted before the request, while that may write more.
    accepted_before: Option<Session>,
    /// Whether the request may have written, and no `acks` has decided how many copies that needs.
    awaits_second_copy: bool,
}

impl State {
    /// Adds writes of this node.
    fn add_accepted(&mut self, known: Session) {
        let rules = if self.is_of_rules { known.clone() } else { Session::new() };
        self.session.merge(&ClientSession { known, rules, alternative: Session::new() });
    }
}

impl SessionState {
    /// Reads or changes what the client knows.
    pub(crate) fn with<T>(&self, access: impl FnOnce(&mut ClientSession) -> T) -> T {
        access(&mut self.lock().session)
    }

    /// The session to send to the client, if it knows anything.
    pub(crate) fn text(&self, node: &Node) -> Option<String> {
        self.with(|session| (!session.known.is_empty()).then(|| node.session_text(session)))
    }

    /// Makes the next write of this node later than everything that the client knows. If the request `is_of_data`, its
    /// writes become part of the session.
    pub(crate) async fn begin_writes(&self, node: &Node, is_of_data: bool) -> Result<(), Error> {
        let session = self.lock().session.known.clone();
        if !session.is_empty() {
            if node.is_behind_clock_of(&session) {
                return Err(Error::SessionAhead);
            }
            node.write_after(&session).await?;
        }
        let accepted = is_of_data.then(|| node.accepted());
        let mut state = self.lock();
        state.accepted_before = accepted;
        state.awaits_second_copy = true;
        Ok(())
    }

    /// Makes later writes of the client wait for what this request writes, and shows from now on.
    pub(crate) fn note_rules(&self) {
        self.lock().is_of_rules = true;
    }

    /// Adds the writes of a request that writes nothing more. What other clients write from here on is not a part of the
    /// session, so the nodes that acknowledge the request can serve it.
    pub(crate) fn end_writes(&self, node: &Node) {
        let mut state = self.lock();
        if state.accepted_before.take().is_some() {
            state.add_accepted(node.accepted());
        }
    }

    /// Marks a request that writes nothing despite its method. The writes of other clients stay out of its session, and it
    /// does not wait for their copies.
    pub(crate) fn write_nothing(&self) {
        let mut state = self.lock();
        state.accepted_before = None;
        state.awaits_second_copy = false;
    }

    /// Marks a request whose `acks` replaces the wait for a second copy.
    pub(crate) fn skip_second_copy(&self) {
        self.lock().awaits_second_copy = false;
    }

    pub(crate) fn awaits_second_copy(&self) -> bool {
        self.lock().awaits_second_copy
    }

    /// Lets a write replace what the client knows and this node lacks.
    pub(crate) fn add_context(&self, node: &Node, write: Write) -> Write {
        let missing = node.missing(&self.lock().session.known);
        if missing.is_empty() {
            return write;
        }
        Write { command: Command::WithContext(missing, Box::new(write.command)), ..write }
    }

    /// Adds a version that the response shows.
    pub(crate) fn show(&self, version: &Version) {
        let mut shown = Session::new();
        shown.add(version.origin.node, version.timestamp);
        self.merge(&shown);
    }

    pub(crate) fn merge(&self, shown: &Session) {
        let mut state = self.lock();
        if state.is_of_rules {
            state.session.rules.merge(shown);
        }
        state.shown.merge(shown);
    }

    /// Adds what the request has written and the response shows. A request that failed without a write does not depend on
    /// what other clients wrote to this node.
    pub(crate) async fn complete(&self, node: &Node, has_failed: bool) {
        let shown = {
            let mut state = self.lock();
            state.accepted_before.take_if(|before| has_failed && *before == node.accepted());
            std::mem::take(&mut state.shown)
        };
        self.end_writes(node);
        if !shown.is_empty() {
            let shown = node.session_with(shown).await;
            self.lock().session.merge(&shown);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
