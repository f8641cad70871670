//! The queues in which the messages of a gateway wait for the streams of its log.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use kvs_core::NodeId;
use tokio::sync::mpsc;

/// Further messages for a slow follower are dropped. It notices the gap, and a sync repairs it.
const MAX_WAITING_BYTES: usize = 8 << 20;

/// A peer has several queues while its earlier stream has not ended yet.
#[derive(Debug, Default)]
pub struct ForwardQueues(Mutex<Vec<Queue>>);

#[derive(Debug)]
struct Queue {
    peer: NodeId,
    sender: mpsc::UnboundedSender<Bytes>,
    waiting_bytes: Arc<AtomicUsize>,
}

impl ForwardQueues {
    /// Returns the messages for a peer from now on.
    pub fn subscribe(&self, peer: NodeId) -> impl Stream<Item = Bytes> + Send + use<> {
        let (sender, mut receiver) = mpsc::unbounded_channel::<Bytes>();
        let waiting_bytes = Arc::new(AtomicUsize::new(0));
        self.open().push(Queue { peer, sender, waiting_bytes: waiting_bytes.clone() });
        stream::poll_fn(move |context| receiver.poll_recv(context)).inspect(move |message| {
            waiting_bytes.fetch_sub(message.len(), Ordering::Relaxed);
        })
    }

    pub(super) fn push(&self, peer: NodeId, message: &Bytes) {
        for queue in self.open().iter().filter(|queue| queue.peer == peer) {
            if queue.waiting_bytes.load(Ordering::Relaxed) < MAX_WAITING_BYTES {
                queue.waiting_bytes.fetch_add(message.len(), Ordering::Relaxed);
                let _ended = queue.sender.send(message.clone());
            }
        }
    }

    fn open(&self) -> MutexGuard<'_, Vec<Queue>> {
        let mut queues = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        queues.retain(|queue| !queue.sender.is_closed());
        queues
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_follower_gets_its_messages_in_order_except_while_its_queue_is_full() {
        let queues = ForwardQueues::default();
        let [peer, other] = [1, 2].map(|id| NodeId::from_bytes([id; 16]));
        let push = |peer, length| queues.push(peer, &vec![0; length].into());
        let mut messages = queues.subscribe(peer);
        let mut lengths = || -> Vec<usize> {
            std::iter::from_fn(|| Some(messages.next().now_or_never()??.len())).collect()
        };
        push(other, 5);
        for length in [MAX_WAITING_BYTES - 1, 1, 2] {
            push(peer, length);
        }
        assert_eq!(lengths(), [MAX_WAITING_BYTES - 1, 1]);
        push(peer, 3);
        assert_eq!(lengths(), [3]);
    }
}
