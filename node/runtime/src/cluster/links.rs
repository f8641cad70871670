//! Opens the links to other sites that the engine asks for, accepts those of other sites, and serves both. The transport
//! is `node/network/src/peer/link.rs`.

use std::sync::Arc;

use kvs_core::engine::{DiskFault, Input, LinkEvent};
use kvs_core::wire::Presence;
use kvs_network::peer::link::{Link, LinkAcceptor, LinkEndpoint, LinkPort};
use tokio::sync::mpsc;

use super::peer_api::PeerApi;

#[derive(Clone)]
struct Links {
    endpoint: LinkEndpoint,
    api: Arc<PeerApi>,
}

/// Serves the link port, and dials each address that arrives in `dials`, until the node stops.
pub(super) fn start(
    endpoint: LinkEndpoint,
    port: LinkPort,
    api: &PeerApi,
    mut dials: mpsc::UnboundedReceiver<String>,
) {
    tracing::info!(site = %endpoint.site, address = %port.local_addr(), "the link port is open");
    let links = Links { endpoint, api: Arc::new(PeerApi { is_link: true, ..api.clone() }) };
    links.spawn(port.serve(links.endpoint.clone(), Arc::new(links.clone())));
    links.clone().spawn(async move {
        while let Some(address) = dials.recv().await {
            links.spawn(links.clone().dial(address));
        }
    });
}

impl Links {
    async fn dial(self, address: String) {
        match self.endpoint.dial(&address, &self.presence()).await {
            Ok(link) => self.serve(link, Some(address)).await,
            Err(error) => {
                let failed = LinkEvent::DialFailed { address, error: error.to_string() };
                self.api.engine.input(Input::Link(failed)).await;
            }
        }
    }

    /// The engine learns of a link before its first request. It would otherwise take the peer for a node of this site.
    async fn serve(self, link: Link, address: Option<String>) {
        let (engine, connection) = (&self.api.engine, link.connection.clone());
        if self.presence().excludes(&link.presence) {
            connection.close();
            let excluded = LinkEvent::Excluded { address, far: link.presence };
            return engine.input(Input::Link(excluded)).await;
        }
        let serving = async {
            engine.link_opened(connection.clone(), link.site.clone(), address).await;
            link.serve(self.api.clone()).await
        };
        // The engine cannot close the link while it waits for the disk.
        let closing = async {
            self.api.database.until_withdrawn().await;
            connection.close();
            std::future::pending().await
        };
        let error = tokio::select! {
            error = serving => error,
            never = closing => never,
        };
        if !self.api.database.lifecycle().ending_tasks().is_cancelled() {
            engine.link_closed(connection, error).await;
        }
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.api.database.lifecycle().spawn_until_stop(task);
    }
}

impl LinkAcceptor for Links {
    fn refusal(&self) -> Option<String> {
        let withdrawal = self.api.database.disk().withdrawal().map(DiskFault::reason);
        withdrawal.or(self.api.engine.latest().link_refusal).map(str::to_owned)
    }

    fn presence(&self) -> Presence {
        Presence::clone(&self.api.engine.latest().presence)
    }

    fn accept(&self, link: Link) {
        self.spawn(self.clone().serve(link, None));
    }
}
