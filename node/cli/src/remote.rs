//! The options of client commands that select a node, and the connection to it.

mod choice;
pub(crate) mod saved;
mod sources;

use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use http::HeaderValue;
use kvs_client::transport::{Proxies, Tls, Transport};
use kvs_client::{Client, with_scheme};
use kvs_system::config::Environment;
use kvs_system::data_dir::SOCKET;

pub use self::sources::Authorities;
use self::sources::Sources;
use crate::failure::Failure;
use crate::local_nodes::{self, LocalNode, LocalNodes};
use crate::session::Saved;

pub(crate) const DEFAULT_SERVER: &str = "http://127.0.0.1:8080";
/// The prefix of the path of an admin socket.
const UNIX: &str = "unix:";
/// Requests to an admin socket need a host, which is ignored.
const SOCKET_URL: &str = "http://localhost";

/// As in `kvs_client`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const READ_TIMEOUT: Duration = Duration::from_mins(1);
/// How long to wait for one of several nodes before the next one is tried.
const REACH_TIMEOUT: Duration = Duration::from_secs(1);

const CONNECTION: &str = "Connection";

// `--help` shows the short texts. The manual and the man pages have these, with the defaults.
const SERVER_HELP: &str = "Address of the node, such as db1:8080 or https://db1, or unix:PATH for its admin.sock. Of \
                           several addresses, separated by commas, the first that can serve is used [env: KVS_SERVER] \
                           [default: the node on this machine, then url in the Secret at KVS_SECRET_DIR or \
                           /var/run/kvs, then http://127.0.0.1:8080]";
const CA_HELP: &str = "PEM file with the CA certificates that verify the node, instead of the system's [env: KVS_CA] \
                       [default: ca.crt in the Secret]";
const TOKEN_HELP: &str = "Token to authenticate with [env: KVS_TOKEN] [default: none for your own node on this machine, \
                          otherwise token in the Secret, for the addresses that it came with]";
const TOKEN_FILE_HELP: &str = "File that contains the token; env, render and watch read it again for each connection \
                               [env: KVS_TOKEN_FILE]";

#[derive(Clone, Debug, Default, Args)]
pub struct Remote {
    #[arg(long, value_name = "NAME", help_heading = CONNECTION)]
    #[arg(help = "Store that `kvs login` has saved [env: KVS_STORE]")]
    #[arg(conflicts_with_all = ["server", "ca", "cert", "token", "token_file", "local"])]
    pub(crate) store: Option<String>,

    #[arg(long, value_name = "URL", help_heading = CONNECTION, long_help = SERVER_HELP)]
    #[arg(help = "Node addresses, separated by commas, or unix:PATH [env: KVS_SERVER]")]
    pub(crate) server: Option<String>,

    #[arg(long, value_name = "FILE", help_heading = CONNECTION, long_help = CA_HELP)]
    #[arg(help = "PEM file with the CA certificates that verify the node [env: KVS_CA]")]
    ca: Option<PathBuf>,

    #[arg(long, value_name = "FILE", help_heading = CONNECTION)]
    #[arg(help = "PEM file with a client certificate and its key [env: KVS_CERT]")]
    cert: Option<PathBuf>,

    #[arg(long, help_heading = CONNECTION, long_help = TOKEN_HELP)]
    #[arg(help = "Token to authenticate with [env: KVS_TOKEN]")]
    token: Option<String>,

    #[arg(long, value_name = "FILE", help_heading = CONNECTION, long_help = TOKEN_FILE_HELP)]
    #[arg(help = "File that contains the token [env: KVS_TOKEN_FILE]", conflicts_with = "token")]
    token_file: Option<PathBuf>,

    /// Name or configuration file of a local node; needs no token
    #[arg(long, value_name = "CONFIG", help_heading = CONNECTION)]
    #[arg(conflicts_with_all = ["server", "token", "token_file", "cert"])]
    pub(crate) local: Option<PathBuf>,

    /// Print JSON, one object per line
    #[arg(long, help_heading = None::<&str>)]
    pub json: bool,

    #[arg(skip)]
    sources: Arc<Sources>,
}

/// Where a node listens for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    /// Its admin socket, which grants all rights.
    Socket(PathBuf),
    Url(String),
}

impl Address {
    /// Completes an address without a scheme, and replaces `~/` in the path of a socket, which a shell does not do after
    /// `unix:`.
    fn parse(server: &str, home: Option<&Path>) -> Result<Self, Failure> {
        let Some(path) = server.strip_prefix(UNIX) else {
            return Ok(Self::Url(with_scheme(server).into_owned()));
        };
        let path = Path::new(path);
        Ok(Self::Socket(kvs_config::expand(path, home)?.unwrap_or_else(|| path.to_owned())))
    }

    /// What messages call the node.
    fn name(&self) -> String {
        match self {
            Self::Socket(path) => format!("the node at {UNIX}{}", path.display()),
            Self::Url(url) => format!("the node at {url}"),
        }
    }

    fn url(&self) -> Option<&str> {
        match self {
            Self::Socket(_) => None,
            Self::Url(url) => Some(url),
        }
    }

    fn can_be_reached(&self) -> bool {
        match self {
            Self::Socket(path) => UnixStream::connect(path).is_ok(),
            Self::Url(url) => {
                let url = reqwest::Url::parse(url).ok();
                let addresses = url.and_then(|url| url.socket_addrs(|| None).ok());
                let is_open = |address| TcpStream::connect_timeout(&address, REACH_TIMEOUT).is_ok();
                addresses.is_some_and(|addresses| addresses.into_iter().any(is_open))
            }
        }
    }
}

impl Remote {
    /// As with only `--server`, `--ca` and `--token`.
    pub(crate) fn at(server: Option<String>, ca: Option<PathBuf>, token: String) -> Self {
        Self { server, ca, token: Some(token), ..Self::default() }
    }

    /// As with only `--store`.
    pub(crate) fn of_store(name: String) -> Self {
        Self { store: Some(name), ..Self::default() }
    }

    /// Whether an option selects the node.
    pub(crate) const fn names_node(&self) -> bool {
        self.store.is_some() || self.server.is_some() || self.local.is_some()
    }

    /// The options for a suggested command, which must go to the same store. A token is left out, since it is a secret.
    pub(crate) fn to_options(&self) -> String {
        let token_file = self.token_file.as_ref().map(|path| path.display().to_string());
        let token_option = crate::format::shell_options([("token-file", token_file)]);
        format!("{}{token_option}", self.to_options_without_token())
    }

    /// The same for a command that may need more rights than the caller has.
    pub(crate) fn to_options_without_token(&self) -> String {
        let text = |path: &Option<PathBuf>| Some(path.as_ref()?.display().to_string());
        crate::format::shell_options([
            ("store", self.store.clone()),
            ("server", self.server.clone()),
            ("local", text(&self.local)),
            ("ca", text(&self.ca)),
            ("cert", text(&self.cert)),
        ])
    }

    /// A client for commands about the node itself. Of several nodes, it uses the first that accepts connections, whatever its
    /// state: a repeated `kvs cluster remove` must not remove the next one.
    pub fn node_client(&self, environment: &Environment) -> Result<Client, Failure> {
        let addresses = self.addresses(environment)?;
        let reached = match addresses.as_slice() {
            [_only] => None,
            several => several.iter().position(Address::can_be_reached),
        };
        self.client_in_session(&addresses[reached.unwrap_or(0)], environment)
    }

    /// The addresses of the nodes, without admin sockets.
    pub fn urls(&self, environment: &Environment) -> Result<Vec<String>, Failure> {
        Ok(self
            .addresses(environment)?
            .iter()
            .filter_map(Address::url)
            .map(str::to_owned)
            .collect())
    }

    /// The configuration file of the node, if commands reach it by its admin socket.
    pub fn local_config(&self, environment: &Environment) -> Result<Option<PathBuf>, Failure> {
        let addresses = self.addresses(environment)?;
        let [Address::Socket(socket)] = addresses.as_slice() else { return Ok(None) };
        Ok(LocalNodes::find(environment)
            .with_socket(socket, self.local.as_deref())
            .map(|node| node.config))
    }

    pub(crate) fn client_in_session(
        &self,
        address: &Address,
        environment: &Environment,
    ) -> Result<Client, Failure> {
        let client = self.connect(address, environment)?;
        self.saved_session(environment).resume(&client);
        Ok(client)
    }

    /// The node that the web console is for, with the credentials of this user.
    pub(crate) async fn console(&self, environment: &Environment) -> Result<kvs_ui::Node, Failure> {
        let (base, http, server, token) = match self.address(environment).await? {
            Address::Socket(path) => {
                let server = format!("{UNIX}{}", path.display());
                (SOCKET_URL.to_owned(), socket_http(&path, READ_TIMEOUT)?.into(), server, None)
            }
            Address::Url(url) => {
                let http = transport(&self.tls(environment)?, READ_TIMEOUT)?;
                let (token, _advice) = self.token_for(&url, environment)?;
                (url.clone(), http, url, token)
            }
        };
        let base = format!("{}/", base.trim_end_matches('/'));
        let base =
            base.parse().map_err(|_invalid| Failure::usage(format!("{base} is no address")))?;
        let authorization = token.map(|token| format!("Bearer {token}"));
        let authorization = authorization.map(HeaderValue::try_from).transpose();
        let authorization = authorization
            .map_err(|_invalid| Failure::usage("the token has characters that none has"))?;
        Ok(kvs_ui::Node { base, http, authorization, server })
    }

    /// The session of the last commands to these servers. Nodes of this machine need none.
    pub(crate) fn saved_session(&self, environment: &Environment) -> Saved {
        let is_in_secret = || self.secret_addresses(environment).is_ok_and(|found| found.is_some());
        let is_named = self.server(environment).or(self.store_name(environment)).is_some();
        let is_given = self.local.is_none() && (is_named || is_in_secret());
        let Some(home) = environment.home.as_deref().filter(|_| is_given) else {
            return Saved::default();
        };
        let addresses = self.addresses(environment).unwrap_or_default();
        Saved::load(home, addresses.iter().filter_map(Address::url))
    }

    /// The addresses of the node: at least one, and several only if `--server`, the saved store or the Secret has them. Without
    /// those, the result depends on which nodes run now.
    pub(crate) fn addresses(&self, environment: &Environment) -> Result<Vec<Address>, Failure> {
        if let Some(store) = self.saved_store(environment)? {
            return Ok(store.urls().map(|url| Address::Url(url.to_owned())).collect());
        }
        if !self.names_node() && self.overrules_store(environment) {
            saved::note_ignored("KVS_SERVER, a token or a certificate is given too; use --store");
        }
        if let Some(config) = &self.local {
            let data_dir = LocalNodes::find(environment).named(config)?.data_dir;
            return Ok(vec![Address::Socket(data_dir.join(SOCKET))]);
        }
        if let Some(servers) = self.server(environment) {
            // The path of a socket may have commas.
            if servers.starts_with(UNIX) {
                return Ok(vec![Address::parse(servers, environment.home.as_deref())?]);
            }
            return self.named_addresses(servers, environment);
        }
        if let Some(addresses) = self.secret_addresses(environment)? {
            return Ok(addresses);
        }
        let node = LocalNodes::find(environment).for_requests()?;
        // With credentials, the request is made as their user and not as the owner of the data.
        let has_credentials = self.has_credentials(environment);
        let socket = node.as_ref().filter(|_| !has_credentials).and_then(LocalNode::open_socket);
        Ok(vec![match (socket, node) {
            (Some(socket), _) => Address::Socket(socket),
            (None, Some(node)) => Address::Url(node.url),
            (None, None) => Address::Url(DEFAULT_SERVER.to_owned()),
        }])
    }

    /// A client for one of [`Self::addresses`], with the present token. Nothing is sent yet.
    fn connect(&self, address: &Address, environment: &Environment) -> Result<Client, Failure> {
        let url = match address {
            Address::Socket(path) => return connect_socket(path, READ_TIMEOUT),
            Address::Url(url) => url,
        };
        let (token, advice) = self.token_for(url, environment)?;
        let client = connect(url, token.as_deref(), &self.tls(environment)?, READ_TIMEOUT)?;
        crate::failure::note_token_advice(advice.is_some());
        Ok(client.with_token_advice(advice))
    }
}

/// What messages call the node of a client.
pub fn node_name(client: &Client) -> String {
    match client.base_url().as_str().trim_end_matches('/') {
        SOCKET_URL => "the node".to_owned(),
        url => format!("the node at {url}"),
    }
}

/// A client that only holds a session, before any node is known.
pub(crate) fn unconnected() -> Result<Client, Failure> {
    Ok(Client::with_http(SOCKET_URL, None, builder(READ_TIMEOUT).tls_certs_only([]).build()?)?)
}

/// Connects to an admin socket, which grants all rights.
pub fn connect_socket(path: &Path, timeout: Duration) -> Result<Client, Failure> {
    let client = Client::with_http(SOCKET_URL, None, socket_http(path, timeout)?)?;
    Ok(client.with_address(&format!("{UNIX}{}", path.display())))
}

fn socket_http(path: &Path, timeout: Duration) -> Result<reqwest::Client, Failure> {
    local_nodes::check_socket(path)?;
    Ok(builder(timeout).no_proxy().tls_certs_only([]).unix_socket(path).build()?)
}

/// Connects to an address, through the proxy that the environment names for it.
pub(crate) fn connect(
    server: &str,
    token: Option<&str>,
    tls: &Tls,
    timeout: Duration,
) -> Result<Client, Failure> {
    Ok(Client::with_transport(server, token, transport(tls, timeout)?)?)
}

pub(crate) fn transport(tls: &Tls, timeout: Duration) -> Result<Transport, Failure> {
    Ok(Transport::new(builder(timeout), tls, Proxies::from_env())?)
}

fn builder(timeout: Duration) -> reqwest::ClientBuilder {
    reqwest::Client::builder()
        .connect_timeout(CONNECT_TIMEOUT.min(timeout))
        .read_timeout(timeout)
        .redirect(reqwest::redirect::Policy::none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_may_be_below_the_home_folder() {
        let home = Some(Path::new("/home/me"));
        for (given, address) in [
            ("unix:~/data/admin.sock", "/home/me/data/admin.sock"),
            ("unix:data/admin.sock", "data/admin.sock"),
        ] {
            assert_eq!(Address::parse(given, home).unwrap(), Address::Socket(address.into()));
        }
        assert!(Address::parse("unix:$HOME/admin.sock", home).is_err());
    }
}
