//! The HTTP clients of the agent, which trust only the CAs that they are given.

use reqwest::{Certificate, ClientBuilder};

use super::REQUEST_TIMEOUT;
use crate::failure::Failure;

#[derive(Clone)]
pub(super) struct Trust {
    /// The certificates of the CAs, as PEM.
    pub(super) authorities: String,
    /// A client whose connections stay open.
    pub(super) http: reqwest::Client,
}

impl Trust {
    pub(super) fn new(authorities: String) -> Result<Self, Failure> {
        let http = builder(&authorities)?.timeout(REQUEST_TIMEOUT).build()?;
        Ok(Self { authorities, http })
    }

    /// Begins a client for streams, whose responses have no deadline.
    pub(super) fn builder(&self) -> Result<ClientBuilder, Failure> {
        builder(&self.authorities)
    }
}

/// Begins a client without retries. It uses HTTP/1.1: in HTTP/2, a request may cross with the end of its connection, and
/// then must be sent again.
fn builder(authorities: &str) -> Result<ClientBuilder, Failure> {
    Ok(reqwest::Client::builder()
        .tls_certs_only(Certificate::from_pem_bundle(authorities.as_bytes())?)
        .retry(reqwest::retry::never())
        .connect_timeout(REQUEST_TIMEOUT)
        .http1_only()
        .no_proxy())
}
