//! The task that keeps a live copy or a binding current.

use tokio::sync::oneshot;

use super::follower::{Follower, Holder, Loader, Step};
use super::instance::Respondent;
use super::replica::{Effects, Input, Moment, RELOAD_SOON, Replica};
use super::state::{Kind, Shared};
use crate::{Client, ClientError, Follow, FollowEvent};

/// Receives the outcome of the first load.
type Started = oneshot::Sender<Result<(), ClientError>>;

pub(super) struct Updates {
    stream: Follow,
    follower: Follower<Shared>,
    started: Option<Started>,
}

impl Holder for Shared {
    fn apply(&mut self, input: Input, moment: Moment<'_>) -> Effects {
        self.update(|state| state.apply(input, moment))
    }

    fn inspect<T>(&self, read: impl FnOnce(&Replica) -> T) -> T {
        read(&self.read().replica)
    }
}

impl Updates {
    pub(super) fn new(client: &Client, shared: Shared, kind: Kind, started: Started) -> Self {
        let (mut stream, mut follower) =
            (Follow::of(client), Follower::new(shared, Loader::Stream));
        follower.respondent = Some(Respondent::default());
        follower.load(&mut stream);
        let mut updates = Self { stream, follower, started: Some(started) };
        // A live copy of a forbidden prefix starts empty.
        if kind == Kind::Bound {
            updates.become_strict();
        }
        updates
    }

    pub(super) async fn run(mut self) {
        loop {
            match self.follower.step(&mut self.stream).await {
                Step { event: Some(FollowEvent::Failed(error)), .. } => self.fail(error),
                Step { effects, .. } if effects.has_loaded => self.finish_load(),
                Step { .. } => {}
            }
            self.follower.answer_calls(&mut self.stream, |follower, stream| {
                let state = follower.holder.read();
                let (acceptance, current_at) = (state.acceptance(), state.current_at());
                drop(state);
                vec![follower.instance(stream, acceptance, current_at)]
            });
        }
    }

    /// Makes a forbidden prefix an error, so that a copy does not silently lose its content together with a scope. Returns
    /// whether that is new.
    fn become_strict(&mut self) -> bool {
        self.stream.preferences().is_some_and(|it| !std::mem::replace(&mut it.is_strict, true))
    }

    fn finish_load(&mut self) {
        self.stream.finish_start();
        // Only a strict request shows whether the content is empty because it is forbidden.
        if self.become_strict()
            && self.follower.holder.inspect(|replica| replica.items().is_empty())
        {
            self.follower.reload_within(RELOAD_SOON);
        }
        if let Some(started) = self.started.take() {
            self.follower.holder.update(|state| state.first_node = self.stream.client());
            drop(started.send(Ok(())));
        }
    }

    /// A refusal fails the start, unless that has ended without a node.
    fn fail(&mut self, error: ClientError) {
        let is_refused = self.stream.is_refused(&error);
        let unreported = match self.started.take_if(|_| is_refused) {
            Some(started) => started.send(Err(error)).err().and_then(Result::err),
            None => Some(error),
        };
        if let Some(error) = unreported {
            self.follower.holder.update(|state| state.lose_connection(error));
        }
    }
}
