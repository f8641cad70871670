//! Runs a node from its start to its stop, and again if it restarts within the process.
//!
//! From SIGTERM or SIGINT to the exit:
//!
//! 1. For `drain_delay`, the node still serves everything, and asks clients to use other nodes
//!    ([`wait_for_load_balancers`]).
//! 2. It accepts no more connections, ends streams of changes and blocking queries, and finishes requests in flight, for
//!    at most `drain_timeout` ([`Server::serve`]). Replication goes on, also for `?acks=` of these requests.
//! 3. It waits until another node has its last writes, and announces its stop ([`Running::stop`], as all below).
//! 4. Replication, backups and maintenance end.
//! 5. The writer commits what is queued, the store is closed, and the process exits with status 0.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kvs_api::http::server::{Server, Tls};
use kvs_cli::{CommandResult, Failure};
use kvs_config::Settings;
use kvs_runtime::node::Node;
use kvs_runtime::node::running::Running;
use kvs_storage::local::start_over;
use kvs_system::listener::local_url;
use kvs_system::time::{Clock, monotonic};
use sd_notify::NotifyState;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::greeting::Greeting;
use super::instance::Instance;
use super::reload::{Reload, Signals};
use crate::commands::allocator;

/// After this time, the greeting says what a node waits for.
const READY_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a node stopped serving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ended {
    Signal,
    Failed,
    /// The node must restart, since it starts over, its store has failed, or an administrator asked for it.
    Restart,
}

pub(super) async fn run(
    mut reload: Reload,
    clock: &Arc<dyn Clock>,
    instance: &mut Instance,
) -> CommandResult {
    let mut signals = Signals::new()?;
    let mut has_greeted = false;
    let mut store_failures = StoreFailures::default();
    let mut port = None;
    loop {
        if instance.is_background() && reload.is_fenced() {
            return Err(Failure::new("this node is fenced: remove its name from `fenced`"));
        }
        if signals.wait_while_fenced(&mut reload).await.is_some() {
            return Ok(());
        }
        let settings = reload.settings().clone();
        // The port is first: if it is taken, the data directory is not touched.
        let server = Server::bind_again(&settings, port);
        let server = server.map_err(|error| instance.bind_failure(&error))?;
        port = Some(server.local_addr().port());
        let tls = Tls::load(&settings.tls)?;
        reload.set_tls(tls.clone());
        let server = server.with_tls(tls);
        let url = local_url(&settings, server.local_addr());

        let running = start(&settings, clock, &server, &reload)?;
        let node = running.node.clone();
        let shutdown = CancellationToken::new();
        let serving =
            node.database().lifecycle().spawn(server.serve(node.clone(), shutdown.clone()));
        let end = serve(&node, serving, &shutdown, signals.handle(&mut reload, &node));
        // The node greets only once, and while it serves: it may have to handle signals or restart before it is ready.
        let announced = async {
            if !has_greeted {
                greet(&node, url, &settings, instance).await?;
                has_greeted = true;
            }
            instance.stay_registered().await
        };
        let ended = tokio::select! {
            ended = end => Ok(ended),
            Err::<!, Failure>(failure) = announced => Err(failure),
        };
        shutdown.cancel();
        stop(running).await?;
        match ended? {
            Ended::Signal => return Ok(()),
            Ended::Failed => {
                return Err(Failure::new(node.database().lifecycle().failure_reason()));
            }
            Ended::Restart if node.database().lifecycle().wants_new_settings() => {
                reload.replace_settings();
                allocator::fit_to_node(reload.settings());
            }
            Ended::Restart => {}
        }
        if node.database().store().has_failed() && !store_failures.may_reopen(monotonic()) {
            return Err(Failure::new(
                "the store failed several times: see the errors in the log, and check the disk",
            ));
        }
    }
}

fn start(
    settings: &Settings,
    clock: &Arc<dyn Clock>,
    server: &Server,
    reload: &Reload,
) -> Result<Running, Failure> {
    let disk = reload.mount_check();
    if let Some(disk) = &disk {
        disk.check()?;
    }
    let running = Running::start_at(settings.clone(), clock.clone(), server.local_addr())?;
    if let Some(Err(error)) = disk.map(|disk| disk.remember()) {
        tracing::debug!(%error, "cannot note where the disk of the data directory is mounted");
    }
    Ok(running)
}

async fn stop(running: Running) -> CommandResult {
    running.stop().await?;
    tracing::info!("stopped");
    Ok(())
}

async fn greet(
    node: &Arc<Node>,
    url: String,
    settings: &Settings,
    instance: &mut Instance,
) -> CommandResult {
    let ready = async {
        node.wait_until_synced().await;
        if settings.auth_enabled {
            node.database().authenticator().ready().await;
        }
    };
    let has_left = node.database().admin().has_left();
    if has_left && start_over::is_asked_to_rejoin(node.database().store()) {
        // As soon as it meets a member, it restarts as a new node, which greets instead.
        tokio::time::sleep(READY_TIMEOUT).await;
    }
    let message = if has_left {
        "not ready: this node has left its cluster, and stays out until `kvs cluster rejoin`"
    } else if tokio::time::timeout(READY_TIMEOUT, ready).await.is_ok() {
        "ready"
    } else {
        "not ready yet: waiting for the cluster"
    };
    tracing::info!(%url, version = env!("CARGO_PKG_VERSION"), "{message}");
    if !settings.auth_enabled {
        tracing::warn!("auth_enabled is false: anyone who reaches the port can read and write");
    }
    instance.announce(&Greeting::new(url, settings, node), settings, node)?;
    // Commands right after `systemctl start` find a node that answers.
    if let Err(error) = sd_notify::notify(&[NotifyState::Ready]) {
        tracing::warn!(%error, "cannot tell systemd that the node has started");
    }
    Ok(())
}

/// Waits for a signal, a failure of the writer, or a request to restart. Then stops the server after its requests have
/// finished.
async fn serve(
    node: &Arc<Node>,
    serving: JoinHandle<()>,
    shutdown: &CancellationToken,
    signal: impl Future<Output = &'static str>,
) -> Ended {
    tokio::pin!(serving);
    let ended = tokio::select! {
        _result = &mut serving => return Ended::Failed,
        () = node.database().writer().ended() => {
            tracing::error!("stopping: the writer has ended");
            Ended::Failed
        }
        () = node.database().lifecycle().until_restart_requested() => Ended::Restart,
        () = node.database().lifecycle().until_failed() => Ended::Failed,
        signal = signal => {
            wait_for_load_balancers(node, signal).await;
            tracing::info!(signal, "stopping after requests in flight");
            Ended::Signal
        }
    };
    shutdown.cancel();
    // If it panicked, the panic is in the log already.
    let _result = serving.await;
    ended
}

/// Serves for `drain_delay` while load balancers and clients switch to other nodes.
async fn wait_for_load_balancers(node: &Node, signal: &'static str) {
    let delay = Duration::from(node.database().settings().drain_delay);
    if delay.is_zero() {
        return;
    }
    tracing::info!(signal, ?delay, "draining: clients are asked to use other nodes");
    node.database().lifecycle().begin_draining();
    tokio::select! {
        () = tokio::time::sleep(delay) => {}
        () = node.database().writer().ended() => {}
        () = node.database().lifecycle().until_restart_requested() => {}
        () = node.database().lifecycle().until_failed() => {}
    }
}

/// When the store of this process failed.
///
/// A permanent disk error needs an administrator, who notices a process that ends sooner than one that reopens its store
/// again and again.
#[derive(Debug, Default)]
struct StoreFailures(Vec<Instant>);

impl StoreFailures {
    const MAX: usize = 3;
    const PERIOD: Duration = Duration::from_mins(10);

    /// Records a failure. Returns whether the process may reopen the store.
    fn may_reopen(&mut self, now: Instant) -> bool {
        self.0.retain(|at| now.saturating_duration_since(*at) < Self::PERIOD);
        self.0.push(now);
        self.0.len() <= Self::MAX
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::{Body, Command, ContentType, Key, RecordId, Value, VersionId};
    use kvs_storage::store::FaultyStore;
    use kvs_storage::writer::{SubmitError, Write};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    #[tokio::test]
    async fn a_node_whose_writer_has_ended_stops_with_an_error() {
        let (dir, store) = (tempfile::tempdir().unwrap(), Arc::new(FaultyStore::default()));
        let server = Server::bind(&Settings { port: 0, ..Settings::default() }).unwrap();
        let running = Running::for_test(dir.path(), store.clone());
        store.panic_at_the_next_write();
        let record = RecordId::value(Key::client("a").unwrap());
        let body = Body::Value(Value::plain(ContentType::JSON, "1".into()));
        let command = Command::put(body, VersionId::new(uuid::Uuid::new_v4()));
        let written = running.node.database().write(vec![Write { record, command }]).await;
        assert!(matches!(written, Err(SubmitError::Stopping)), "{written:?}");

        let shutdown = CancellationToken::new();
        let serving = running
            .node
            .database()
            .lifecycle()
            .spawn(server.serve(running.node.clone(), shutdown.clone()));
        let end = serve(&running.node, serving, &shutdown, std::future::pending());
        let ended = tokio::time::timeout(TIMEOUT, end).await.expect("it stops by itself");
        assert_eq!(ended, Ended::Failed);
        let Err(Failure::Reason { text, .. }) = stop(running).await else {
            panic!("stopping reported no error");
        };
        assert!(text.contains("writer thread panicked"), "{text}");
    }

    #[test]
    fn only_failures_in_quick_succession_end_the_process() {
        let (mut failures, start) = (StoreFailures::default(), monotonic());
        for at in 0..20 {
            assert!(failures.may_reopen(start + at * StoreFailures::PERIOD / 2), "{at}");
        }
        let later = start + 20 * StoreFailures::PERIOD;
        let allowed =
            [0, 1, 2, 3].map(|second| failures.may_reopen(later + Duration::from_secs(second)));
        assert_eq!(allowed, [true, true, true, false]);
    }
}
