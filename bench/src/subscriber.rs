//! A simulated binding, which loads all keys below [`WATCHED`] and then follows their changes.
//!
//! Thousands of them share the cores with the server, so they keep no values and only count events.

use std::{cell::RefCell, io, sync::LazyLock, time::Duration};

use etcd_client::{Client, GetOptions, WatchOptions, WatchStream};
use hyper::StatusCode;
use memchr::memmem::Finder;
use tokio::{
    io::AsyncWriteExt,
    net::{TcpSocket, TcpStream},
    time::Instant,
};

use crate::{
    instances::INSTANCE,
    target::{Endpoint, TargetError, refused},
    watchers::{WATCHED, own_address, request},
};

/// The client libraries give up a load after this time, and a connection after this much silence.
pub const LOAD_TIMEOUT: Duration = Duration::from_secs(30);
pub const MAX_SILENCE: Duration = Duration::from_secs(6);

/// The start of an event, and the first letters of two names.
const EVENT: &[u8] = b"\nevent: ";
const PUT: &[u8] = b"put";
const CAUGHT_UP: &[u8] = b"cau";

/// An event that begins in this many final bytes of a read cannot be recognized yet.
const TAIL: usize = EVENT.len() + PUT.len() - 1;

/// A stream of `_changes`, which closes on drop.
#[derive(Debug)]
pub struct Subscriber {
    socket: TcpStream,
    /// The size of its request in bytes.
    pub sent: usize,
    heard_at: Instant,
    pub longest_silence: Duration,
}

impl Subscriber {
    /// Sends the request of the libraries from the address of this number. `more` continues its preferences.
    pub async fn connect(node: Endpoint, number: u32, more: &str) -> Result<Self, TargetError> {
        let path = format!("/kv/{WATCHED}/_changes?after=start&values=true");
        let headers = format!("\r\nkvs-heartbeat: 2\r\nprefer: wait=1, {INSTANCE}{more}\r\n");
        let request = request(node, &path, "text/event-stream").replacen("\r\n", &headers, 1);
        let (socket, heard_at) = (TcpSocket::new_v4()?, Instant::now());
        socket.bind(own_address(number))?;
        let mut socket = socket.connect(node.address).await?;
        socket.write_all(request.as_bytes()).await?;
        Ok(Self { socket, sent: request.len(), heard_at, longest_silence: Duration::ZERO })
    }

    /// Reads up to `caught-up`, shows each read to `inspect`, and returns the number of values.
    pub async fn load(&mut self, mut inspect: impl FnMut(&[u8])) -> Result<u64, TargetError> {
        let mut progress = Progress::default();
        while !progress.is_caught_up {
            self.read(|bytes| {
                inspect(bytes);
                progress.advance(bytes)
            })
            .await??;
        }
        Ok(progress.values)
    }

    /// Waits for some bytes. All subscribers of a thread share one large buffer.
    pub async fn read<T>(&mut self, mut take: impl FnMut(&[u8]) -> T) -> Result<T, TargetError> {
        thread_local!(static BUFFER: RefCell<Vec<u8>> = RefCell::new(vec![0; 256 << 10]));
        loop {
            self.socket.readable().await?;
            let taken = BUFFER.with_borrow_mut(|buffer| match self.socket.try_read(buffer) {
                Ok(0) => Err(TargetError::Closed),
                Ok(length) => Ok(Some(take(&buffer[..length]))),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
                Err(error) => Err(error.into()),
            });
            if let Some(taken) = taken? {
                self.longest_silence = self.longest_silence.max(self.heard_at.elapsed());
                self.heard_at = Instant::now();
                return Ok(taken);
            }
        }
    }
}

/// The equivalent of a load in etcd, over a new connection. Returns the number of values, and the watch that follows them.
pub async fn load_from_etcd(server: Endpoint) -> Result<(u64, WatchStream), TargetError> {
    let mut client = Client::connect([format!("http://{}", server.address)], None).await?;
    let range = client.get(WATCHED, Some(GetOptions::new().with_prefix())).await?;
    let (values, header) = (range.kvs().len() as u64, range.header());
    let next = header.map_or(0, |header| header.revision() + 1);
    drop(range);
    let options = WatchOptions::new().with_prefix().with_start_revision(next);
    let mut watch = client.watch(WATCHED, Some(options)).await?;
    match watch.message().await? {
        Some(response) if response.created() && !response.canceled() => Ok((values, watch)),
        _ => Err(TargetError::Closed),
    }
}

/// How far a response has come.
#[derive(Debug, Default)]
struct Progress {
    /// The last bytes so far, at most [`TAIL`].
    tail: Vec<u8>,
    values: u64,
    is_caught_up: bool,
}

impl Progress {
    /// Fails on a refusal. A node sends its status line in one piece.
    fn advance(&mut self, bytes: &[u8]) -> Result<(), TargetError> {
        if self.tail.is_empty() {
            let status = bytes.get("HTTP/1.1 ".len().."HTTP/1.1 200".len()).unwrap_or_default();
            let status = StatusCode::from_bytes(status).map_err(io::Error::other)?;
            if !status.is_success() {
                let text = String::from_utf8_lossy(bytes);
                let body = text.split_once("\r\n\r\n").map_or("", |(_, body)| body);
                return Err(refused(status, body.as_bytes()));
            }
        }
        let mut seam = [&self.tail, &bytes[..bytes.len().min(TAIL)]].concat();
        self.count(&seam);
        self.count(bytes);
        if bytes.len() > TAIL {
            seam.extend(&bytes[bytes.len() - TAIL..]);
        }
        self.tail = seam.split_off(seam.len().saturating_sub(TAIL));
        Ok(())
    }

    fn count(&mut self, bytes: &[u8]) {
        static FINDER: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(EVENT));
        for place in FINDER.find_iter(bytes) {
            let name = &bytes[place + EVENT.len()..];
            self.values += u64::from(name.starts_with(PUT));
            self.is_caught_up |= name.starts_with(CAUGHT_UP);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_event_counts_once_however_the_response_is_split() {
        let body =
            b"\r\nevent: put\ndata: 1\n\nevent: delete\n\nevent: put\n\nevent: caught-up\n\n";
        for size in 1..=body.len() {
            let mut progress = Progress::default();
            progress.advance(b"HTTP/1.1 200 OK\r\n").expect("it is a success");
            body.chunks(size).try_for_each(|read| progress.advance(read)).expect("it is the body");
            assert_eq!((progress.values, progress.is_caught_up), (2, true), "{size}");
        }
    }

    #[test]
    fn a_refusal_is_an_error() {
        let error = Progress::default().advance(b"HTTP/1.1 503 Service Unavailable\r\n\r\nbusy");
        let error = error.expect_err("it is a refusal").to_string();
        assert_eq!(error, "answered 503 Service Unavailable: busy");
    }
}
