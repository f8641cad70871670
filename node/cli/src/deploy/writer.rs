//! Writes deployments and waits for them, for `kvs apply`, `kvs rollback` and `kvs deployment undo`.

use std::time::Duration;

use kvs_client::full::{Delivery, Deployment, DeploymentRequest};
use kvs_client::{Client, ClientError, ErrorClass, ErrorCode};
use tokio::time::{Instant, sleep};

use super::delivery::{self, Count, Share, WaitOptions, is_passing};
use super::exit;
use super::progress::Event;
use crate::format::shell_word;
use crate::remote::Remote;
use crate::{Failure, output};

/// For how long a request is repeated at most. A node restarts within this time.
const PATIENCE: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// A job that was cancelled is killed soon, and should report the undo before that.
const UNDO_WAIT: kvs_config::Duration = kvs_config::Duration::seconds(5);

/// A client that stays on one address, since a node recognizes a repeated request. Behind a load balancer, its session keeps the
/// requests in order, and a deployment that two nodes have written is merged into one, since it has one id and equal values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Writer<'a> {
    pub(crate) client: &'a Client,
    pub(crate) remote: &'a Remote,
    pub(crate) options: WaitOptions,
}

/// A new id of a deployment or a rollout.
pub fn new_id(kind: char) -> String {
    format!("{kind}-{:012x}", rand::random::<u64>() >> 16)
}

impl Writer<'_> {
    /// Nothing was written if this fails, unless [`may_be_written`] holds.
    pub(super) async fn deploy(
        &self,
        prefix: &str,
        request: &DeploymentRequest,
    ) -> Result<Deployment, Failure> {
        let (id, mut may_be_written) = (&request.id, false);
        let sending = self.repeat(async || {
            let result = self.client.full().deploy(prefix, request).await;
            may_be_written |= result.as_ref().is_err_and(may_be_executed);
            result
        });
        let error = match sending.await {
            Ok(deployment) => return Ok(deployment),
            // The prefix asks for more copies than the write has got.
            Err(ClientError::UnexpectedAnswer { status: 202, detail, .. }) => {
                return Err(Failure::with_code(
                    format!("{prefix}: {id} was written, but {detail}"),
                    exit::UNCONFIRMED,
                ));
            }
            Err(error) if may_be_written => error,
            Err(error) => return Err(refused(prefix, error)),
        };
        match self.client.full().deployment(prefix, Some(id)).await {
            Ok(found) => Ok(found.deployment),
            // Without a refusal, the first request may still be on its way. In a cluster, a load balancer may have given it to
            // another node.
            Err(absent)
                if absent.code() == Some(ErrorCode::DeploymentAbsent)
                    && error.class() == ErrorClass::Refused
                    && self.is_lone_node(prefix).await =>
            {
                Err(refused(prefix, error))
            }
            Err(_) => {
                let (reason, list) = (Failure::from(error), self.command("list", prefix));
                let text = format!(
                    "{prefix}: it is unknown whether {id} was written: {reason}. To find out: {list}"
                );
                Err(Failure::with_code(text, exit::UNKNOWN))
            }
        }
    }

    async fn is_lone_node(&self, prefix: &str) -> bool {
        self.client
            .full()
            .delivery(prefix, None, false)
            .await
            .is_ok_and(|found| found.nodes.len() == 1)
    }

    /// Sends a request that can be repeated safely, until the node accepts or refuses it.
    pub(super) async fn repeat<T>(
        &self,
        mut send: impl AsyncFnMut() -> Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        let deadline = Instant::now() + PATIENCE.min(self.options.timeout.into());
        loop {
            match send().await {
                Err(error) if is_passing(&error) && Instant::now() < deadline => {
                    sleep(RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    /// Waits for a share of the nodes and edges. A failure has the exit code `UNCONFIRMED`, unless it was overtaken.
    pub(super) async fn wait(
        &self,
        deployment: &Deployment,
        share: Share,
    ) -> Result<Delivery, Failure> {
        let Deployment { prefix, id, .. } = deployment;
        let unconfirmed = |reason: String| {
            let status = self.command("status", prefix);
            Failure::with_code(
                format!("{prefix}: {id} was written, but {reason}; see: {status}"),
                exit::UNCONFIRMED,
            )
        };
        let waiting = delivery::wait(self.client, (prefix, id), self.options.timeout, |found| {
            share.is_reached(found)
        });
        let found = waiting
            .await
            .map_err(|reason| unconfirmed(format!("its delivery is unknown: {reason}")))?;
        if let Some(reason) = delivery::overtaking(&found) {
            return Err(Failure::with_code(format!("{prefix}: {reason}"), exit::UNKNOWN));
        }
        let (nodes, edges) = (Count::of_nodes(&found.nodes), Count::of_edges(&found));
        let lacking =
            [delivery::lacking_nodes(&found.nodes), delivery::lacking_edges(&found)].concat();
        let is_reached = share.is_reached(&found);
        let event = if is_reached {
            Event::Delivered { id, nodes, edges, lacking }
        } else {
            Event::Unconfirmed { id, nodes, edges, lacking }
        };
        self.report(prefix, &event);
        if edges.all > 0 {
            self.report_withheld(deployment).await;
        }
        if is_reached {
            return Ok(found);
        }
        Err(unconfirmed(format!(
            "is not confirmed after the --timeout of {}",
            self.options.timeout
        )))
    }

    /// Waits briefly for the nodes and edges that have confirmed a bad deployment, and warns if one lacks its undo. That
    /// deployment may be the very reason why the undo does not arrive. Also names the instances that refuse the undo.
    pub(super) async fn wait_for_undo(
        &self,
        bad: &Deployment,
        undo: &Deployment,
    ) -> Option<String> {
        let Deployment { prefix, id, .. } = undo;
        let lagging = |found: &Delivery| delivery::last_confirming(found, &bad.id);
        let timeout = self.options.timeout.min(UNDO_WAIT);
        let found = delivery::wait(self.client, (prefix, id), timeout, |it| lagging(it).is_empty());
        let found = found.await.ok()?;
        Box::pin(self.report_refusals(&found)).await;
        let names = Some(lagging(&found)).filter(|names| !names.is_empty())?;
        Some(format!(
            "The undo of {prefix} has not reached {}, where the undone values may still be in use; see: {}",
            names.join(", "),
            self.command("status", prefix)
        ))
    }

    /// Names the edges that may not read all keys of a deployment.
    pub(super) async fn report_withheld(&self, Deployment { prefix, id, .. }: &Deployment) {
        match self.client.full().delivery(prefix, Some(id), true).await {
            Ok(found) if found.withheld.is_empty() => {}
            Ok(found) => self.report(prefix, &Event::Withheld { id, edges: &found.withheld }),
            Err(error) => output::notice(format_args!(
                "cannot find out whether all edges may read the keys of {id}: {error}"
            )),
        }
    }

    pub(super) fn report(&self, prefix: &str, event: &Event<'_>) {
        event.print(prefix, self.remote.json);
    }

    /// A command of `kvs deployment` to suggest.
    pub(super) fn command(&self, action: &str, prefix: &str) -> String {
        format!("kvs deployment {action} {}{}", shell_word(prefix), self.remote.to_options())
    }
}

/// Whether a deployment may have been written despite this failure.
pub(super) const fn may_be_written(failure: &Failure) -> bool {
    matches!(failure.code(), exit::UNCONFIRMED | exit::UNKNOWN)
}

fn may_be_executed(error: &ClientError) -> bool {
    match error {
        ClientError::Interrupted { .. } => true,
        // This may be a proxy that has given up on the node.
        ClientError::UnexpectedAnswer { status, .. } => !(300..500).contains(status),
        ClientError::Problem(problem) => problem.status == 500,
        _ => false,
    }
}

fn refused(prefix: &str, error: ClientError) -> Failure {
    Failure::for_key(prefix, error)
        .map_reason(|reason| format!("{reason}; its values are unchanged"))
}
