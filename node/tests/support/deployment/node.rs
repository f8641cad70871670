//! A node of a deployment. Requests use its admin socket, so they need no token, and have no session.

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use super::eventually;
use crate::support::{Home, Process};

/// A healthy node answers far sooner, also on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Keys with their values. A deleted key has none.
pub(crate) type Content = BTreeMap<String, Option<String>>;

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) home: Home,
    pub(crate) process: Process,
    /// Its clients write below this key.
    pub(crate) prefix: &'static str,
    http: reqwest::Client,
    /// The output of each of its earlier processes.
    earlier_logs: Vec<String>,
}

impl Node {
    pub(super) fn start(name: String, home: Home, prefix: &'static str) -> Self {
        let builder = reqwest::Client::builder().no_proxy().tls_certs_only([]).timeout(TIMEOUT);
        let builder = builder.pool_max_idle_per_host(0).unix_socket(home.data().join("admin.sock"));
        let http = builder.build().unwrap();
        Self { name, process: home.start(), home, prefix, http, earlier_logs: Vec::new() }
    }

    /// Stops its process, unless that has ended.
    pub(crate) async fn stop(&mut self) {
        if !self.process.has_exited() {
            self.process.terminate();
        }
        self.process.wait_for_exit().await;
    }

    pub(crate) async fn restart(&mut self) {
        self.stop().await;
        self.earlier_logs.push(self.process.take_log());
        self.process = self.home.start();
    }

    /// Kills its process. Returns the output of each process that it has had, below a heading with `label`.
    pub(super) fn take_logs(&mut self, label: &str) -> Vec<String> {
        let (name, address) = (&self.name, self.home.address());
        let logs = self.earlier_logs.drain(..).chain([self.process.take_log()]);
        let with_heading = |(log, start)| {
            format!("=== {label}: output of {name} at {address}, start {start}:\n{log}")
        };
        logs.zip(1..).map(with_heading).collect()
    }

    /// Waits for the outcome of its start: it is ready, or it refuses by exiting or by reporting a lost or damaged file.
    pub(crate) async fn until_started(&mut self) -> Result<Result<(), String>, String> {
        let outcome = async || match self.get("readyz").await {
            Ok(_) => Ok(Ok(())),
            Err(_) if self.process.has_exited() => Ok(Err(self.process.exit_message())),
            Err(unready) => {
                let reason = format!("{unready}: {}", self.get("health").await?["reason"]);
                let is_final = reason.contains("damaged") || reason.contains("cluster file");
                if is_final { Ok(Err(reason)) } else { Err(reason) }
            }
        };
        eventually(outcome).await
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Value, String> {
        self.call(Method::GET, path, None).await
    }

    pub(crate) async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<Value, String> {
        let mut request = self.http.request(method, format!("http://localhost/{path}"));
        if let Some(body) = body {
            request = request.json(&body);
        }
        let unanswered = |error| format!("{} does not answer: {error}", self.name);
        let response = request.send().await.map_err(unanswered)?;
        let (status, body) =
            (response.status(), response.json::<Value>().await.map_err(unanswered)?);
        if !status.is_success() {
            return Err(format!("{} answers /{path} with {status}: {}", self.name, body["detail"]));
        }
        Ok(body)
    }

    /// Makes one attempt to write all of it.
    pub(crate) async fn write(&self, content: &Content) -> Result<(), String> {
        let item = |(key, value): (&String, &Option<String>)| match value {
            Some(value) => json!({ "op": "put", "key": key, "value": value }),
            None => json!({ "op": "delete", "key": key }),
        };
        let batch = json!({ "items": content.iter().map(item).collect::<Value>() });
        let results = self.call(Method::POST, "kv/_batch", Some(batch)).await?;
        let refused =
            items(&results["items"]).iter().find(|item| item["status"].as_u64() >= Some(300));
        refused.map_or(Ok(()), |item| Err(format!("{} refuses a write: {item}", self.name)))
    }

    /// Describes the first key that the node serves with another value. It is an error if the node serves none.
    pub(crate) async fn difference(&self, content: &Content) -> Result<Option<String>, String> {
        let tree = self.get("kv/_tree?limit=5000").await?;
        let served: BTreeMap<_, _> = items(&tree["items"])
            .iter()
            .map(|item| (item["key"].as_str(), item["data"].as_str()))
            .collect();
        Ok(content.iter().find_map(|(key, value)| {
            let found = served.get(&Some(key.as_str())).copied().flatten();
            let [has, wanted] = [found, value.as_deref()].map(|value| value.unwrap_or("nothing"));
            (has != wanted)
                .then(|| format!("{} has {has:.20} at {key} instead of {wanted:.20}", self.name))
        }))
    }

    pub(crate) async fn has(&self, content: &Content) -> Result<(), String> {
        self.difference(content).await?.map_or(Ok(()), Err)
    }

    pub(crate) async fn id(&self) -> Result<Value, String> {
        Ok(self.get("health").await?["node_id"].take())
    }
}

/// The items of a JSON list, which may be missing.
pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
