//! The order in which the writer takes its requests.
//!
//! That is the order of their arrival, except behind a long queue. There, the users who have queued little get every second
//! commit, so that they do not wait for the megabytes of another. The writes of one user keep their order.

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Instant;

use foldhash::HashMap;
use kvs_core::audit::Subject;
use kvs_system::time::monotonic;
use tokio::sync::oneshot;

use super::worker::{Request, Submission, WriteReply};

/// The most that a light user has queued. Writing it takes about as long as a flush.
const LIGHT_BYTES: usize = 256 << 10;

pub(super) struct Backlog {
    arriving: Receiver<Request>,
    waiting: VecDeque<Request>,
    /// They go before the others.
    favoured: VecDeque<Request>,
    /// Whether the last request was one of these.
    was_favoured: bool,
}

impl Backlog {
    pub(super) const fn new(arriving: Receiver<Request>) -> Self {
        Self { arriving, waiting: VecDeque::new(), favoured: VecDeque::new(), was_favoured: false }
    }

    pub(super) fn next(&mut self, deadline: Option<Instant>) -> Result<Request, RecvTimeoutError> {
        self.was_favoured = !self.favoured.is_empty();
        match (self.favoured.pop_front().or_else(|| self.waiting.pop_front()), deadline) {
            (Some(request), _) => Ok(request),
            (None, None) => Ok(self.arriving.recv()?),
            (None, Some(at)) => {
                self.arriving.recv_timeout(at.saturating_duration_since(monotonic()))
            }
        }
    }

    /// The next request, if it can join a group.
    pub(super) fn next_of_group(&mut self) -> Option<(Submission, oneshot::Sender<WriteReply>)> {
        if self.waiting.is_empty() {
            self.waiting.extend(self.arriving.try_recv());
        }
        let queue = if self.was_favoured { &mut self.favoured } else { &mut self.waiting };
        match queue.pop_front()? {
            Request::Write(submission, reply) => return Some((submission, reply)),
            other => queue.push_front(other),
        }
        None
    }

    pub(super) fn favour_light_users(&mut self, queued_bytes: usize) {
        if queued_bytes <= LIGHT_BYTES || self.was_favoured {
            return;
        }
        self.waiting.extend(self.arriving.try_iter());
        let mut queued = HashMap::<Subject, usize>::default();
        for submission in self.waiting.iter().filter_map(of_client) {
            *queued.entry(submission.author).or_default() += submission.bytes();
        }
        let is_light = |request: &Request| {
            of_client(request).is_some_and(|it| queued[&it.author] <= LIGHT_BYTES)
        };
        if self.waiting.iter().any(is_light) {
            (self.favoured, self.waiting) = self.waiting.drain(..).partition(is_light);
        }
    }
}

/// The requests of the node itself pass no others, since it relies on all earlier ones being done.
fn of_client(request: &Request) -> Option<&Submission> {
    let (Request::Write(submission, _) | Request::WriteAtomic(submission, _)) = request else {
        return None;
    };
    Some(submission).filter(|submission| submission.author != Subject::Node)
}

#[cfg(test)]
mod tests {
    use kvs_core::{Command, Key, RecordId, VersionId};

    use super::*;
    use crate::store::Flush;
    use crate::writer::Write;

    #[test]
    fn a_light_user_gets_every_second_commit_behind_a_long_queue() {
        let (queue, arriving) = std::sync::mpsc::channel();
        let send = |author, count| {
            let command = Command::delete(VersionId::from_bytes([0; 16]));
            let writes =
                vec![Write { record: RecordId::value(Key::client("a").unwrap()), command }; count];
            queue
                .send(Request::Write(
                    Submission::new(author, writes, Flush::Later),
                    oneshot::channel().0,
                ))
                .unwrap();
        };
        let mut backlog = Backlog::new(arriving);
        for count in [2_001, 2_002, 3] {
            send(Subject::Anonymous, count);
        }
        let sizes = [(); 4].map(|()| {
            if !backlog.was_favoured {
                send(Subject::Socket, 1);
            }
            backlog.favour_light_users(usize::MAX);
            of_client(&backlog.next(None).unwrap()).unwrap().writes.len()
        });
        assert_eq!(sizes, [1, 2_001, 1, 2_002]);
    }
}
