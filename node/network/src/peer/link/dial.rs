//! Dials the link port of another site.

use std::net::SocketAddr;
use std::sync::Arc;

use kvs_config::Seed;
use kvs_core::wire::Presence;
use rand::seq::SliceRandom as _;
use rustls::{AlertDescription, ClientConfig};
use tokio::time::timeout;

use super::greeting::Greeting;
use super::{Authenticated, Link, LinkEndpoint, LinkError, PROTOCOL};
use crate::failure_detector::resolve;
use crate::peer::client::{handshake_error, tls_handshake};

/// How many addresses of a name one attempt tries. Each may take seconds to fail.
const MAX_ADDRESSES: usize = 4;

impl LinkEndpoint {
    /// Resolves `host:port`, and tries its addresses in random order.
    pub async fn dial(&self, address: &str, presence: &Presence) -> Result<Link, LinkError> {
        let name = format!("peer://{address}").parse::<Seed>();
        let name = name.map_err(|error| LinkError::Unresolved(error.to_string()))?;
        let mut addresses = resolve(&name).await.map_err(LinkError::Unresolved)?;
        addresses.shuffle(&mut rand::rng());
        let mut errors = Vec::new();
        for address in addresses.into_iter().take(MAX_ADDRESSES) {
            match Box::pin(self.dial_address(address, presence)).await {
                Ok(link) => return Ok(link),
                Err(error) => errors.push(error),
            }
        }
        // An answer explains more than an address that cannot be reached, such as one of IPv6.
        let error = errors.into_iter().min_by_key(LinkError::is_unreachable);
        Err(error.unwrap_or_else(|| LinkError::Unresolved("it has no address".to_owned())))
    }

    /// Checks that a node of another site of this cluster answers, and opens no link.
    pub async fn probe(&self, address: SocketAddr) -> Result<(), LinkError> {
        let stream = self.client.connect_tcp(address).await?;
        let after = self.client.limits.connect;
        let greeted = timeout(after, self.receive_greeting(stream, address)).await;
        greeted.map_err(|_elapsed| LinkError::Silent(after))?.map(drop)
    }

    async fn dial_address(
        &self,
        address: SocketAddr,
        presence: &Presence,
    ) -> Result<Link, LinkError> {
        let stream = self.client.connect_tcp(address).await?;
        let after = self.client.limits.connect;
        let greeted = timeout(after, self.greet(stream, address, presence)).await;
        let (peer, greeting) = greeted.map_err(|_elapsed| LinkError::Silent(after))??;
        Ok(self.open(peer, greeting).await?)
    }

    async fn greet(
        &self,
        stream: tokio::net::TcpStream,
        address: SocketAddr,
        presence: &Presence,
    ) -> Result<(Authenticated, Greeting), LinkError> {
        let (mut peer, greeting) = self.receive_greeting(stream, address).await?;
        if let Some(reason) = greeting.refusal {
            return Err(LinkError::Refused { site: greeting.site, reason });
        }
        let own = Greeting { site: self.site.clone(), refusal: None, presence: presence.clone() };
        own.send(&mut peer.stream).await.map_err(|error| handshake_error(address, &error))?;
        Ok((peer, greeting))
    }

    async fn receive_greeting(
        &self,
        stream: tokio::net::TcpStream,
        address: SocketAddr,
    ) -> Result<(Authenticated, Greeting), LinkError> {
        let failed = |error: std::io::Error| handshake_error(address, &error);
        let mut config = ClientConfig::clone(&self.credentials.client_config());
        config.alpn_protocols = vec![PROTOCOL.to_vec()];
        let stream = match tls_handshake(Arc::new(config), self.watch(stream)).await {
            Err(error) if is_other_protocol(&error) => return Err(self.identify(address).await),
            result => result.map_err(failed)?,
        };
        let mut peer = Authenticated::new(stream.into(), address)?;
        let greeting = Greeting::receive(&mut peer.stream).await.map_err(failed)?;
        if greeting.site == self.site {
            return Err(LinkError::OwnSite(greeting.site));
        }
        Ok((peer, greeting))
    }

    /// Finds out whether a TLS server that knows no links is a peer port of this cluster.
    async fn identify(&self, address: SocketAddr) -> LinkError {
        let connected = self.client.connect(address, None).await;
        if connected.is_ok() { LinkError::PeerPort } else { LinkError::OtherServer }
    }
}

fn is_other_protocol(error: &std::io::Error) -> bool {
    matches!(
        error.get_ref().and_then(|inner| inner.downcast_ref()),
        Some(rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol))
    )
}
