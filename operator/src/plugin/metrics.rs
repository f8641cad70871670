//! Metrics of nodes, fetched through the API server's proxy, since the status has no values that change
//! continuously.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use http::Request;
use kube::Client;
use kvs_operator_core::connection::reports_tls;
use kvs_operator_core::crd::KvsCluster;
use kvs_operator_core::names::{CLIENT_PORT, Names};

/// How long a response may take.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Metrics of one node. Unavailable ones are `None`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct NodeMetrics {
    /// Seconds since the node was last in sync with the peer that is furthest behind.
    pub(super) agreed_age: Option<f64>,
    /// Bytes of peers' writes that are not replicated yet.
    pub(super) behind: Option<f64>,
    /// Free bytes on its disk.
    pub(super) free: Option<f64>,
    /// For each other site: the node has all of its writes that are older than so many seconds.
    pub(super) site_lag: BTreeMap<String, f64>,
}

/// Requests the metrics of all members in parallel. Missing permissions are not an error.
pub(super) async fn fetch(client: &Client, cluster: &KvsCluster) -> BTreeMap<i32, NodeMetrics> {
    let names = Names::of(cluster);
    let scheme = if reports_tls(cluster) { "https:" } else { "" };
    let members = cluster.status.iter().flat_map(|status| &status.members);
    let asking = members.map(|member| {
        let pod = names.pod(u32::try_from(member.ordinal).unwrap_or_default());
        let path = format!(
            "/api/v1/namespaces/{}/pods/{scheme}{pod}:{CLIENT_PORT}/proxy/metrics",
            names.namespace
        );
        async move { Some((member.ordinal, read(&text(client, path).await?))) }
    });
    join_all(asking).await.into_iter().flatten().collect()
}

async fn text(client: &Client, path: String) -> Option<String> {
    let request = Request::get(path).body(Vec::new()).ok()?;
    tokio::time::timeout(TIMEOUT, client.request_text(request)).await.ok()?.ok()
}

fn read(text: &str) -> NodeMetrics {
    let all = |name: &'static str| {
        let of = move |line: &str| {
            let rest = line.strip_prefix(name)?;
            let value = rest.rsplit(' ').next()?.parse::<f64>().ok()?;
            rest.starts_with(['{', ' ']).then_some(value)
        };
        text.lines().filter_map(of).reduce(f64::max)
    };
    let series = |name: &str| text.lines().filter(|line| line.starts_with(name)).count();
    // A peer whose lag is unknown has no series.
    let knows_all = series("kvs_peer_behind_bytes{") >= series("kvs_peer_reachable{");
    NodeMetrics {
        agreed_age: all("kvs_peer_agreed_age_seconds"),
        behind: all("kvs_peer_behind_bytes").filter(|bytes| knows_all || *bytes > 0.0),
        free: all("kvs_disk_free_bytes"),
        site_lag: text.lines().filter_map(site_lag).collect(),
    }
}

fn site_lag(line: &str) -> Option<(String, f64)> {
    let (site, rest) = line.strip_prefix("kvs_site_lag_seconds{peer_site=\"")?.split_once('"')?;
    Some((site.to_owned(), rest.rsplit(' ').next()?.parse().ok()?))
}

/// Formats a size for people.
pub(super) fn size(bytes: f64) -> String {
    let (mut left, mut units) = (bytes, ["B", "KiB", "MiB", "GiB", "TiB"].into_iter());
    let mut unit = units.next();
    while left >= 1024.0
        && let Some(next) = units.next()
    {
        (left, unit) = (left / 1024.0, Some(next));
    }
    let digits = usize::from(left < 10.0 && left.fract() > 0.0);
    format!("{left:.digits$} {}", unit.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maximum_over_all_peers_is_shown() {
        let text = "\
# TYPE kvs_peer_behind_bytes gauge
kvs_peer_behind_bytes{peer=\"a\",name=\"db 1\"} 0
kvs_peer_behind_bytes{peer=\"b\",name=\"db-2\"} 2048
kvs_peer_agreed_age_seconds{peer=\"a\"} 1.5
kvs_disk_free_bytes 1073741824
kvs_disk_free_bytes_more 5
kvs_site_lag_seconds{peer_site=\"iad\"} 2.5
";
        let found = NodeMetrics {
            agreed_age: Some(1.5),
            behind: Some(2048.0),
            free: Some(1_073_741_824.0),
            site_lag: [("iad".to_owned(), 2.5)].into(),
        };
        assert_eq!(read(text), found);
        assert_eq!(read("404 page not found"), NodeMetrics::default());
    }

    #[test]
    fn sizes_are_readable() {
        let all = [0.0, 1023.0, 1536.0, 10_485_760.0, 3e15].map(size);
        assert_eq!(all, ["0 B", "1023 B", "1.5 KiB", "10 MiB", "2728 TiB"]);
    }
}
