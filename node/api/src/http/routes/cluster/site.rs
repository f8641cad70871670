//! Removes a whole site from the cluster: the own one leaves, and a lost one is forgotten.

use std::time::Duration;

use kvs_client::{ClusterStatus, ForgetSiteRequest, SiteDeparture};
use kvs_runtime::cluster::refusal_of_site;

use crate::http::handler::json_body;
use crate::http::handler::response::json;
use crate::http::openapi::describe::Description;
use crate::http::{Call, HandlerResult};
use crate::operations::cluster::{check_start_over, cluster_of, forget_site, status_of};

/// How long a request waits for the site to leave, before it returns the progress.
const LEAVE_WAIT: Duration = Duration::from_secs(5);

/// `POST /cluster/site/leave`: all members of this site leave the cluster permanently.
pub(crate) async fn leave(call: Call) -> HandlerResult {
    call.query.finish()?;
    let status = status_of(&call.node).await?;
    let mut remaining = cluster_of(&call.node)?.leave_site(call.database(), &status)?;
    // Either way, the response has the progress.
    let _ = tokio::time::timeout(LEAVE_WAIT, remaining.wait_for(Vec::is_empty)).await;
    let remaining = remaining.borrow().iter().map(|member| member.uuid()).collect();
    json(&SiteDeparture { remaining })
}

pub(crate) fn describe_leave(operation: Description) -> Description {
    let leaving = "The members leave one by one, and the last hands all data over to another site. \
                   Repeat the request on the same node until `remaining` is empty.";
    operation
        .summary("Removes the site of this node from its cluster permanently")
        .answers::<SiteDeparture>(200, leaving)
        .refuses(&[404, 409, 503])
}

/// `POST /cluster/site/rejoin`: all members of this site give up their stores, and join as new nodes.
pub(crate) async fn rejoin(call: Call) -> HandlerResult {
    call.query.finish()?;
    let status = status_of(&call.node).await?;
    if refusal_of_site(&status).is_some() {
        check_start_over(&call.node)?;
    }
    cluster_of(&call.node)?.rejoin_site(call.database(), &status).await?;
    json(&status)
}

pub(crate) fn describe_rejoin(operation: Description) -> Description {
    let rejoining = "The status before. Each reachable member of the site keeps its store as a backup, \
                     and restarts with a new id. Their former ids stay members until they are removed.";
    operation
        .summary("Makes a site whose store is refused copy the data of another site")
        .answers::<ClusterStatus>(200, rejoining)
        .refuses(&[404, 409, 422, 503])
}

/// `POST /cluster/site/forget`: removes all members of a site that will not come back.
pub(crate) async fn forget(call: Call) -> HandlerResult {
    call.query.finish()?;
    let ForgetSiteRequest { site } = json_body::read(&call)?;
    forget_site(&call.node, &site).await?;
    json(&status_of(&call.node).await?)
}

pub(crate) fn describe_forget(operation: Description) -> Description {
    let forgotten = "Its members were removed. Writes that only they had are lost.";
    operation
        .summary("Removes a site that will not come back")
        .takes_json::<ForgetSiteRequest>()
        .answers::<ClusterStatus>(200, forgotten)
        .refuses(&[404, 409, 422, 503])
}
