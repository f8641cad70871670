//! A TCP proxy between two Kubernetes clusters on this machine, which can be cut.

use std::io;
use std::net::SocketAddr;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Forwards connections until it is dropped.
pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    is_cut: watch::Sender<bool>,
    _task: JoinSet<()>,
}

impl Proxy {
    pub(crate) async fn start(listen: &str, target: String) -> io::Result<Self> {
        let listener = TcpListener::bind(listen).await?;
        let (address, (is_cut, state)) = (listener.local_addr()?, watch::channel(false));
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(forward(stream, target.clone(), state.clone()));
            }
        });
        Ok(Self { address, is_cut, _task: task })
    }

    /// While it is cut, connections stay open and nothing arrives, as when packets are dropped.
    pub(crate) fn set_cut(&self, is_cut: bool) {
        self.is_cut.send_replace(is_cut);
    }
}

async fn forward(
    mut from: TcpStream,
    target: String,
    mut state: watch::Receiver<bool>,
) -> io::Result<()> {
    let mut to = TcpStream::connect(target).await?;
    from.set_nodelay(true)?;
    to.set_nodelay(true)?;
    tokio::select! {
        biased;
        _ = state.wait_for(|is_cut| *is_cut) => {}
        copied = copy_bidirectional(&mut from, &mut to) => return copied.map(drop),
    }
    state.wait_for(|is_cut| !is_cut).await.map(drop).map_err(io::Error::other)
}
