//! Names the edges that would lose their hub with the members that are being removed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_client::{Client, ClientError, Liveness, Member};
use kvs_system::text::escaped;
use kvs_system::time::monotonic;
use reqwest::Url;
use serde::Deserialize;

use crate::{format, output};

/// How long a removal waits for edges that are about to get the address of a new member.
const PATIENCE: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_NAMED: usize = 20;

/// A part of an item of `GET /api/edges`.
#[derive(Deserialize)]
struct Edge {
    name: String,
    state: String,
    #[serde(default)]
    hub: Vec<String>,
    #[serde(default)]
    is_outdated: bool,
}

/// Where an address of an edge leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Target {
    /// A member that stays, or a name that may be that of a load balancer.
    Stays,
    Removed,
    /// No member of this site is known to have this IP address.
    Unknown,
}

/// The addresses of this site's members.
#[derive(Default)]
struct Site {
    staying: Vec<SocketAddr>,
    /// The addresses of the members to remove. No address is known for members of other sites, or for members that this
    /// node has not met since its start.
    removed: Vec<SocketAddr>,
}

/// Prints nothing if the caller may not list the edges, since a removal does not need that right.
pub(crate) async fn warn(client: &Client, is_removed: impl Fn(&Member) -> bool) {
    let deadline = monotonic() + PATIENCE;
    while let Ok(edges) = find(client, &is_removed).await {
        let is_following = |edge: &Edge| edge.is_outdated && edge.state != "silent";
        if edges.is_empty() {
            return;
        } else if !edges.iter().any(is_following) || monotonic() > deadline {
            return output::notice(describe(&edges));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn find(
    client: &Client,
    is_removed: impl Fn(&Member) -> bool,
) -> Result<Vec<Edge>, ClientError> {
    let mut edges: Vec<Edge> = client.list_route("api/edges").await?;
    let mut site = Site::default();
    for member in client.members().await?.members {
        if is_removed(&member) {
            site.removed.extend(member.address.parse::<SocketAddr>());
        } else if member.state != Liveness::Left.name() {
            site.staying.extend(member.address.parse::<SocketAddr>());
        }
    }
    let urls: BTreeSet<String> = edges.iter().flat_map(|edge| edge.hub.clone()).collect();
    let targets = join_all(urls.iter().map(|url| site.target(url))).await;
    let targets: BTreeMap<&String, Target> = urls.iter().zip(targets).collect();
    edges.retain(|edge| {
        let own: Vec<Target> = edge.hub.iter().map(|url| targets[url]).collect();
        edge.state != "disabled" && site.strands(&own)
    });
    Ok(edges)
}

impl Site {
    async fn target(&self, url: &str) -> Target {
        let Ok(url) = Url::parse(url) else { return Target::Unknown };
        let (host, port) = (url.host_str(), url.port_or_known_default());
        let address = format!("{}:{}", host.unwrap_or_default(), port.unwrap_or_default());
        let lookup = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host(address)).await;
        let found: Vec<SocketAddr> = lookup.into_iter().flatten().flatten().collect();
        if found.iter().any(|at| self.staying.contains(at)) {
            Target::Stays
        } else if found.iter().any(|at| self.removed.contains(at)) {
            Target::Removed
        } else if url.domain().is_some() {
            Target::Stays
        } else {
            Target::Unknown
        }
    }

    fn strands(&self, targets: &[Target]) -> bool {
        let removed = if self.removed.is_empty() { Target::Unknown } else { Target::Removed };
        targets.contains(&removed) && !targets.contains(&Target::Stays)
    }
}

fn describe(edges: &[Edge]) -> String {
    let names: BTreeSet<&str> = edges.iter().map(|edge| edge.name.as_str()).collect();
    let mut shown: Vec<String> =
        names.iter().take(MAX_NAMED).map(|name| escaped(name).to_string()).collect();
    shown.extend((names.len() > MAX_NAMED).then(|| "…".to_owned()));
    format!(
        "this can strand {} without the address of a remaining member of this site: {}; move them with `kvs edge \
         update NAME --hub URL` while they still reach the hub, or give each a new invitation afterwards",
        format::counted(names.len(), "edge"),
        shown.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_edge_is_stranded_if_it_uses_the_removed_member_and_knows_none_that_stays() {
        let address = |host| SocketAddr::from(([127, 0, 0, host], 8080));
        for (removed, hosts, is_stranded) in [
            (Some(1), "127.0.0.1", true),
            (Some(1), "localhost", true),
            (Some(1), "127.0.0.1 127.0.0.9", true),
            (Some(1), "127.0.0.1 127.0.0.2", false),
            (Some(1), "127.0.0.9", false),
            (Some(1), "", false),
            (Some(3), "127.0.0.3 localhost", false),
            (None, "127.0.0.9", true),
            (None, "127.0.0.9 127.0.0.2", false),
        ] {
            let site =
                Site { staying: vec![address(2)], removed: Vec::from_iter(removed.map(address)) };
            let mut targets = Vec::new();
            for host in hosts.split_whitespace() {
                targets.push(site.target(&format!("http://{host}:8080")).await);
            }
            assert_eq!(site.strands(&targets), is_stranded, "{hosts} without {removed:?}");
        }
    }
}
