//! Whether other machines may use plain HTTP, in which tokens and values cross the network unencrypted.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use kvs_config::Settings;
use kvs_storage::local;
use kvs_storage::store::{Store, StoreError};
use kvs_system::log_throttle::LogThrottle;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::node::Node;

/// A subscriber makes hardly any request, so its open connection counts as one at this interval.
const RECOUNT: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Policy {
    #[default]
    Refused,
    Allowed,
    /// The node served it before its upgrade, and its owner has not decided yet. A refusal would lock applications out.
    Inherited,
}

/// A connection without TLS from another machine.
#[derive(Debug)]
pub struct PlainConnection {
    client: IpAddr,
    /// Whether it has carried more than probes.
    is_admitted: AtomicBool,
}

impl PlainConnection {
    pub const fn new(client: IpAddr) -> Self {
        Self { client, is_admitted: AtomicBool::new(false) }
    }
}

#[derive(Debug, Default)]
pub struct PlainHttp {
    policy: watch::Sender<Policy>,
    admitted: AtomicU64,
    log: LogThrottle<Policy>,
}

impl Node {
    /// Applies `allow_plain_http`, at the start and after each change of the settings.
    pub fn update_plain_http(&self, settings: &Settings) {
        self.plain_http.update(settings, &*self.database.shared_store());
    }
}

impl PlainHttp {
    fn update(&self, settings: &Settings, store: &dyn Store) {
        let is_inherited = is_inherited(settings, store).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read or note whether this node requires TLS");
            false
        });
        self.policy.send_replace(match settings.allow_plain_http {
            Some(true) => Policy::Allowed,
            None if is_inherited => Policy::Inherited,
            Some(false) | None => Policy::Refused,
        });
    }

    /// Decides about a plain request from another machine. The log names the clients that have yet to move to TLS.
    pub fn admits(&self, connection: &PlainConnection) -> bool {
        let (policy, client) = (self.policy(), connection.client);
        if policy != Policy::Allowed
            && let Some(withheld) = self.log.admit(policy)
        {
            let outcome = if policy == Policy::Refused { "refused" } else { "accepted" };
            tracing::warn!(%client, withheld, "{outcome} plain HTTP from another machine");
        }
        let is_admitted = policy != Policy::Refused;
        self.admitted.fetch_add(is_admitted.into(), Ordering::Relaxed);
        connection.is_admitted.fetch_or(is_admitted, Ordering::Relaxed);
        is_admitted
    }

    /// Returns once a connection has to be closed, since an open stream would go on carrying values unencrypted.
    pub async fn until_refused(&self, connection: &PlainConnection) {
        let mut policy = self.policy.subscribe();
        while !connection.is_admitted.load(Ordering::Relaxed) || self.admits(connection) {
            let _changed_or_due = timeout(RECOUNT, policy.changed()).await;
        }
    }

    /// The number of requests that were admitted since the start.
    pub fn admitted(&self) -> u64 {
        self.admitted.load(Ordering::Relaxed)
    }

    pub(super) fn awaits_decision(&self) -> bool {
        self.policy() == Policy::Inherited
    }

    fn policy(&self) -> Policy {
        *self.policy.borrow()
    }
}

/// The inheritance ends for good once no other machine can use plain HTTP, so that no later change of the settings brings
/// it back.
fn is_inherited(settings: &Settings, store: &dyn Store) -> Result<bool, StoreError> {
    if local::requires_tls(store)? {
        return Ok(false);
    }
    let is_closed = settings.bind_address.is_loopback()
        || !settings.allow_plain_http.unwrap_or(settings.tls.cert_file.is_none());
    if is_closed {
        local::require_tls(store)?;
    }
    Ok(!is_closed)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use kvs_core::UnixMillis;
    use kvs_storage::store::MemoryStore;

    use super::*;

    fn open(allow_plain_http: Option<bool>) -> Settings {
        Settings { bind_address: [0; 4].into(), allow_plain_http, ..Settings::default() }
    }

    fn policy(settings: &Settings, store: &MemoryStore) -> Policy {
        let plain_http = PlainHttp::default();
        plain_http.update(settings, store);
        plain_http.policy()
    }

    #[test]
    fn a_new_store_refuses_plain_http_unless_it_is_allowed() {
        let store = MemoryStore::default();
        local::open(&store, Path::new("memory"), UnixMillis(7)).unwrap();
        let policies = [None, Some(true), None].map(|allowed| policy(&open(allowed), &store));
        assert_eq!(policies, [Policy::Refused, Policy::Allowed, Policy::Refused]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_open_connection_is_counted_until_plain_http_is_refused_unless_it_only_probes() {
        let (store, plain_http) = (MemoryStore::default(), PlainHttp::default());
        plain_http.update(&open(Some(true)), &store);
        let [stream, probe] = [1, 2].map(|host| PlainConnection::new([10, 0, 0, host].into()));
        let mut closing = std::pin::pin!(plain_http.until_refused(&stream));
        let mut probing = std::pin::pin!(plain_http.until_refused(&probe));
        assert!(timeout(RECOUNT / 2, &mut closing).await.is_err());
        assert!(plain_http.admits(&stream));
        assert!(timeout(2 * RECOUNT, &mut closing).await.is_err());
        assert_eq!(plain_http.admitted(), 3);

        plain_http.update(&open(Some(false)), &store);
        assert!(timeout(Duration::ZERO, closing).await.is_ok());
        assert!(timeout(2 * RECOUNT, &mut probing).await.is_err());
    }

    #[test]
    fn an_earlier_store_keeps_plain_http_only_until_it_has_once_been_closed() {
        let mut with_certificate = open(None);
        with_certificate.tls.cert_file = Some("node.pem".into());
        for closed in [open(Some(false)), Settings::default(), with_certificate] {
            let store = MemoryStore::default();
            let settings = [&open(None), &open(Some(true)), &open(None), &closed, &open(None)];
            let (inherited, refused) = (Policy::Inherited, Policy::Refused);
            assert_eq!(
                settings.map(|settings| policy(settings, &store)),
                [inherited, Policy::Allowed, inherited, refused, refused]
            );
        }
    }
}
