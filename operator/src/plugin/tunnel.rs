//! Reaches the API of one node as root. Uses `kubectl` for the connection and the token, so it needs no other rights than
//! `kubectl exec` and `kubectl port-forward`.

use std::io::{self, BufRead as _, BufReader};
use std::process::{Child, Command, Output, Stdio};

use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::ListParams;
use kvs_operator_core::connection::reports_tls;
use kvs_operator_core::crd::KvsCluster;
use kvs_operator_core::names::{CONTAINER, Names};

use super::{Connection, PluginError};

const TOKEN_TTL: &str = "8h";
const CONFIG: &str = "/etc/kvs/config/config.yaml";

/// A port of this machine that leads to a pod until this value is dropped.
pub(super) struct Tunnel {
    pub(super) url: String,
    /// `None` if authentication is off.
    pub(super) token: Option<String>,
    has_tls: bool,
    _forwarding: Forwarding,
}

impl Tunnel {
    pub(super) fn open(
        connection: &Connection,
        cluster: &KvsCluster,
        pod: &str,
    ) -> Result<Self, PluginError> {
        let create = [
            "exec", pod, "-c", CONTAINER, "--", "kvs", "token", "create", "--root", "--ttl",
            TOKEN_TTL, "--local", CONFIG,
        ];
        let create = || text(connection.kubectl().args(create).output());
        let token = cluster.spec.config.has_auth().then(create).transpose()?;
        let (forwarding, port) =
            forward(connection.kubectl().args(["port-forward", pod, ":8080"]))?;
        let has_tls = reports_tls(cluster);
        let url = format!("{}://127.0.0.1:{port}", if has_tls { "https" } else { "http" });
        Ok(Self { url, token, has_tls, _forwarding: forwarding })
    }

    pub(super) fn http(&self) -> reqwest::ClientBuilder {
        // The API server connects to the pod, whose certificate has other names.
        reqwest::Client::builder().no_proxy().tls_danger_accept_invalid_certs(self.has_tls)
    }
}

/// The pods of the nodes of a cluster.
pub(super) async fn pods(connection: &Connection, name: &str) -> Result<Vec<Pod>, PluginError> {
    let ours = Names::new(name, connection.namespace.as_str()).selector_text();
    let pods: Api<Pod> = Api::namespaced(connection.client.clone(), &connection.namespace);
    Ok(pods.list(&ListParams::default().labels(&ours)).await?.items)
}

/// What a command prints, without the end of its line.
fn text(output: io::Result<Output>) -> Result<String, PluginError> {
    let output = output.map_err(|error| without_kubectl(&error))?;
    if !output.status.success() {
        let reason = String::from_utf8_lossy(&output.stderr);
        return Err(PluginError::Failed(format!("no token could be created: {}", reason.trim())));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// `kubectl port-forward`, which ends with this value.
struct Forwarding(Child);

impl Drop for Forwarding {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Forwards a free port of this machine.
fn forward(command: &mut Command) -> Result<(Forwarding, u16), PluginError> {
    let mut process = Forwarding(
        command.stdout(Stdio::piped()).spawn().map_err(|error| without_kubectl(&error))?,
    );
    let failed = || PluginError::Failed("kubectl could not forward a port to the pod".to_owned());
    let mut lines = BufReader::new(process.0.stdout.take().ok_or_else(failed)?).lines();
    let port = port_of(&lines.next().ok_or_else(failed)??).ok_or_else(failed)?;
    // It stops when it cannot print.
    std::thread::spawn(move || lines.for_each(drop));
    Ok((process, port))
}

/// The port in `Forwarding from 127.0.0.1:40123 -> 8080`.
fn port_of(line: &str) -> Option<u16> {
    line.split_once(" -> ")?.0.rsplit_once(':')?.1.parse().ok()
}

fn without_kubectl(error: &io::Error) -> PluginError {
    PluginError::Failed(format!("cannot run kubectl: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_is_the_one_on_this_machine() {
        assert_eq!(port_of("Forwarding from 127.0.0.1:40123 -> 8080"), Some(40_123));
        assert_eq!(port_of("Forwarding from [::1]:40123 -> 8080"), Some(40_123));
        assert_eq!(port_of("error: pod not found"), None);
    }
}
