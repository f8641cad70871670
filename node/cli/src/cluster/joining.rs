//! Waits for a node that joins its cluster.

use std::time::Duration;

use http::Method;
use kvs_client::{Client, ClusterStatus, ErrorCode, PeerStatus, Phase};
use kvs_system::time::monotonic;
use serde::de::IgnoredAny;

use super::POLL_INTERVAL;
use super::status::{founded_apart, own_phase};
use crate::{CommandResult, Failure, output};

/// How long a node that joins may show no progress. Its seeds get as long to answer.
const PROGRESS_TIMEOUT: Duration = Duration::from_mins(1);

/// Waits until a node serves together with another member, and shows its progress. `has_restarted` tells its status
/// from those before the restart.
pub async fn until_joined(
    client: &Client,
    has_restarted: impl Fn(&ClusterStatus) -> bool,
) -> Result<ClusterStatus, Failure> {
    let (mut shown, mut deadline) = (String::new(), monotonic() + PROGRESS_TIMEOUT);
    loop {
        let progress = match client.cluster().await {
            Ok(status) if !has_restarted(&status) => "waiting for a member that serves".to_owned(),
            Ok(status)
                if status.phase() == Phase::Serving
                    && status.peers.iter().any(PeerStatus::is_joined) =>
            {
                until_accounts_are_loaded(client).await?;
                return Ok(status);
            }
            Ok(ClusterStatus { waiting: Some(waiting), .. }) => format!("waiting for {waiting}"),
            Ok(status) if status.phase() == Phase::Serving => {
                check_not_apart(&status)?;
                own_phase(&status)
            }
            Ok(status) => own_phase(&status),
            Err(error) if error.status() == Some(401) => {
                return Err(Failure::new(
                    "the node has joined a store that does not accept this token",
                ));
            }
            Err(_restarting) => shown.clone(),
        };
        if progress != shown {
            output::notice(&progress);
            (shown, deadline) = (progress, monotonic() + PROGRESS_TIMEOUT);
        }
        if monotonic() > deadline {
            return Err(Failure::new(
                "the node has not joined yet, and goes on trying while it runs; see its log and `kvs \
                 cluster status`",
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// A node that has restarted accepts tokens only a moment after it has synced, and the next command of a script must not fall
/// into that gap. Other reasons why it is not ready may last, and do not concern the command.
pub async fn until_accounts_are_loaded(client: &Client) -> CommandResult {
    let deadline = monotonic() + PROGRESS_TIMEOUT;
    let probe = async || client.call_route::<IgnoredAny>(Method::GET, "readyz", &()).await;
    while probe().await.is_err_and(|error| error.code() == Some(ErrorCode::AccountsNotKnown)) {
        if monotonic() > deadline {
            return Err(Failure::new(
                "the node has restarted, but accepts no tokens yet; see its log",
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

pub fn check_not_apart(status: &ClusterStatus) -> CommandResult {
    let Some(others) = founded_apart(status) else { return Ok(()) };
    Err(Failure::new(format!(
        "the node has a store of its own, which was founded apart from that of {others}; `kvs cluster \
         rejoin` keeps it as a backup, and joins"
    )))
}

pub fn print_joined(status: &ClusterStatus) -> CommandResult {
    let ClusterStatus { name, cluster, .. } = status;
    let members = status.other_members().count() + 1;
    output::line(format_args!("{name} has joined cluster {cluster}, which has {members} members"))?;
    if status.kept_stores.is_empty() {
        return Ok(());
    }
    output::line("its earlier store is kept; `kvs cluster merge` adds what the cluster lacks of it")
}
