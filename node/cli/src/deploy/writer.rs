//! Writes deployments and waits for them, for `kvs apply`, `kvs rollback` and `kvs deployment undo`.

use std::time::Duration;

use kvs_client::{
    Client, ClientError, Delivery, Deployment, DeploymentRequest, DeploymentWriter, ErrorClass,
    ErrorCode,
};
use tokio::time::{Instant, sleep};

use super::delivery::{self, Count, Share, WaitOptions, is_passing};
use super::exit;
use super::progress::Event;
use super::reporter::Reporter;
use crate::fault::Fault;
use crate::format::shell_word;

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
    pub(crate) reporter: &'a Reporter,
    pub(crate) options: WaitOptions,
}

/// Why a deployment was not confirmed.
#[derive(Debug)]
pub(crate) enum WriteFailure {
    /// Nothing was written.
    Refused(Fault),
    MayBeWritten(Fault),
}

impl From<WriteFailure> for Fault {
    fn from(
        (WriteFailure::Refused(fault) | WriteFailure::MayBeWritten(fault)): WriteFailure,
    ) -> Self {
        fault
    }
}

/// The writer that the deployments of a command record.
pub(super) fn command_line() -> DeploymentWriter {
    DeploymentWriter { kind: "kvs".to_owned(), name: None }
}

/// A new id of a deployment or a rollout.
pub fn new_id(kind: char) -> String {
    format!("{kind}-{:012x}", rand::random::<u64>() >> 16)
}

impl Writer<'_> {
    pub(super) async fn deploy(
        &self,
        prefix: &str,
        request: &DeploymentRequest,
    ) -> Result<Deployment, WriteFailure> {
        let (id, mut may_be_written) = (&request.id, false);
        let sending = self.repeat(async || {
            let result = self.client.deploy(prefix, request).await;
            may_be_written |= result.as_ref().is_err_and(may_be_executed);
            result
        });
        let error = match sending.await {
            Ok(deployment) => return Ok(deployment),
            // The prefix asks for more copies than the write has got.
            Err(ClientError::UnexpectedAnswer { status: 202, detail, .. }) => {
                let cause = format!("{prefix}: {id} was written, but {detail}");
                return Err(WriteFailure::MayBeWritten(Fault::with_code(cause, exit::UNCONFIRMED)));
            }
            Err(error) if may_be_written => error,
            Err(error) => return Err(refused(prefix, error)),
        };
        match self.client.deployment(prefix, Some(id)).await {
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
                let fault = Fault::from(error).map_cause(|cause| {
                    format!("{prefix}: it is unknown whether {id} was written: {cause}")
                });
                let fault =
                    fault.followed_by(format!("To find out: {}", self.command("list", prefix)));
                Err(WriteFailure::MayBeWritten(fault.exiting_with(exit::UNKNOWN)))
            }
        }
    }

    async fn is_lone_node(&self, prefix: &str) -> bool {
        self.client.delivery(prefix, None, false).await.is_ok_and(|found| found.nodes.len() == 1)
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
    ) -> Result<Delivery, Fault> {
        let Deployment { prefix, id, .. } = deployment;
        let unconfirmed = |reason: &str| {
            let status = self.command("status", prefix);
            format!("{prefix}: {id} was written, but {reason}; see: {status}")
        };
        let waiting = delivery::wait(*self, (prefix, id), self.options.timeout, |found| {
            share.is_reached(found)
        });
        let found = waiting.await.map_err(|fault| {
            let fault =
                fault.map_cause(|cause| unconfirmed(&format!("its delivery is unknown: {cause}")));
            fault.exiting_with(exit::UNCONFIRMED)
        })?;
        if let Some(reason) = delivery::overtaking(&found) {
            return Err(Fault::with_code(format!("{prefix}: {reason}"), exit::UNKNOWN));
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
        let reason = format!("is not confirmed after the --timeout of {}", self.options.timeout);
        Err(Fault::with_code(unconfirmed(&reason), exit::UNCONFIRMED))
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
        let found = delivery::wait(*self, (prefix, id), timeout, |it| lagging(it).is_empty());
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
        match self.client.delivery(prefix, Some(id), true).await {
            Ok(found) if found.withheld.is_empty() => {}
            Ok(found) => self.report(prefix, &Event::Withheld { id, edges: &found.withheld }),
            Err(error) => self.reporter.notice(format!(
                "cannot find out whether all edges may read the keys of {id}: {error}"
            )),
        }
    }

    pub(super) fn report(&self, prefix: &str, event: &Event<'_>) {
        self.reporter.event(prefix, event);
    }

    /// A command of `kvs deployment` to suggest.
    pub(super) fn command(&self, action: &str, prefix: &str) -> String {
        format!("kvs deployment {action} {}{}", shell_word(prefix), self.reporter.options)
    }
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

fn refused(prefix: &str, error: ClientError) -> WriteFailure {
    let fault = Fault::for_key(prefix, error);
    WriteFailure::Refused(fault.map_cause(|cause| format!("{cause}; its values are unchanged")))
}
