//! Which nodes and edges have confirmed a deployment, and the wait for them.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use kvs_client::{Client, ClientError, Delivery, ErrorClass, NodeDelivery, WithheldKey};
use tokio::time::{Instant, sleep, timeout_at};

use super::progress::with_heartbeat;
use super::writer::Writer;
use crate::failure::NOT_RUNNING;
use crate::fault::Fault;
use crate::format::counted;

/// The pause between requests, which doubles up to the second one.
const PAUSES: [Duration; 2] = [Duration::from_millis(50), Duration::from_millis(500)];
/// How long the last request may take.
const LAST_REQUEST: Duration = Duration::from_secs(5);
/// The nodes, and the edges, that a message names.
const NAMED: usize = 10;

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct WaitOptions {
    /// Wait until all nodes and edges have confirmed the deployment, or a percentage of each, as in --wait=90%
    #[arg(long, value_name = "PERCENT", num_args = 0..=1, require_equals = true, default_missing_value = "100%")]
    pub(crate) wait: Option<Share>,

    /// Time limit for each wait
    #[arg(long, value_name = "DURATION", default_value = "5m")]
    pub(super) timeout: kvs_config::Duration,
}

impl WaitOptions {
    /// For a command that neither waits nor repeats a request.
    pub(super) const NONE: Self = Self { wait: None, timeout: kvs_config::Duration::seconds(0) };
}

/// A percentage from 1 to 100.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Share(usize);

impl FromStr for Share {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.strip_suffix('%').and_then(|number| number.parse().ok()) {
            Some(percent @ 1..=100) => Ok(Self(percent)),
            _ => Err("write a whole percentage from 1% to 100%, such as 90%"),
        }
    }
}

impl Share {
    pub(super) const ALL: Self = Self(100);

    /// This share of a number, rounded up.
    pub(super) const fn of(self, all: u64) -> u64 {
        all.saturating_mul(self.0 as u64).div_ceil(100)
    }

    /// Nodes and edges count apart, or a large fleet would make up for a whole site.
    pub(super) fn is_reached(self, delivery: &Delivery) -> bool {
        [Count::of_nodes(&delivery.nodes), Count::of_edges(delivery)]
            .iter()
            .all(|count| count.delivered * 100 >= count.all * self.0)
    }
}

#[derive(Clone, Copy, Debug, Default, serde::Serialize)]
pub(super) struct Count {
    pub(super) delivered: usize,
    pub(super) all: usize,
}

impl Count {
    pub(super) fn of_nodes<'a>(nodes: impl IntoIterator<Item = &'a NodeDelivery>) -> Self {
        Self::of(nodes.into_iter().map(|node| node.delivered))
    }

    pub(super) fn of_edges(delivery: &Delivery) -> Self {
        Self::of(delivery.edges.iter().map(|edge| edge.delivered))
    }

    fn of(delivered: impl Iterator<Item = bool>) -> Self {
        delivered.fold(Self::default(), |count, is_delivered| Self {
            delivered: count.delivered + usize::from(is_delivered),
            all: count.all + 1,
        })
    }

    pub(super) const fn is_complete(self) -> bool {
        self.delivered == self.all
    }
}

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.delivered, self.all)
    }
}

/// Asks until `is_done` holds or the time is over, and returns the last answer. The node may restart meanwhile.
pub(super) async fn wait(
    Writer { client, reporter, .. }: Writer<'_>,
    (prefix, id): (&str, &str),
    timeout: kvs_config::Duration,
    is_done: impl Fn(&Delivery) -> bool,
) -> Result<Delivery, Fault> {
    let asking = ask_until(client, (prefix, id), timeout, is_done);
    Box::pin(with_heartbeat(reporter, prefix, "the wait for the delivery", || None, asking)).await
}

async fn ask_until(
    client: &Client,
    (prefix, id): (&str, &str),
    timeout: kvs_config::Duration,
    is_done: impl Fn(&Delivery) -> bool,
) -> Result<Delivery, Fault> {
    let deadline = Instant::now() + Duration::from(timeout);
    let [mut pause, longest] = PAUSES;
    loop {
        let answer =
            timeout_at(deadline + LAST_REQUEST, client.delivery(prefix, Some(id), false)).await;
        let answer =
            answer.map_err(|_elapsed| Fault::with_code("the node does not answer", NOT_RUNNING))?;
        let is_open = |found: &Delivery| !is_done(found) && overtaking(found).is_none();
        let may_change = answer.as_ref().map_or_else(is_passing, is_open);
        if !may_change || Instant::now() >= deadline {
            return Ok(answer?);
        }
        sleep(pause).await;
        pause = longest.min(pause * 2);
    }
}

/// Why a deployment will never be confirmed: nodes confirm the current one, and that does not follow it.
pub(super) fn overtaking(found: &Delivery) -> Option<String> {
    let (id, current) = (&found.deployment.as_ref()?.id, found.current.as_ref()?);
    let has_other = |node: &NodeDelivery| !node.delivered && node.confirmed == found.current;
    found.nodes.iter().any(has_other).then(|| {
        format!(
            "{current} was made without knowing of {id}, and their changes are merged by key; review the result with \
             `kvs plan`"
        )
    })
}

/// Whether the same node may accept the request soon.
pub(super) fn is_passing(error: &ClientError) -> bool {
    matches!(error.class(), ErrorClass::Busy | ErrorClass::Unavailable | ErrorClass::Behind)
}

pub(super) fn by_site(nodes: &[NodeDelivery]) -> BTreeMap<Option<&str>, Vec<&NodeDelivery>> {
    let mut sites = BTreeMap::<_, Vec<_>>::new();
    for node in nodes {
        sites.entry(node.site.as_deref()).or_default().push(node);
    }
    sites
}

/// Names the sites of which no node can be reached.
pub(super) fn unreachable_sites(nodes: &[NodeDelivery]) -> Option<String> {
    let sites =
        by_site(nodes).into_iter().filter(|(_, nodes)| nodes.iter().all(|node| !node.reachable));
    let names: Vec<&str> = sites.filter_map(|(site, _)| site).collect();
    let noun = if names.len() == 1 { "site" } else { "sites" };
    (!names.is_empty()).then(|| format!("the node cannot reach the {noun} {}", names.join(", ")))
}

/// A line about each of the first nodes that lack the deployment.
pub(super) fn lacking_nodes<'a>(nodes: impl IntoIterator<Item = &'a NodeDelivery>) -> Vec<String> {
    let nodes: Vec<_> = nodes.into_iter().collect();
    let lacking = nodes.iter().filter(|node| !node.delivered).map(|node| {
        let reason = (!node.reachable).then_some("it cannot be reached");
        let is_shared = nodes.iter().filter(|other| other.name == node.name).count() > 1;
        let name =
            if is_shared { format!("{} ({})", node.name, node.id) } else { node.name.clone() };
        describe(&name, node.confirmed.as_deref(), reason)
    });
    first_lines(lacking, "node")
}

/// A line about each of the first edges that lack the deployment.
pub(super) fn lacking_edges(delivery: &Delivery) -> Vec<String> {
    let lacking = delivery.edges.iter().filter(|edge| !edge.delivered).map(|edge| {
        let machine = edge.machine.as_ref().map(|machine| format!(" on {machine}"));
        let name = format!("{}{}", edge.name, machine.unwrap_or_default());
        describe(&name, edge.confirmed.as_deref(), edge.reason.as_deref())
    });
    first_lines(lacking, "edge")
}

/// The names of the first nodes and edges whose last confirmation is of this deployment.
pub(super) fn last_confirming(delivery: &Delivery, id: &str) -> Vec<String> {
    let nodes = delivery.nodes.iter().map(|node| (&node.name, &node.confirmed));
    let edges = delivery.edges.iter().map(|edge| (&edge.name, &edge.confirmed));
    let found = nodes.chain(edges).filter(|(_, confirmed)| confirmed.as_deref() == Some(id));
    first_lines(found.map(|(name, _)| name.clone()), "machine")
}

/// A line about each of the first edges that may not read all keys of the deployment.
pub(super) fn withheld(edges: &[WithheldKey]) -> Vec<String> {
    first_lines(
        edges.iter().map(|WithheldKey { edge, key }| format!("the edge {edge} may not read {key}")),
        "edge",
    )
}

fn describe(name: &str, confirmed: Option<&str>, reason: Option<&str>) -> String {
    let last = confirmed.map_or_else(
        || "has confirmed no deployment".to_owned(),
        |id| format!("last confirmed {id}"),
    );
    format!("{name} {last}{}", reason.map_or_default(|reason| format!("; {reason}")))
}

fn first_lines(mut lines: impl Iterator<Item = String>, noun: &str) -> Vec<String> {
    let mut first: Vec<String> = lines.by_ref().take(NAMED).collect();
    let more = lines.count();
    first.extend((more > 0).then(|| {
        format!(
            "and {}, which `kvs deployment status --json` lists",
            counted(more, &format!("more {noun}"))
        )
    }));
    first
}

#[cfg(test)]
mod tests {
    use kvs_client::EdgeDelivery;
    use uuid::Uuid;

    use super::*;

    /// The numbers are those that have the deployment, and all.
    fn delivery(nodes: [usize; 2], edges: [usize; 2]) -> Delivery {
        let node = |at| NodeDelivery {
            id: Uuid::nil(),
            name: format!("node{at}"),
            site: None,
            reachable: true,
            delivered: at < nodes[0],
            confirmed: None,
        };
        let edge = |at| EdgeDelivery {
            name: format!("store-{at}"),
            machine: None,
            delivered: at < edges[0],
            confirmed: Some("d-1".to_owned()),
            reason: None,
        };
        let (nodes, edges) = ((0..nodes[1]).map(node).collect(), (0..edges[1]).map(edge).collect());
        Delivery {
            deployment: None,
            current: None,
            drifted: None,
            drifted_keys: Vec::new(),
            hides_keys: None,
            withheld: Vec::new(),
            lacking_acks: std::collections::BTreeMap::new(),
            nodes,
            edges,
            now: 0,
            accepts: None,
            reversals: Vec::new(),
        }
    }

    #[test]
    fn a_share_is_never_rounded_up_and_edges_do_not_make_up_for_nodes() {
        let share: Share = "90%".parse().unwrap();
        assert!(share.is_reached(&delivery([3, 3], [1_800, 2_000])));
        assert!(!share.is_reached(&delivery([3, 3], [1_799, 2_000])));
        assert!(!share.is_reached(&delivery([3, 6], [2_000, 2_000])));
        assert!(Share::ALL.is_reached(&delivery([1, 1], [0, 0])));
        for text in ["", "90", "0%", "101%", "0.9", "-1%"] {
            assert!(text.parse::<Share>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_node_is_named_with_its_id_if_another_has_its_name() {
        let mut nodes = delivery([1, 2], [0, 0]).nodes;
        assert_eq!(lacking_nodes(&nodes), ["node1 has confirmed no deployment"]);
        nodes[0].name = "node1".to_owned();
        assert!(lacking_nodes(&nodes)[0].starts_with(&format!("node1 ({}) ", Uuid::nil())));
    }

    #[test]
    fn a_long_list_of_edges_ends_with_their_number() {
        assert_eq!(lacking_edges(&delivery([1, 1], [5, 15])).len(), 10);
        let lines = lacking_edges(&delivery([1, 1], [5, 2_000]));
        assert_eq!((lines.len(), lines[0].as_str()), (11, "store-5 last confirmed d-1"));
        assert!(lines[10].starts_with("and 1985 more edges"), "{lines:?}");
    }
}
