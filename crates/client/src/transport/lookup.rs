//! Looks up the names of servers.
//!
//! If the first name server is silent, a lookup takes longer than a client waits for one node. So a lookup outlasts the
//! connection that began it, and its result serves the next ones. Results that arrive quickly are not kept.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::proxies::INVALID_HOST;

/// How long a connection waits for a lookup. [`Transport::send`](super::Transport::send) then waits without one.
const PATIENCE: Duration = Duration::from_secs(1);
/// The result of a lookup is kept if it took this long. This is less than [`PATIENCE`], so that all who gave up find it.
const SLOW: Duration = Duration::from_millis(500);
/// How long such addresses are used. The system does not tell the time to live of its records.
const KEEP_ADDRESSES: Duration = Duration::from_secs(30);
/// How long such a failure is repeated: only for those who have waited for it.
const KEEP_FAILURE: Duration = Duration::from_secs(1);
const INVALID_PROXY: &str = "the address of the proxy is invalid (check its port, and write # in a password as %23, / as %2F and ? as %3F)";

/// Shared by the whole process, since commands and edges build a new HTTP client after each failure.
static LOOKUPS: Mutex<BTreeMap<String, Lookup>> = Mutex::new(BTreeMap::new());

type Addresses = Result<Vec<SocketAddr>, Arc<io::Error>>;

pub(super) struct Resolver;

/// A lookup that is under way or has ended. It is also the error of a connection that has stopped waiting for it.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the lookup of the name has not finished")]
pub(super) struct Lookup(watch::Receiver<Option<Outcome>>);

#[derive(Debug)]
struct Outcome {
    addresses: Addresses,
    kept_until: Instant,
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            let lookup = Lookup::start(name.as_str());
            let Ok(addresses) = timeout(PATIENCE, lookup.addresses()).await else {
                return Err(lookup.into());
            };
            Ok(Box::new(addresses?.into_iter()) as Addrs)
        })
    }
}

impl Lookup {
    /// Starts a lookup, unless one is under way or its result is kept.
    pub(super) fn start(name: &str) -> Self {
        Self::start_with(name, |name| match name {
            INVALID_HOST => Err(io::Error::other(INVALID_PROXY)),
            name => Ok((name, 0).to_socket_addrs()?.collect()),
        })
    }

    pub(super) fn pending(name: &str) -> Option<Self> {
        current().get(name).filter(|lookup| lookup.0.borrow().is_none()).cloned()
    }

    /// The lookup that a failed connection has stopped waiting for.
    pub(super) fn behind(error: &(dyn Error + 'static)) -> Option<Self> {
        super::causes(error).find_map(|cause| cause.downcast_ref()).cloned()
    }

    /// The next connection gets the result, also a failure.
    pub(super) async fn finish(&self) {
        let _result = self.addresses().await;
    }

    fn start_with(
        name: &str,
        ask: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
    ) -> Self {
        let start = || {
            let (sender, receiver) = watch::channel(None);
            let (name, began) = (name.to_owned(), Instant::now());
            let run = move || sender.send(Some(Outcome::new(ask(&name).map_err(Arc::new), began)));
            // A blocking task would delay the end of its runtime. If there is no thread, the channel is closed.
            let _detached = std::thread::Builder::new().name("kvs-lookup".to_owned()).spawn(run);
            Self(receiver)
        };
        current().entry(name.to_owned()).or_insert_with(start).clone()
    }

    async fn addresses(&self) -> Addresses {
        let mut receiver = self.0.clone();
        let outcome = receiver.wait_for(Option::is_some).await.ok();
        let addresses = outcome.and_then(|outcome| Some(outcome.as_ref()?.addresses.clone()));
        addresses.unwrap_or_else(|| Err(io::Error::other("cannot start a thread").into()))
    }

    fn is_current(&self, now: Instant) -> bool {
        let is_running = self.0.has_changed().is_ok();
        self.0.borrow().as_ref().map_or(is_running, |outcome| now < outcome.kept_until)
    }
}

impl Outcome {
    fn new(addresses: Addresses, began: Instant) -> Self {
        let now = Instant::now();
        let kept_for = match addresses {
            _ if now.saturating_duration_since(began) < SLOW => Duration::ZERO,
            Ok(_) => KEEP_ADDRESSES,
            Err(_) => KEEP_FAILURE,
        };
        Self { addresses, kept_until: now + kept_for }
    }
}

fn current() -> MutexGuard<'static, BTreeMap<String, Lookup>> {
    let mut lookups = LOOKUPS.lock().unwrap_or_else(PoisonError::into_inner);
    let now = Instant::now();
    lookups.retain(|_, lookup| lookup.is_current(now));
    lookups
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::any};

    use super::*;
    use crate::transport::{Proxies, Tls, Transport};
    use crate::{Client, Endpoint};

    /// Longer than any client waits for a connection.
    const DELAY: Duration = Duration::from_secs(7);

    /// The name server answers after the delay, or once the result is dropped.
    fn delay_lookup(name: &str, delay: Duration, found: Vec<SocketAddr>) -> mpsc::Sender<()> {
        let (sender, receiver) = mpsc::channel();
        Lookup::start_with(name, move |_| {
            let _timeout = receiver.recv_timeout(delay);
            Ok(found)
        });
        sender
    }

    async fn server() -> MockServer {
        let server = MockServer::start().await;
        Mock::given(any()).respond_with(ResponseTemplate::new(204)).mount(&server).await;
        server
    }

    fn client(url: &str) -> Client {
        let builder = reqwest::Client::builder().connect_timeout(Duration::from_secs(5));
        let http = Transport::new(builder, &Tls::default(), Proxies::default()).expect("built");
        Client::with_transport(url, None, http).expect("an address")
    }

    #[tokio::test]
    async fn clients_with_and_without_retries_outlast_a_slow_lookup() {
        let server = server().await;
        let _delay = delay_lookup("db.test", DELAY, vec![([127, 0, 0, 1], 0).into()]);
        let single = client(&format!("http://db.test:{}", server.address().port()));
        let retrying = single.with_failover(Vec::new(), DELAY * 4);
        tokio::try_join!(single.delete("a"), retrying.delete("b")).expect("both connect");
    }

    #[tokio::test]
    async fn another_node_serves_while_a_lookup_is_under_way() {
        let server = server().await;
        let _delay = delay_lookup("slow.test", Duration::MAX, Vec::new());
        let other = Endpoint::new("other", client(&server.uri()));
        let client = client("http://slow.test").with_failover(vec![other], DELAY * 4);
        client.delete("a").await.expect("deleted");
        assert!(Lookup::pending("slow.test").is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn only_slow_results_are_kept_and_failures_briefly() {
        let is_kept = |addresses, took, later| {
            let outcome = Outcome::new(addresses, Instant::now() - took);
            Lookup(watch::channel(Some(outcome)).1).is_current(Instant::now() + later)
        };
        let failure = || Err(Arc::new(io::Error::other("no such name")));
        assert!(!is_kept(Ok(Vec::new()), Duration::ZERO, Duration::ZERO));
        assert!(is_kept(Ok(Vec::new()), SLOW, KEEP_ADDRESSES / 2));
        assert!(!is_kept(Ok(Vec::new()), SLOW, KEEP_ADDRESSES));
        assert!(is_kept(failure(), SLOW, Duration::ZERO));
        assert!(!is_kept(failure(), SLOW, KEEP_FAILURE));
    }
}
