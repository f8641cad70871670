//! The requests that are held until something changes that they read. Those for the same content share one read of the
//! store and its encoded answer, if their callers have the same rights.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use kvs_core::account::Rights;
use kvs_core::audit::Subject;
use kvs_runtime::node::Node;
use kvs_storage::caller::Caller;
use kvs_storage::pool::{Lease, Pool};
use quick_cache::Weighter;
use quick_cache::sync::Cache;

use super::ConsulError;
use super::answer::{Answer, Selection};
use crate::http::Problem;
use crate::http::routes::changes::streams::exhausted;
use crate::http::routes::changes::watchers::{RowWatch, Watchers};

/// Responses that are kept, if they are small. Larger ones are fewer.
const KEPT_ANSWERS: usize = 32;

/// All held requests of a node.
pub(crate) struct Watches {
    /// Of many requests for the same, only one reads the store after a change.
    answers: Cache<AnswerId, Arc<Answer>, BodyLength>,
    places: Pool,
}

/// Identifies the response to a request that is held, until what it reads changes.
#[derive(Clone, PartialEq, Eq, Hash)]
struct AnswerId {
    selection: Selection,
    audience: Audience,
    change: u64,
}

/// Callers who may read the same.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Audience {
    Unrestricted,
    Anonymous,
    User(Rights),
}

impl Audience {
    fn of(caller: &Caller) -> Self {
        match caller.authenticated() {
            _ if caller.is_unrestricted() => Self::Unrestricted,
            Some(user) => Self::User(user.rights.clone()),
            None => Self::Anonymous,
        }
    }
}

#[derive(Clone)]
struct BodyLength;

impl Weighter<AnswerId, Arc<Answer>> for BodyLength {
    fn weight(&self, _id: &AnswerId, answer: &Arc<Answer>) -> u64 {
        1_024 + answer.body.as_ref().map_or(0, |body| body.len() as u64)
    }
}

impl fmt::Debug for Watches {
    /// Omits keys.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watches").field("held", &self.held()).finish_non_exhaustive()
    }
}

impl Watches {
    /// Each request that is held takes one of the `places`. Responses to them have up to `answer_size` bytes.
    pub(crate) fn new(places: Pool, answer_size: usize) -> Self {
        Self {
            answers: Cache::with_weighter(KEPT_ANSWERS, 2 * answer_size as u64, BodyLength),
            places,
        }
    }

    /// The number of held requests.
    pub(crate) fn held(&self) -> usize {
        self.places.used()
    }

    /// Watches what a request reads.
    pub(super) fn watch(
        &self,
        watchers: &Arc<Watchers>,
        node: &Arc<Node>,
        user: Subject,
        selection: &Selection,
    ) -> Result<Watch<'_>, ConsulError> {
        let place = self.places.try_take(user, 1).ok_or_else(|| {
            let (whose, limit) = exhausted(&self.places, user);
            ConsulError::TooManyHeld { whose, limit }
        })?;
        let rows = watchers.watch_rows(node, selection.rows());
        Ok(Watch { watches: self, selection: selection.clone(), rows, _place: place })
    }
}

/// A request that is held until something changes that it reads.
pub(super) struct Watch<'a> {
    watches: &'a Watches,
    selection: Selection,
    pub(super) rows: RowWatch,
    _place: Lease,
}

impl Watch<'_> {
    /// The present response. Changes from now on end the next [`RowWatch::changed`].
    pub(super) async fn read(
        &mut self,
        node: &Arc<Node>,
        caller: &Caller,
    ) -> Result<Arc<Answer>, Problem> {
        let (selection, change) = (&self.selection, self.rows.last_change());
        let answers = &self.watches.answers;
        let id = AnswerId { selection: selection.clone(), audience: Audience::of(caller), change };
        let now = node.database().now();
        let has_expired = |answer: &Answer| answer.expiry.is_some_and(|expiry| expiry <= now);
        answers.remove_if(&id, |answer| has_expired(answer));
        let reading = async {
            let mut answer = selection.read(node, caller).await?;
            // The cache must keep neither the spare capacity of its buffer, nor its part of the memory for responses.
            answer.body = answer.body.as_deref().map(Bytes::copy_from_slice);
            Ok(Arc::new(answer))
        };
        answers.get_or_insert_async(&id, reading).await
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::consul::KeyPath;
    use kvs_core::{Key, RecordId};

    use super::*;
    use crate::http::routes::changes::watchers::tests::{Fixture, write};
    use crate::http::routes::consul::answer::Form;

    fn watch<'a>(watches: &'a Watches, fixture: &Fixture, path: &str, form: Form) -> Watch<'a> {
        let selection = Selection { path: KeyPath::parse(path).unwrap(), form };
        watches.watch(fixture.watchers(), fixture.node(), Subject::Socket, &selection).unwrap()
    }

    /// Which requests a write wakes.
    async fn woken(node: &Arc<Node>, held: &mut [Watch<'_>], record: RecordId) -> Vec<bool> {
        let before: Vec<_> = held.iter_mut().map(|watch| watch.rows.last_change()).collect();
        write(node, record).await;
        held[0].rows.catch_up(node).await;
        held.iter_mut().zip(before).map(|(watch, last)| watch.rows.last_change() != last).collect()
    }

    #[tokio::test]
    async fn a_write_wakes_only_those_who_read_its_key() {
        let (fixture, watches) = (Fixture::start(), Watches::new(Pool::new(6, 6), 1 << 20));
        let keys = Form::Keys { separator: String::new() };
        let paths = [
            ("a/b", Form::Pair),
            ("a/", Form::Pairs),
            ("", keys),
            ("a", Form::Pair),
            ("a/b/c", Form::Pairs),
            ("b", Form::Pairs),
        ];
        let mut held = paths.map(|(path, form)| watch(&watches, &fixture, path, form));
        assert_eq!(watches.held(), 6);
        let key = Key::client("a/b").unwrap();
        let by_value = woken(fixture.node(), &mut held, RecordId::value(key.clone())).await;
        assert_eq!(by_value, [true, true, true, false, false, false]);
        // Others may now be allowed to read what is below.
        let by_metadata = woken(fixture.node(), &mut held, RecordId::meta(key)).await;
        assert_eq!(by_metadata, [true, true, true, false, true, false]);

        drop(held);
        assert_eq!(watches.held(), 0);
        fixture.stop().await;
    }

    #[tokio::test]
    async fn the_store_is_read_once_for_all_who_wait_for_the_same() {
        let (fixture, watches) = (Fixture::start(), Watches::new(Pool::new(2, 2), 1 << 20));
        let key = Key::client("a/b").unwrap();
        for (path, form) in [("a", Form::Pairs), ("a/b", Form::Pair)] {
            let mut held = [0, 1].map(|_| watch(&watches, &fixture, path, form.clone()));
            let mut answers = Vec::new();
            for _ in 0..2 {
                woken(fixture.node(), &mut held, RecordId::value(key.clone())).await;
                for watch in &mut held {
                    answers.push(watch.read(fixture.node(), &Caller::local_admin()).await.unwrap());
                }
            }
            let is_same = |one: usize, other: usize| Arc::ptr_eq(&answers[one], &answers[other]);
            assert_eq!([is_same(0, 1), is_same(1, 2), is_same(2, 3)], [true, false, true]);
        }
        fixture.stop().await;
    }

    #[tokio::test]
    async fn a_kept_answer_takes_only_the_memory_that_is_counted() {
        let (fixture, watches) = (Fixture::start(), Watches::new(Pool::new(1, 1), 1 << 20));
        write(fixture.node(), RecordId::value(Key::client("a/b").unwrap())).await;
        let mut held = watch(&watches, &fixture, "a/", Form::Pairs);
        let answer = held.read(fixture.node(), &Caller::local_admin()).await.unwrap();
        watches.answers.clear();
        let body = Arc::into_inner(answer).unwrap().body.unwrap().try_into_mut().unwrap();
        assert_eq!(body.capacity(), body.len());
        drop(held);
        fixture.stop().await;
    }
}
