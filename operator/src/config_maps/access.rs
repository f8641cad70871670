//! What a client of one node is made of. It can be passed to another process.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kvs_client::Client;
use kvs_operator_core::crd::TlsMode;
use kvs_operator_core::names::CLIENT_PORT;
use kvs_operator_core::ready::ReadyCondition;
use reqwest::redirect::Policy;
use serde::{Deserialize, Serialize};

use super::{SyncError, tls};
use crate::context::Context;
use crate::nodes::NodeApi;
use crate::observe::ClusterHandle;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Streams send heartbeats more often.
const READ_TIMEOUT: Duration = Duration::from_secs(45);

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Access {
    /// Of the Service, whose host name the certificate has.
    url: String,
    host: String,
    address: SocketAddr,
    token: Option<String>,
    /// The name of the Secret of `spec.tls`, and its data without the private key.
    certificates: Option<(String, BTreeMap<String, ByteString>)>,
}

impl Access {
    pub(super) async fn of(
        ctx: &Context,
        cluster: &ClusterHandle,
        node: &NodeApi<'_>,
        token: Option<String>,
    ) -> Result<Self, kube::Error> {
        let (names, spec, mut certificates) = (&cluster.names, &cluster.cluster.spec.tls, None);
        if let Some(name) = spec.secret_name.as_ref().filter(|_| spec.mode == TlsMode::Secret) {
            let secrets: Api<Secret> = Api::namespaced(ctx.client.clone(), &names.namespace);
            let mut data =
                secrets.get_opt(name).await?.and_then(|secret| secret.data).unwrap_or_default();
            data.remove("tls.key");
            certificates = Some((name.clone(), data));
        }
        let url =
            names.endpoint(if certificates.is_some() { TlsMode::Secret } else { TlsMode::Off });
        Ok(Self {
            url,
            host: names.host(),
            address: SocketAddr::new(node.ip(), CLIENT_PORT),
            token,
            certificates,
        })
    }

    pub(super) fn client(&self) -> Result<Client, SyncError> {
        let refused = |text| ReadyCondition::not_ready("Refused", text);
        let tls = self.certificates.as_ref().map(|(name, data)| {
            tls::client_config(data).map_err(|error| {
                refused(format!("the certificate in Secret {name} cannot be used: {error}"))
            })
        });
        let tls = tls.transpose()?;
        let builder = reqwest::Client::builder()
            .no_proxy()
            .redirect(Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(READ_TIMEOUT)
            .resolve(&self.host, self.address);
        let builder = match tls {
            Some(tls) => builder.tls_backend_preconfigured(tls),
            // Otherwise each client would load all authorities of the system.
            None => builder.tls_certs_only([]),
        };
        let http = builder.build().map_err(|error| refused(error.to_string()))?;
        Ok(Client::with_http(&self.url, self.token.as_deref(), http)?)
    }
}
