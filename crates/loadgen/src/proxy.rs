//! A TCP proxy that stands for a load balancer and a long line, in tests and benchmarks. It delays, limits and
//! counts bytes, and fails on request. It loses no packets, so TCP's congestion control plays no part.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// The sender is slowed down once its bytes would wait longer than this for the line.
const QUEUE_TIME: Duration = Duration::from_millis(50);

/// The properties of a line. By default, it has no delay and no limit.
#[derive(Clone, Copy, Debug, Default)]
pub struct Line {
    pub round_trip: Duration,
    /// The limit for each direction, which all connections share.
    pub bytes_per_second: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Working,
    Cut,
    BlackHole,
}

/// Runs on a thread of its own until it is dropped.
#[derive(Debug)]
pub struct Proxy {
    address: SocketAddr,
    state: watch::Sender<State>,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    line: Line,
    targets: Vec<SocketAddr>,
    bytes: AtomicU64,
    /// For each direction, when the line has sent all that waits.
    free_at: [Mutex<Instant>; 2],
}

impl Proxy {
    /// Listens on a free port of loopback. Passes connections on to the targets in turn, and skips those that refuse them.
    pub fn start(targets: Vec<SocketAddr>, line: Line) -> io::Result<Self> {
        Self::start_at((Ipv4Addr::LOCALHOST, 0).into(), targets, line)
    }

    /// Like [`Self::start`], but listens on this address.
    pub fn start_at(address: SocketAddr, targets: Vec<SocketAddr>, line: Line) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let free_at = [Instant::now(); 2].map(Mutex::new);
        let shared = Arc::new(Shared { line, targets, bytes: AtomicU64::new(0), free_at });
        let (state, states) = watch::channel(State::Working);
        let serving = shared.clone().serve(listener, states);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        std::thread::spawn(move || runtime.block_on(serving));
        Ok(Self { address, state, shared })
    }

    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The bytes that have passed in both directions, without the headers of TCP and IP.
    pub fn bytes(&self) -> u64 {
        self.shared.bytes.load(Ordering::Relaxed)
    }

    /// Closes all connections, and new ones at once.
    pub fn cut(&self) {
        self.state.send_replace(State::Cut);
    }

    /// Keeps all connections open, but passes nothing on any more, not even their end.
    pub fn black_hole(&self) {
        self.state.send_replace(State::BlackHole);
    }

    /// Lets new connections work again.
    pub fn repair(&self) {
        self.state.send_replace(State::Working);
    }
}

impl Shared {
    async fn serve(
        self: Arc<Self>,
        listener: std::net::TcpListener,
        state: watch::Receiver<State>,
    ) -> io::Result<()> {
        let listener = TcpListener::from_std(listener)?;
        let (mut connections, mut owner) = (JoinSet::new(), state.clone());
        loop {
            let (caller, _) = tokio::select! {
                accepted = listener.accept() => accepted?,
                _dropped = owner.wait_for(|_| false) => return Ok(()),
            };
            let turn = connections.len();
            connections.spawn(self.clone().connect(caller, turn, state.clone()));
        }
    }

    async fn connect(
        self: Arc<Self>,
        mut caller: TcpStream,
        turn: usize,
        mut state: watch::Receiver<State>,
    ) -> io::Result<()> {
        let mut target = self.target(turn).await?;
        caller.set_nodelay(true)?;
        target.set_nodelay(true)?;
        let ((from_caller, to_caller), (from_target, to_target)) = (caller.split(), target.split());
        let is_black_hole = tokio::select! {
            biased;
            state = state.wait_for(|state| *state != State::Working) => {
                state.is_ok_and(|state| *state == State::BlackHole)
            }
            ended = self.pass(from_caller, to_target, &self.free_at[0]) => return ended,
            ended = self.pass(from_target, to_caller, &self.free_at[1]) => return ended,
        };
        if is_black_hole {
            let _dropped = state.wait_for(|state| *state == State::Cut).await;
        }
        Ok(())
    }

    async fn target(&self, turn: usize) -> io::Result<TcpStream> {
        for address in self.targets.iter().cycle().skip(turn).take(self.targets.len()) {
            if let Ok(stream) = TcpStream::connect(address).await {
                return Ok(stream);
            }
        }
        Err(io::ErrorKind::ConnectionRefused.into())
    }

    async fn pass(
        &self,
        mut from: ReadHalf<'_>,
        mut to: WriteHalf<'_>,
        free_at: &Mutex<Instant>,
    ) -> io::Result<()> {
        let (line, mut arrivals) = mpsc::unbounded_channel();
        let sending = async move {
            let mut buffer = vec![0; 16 << 10];
            while let Ok(length @ 1..) = from.read(&mut buffer).await {
                let sent_at = self.reserve(free_at, length);
                let _ended = line.send((sent_at, buffer[..length].to_vec()));
                wait_until(sent_at - QUEUE_TIME).await;
            }
            io::Result::Ok(())
        };
        let receiving = async {
            while let Some((sent_at, bytes)) = arrivals.recv().await {
                wait_until(sent_at + self.line.round_trip / 2).await;
                self.bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
                to.write_all(&bytes).await?;
            }
            Ok(())
        };
        tokio::try_join!(sending, receiving).map(drop)
    }

    /// Returns when the line has sent this many further bytes.
    fn reserve(&self, free_at: &Mutex<Instant>, bytes: usize) -> Instant {
        let time = self.line.bytes_per_second.map(|rate| Duration::from_secs(bytes as u64) / rate);
        let mut free_at = free_at.lock().unwrap_or_else(PoisonError::into_inner);
        *free_at = Instant::now().max(*free_at) + time.unwrap_or_default();
        *free_at
    }
}

/// A timer would take up to a millisecond even for a time that has passed.
async fn wait_until(at: Instant) {
    if at > Instant::now() {
        sleep_until(at).await;
    }
}
