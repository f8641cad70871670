//! Listening sockets and the tasks of their connections, for clients and for peers.

use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use hyper::rt::Executor;
use kvs_config::{AdvertiseAddress, Settings};
use rustix::io::Errno;
use thiserror::Error;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Connections that the system holds for us until they are accepted. Thousands of watchers connect together when
/// another node stops. This is the most that Linux allows by default.
const BACKLOG: u32 = 4_096;
/// How long nothing is accepted after the system ran out of something, such as file descriptors:
/// trying at once would only burn the processor that could free one.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How long a connection is idle before the system asks its other end for a sign of life.
#[cfg(target_os = "linux")]
const KEEPALIVE: Duration = Duration::from_mins(1);

/// A node's address cannot be listened on. Nothing was changed.
#[derive(Debug, Error)]
#[error("cannot listen on {address}: {reason}")]
pub struct BindError {
    /// The address and port.
    pub address: SocketAddr,
    /// What is wrong and what to do.
    reason: String,
    #[source]
    source: io::Error,
}

impl BindError {
    /// `setting` is the one that has the port.
    pub fn new(address: SocketAddr, setting: &str, source: io::Error) -> Self {
        let reason = match source.kind() {
            io::ErrorKind::AddrInUse => {
                format!("another program listens there; stop it, or set another `{setting}`")
            }
            io::ErrorKind::PermissionDenied => format!(
                "the system does not let this user have that port; set a `{setting}` from 1024 up"
            ),
            io::ErrorKind::AddrNotAvailable => {
                "this machine does not have that address; set another `bind_address`".to_owned()
            }
            _ => source.to_string(),
        };
        Self { address, reason, source }
    }

    /// Whether another program has the port.
    pub fn is_in_use(&self) -> bool {
        self.source.kind() == io::ErrorKind::AddrInUse
    }
}

/// The address to bind. `0.0.0.0` alone would leave a node deaf that others reach by IPv6, as in a pod of a cluster
/// that has no IPv4: it then listens to both families.
pub fn bound(settings: &Settings) -> IpAddr {
    let advertised = settings.advertise_address.as_ref().and_then(AdvertiseAddress::ip);
    bound_for(settings.bind_address, advertised)
}

/// Like [`bound`], for an advertised address that was resolved from a name or chosen by default.
pub fn bound_for(bind_address: IpAddr, advertised: Option<IpAddr>) -> IpAddr {
    match (bind_address, advertised) {
        (IpAddr::V4(Ipv4Addr::UNSPECIFIED), Some(IpAddr::V6(_))) => Ipv6Addr::UNSPECIFIED.into(),
        (address, _) => address,
    }
}

/// The URL with which programs on this machine reach a node that listens on this address.
pub fn local_url(settings: &Settings, address: SocketAddr) -> String {
    let ip = match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => IpAddr::V4(Ipv4Addr::LOCALHOST),
        IpAddr::V6(ip) if ip.is_unspecified() => IpAddr::V6(Ipv6Addr::LOCALHOST),
        ip => ip,
    };
    let scheme =
        if ip.is_loopback() && settings.tls.cert_file.is_none() { "http" } else { "https" };
    format!("{scheme}://{}", SocketAddr::new(ip, address.port()))
}

/// Binds an address and port.
pub fn listen(wanted: SocketAddr) -> io::Result<TcpListener> {
    of_either_family(wanted, listen_at)
}

/// Where the kernel has no IPv6, every address is every address of IPv4.
fn of_either_family<T>(
    wanted: SocketAddr,
    listen: impl Fn(SocketAddr) -> io::Result<T>,
) -> io::Result<T> {
    listen(wanted).or_else(|error| match wanted.ip() {
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) if error.kind() != io::ErrorKind::AddrInUse => {
            listen(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), wanted.port()))
        }
        _ => Err(error),
    })
}

fn listen_at(wanted: SocketAddr) -> io::Result<TcpListener> {
    let socket = if wanted.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // Connections of an earlier process that are still closing do not keep the port.
    socket.set_reuseaddr(true)?;
    socket.bind(wanted)?;
    socket.listen(BACKLOG)
}

/// Hands every connection to `begin`, until `shutdown`.
pub async fn accept_until(
    listener: TcpListener,
    begin: impl Fn(TcpStream, SocketAddr),
    shutdown: &CancellationToken,
) {
    let mut failing = false;
    while let Some(accepted) = shutdown.run_until_cancelled(listener.accept()).await {
        match accepted {
            Ok((stream, peer)) => {
                failing = false;
                begin(stream, peer);
            }
            Err(error) if of_one_connection(&error) => {}
            Err(error) => {
                if matches!(Errno::from_io_error(&error), Some(Errno::MFILE | Errno::NFILE)) {
                    crate::open_files::OpenFiles::note_shortage();
                }
                if !std::mem::replace(&mut failing, true) {
                    tracing::warn!(%error, "connections cannot be accepted; trying again");
                }
                shutdown.run_until_cancelled(tokio::time::sleep(ACCEPT_PAUSE)).await;
            }
        }
    }
}

/// Sets the options of a connection whose other end may take no bytes for `send_timeout`.
pub fn prepare(stream: &TcpStream, send_timeout: Duration) {
    if let Err(error) = set_options(stream, send_timeout) {
        tracing::debug!(%error, "options of a connection cannot be set");
    }
}

#[cfg_attr(
    not(target_os = "linux"),
    expect(unused_variables, reason = "only Linux has the timeout")
)]
fn set_options(stream: &TcpStream, send_timeout: Duration) -> io::Result<()> {
    // Answers are written whole: waiting to fill a packet would only delay them.
    stream.set_nodelay(true)?;
    // A client that takes no bytes for so long is gone, or holds the connection for nothing.
    #[cfg(target_os = "linux")]
    {
        use rustix::net::sockopt;
        let millis = u32::try_from(send_timeout.as_millis()).unwrap_or(u32::MAX);
        sockopt::set_tcp_user_timeout(stream, millis)?;
        // One that vanished while its connection was idle: after so long it is asked whether it is there.
        sockopt::set_socket_keepalive(stream, true)?;
        sockopt::set_tcp_keepidle(stream, KEEPALIVE)?;
        sockopt::set_tcp_keepintvl(stream, KEEPALIVE / 4)?;
    }
    Ok(())
}

/// Whether the error says that one client left before it was accepted, and nothing of the rest.
fn of_one_connection(error: &io::Error) -> bool {
    use io::ErrorKind as Kind;
    matches!(
        error.kind(),
        Kind::ConnectionAborted
            | Kind::ConnectionReset
            | Kind::ConnectionRefused
            | Kind::Interrupted
    )
}

/// Runs the tasks of HTTP/2 streams where the drain sees them.
#[derive(Clone, Debug)]
pub struct Tracked {
    tasks: TaskTracker,
    abandoned: CancellationToken,
}

impl Tracked {
    /// Runs on `tasks`, until `abandoned`.
    pub const fn new(tasks: TaskTracker, abandoned: CancellationToken) -> Self {
        Self { tasks, abandoned }
    }
}

impl<F> Executor<F> for Tracked
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, task: F) {
        self.tasks.spawn(self.abandoned.clone().run_until_cancelled_owned(task));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_others_reach_by_ipv6_listens_to_both_families() {
        let settings = |bound: &str, advertised: Option<&str>| Settings {
            bind_address: bound.parse().unwrap(),
            advertise_address: advertised.map(|address| address.parse().unwrap()),
            ..Settings::default()
        };
        for (asked, advertised, wanted) in [
            ("0.0.0.0", Some("fd00::7"), "::"),
            ("0.0.0.0", Some("[fd00::7]:19080"), "::"),
            ("0.0.0.0", Some("10.0.0.7"), "0.0.0.0"),
            ("0.0.0.0", None, "0.0.0.0"),
            ("10.0.0.7", Some("fd00::7"), "10.0.0.7"),
            ("::", Some("10.0.0.7"), "::"),
        ] {
            let found = bound(&settings(asked, advertised));
            assert_eq!(found.to_string(), wanted, "{asked} {advertised:?}");
        }
    }

    #[test]
    fn the_url_of_all_interfaces_is_one_that_can_be_called() {
        let url = |address: &str| local_url(&Settings::default(), address.parse().unwrap());
        assert_eq!(url("0.0.0.0:81"), "http://127.0.0.1:81");
        assert_eq!(url("[::]:81"), "http://[::1]:81");
        assert_eq!(url("10.0.0.7:81"), "https://10.0.0.7:81");
    }

    #[test]
    fn without_ipv6_in_the_kernel_every_address_is_one_of_ipv4() {
        let without_v6 = |wanted: SocketAddr| match wanted {
            SocketAddr::V4(_) => Ok(wanted.to_string()),
            // EAFNOSUPPORT
            SocketAddr::V6(_) => Err(io::Error::from_raw_os_error(97)),
        };
        let listen = |wanted: &str| of_either_family(wanted.parse().unwrap(), without_v6);
        assert_eq!(listen("[::]:8080").unwrap(), "0.0.0.0:8080");
        assert!(listen("[fd00::7]:8080").is_err());
        let taken = |_| Err::<(), _>(io::Error::from(io::ErrorKind::AddrInUse));
        assert!(of_either_family("[::]:8080".parse().unwrap(), taken).is_err());
    }
}
