//! A low limit for open files: the node raises it as far as allowed, and reserves enough for the store.

use std::net::{SocketAddr, TcpStream};

use kvs_system::time::monotonic;
use rustix::process::{Pid, Resource, Rlimit, prlimit};

use crate::faults::inspect;
use crate::faults::io_errors::put;
use crate::support::{Home, Ledger, Process, SMALL_FILES, Seed, wait};

/// The limits of the process.
const SOFT: u64 = 100;
const HARD: u64 = 400;
/// Enough for flushes and compactions.
const WRITES: u32 = 3_000;

/// Starts a node with these limits, as a service manager does.
async fn start(home: &Home) -> Process {
    let limited = format!("ulimit -n {HARD} && ulimit -S -n {SOFT} && exec \"$0\" \"$@\"");
    home.with_launcher(&["sh", "-c", &limited]).start_ready().await
}

/// Opens idle connections.
fn crowd(address: SocketAddr, count: u64) -> Vec<TcpStream> {
    (0..count).map(|_| TcpStream::connect(address).unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_that_use_up_all_descriptors_do_not_stop_the_store() {
    let (home, ledger) = (Home::new(SMALL_FILES), Ledger::new(Seed::choose()));
    let node = start(&home).await;
    node.logs([&format!("limit={HARD}")]).await;
    let client = node.client();
    put(&client, &ledger, 0).await.unwrap();

    let (began, mut written) = (monotonic(), 0);
    let clients = crowd(node.address(), 2 * HARD);
    node.logs(["clients are refused"]).await;
    while written < WRITES {
        match put(&client, &ledger, written).await {
            Ok(()) => written += 1,
            // The client tried to open another connection, which was refused.
            Err(error) => assert!(error.problem().is_none(), "{error}"),
        }
        assert!(began.elapsed() < 2 * wait::DEADLINE, "only {written} writes succeeded");
    }
    let warnings = node.log().matches("clients are refused").count() as u64;
    assert!(warnings <= 1 + began.elapsed().as_secs() / 60, "it warns more than once a minute");

    drop(clients);
    wait::until("new clients are served", async || node.client().readyz().await).await;
    inspect::check(&node.client(), &ledger).await;
    node.wait_for_problem("open-files-short").await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_free_descriptor_serves_again_once_there_is_one() {
    const FAILING: &str = "connections cannot be accepted";
    let home = Home::new("");
    let node = start(&home).await;
    let pid = Pid::from_raw(node.pid().try_into().unwrap());
    let limit = |current| Rlimit { current: Some(current), maximum: Some(HARD) };
    prlimit(pid, Resource::Nofile, limit(1)).unwrap();
    let (client, mut asking) = (node.client(), tokio::task::JoinSet::new());
    asking.spawn(async move { client.readyz().await });
    node.logs([FAILING]).await;

    prlimit(pid, Resource::Nofile, limit(HARD)).unwrap();
    let answer = tokio::time::timeout(wait::DEADLINE, asking.join_next()).await.unwrap();
    assert!(answer.unwrap().unwrap().unwrap(), "the waiting client got no response");
    assert_eq!(node.log().matches(FAILING).count(), 1);
    node.wait_for_problem("open-files-short").await;
    node.stop().await;
}
