//! What clients ask for besides keys: the names of the datacenter and the node.

use axum::body::Body;
use http::Response;
use serde_json::{Value, json};

use super::hold::{Blocking, hold_constant};
use super::{add_headers, check_parameters};
use crate::http::handler::response;
use crate::http::{Call, HandlerResult};

/// `GET /v1/agent/self`. Terraform's provider needs the datacenter, and `consul watch` the name.
pub(crate) async fn this_node(call: Call) -> HandlerResult {
    let settings = call.database().settings();
    let name = call.database().name();
    let datacenter = &settings.consul_datacenter;
    let address = call.address().ip().to_string();
    let body = json!({
        "Config": { "Datacenter": datacenter, "NodeName": name },
        "Member": { "Name": name, "Addr": address },
    });
    constant(call, body).await
}

/// `GET /v1/status/leader`. Clients check with this whether the cluster works.
pub(crate) async fn leader(call: Call) -> HandlerResult {
    let address = call.address().to_string();
    constant(call, address.into()).await
}

/// `GET /v1/catalog/datacenters`.
pub(crate) async fn datacenters(call: Call) -> HandlerResult {
    let body = json!([call.database().settings().consul_datacenter]);
    constant(call, body).await
}

/// `GET /v1/catalog/services`: there are none.
pub(crate) async fn services(call: Call) -> HandlerResult {
    constant(call, json!({})).await
}

/// The response with something that never changes.
async fn constant(mut call: Call, body: Value) -> HandlerResult {
    check_parameters(&call.context.node, &mut call.query)?;
    if let Some(blocking) = Blocking::take(&mut call.query)?.filter(|blocking| blocking.index == 1)
    {
        hold_constant(&call.node, blocking).await;
    }
    let mut response: Response<Body> = response::json(&body)?;
    add_headers(&call.node, response.headers_mut(), 1);
    Ok(response)
}
