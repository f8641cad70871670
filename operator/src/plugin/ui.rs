//! Opens the web console of a cluster. Uses `kubectl` for the connection and the token, so it needs no other rights than
//! `kubectl exec` and `kubectl port-forward`.

use std::io::{self, BufRead as _, BufReader, Write};
use std::process::{Child, Command, Output, Stdio};

use http::HeaderValue;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use kvs_operator_core::crd::TlsMode;
use kvs_operator_core::names::{CONTAINER, Names};

use super::{Connection, PluginError};

/// How long the token for the console is valid.
const TOKEN_TTL: &str = "8h";
const CONFIG: &str = "/etc/kvs/config/config.yaml";

pub(super) async fn ui(
    connection: &Connection,
    name: &str,
    no_browser: bool,
    out: &mut impl Write,
) -> Result<(), PluginError> {
    let has_tls = connection.clusters().get(name).await?.spec.tls.mode != TlsMode::Off;
    let pod = ready_pod(connection, name).await?;
    let create = [
        "exec", &pod, "-c", CONTAINER, "--", "kvs", "token", "create", "--root", "--ttl",
        TOKEN_TTL, "--local", CONFIG,
    ];
    let token = text(connection.kubectl().args(create).output())?;
    let (_forwarding, port) = forward(connection.kubectl().args(["port-forward", &pod, ":8080"]))?;

    let failed = |error: &dyn std::error::Error| PluginError::Failed(error.to_string());
    let scheme = if has_tls { "https" } else { "http" };
    let server = format!("{scheme}://127.0.0.1:{port}");
    // The API server connects to the pod, whose certificate has other names.
    let http = reqwest::Client::builder().no_proxy().tls_danger_accept_invalid_certs(has_tls);
    let node = kvs_ui::Node {
        base: format!("{server}/").parse().map_err(|error| failed(&error))?,
        http: http.build().map_err(|error| failed(&error))?.into(),
        authorization: HeaderValue::try_from(format!("Bearer {token}")).ok(),
        server,
    };
    let console = kvs_ui::Console::bind(0, node).await?;
    let (url, token) = (console.url(), console.token());
    writeln!(out, "The console is at {url}\nIts token, valid until this command ends: {token}")?;
    let page = if no_browser { None } else { Some(console.open_browser()) };
    if let Some(Err(error)) = &page {
        writeln!(out, "No browser could be opened: {error}")?;
    }
    tokio::select! {
        ended = console.serve() => Ok(ended?),
        interrupted = tokio::signal::ctrl_c() => Ok(interrupted?),
    }
}

async fn ready_pod(connection: &Connection, name: &str) -> Result<String, PluginError> {
    let ours = Names::new(name, connection.namespace.as_str()).selector_text();
    let pods: Api<Pod> = Api::namespaced(connection.client.clone(), &connection.namespace);
    let found = pods.list(&ListParams::default().labels(&ours)).await?.items;
    let is_ready = |pod: &&Pod| {
        let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
        conditions
            .into_iter()
            .any(|condition| condition.type_ == "Ready" && condition.status == "True")
    };
    let ready = found.iter().find(is_ready).map(ResourceExt::name_any);
    ready.ok_or_else(|| PluginError::Failed(format!("{name} has no pod that is ready")))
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
