//! Requests to running nodes, and waits for their state.

use kvs_client::{BatchItem, Client, ClientError, ClusterStatus, NodeProblem, Stored, Value};
use serde_json::value::RawValue;

use super::{DEADLINE, Process, wait};

/// An HTTP client without the system's certificates, since loading them takes longer than most requests.
pub(crate) fn http() -> reqwest::Client {
    let builder = reqwest::Client::builder().no_proxy().tls_certs_only([]);
    builder.connect_timeout(DEADLINE).read_timeout(DEADLINE).build().unwrap()
}

/// The body of a successful response to a GET request.
pub(crate) async fn fetch(url: &str) -> Option<Vec<u8>> {
    let response = http().get(url).send().await.ok()?.error_for_status().ok()?;
    response.bytes().await.ok().map(Vec::from)
}

/// Requests that a test makes often.
impl Process {
    /// A client with a new session and new connections.
    pub(crate) fn client(&self) -> Client {
        Client::with_http(&self.url(), None, http()).unwrap()
    }

    pub(crate) async fn fetch(&self, path: &str) -> Option<Vec<u8>> {
        fetch(&format!("{}{path}", self.url())).await
    }

    pub(crate) async fn metrics(&self) -> String {
        String::from_utf8(self.fetch("/metrics").await.unwrap()).unwrap()
    }

    /// Nothing until the node belongs to a cluster.
    pub(crate) async fn status(&self) -> Option<ClusterStatus> {
        serde_json::from_slice(&self.fetch("/cluster").await?).unwrap()
    }

    pub(crate) async fn wait_for_status(
        &self,
        what: &str,
        condition: impl Fn(&ClusterStatus) -> bool,
    ) -> ClusterStatus {
        let what = format!("the status of {} shows {what}", self.address());
        wait::until(&what, async || self.status().await.filter(&condition)).await
    }

    /// Nothing while it does not answer.
    pub(crate) async fn problems(&self) -> Option<Vec<NodeProblem>> {
        self.client().health().await.ok()?.problems
    }

    pub(crate) async fn wait_for_problem(&self, code: &str) -> NodeProblem {
        let find = async || self.problems().await?.into_iter().find(|one| one.code == code);
        wait::until(&format!("{} has the problem {code}", self.address()), find).await
    }

    pub(crate) async fn wait_for_no_problems(&self) {
        let none = async || match self.problems().await {
            Some(problems) if problems.is_empty() => Ok(()),
            other => Err(format!("{other:?}")),
        };
        wait::until(&format!("{} has no problems", self.address()), none).await;
    }

    /// Waits until its readiness probe succeeds.
    pub(crate) async fn wait_until_ready(&self) {
        let what = format!("{} is ready", self.address());
        wait::until(&what, async || self.client().readyz().await.ok()?.then_some(())).await;
    }

    /// Waits until it lists this number of members, all of them alive.
    pub(crate) async fn wait_for_members(&self, count: usize) {
        let what = format!("{} lists {count} members, all alive", self.address());
        let alive = async || {
            let members = self.client().members().await.ok()?.members;
            let alive = members.iter().filter(|member| member.state == "alive").count();
            (members.len() == count && alive == count).then_some(())
        };
        wait::until(&what, alive).await;
    }

    pub(crate) async fn put(&self, key: &str, json: &str) {
        self.client().put(key, self::json(json)).await.unwrap();
    }

    pub(crate) async fn delete(&self, key: &str) {
        self.client().delete(key).await.unwrap();
    }

    /// Writes `count` keys in batches.
    pub(crate) async fn fill(
        &self,
        folder: &str,
        count: usize,
        mut text: impl FnMut(usize) -> String,
    ) {
        let item =
            |index: usize| BatchItem::put(format!("{folder}/{index:06}"), json(&text(index)));
        let items: Vec<BatchItem> = (0..count).map(item).collect();
        for items in items.chunks(200) {
            for result in self.client().batch(items.to_vec()).await.unwrap() {
                assert!(result.status < 300, "{result:?}");
            }
        }
    }

    /// Nothing if the key was deleted or never written.
    pub(crate) async fn get(&self, key: &str) -> Option<Stored> {
        match self.client().get(key).await {
            Ok(stored) => Some(stored),
            Err(error) if error.status() == Some(404) => None,
            Err(error) => panic!("{key}: {error:?}"),
        }
    }

    pub(crate) async fn text(&self, key: &str) -> Option<String> {
        let stored = self.get(key).await?;
        Some(String::from_utf8(stored.value.as_bytes().to_vec()).unwrap())
    }

    pub(crate) async fn wait_for_value(&self, key: &str, text: &str) {
        let what = format!("{} returns the new value of {key}", self.address());
        wait::until(&what, async || (self.text(key).await? == text).then_some(())).await;
    }

    pub(crate) async fn wait_for_absence(&self, key: &str) {
        let what = format!("{} returns no value of {key}", self.address());
        wait::until(&what, async || self.get(key).await.is_none()).await;
    }

    /// Waits until any write is accepted.
    pub(crate) async fn wait_until_writable(&self, key: &str) {
        let what = format!("{} accepts writes", self.address());
        wait::until(&what, async || self.client().put(key, json("1")).await).await;
    }
}

/// The status and problem type of an error response, without the type's prefix.
pub(crate) fn problem(result: Result<impl Sized, ClientError>) -> Option<(u16, String)> {
    let error = result.err()?;
    let problem = error.problem()?;
    let kind = problem.kind.rsplit(':').next().unwrap_or_default().to_owned();
    Some((problem.status, kind))
}

pub(crate) fn json(text: &str) -> Value {
    Value::Json(RawValue::from_string(text.to_owned()).unwrap())
}

pub(crate) async fn all_ready(nodes: &[&Process]) {
    for node in nodes {
        node.wait_until_ready().await;
    }
}

/// Waits until each node is ready, knows every other as a member, and receives its log stream. The stream of a new member
/// can open before its record has arrived, and until then it does not count for acknowledgements or commands.
pub(crate) async fn all_connected(nodes: &[&Process]) {
    all_ready(nodes).await;
    let others = nodes.len() - 1;
    for node in nodes {
        let open = |status: &ClusterStatus| {
            let open =
                status.other_members().filter(|peer| peer.reachable && peer.stream == "open");
            open.count() >= others
        };
        node.wait_for_status("open streams", open).await;
    }
}

/// Waits until all nodes have the same data: their digest trees have equal roots.
pub(crate) async fn all_converged(nodes: &[&Process]) {
    let equal = async || {
        let mut roots = Vec::new();
        for node in nodes {
            let status = node.status().await?;
            if status.life != "serving" {
                return None;
            }
            roots.push(status.root?);
        }
        roots.dedup();
        (roots.len() == 1).then_some(())
    };
    wait::until("all nodes have the same data", equal).await;
}
