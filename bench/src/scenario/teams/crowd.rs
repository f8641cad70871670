//! The careless clients of a team, which go on when the node refuses them.

use std::{
    collections::BTreeMap,
    future::pending,
    io, mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use anyhow::{Result, ensure};
use bytes::Bytes;
use hyper::{Method, StatusCode};
use kvs_load::number::float_len;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    task::JoinSet,
    time::sleep,
};

use super::{BUSY, CONNECTIONS};
use crate::{
    results::{Section, Unit},
    server::Product,
    target::{Endpoint, HttpConnection},
    watchers::{own_address, request},
};

pub(super) const JSON: &str = "application/json";
pub(super) const EVENTS: &str = "text/event-stream";

/// Number of addresses from which watches are leaked.
pub(super) const LEAKERS: u32 = 8;

/// How long a reader waits before it repeats a request that failed.
const PAUSE: Duration = Duration::from_millis(100);

/// Clients that run until they are dropped.
#[derive(Default)]
pub(super) struct Crowd {
    clients: JoinSet<Result<()>>,
    tally: Tally,
}

#[derive(Clone, Default)]
struct Tally(Arc<Mutex<Counts>>);

#[derive(Default)]
pub(super) struct Counts {
    /// `None` stands for a connection that failed.
    statuses: BTreeMap<Option<StatusCode>, u32>,
    bytes_read: usize,
}

impl Crowd {
    /// Each writer overwrites its own key with one of the values after the other.
    pub(super) fn writers(
        team: Endpoint,
        content_type: &'static str,
        values: &Arc<[Bytes]>,
    ) -> Self {
        Self::start(0..CONNECTIONS, |number, tally| {
            let (values, path) = (Arc::clone(values), format!("/kv/{BUSY}/{number}"));
            async move {
                let mut values = values.iter().cycle().skip(number * values.len() / CONNECTIONS);
                loop {
                    let mut connection = HttpConnection::to(team).await?;
                    connection.set_content_type(content_type);
                    for value in &mut values {
                        let response = connection.send(Method::PUT, &path, value.clone()).await;
                        tally.count(response.as_ref().ok().map(hyper::Response::status));
                        if response.is_err() {
                            break;
                        }
                    }
                }
            }
        })
    }

    /// Each reader repeats a request from its own address, and reads at most `rate` bytes per second.
    pub(super) fn readers(
        team: Endpoint,
        count: u32,
        path: &str,
        accept: &'static str,
        rate: Option<f64>,
    ) -> Self {
        Self::start(0..count, |number, tally| {
            let path = path.to_owned();
            async move {
                let mut buffer = vec![0; 1 << 16];
                loop {
                    let Some(mut socket) =
                        tally.accepted(get(team, number, &path, accept).await).await
                    else {
                        continue;
                    };
                    while let Ok(length @ 1..) =
                        socket.read(&mut buffer).await.inspect_err(|_| tally.count(None))
                    {
                        tally.counts().bytes_read += length;
                        if let Some(rate) = rate {
                            sleep(Duration::from_secs_f64(float_len(length) / rate)).await;
                        }
                    }
                }
            }
        })
    }

    /// The clients open up to `most` streams together, and never close one.
    pub(super) fn leakers(team: Endpoint, most: u32) -> Self {
        Self::start(0..LEAKERS, |number, tally| async move {
            let (mut leaked, path) = (Vec::new(), format!("/kv/{BUSY}/_changes"));
            while leaked.len() < (most / LEAKERS) as usize {
                leaked.extend(tally.accepted(get(team, number, &path, EVENTS).await).await);
            }
            pending().await
        })
    }

    fn start<N, F>(numbers: impl Iterator<Item = N>, client: impl Fn(N, Tally) -> F) -> Self
    where
        F: Future<Output = Result<()>> + Send + 'static,
    {
        let tally = Tally::default();
        Self { clients: numbers.map(|number| client(number, tally.clone())).collect(), tally }
    }

    pub(super) fn was_refused(&self) -> bool {
        self.tally
            .counts()
            .statuses
            .keys()
            .any(|status| status.is_none_or(|status| !status.is_success()))
    }

    /// Stops the clients, and returns their responses. A refusal that is not caused by a limit is an
    /// error, since such requests would put no load on the node.
    pub(super) async fn stop(mut self, name: &str) -> Result<Counts> {
        if let Some(ended) = self.clients.try_join_next() {
            ended??;
        }
        self.clients.shutdown().await;
        let counts = mem::take(&mut *self.tally.counts());
        for (status, count) in &counts.statuses {
            let Some(status) = status else { continue };
            let is_expected =
                matches!(status.as_u16(), 200..300 | 408 | 409 | 429 | 503 | 504 | 507);
            ensure!(is_expected, "{name}: the busy team got {count} responses with {status}");
        }
        Ok(counts)
    }
}

impl Counts {
    pub(super) fn successes(&self) -> u32 {
        let is_success = |status: &Option<StatusCode>| status.is_some_and(|one| one.is_success());
        self.statuses.iter().filter(|(status, _)| is_success(status)).map(|(_, count)| count).sum()
    }

    pub(super) fn add_to(&self, section: &mut Section, name: &str) {
        for (status, &count) in &self.statuses {
            let what = status.map_or("failed connections".to_owned(), |status| {
                format!("responses with {}", status.as_u16())
            });
            let name = format!("{name}: busy team, {what}");
            section.add(Product::Kvs, name, Unit::Count, f64::from(count));
        }
        if self.bytes_read > 0 {
            let name = format!("{name}: busy team, data read");
            section.add(Product::Kvs, name, Unit::Bytes, float_len(self.bytes_read));
        }
    }
}

impl Tally {
    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(&self, status: Option<StatusCode>) {
        *self.counts().statuses.entry(status).or_default() += 1;
    }

    /// Counts a response. Returns its socket if it is a success, and pauses otherwise.
    async fn accepted(&self, response: io::Result<(StatusCode, TcpStream)>) -> Option<TcpStream> {
        self.count(response.as_ref().ok().map(|(status, _)| *status));
        let socket =
            response.ok().and_then(|(status, socket)| status.is_success().then_some(socket));
        if socket.is_none() {
            sleep(PAUSE).await;
        }
        socket
    }
}

/// Sends the only request of a new connection from the address of this client, and reads only its status.
pub(super) async fn get(
    team: Endpoint,
    client: u32,
    path: &str,
    accept: &str,
) -> io::Result<(StatusCode, TcpStream)> {
    let socket = TcpSocket::new_v4()?;
    // Otherwise, the kernel would take megabytes of a response from the node before they are read.
    socket.set_recv_buffer_size(1 << 17)?;
    socket.bind(own_address(client))?;
    let mut socket = socket.connect(team.address).await?;
    let request = request(team, path, accept).replacen("\r\n", "\r\nconnection: close\r\n", 1);
    socket.write_all(request.as_bytes()).await?;
    let mut start = [0; "HTTP/1.1 200".len()];
    socket.read_exact(&mut start).await?;
    let status = StatusCode::from_bytes(&start["HTTP/1.1 ".len()..]).map_err(io::Error::other)?;
    Ok((status, socket))
}
