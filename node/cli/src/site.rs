//! `kvs site`.

pub mod report;

use clap::{Args, Subcommand};
use kvs_client::ClusterStatus;
use kvs_system::config::Environment;

use crate::remote::Remote;
use crate::{CommandResult, Failure, output, question, stranded};

/// No node can check this, since the only record of such a node is on the other side of the partition.
pub(crate) const UNKNOWN_NODES: &str =
    "as may those of nodes that joined through it while it was unreachable";

/// List the sites of a cluster.
///
/// A site is a Kubernetes cluster or a group of machines whose nodes reach each other directly. Sites are connected by
/// links.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs site list")]
pub struct Sites {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    List(List),
}

/// List all sites, and the links of the node's own site.
///
/// CONNECTION shows how a site's writes arrive here: over a direct link, relayed by another site, or not at all. The
/// node has all of that site's writes that are older than LAG. A lag of a few seconds is normal.
#[derive(Debug, Args)]
struct List {
    #[command(flatten)]
    remote: Remote,
}

impl Sites {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        match self.action {
            Action::List(list) => list.run(environment).await,
        }
    }
}

impl List {
    async fn run(self, environment: &Environment) -> CommandResult {
        let status = self.remote.member_client(environment).await?.cluster().await?;
        if self.remote.json {
            return status.sites.iter().try_for_each(output::json);
        }
        if status.site.is_none() {
            output::notice("this node belongs to no site; the setting `site` names one");
            return Ok(());
        }
        report::print_tables(&status)
    }
}

/// Makes the node's site hand its data over and leave the cluster.
pub(crate) async fn leave(yes: bool, remote: &Remote, environment: &Environment) -> CommandResult {
    let client = remote.node_client(environment)?;
    let status = client.cluster().await?;
    let site = status.site.as_ref().ok_or_else(|| {
        Failure::new("this node belongs to no site; it leaves with `kvs cluster remove`")
    })?;
    let cluster = status.cluster;
    let question =
        format!("All nodes of the site {site} will leave cluster {cluster} permanently. Continue?");
    stranded::warn(&client, |_| true).await;
    question::confirm(&client, yes, &question).await?;
    let mut departure = client.leave_site().await?;
    let mut reported = String::new();
    while let Some(&member) = departure.remaining.first() {
        let progress = leave_progress(&status.called(member), &client.cluster().await?);
        if progress != reported && !remote.json {
            output::notice(&progress);
            reported = progress;
        }
        departure = client.leave_site().await?;
    }
    if remote.json {
        return output::json(&departure);
    }
    output::line(format_args!(
        "The site {site} has left, and another site has all of its data; stop its nodes now, and remove \
         its address from `links` at other sites"
    ))
}

fn leave_progress(name: &str, status: &ClusterStatus) -> String {
    let waiting = format!("waiting for {name} to hand its data over");
    // A node that has left gets no reports of links.
    if status.has_left() {
        return format!("{waiting}; `kvs site list` on that node shows whether a link is down");
    }
    match status.why_unlinked() {
        Some(reason) => format!("{waiting}; {reason}"),
        None => waiting,
    }
}

/// Removes all members of a lost site.
pub(crate) async fn forget(
    site: &str,
    yes: bool,
    remote: &Remote,
    environment: &Environment,
) -> CommandResult {
    let client = remote.member_client(environment).await?;
    let question = format!(
        "Writes that only the site {site} has will be lost to the cluster, {UNKNOWN_NODES}. Continue?"
    );
    stranded::warn(&client, |_| false).await;
    question::confirm(&client, yes, &question).await?;
    let status = client.forget_site(site).await?;
    if remote.json {
        return output::json(&status);
    }
    output::line(format_args!(
        "The nodes of the site {site} are no longer members. If a node there still has its data, even one that \
         joined while the link was down, keep its disk until its writes are merged"
    ))
}
