//! An application for tests of rollouts, which need not wait until it is old enough.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use kvs_client::{
    Acceptance, Client, Endpoint, Endpoints, Follow, Instance, RefusalReason, Selection,
    Subscriber, SubscriberEvent,
};
use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;

const HOUR: u64 = 3_600_000;

/// An application that follows the key `cart` of a prefix until it is dropped, and refuses the value `"bad"` or a
/// missing key. It reports an uptime that is an hour longer than its real one.
pub(crate) struct Application(
    #[expect(dead_code, reason = "it ends the task")] AbortOnDropHandle<()>,
);

struct OneNode(Client);

impl Endpoints for OneNode {
    fn list(&self) -> BoxFuture<'_, Result<Vec<Endpoint>, String>> {
        Box::pin(async { Ok(vec![Endpoint::new("node", self.0.clone())]) })
    }
}

impl Application {
    /// Returns once it has the content.
    pub(crate) async fn start(client: &Client, name: &str, prefix: &str) -> Self {
        let (mut subscriber, mut selection) = (Subscriber::answering(), Selection::default());
        let mut stream = Follow::new(Arc::new(OneNode(client.clone())), client);
        let (name, key, (loaded, is_loaded)) =
            (name.to_owned(), format!("{prefix}/cart"), oneshot::channel());
        selection.add_below(prefix);
        subscriber.select(selection.clone());
        let following = async move {
            let mut loaded = Some(loaded);
            loop {
                if matches!(subscriber.next(&mut stream).await, SubscriberEvent::Loaded) {
                    stream.finish_start();
                    loaded.take().map(|loaded| loaded.send(()));
                }
                let is_bad = subscriber
                    .values(&selection)
                    .get(&key)
                    .is_none_or(|it| it.value.as_bytes() == br#""bad""#);
                let refusal = Acceptance::Refused(RefusalReason::Invalid, Some(key.clone()));
                subscriber.answer_roll_calls(&mut stream, |instance| {
                    let own = instance(if is_bad { refusal.clone() } else { Acceptance::Accepted });
                    vec![Instance { name: name.clone(), uptime: own.uptime + HOUR, ..own }]
                });
            }
        };
        let task = AbortOnDropHandle::new(tokio::runtime::Handle::current().spawn(following));
        tokio::time::timeout(super::DEADLINE, is_loaded).await.unwrap().unwrap();
        Self(task)
    }
}
