//! Opens the web console of a cluster.

use std::io::Write;

use http::HeaderValue;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::tunnel::{self, Tunnel};
use super::{Connection, PluginError};

pub(super) async fn ui(
    connection: &Connection,
    name: &str,
    no_browser: bool,
    out: &mut impl Write,
) -> Result<(), PluginError> {
    let cluster = connection.clusters().get(name).await?;
    let tunnel = Tunnel::open(connection, &cluster, &ready_pod(connection, name).await?)?;
    let failed = |error: &dyn std::error::Error| PluginError::Failed(error.to_string());
    let bearer = |token| HeaderValue::try_from(format!("Bearer {token}")).ok();
    let node = kvs_ui::Node {
        base: format!("{}/", tunnel.url).parse().map_err(|error| failed(&error))?,
        http: tunnel.http().build().map_err(|error| failed(&error))?.into(),
        authorization: tunnel.token.as_ref().and_then(bearer),
        server: tunnel.url.clone(),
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
    let found = tunnel::pods(connection, name).await?;
    let is_ready = |pod: &&Pod| {
        let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
        conditions
            .into_iter()
            .any(|condition| condition.type_ == "Ready" && condition.status == "True")
    };
    let ready = found.iter().find(is_ready).map(ResourceExt::name_any);
    ready.ok_or_else(|| PluginError::Failed(format!("{name} has no pod that is ready")))
}
