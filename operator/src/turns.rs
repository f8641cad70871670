//! Bounds the work in progress, and with it the memory of the operator, however many objects there are.
//!
//! The limit of `kube` would apply to each watched namespace, and would let the objects of one unreachable cluster take all
//! places. Here they queue behind each other, and a reconciliation that waits holds only its object.

use std::collections::HashMap;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use kube::core::NamespaceResourceScope;
use kube::{Resource, ResourceExt as _};
use kvs_operator_core::crd::{KvsBackup, KvsBackupSchedule, KvsCluster, KvsConfigMap, KvsUser};
use serde::de::DeserializeOwned;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A kind that has a controller.
pub(crate) trait Reconciled:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + Debug
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
    /// The reconciliations at a time, of which one cluster gets half. Kinds do not wait for each other.
    const CONCURRENCY: usize;

    fn cluster(&self) -> &str;
}

impl Reconciled for KvsCluster {
    const CONCURRENCY: usize = 16;

    fn cluster(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }
}

macro_rules! refer_to_clusters {
    ($($kind:ty: $concurrency:literal),*) => {$(
        impl Reconciled for $kind {
            const CONCURRENCY: usize = $concurrency;

            fn cluster(&self) -> &str {
                &self.spec.cluster
            }
        }
    )*};
}

// A `KvsConfigMap` holds a few copies of an object, which can have a megabyte.
refer_to_clusters!(KvsUser: 16, KvsConfigMap: 8, KvsBackup: 8, KvsBackupSchedule: 4);

/// The queues that are in use, by name.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turns(Arc<Mutex<HashMap<String, Weak<Semaphore>>>>);

/// Ends when it is dropped.
#[must_use]
pub(crate) struct Turn {
    _permit: Option<OwnedSemaphorePermit>,
}

impl Turns {
    /// Waits behind the objects of the same cluster, and then behind the first few of each other cluster.
    pub(crate) async fn of_object<K: Reconciled>(&self, object: &K) -> [Turn; 2] {
        let (kind, namespace) = (K::kind(&()), object.namespace().unwrap_or_default());
        let cluster = format!("{kind}/{namespace}/{}", object.cluster());
        [self.take(&cluster, K::CONCURRENCY / 2).await, self.take(&kind, K::CONCURRENCY).await]
    }

    /// Waits for one of the places of a queue. They are given out in the order of the calls.
    pub(crate) async fn take(&self, queue: &str, places: usize) -> Turn {
        // No semaphore is ever closed.
        Turn { _permit: self.semaphore(queue, places).acquire_owned().await.ok() }
    }

    fn semaphore(&self, queue: &str, places: usize) -> Arc<Semaphore> {
        let mut queues = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        queues.get(queue).and_then(Weak::upgrade).unwrap_or_else(|| {
            queues.retain(|_, other| other.strong_count() > 0);
            let semaphore = Arc::new(Semaphore::new(places));
            queues.insert(queue.to_owned(), Arc::downgrade(&semaphore));
            semaphore
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::future::{join, join_all};
    use serde_json::json;
    use tokio::time::{Instant, sleep};

    use super::*;

    /// How long a node is waited for.
    const TIMEOUT: Duration = Duration::from_secs(3);

    fn object<K: Reconciled>(cluster: usize) -> K {
        let spec = json!({ "cluster": format!("db-{cluster}"), "prefix": "a" });
        serde_json::from_value(json!({ "metadata": {}, "spec": spec })).unwrap()
    }

    /// Lets 200 `KvsConfigMap`s of each unreachable cluster arrive before an object of another one. Returns the time that
    /// this object waits, and the time until all are done.
    async fn times<K: Reconciled>(unreachable: usize) -> (Duration, Duration) {
        let (turns, began) = (Turns::default(), Instant::now());
        let (turns, maps) =
            (&turns, (0..unreachable).map(object::<KvsConfigMap>).collect::<Vec<_>>());
        let stuck = maps.iter().flat_map(|map| std::iter::repeat_n(map, 200)).map(|map| async {
            let _turn = turns.of_object(map).await;
            sleep(TIMEOUT).await;
        });
        let other = async {
            sleep(TIMEOUT).await;
            let _turn = turns.of_object(&object::<K>(unreachable)).await;
            began.elapsed().saturating_sub(TIMEOUT)
        };
        (join(join_all(stuck), other).await.1, began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn work_is_bounded_and_unreachable_clusters_starve_no_other() {
        assert_eq!(times::<KvsConfigMap>(1).await, (Duration::ZERO, TIMEOUT * 200 / 4));
        assert_eq!(times::<KvsUser>(4).await, (Duration::ZERO, TIMEOUT * 800 / 8));
        assert!(times::<KvsConfigMap>(4).await.0 <= TIMEOUT * 2);
    }
}
