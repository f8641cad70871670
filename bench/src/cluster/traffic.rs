use std::collections::BTreeMap;

/// Routes of a sync with its repairs.
const REPAIR: [&str; 7] = ["begin", "compare", "fetch", "push", "range", "scan", "agree"];

/// Bytes of bodies (HTTP/2 DATA) and number of requests between a node and its peers, by route, in
/// both directions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Traffic {
    bytes: BTreeMap<String, u64>,
    requests: BTreeMap<String, u64>,
}

impl Traffic {
    /// Reads the counters in a node's metrics.
    pub fn of_metrics(text: &str) -> Self {
        let mut traffic = Self::default();
        for line in text.lines() {
            add(&mut traffic.bytes, line, "kvs_peer_bytes_total{");
            add(&mut traffic.requests, line, "kvs_peer_requests_total{");
        }
        traffic
    }

    /// Difference from `before`.
    #[must_use]
    pub fn since(&self, before: &Self) -> Self {
        Self {
            bytes: difference(&self.bytes, &before.bytes),
            requests: difference(&self.requests, &before.requests),
        }
    }

    /// Bytes of syncs and their repairs.
    pub fn repair_bytes(&self) -> u64 {
        REPAIR.iter().map(|route| self.bytes(route)).sum()
    }

    /// Bytes on a route.
    pub fn bytes(&self, route: &str) -> u64 {
        self.bytes.get(route).copied().unwrap_or(0)
    }

    /// Requests on a route.
    pub fn requests(&self, route: &str) -> u64 {
        self.requests.get(route).copied().unwrap_or(0)
    }
}

/// Adds the count in a line such as `name{route="compare",direction="in"} 12` to its route.
fn add(counts: &mut BTreeMap<String, u64>, line: &str, name: &str) {
    let parsed = line.strip_prefix(name).and_then(|rest| {
        let route = rest.split_once("route=\"")?.1.split_once('"')?.0;
        let count = rest.rsplit_once(' ')?.1.parse::<f64>().ok()?;
        Some((route, kvs_load::number::whole(count)))
    });
    if let Some((route, count)) = parsed {
        *counts.entry(route.to_owned()).or_default() += count;
    }
}

fn difference(
    after: &BTreeMap<String, u64>,
    before: &BTreeMap<String, u64>,
) -> BTreeMap<String, u64> {
    let before = |route: &String| before.get(route).copied().unwrap_or(0);
    after
        .iter()
        .map(|(route, count)| (route.clone(), count.saturating_sub(before(route))))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn traffic(compare: u64, stream: u64) -> Traffic {
        Traffic::of_metrics(&format!(
            "# TYPE kvs_peer_bytes counter\n\
             kvs_peer_bytes_total{{route=\"compare\",direction=\"in\"}} {compare}\n\
             kvs_peer_bytes_total{{route=\"compare\",direction=\"out\"}} 2\n\
             kvs_peer_bytes_total{{route=\"stream\",direction=\"in\"}} {stream}\n\
             kvs_peer_requests_total{{route=\"compare\",direction=\"in\"}} 1\n"
        ))
    }

    #[test]
    fn both_directions_count_and_streams_do_not() {
        assert_eq!(traffic(10, 1_000).repair_bytes(), 12);
        assert_eq!(traffic(10, 1_000).requests("compare"), 1);
    }

    #[test]
    fn earlier_counts_are_subtracted() {
        let since = traffic(50, 9).since(&traffic(10, 3));
        assert_eq!((since.repair_bytes(), since.requests("compare")), (40, 0));
    }
}
