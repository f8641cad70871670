//! The HTTP server for clients: HTTP/1.1 and HTTP/2, with and without TLS on one port, and the admin socket.
//!
//! All connections run in tasks of one tracker, so that a drain can wait for them.

mod admin_socket;
mod connection;
mod cors;
mod socket;
mod tls;

use std::net::SocketAddr;
use std::os::fd::AsRawFd as _;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use kvs_config::Settings;
use kvs_runtime::node::Node;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::connection::Connections;
pub use self::tls::{Tls, TlsError};
use crate::http::{App, OperatorApi};
use kvs_system::listener::{BindError, accept_until, bound, listen, prepare};
use kvs_system::log_throttle::LogThrottle;
use kvs_system::open_files::OpenFiles;

/// A server that is bound to its port. [`Self::serve`] starts it.
#[derive(Debug)]
pub struct Server {
    listener: TcpListener,
    address: SocketAddr,
    tls: Tls,
}

impl Server {
    /// Binds the address and port of the settings. Call within a Tokio runtime.
    ///
    /// # Errors
    ///
    /// The address is in use or not permitted.
    pub fn bind(settings: &Settings) -> Result<Self, BindError> {
        Self::bind_again(settings, None)
    }

    /// The same for a node that restarts within its process. With `port: 0`, it keeps the `port` that the system chose
    /// before.
    ///
    /// # Errors
    ///
    /// The address is in use or not permitted.
    pub fn bind_again(settings: &Settings, port: Option<u16>) -> Result<Self, BindError> {
        let port = port.filter(|_| settings.port == 0).unwrap_or(settings.port);
        let wanted = SocketAddr::new(bound(settings), port);
        let failed = |error| BindError::new(wanted, "port", error);
        let listener = listen(wanted).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self { listener, address, tls: Tls::default() })
    }

    /// Uses the certificates that the settings name.
    #[must_use]
    pub fn with_tls(self, tls: Tls) -> Self {
        Self { tls, ..self }
    }

    /// The address with the actual port, also for `port: 0`.
    pub const fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Serves the API until `shutdown`. Then refuses new connections, ends streams, and finishes open requests. Closes
    /// connections that are still open after `drain_timeout`.
    pub fn serve(self, node: Arc<Node>, shutdown: CancellationToken) -> BoxFuture<'static, ()> {
        // The limit at the start: one that is lowered for a moment would refuse clients for ever.
        let files = OpenFiles::current();
        // At once, since the node may say that it is ready before the future is first polled.
        let data_dir = node.database().settings().data_dir.clone();
        let admin_listener = admin_socket::listen(&data_dir);
        // A future is compiled in the crate that polls or boxes it, and `make run` does not optimize the caller.
        Box::pin(async move {
            let drain_timeout = node.database().settings().drain_timeout.into();
            let watching = self.tls.clone().watch_files(node.clone(), shutdown.clone());
            node.database().lifecycle().spawn(watching);
            let app = App::new(node.clone()).at(self.address);
            node.set_operator_api(Arc::new(OperatorApi::new(&app)));
            let connections = Connections::new(app, self.tls, &shutdown);
            let admin_socket = admin_socket::accept_until(
                admin_listener,
                &data_dir,
                |stream| connections.serve_admin(stream),
                &shutdown,
            );
            let request_timeout = connections.timeouts().request;
            let refusals = LogThrottle::new();
            let begin = |stream: TcpStream, peer: SocketAddr| {
                if !files.admits_client(stream.as_raw_fd()) {
                    OpenFiles::note_shortage();
                    if let Some(withheld) = refusals.admit(()) {
                        tracing::warn!(
                            withheld,
                            "clients are refused: the limit of open files is nearly reached"
                        );
                    }
                    return;
                }
                prepare(&stream, request_timeout);
                connections.serve(stream, peer.ip());
            };
            tokio::join!(accept_until(self.listener, begin, &shutdown), admin_socket);
            node.database().lifecycle().finishing_requests().cancel();
            finish_requests(connections, drain_timeout).await;
        })
    }
}

async fn finish_requests(connections: Connections, within: Duration) {
    let tasks: TaskTracker = connections.tasks().clone();
    tasks.close();
    if tokio::time::timeout(within, tasks.wait()).await.is_err() {
        tracing::warn!(
            connections = tasks.len(),
            "closing connections that did not end within drain_timeout"
        );
        connections.close();
        tasks.wait().await;
    }
}
