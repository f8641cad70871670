//! What a client of one node is made of. It can be passed to another process.

use std::net::SocketAddr;
use std::time::Duration;

use kvs_client::Client;
use kvs_operator_core::connection::{PublicFiles, served};
use kvs_operator_core::names::CLIENT_PORT;
use kvs_operator_core::ready::ReadyCondition;
use reqwest::redirect::Policy;
use serde::{Deserialize, Serialize};

use super::{SyncError, tls};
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
    /// `None` if the node serves no TLS.
    certificate: Option<PublicFiles>,
}

impl Access {
    /// Uses TLS whenever this node serves it, whatever other clients are told.
    pub(super) fn of(found: &ClusterHandle, node: &NodeApi<'_>, token: Option<String>) -> Self {
        let ClusterHandle { cluster, names, snapshot } = found;
        let mut pods = served(cluster, &snapshot.observed).into_iter();
        let pod = pods.find(|(ordinal, _)| snapshot.addresses.get(ordinal) == Some(&node.ip()));
        let certificate = pod.and_then(|(_, pod)| snapshot.certificates.get(pod.certificate?));
        Self {
            url: names.endpoint(certificate.is_some()),
            host: names.host(),
            address: SocketAddr::new(node.ip(), CLIENT_PORT),
            token,
            certificate: certificate.cloned(),
        }
    }

    pub(super) fn client(&self) -> Result<Client, SyncError> {
        let refused = |text| ReadyCondition::not_ready("Refused", text);
        let tls = self.certificate.as_ref().map(|files| {
            tls::client_config(files).map_err(|error| {
                refused(format!(
                    "the certificate in the Secret of spec.tls cannot be used: {error}"
                ))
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
