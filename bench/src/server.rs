//! The measured servers. Each runs on loopback with its own folder, which is deleted with it.

use std::{
    fs::{self, File},
    io,
    net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};

use crate::{cli::Options, target::Endpoint};

mod node;
mod product;

use node::Tokens;
use product::Ports;
pub use product::Product;

/// Timeout of a start with an empty store.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout of steps whose duration grows with the store.
pub const TIMEOUT: Duration = Duration::from_mins(10);

/// Log file of a server.
const LOG: &str = "server.log";

/// A server, which is killed on drop.
#[derive(Debug)]
pub struct Server {
    pub product: Product,
    child: Child,
    program: PathBuf,
    arguments: Vec<String>,
    ports: Ports,
    tokens: Option<Tokens>,
    folder: TempDir,
}

impl Server {
    /// Starts a server with an empty store, and waits until it is ready.
    pub async fn start(product: Product, options: &Options) -> Result<Self> {
        let arguments = |folder: &Path, ports| product.arguments(options, folder, ports, None);
        let mut server = Self::spawn(product, options, arguments)?;
        server.wait_until_ready(START_TIMEOUT).await?;
        if matches!(product, Product::Kvs | Product::Baseline) {
            server.tokens = Some(server.create_user().await?);
        }
        Ok(server)
    }

    /// Starts the bare handler with a response from [`crate::bare::record`].
    pub async fn start_bare(options: &Options, response: String) -> Result<Self> {
        let mut server = Self::spawn(Product::Bare, options, |folder, ports| {
            let arguments = Product::Bare.arguments(options, folder, ports, None)?;
            Ok([arguments, vec![response]].concat())
        })?;
        server.wait_until_ready(START_TIMEOUT).await?;
        Ok(server)
    }

    pub fn endpoint(&self) -> Endpoint {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, self.ports.clients));
        let token = self.tokens.map(|tokens| tokens.user);
        Endpoint { protocol: self.product.protocol(), address, token, acks: None }
    }

    /// Id of its process.
    pub fn process(&self) -> u32 {
        self.child.id()
    }

    /// Shuts the server down. Its data stay.
    pub async fn stop(&mut self) -> Result<()> {
        kill_process(Pid::from_child(&self.child), Signal::TERM)?;
        let exit = async || self.child.try_wait()?.context("it still runs");
        retry("a server stops", TIMEOUT, exit).await.map(drop)
    }

    /// Starts a stopped server with its data, and waits until it is ready.
    pub async fn restart(&mut self) -> Result<()> {
        self.child = spawn(&self.program, &self.arguments, self.folder.path())?;
        self.wait_until_ready(TIMEOUT).await
    }

    fn spawn(
        product: Product,
        options: &Options,
        arguments: impl FnOnce(&Path, Ports) -> io::Result<Vec<String>>,
    ) -> Result<Self> {
        let program = product.program(options)?;
        let place = options.disk.canonicalize()?;
        let folder = tempfile::Builder::new().prefix("kvs-bench-").tempdir_in(place)?;
        let ports = Ports { clients: free_port()?, peers: free_port()? };
        let arguments = arguments(folder.path(), ports)?;
        let child = spawn(&program, &arguments, folder.path())?;
        Ok(Self { product, child, program, arguments, ports, tokens: None, folder })
    }

    async fn wait_until_ready(&mut self, within: Duration) -> Result<()> {
        let (name, endpoint) = (self.product.name(), self.endpoint());
        let runs = retry(&format!("{name} is ready"), within, async || {
            if self.child.try_wait()?.is_some() {
                return Ok(false);
            }
            // Some clients would wait for a long time.
            timeout(Duration::from_secs(5), endpoint.prepare()).await??;
            Ok(true)
        })
        .await?;
        ensure!(runs, "{name} exited: {}", self.last_log_line());
        Ok(())
    }

    fn last_log_line(&self) -> String {
        let log = fs::read_to_string(self.folder.path().join(LOG)).unwrap_or_default();
        log.lines().last().unwrap_or("no output").to_owned()
    }
}

impl Drop for Server {
    /// Waits for the process, so that it writes nothing while its folder is deleted.
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}

/// Repeats `attempt` until it succeeds. After the timeout, returns its last error.
pub async fn retry<T>(
    what: &str,
    within: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T>,
) -> Result<T> {
    let deadline = Instant::now() + within;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(20)).await,
            outcome => return outcome.with_context(|| format!("not within {within:?}: {what}")),
        }
    }
}

fn spawn(program: &Path, arguments: &[String], folder: &Path) -> Result<Child> {
    let log = File::options().create(true).append(true).open(folder.join(LOG))?;
    let mut command = command(program, folder);
    command.args(arguments).stdout(log.try_clone()?).stderr(log);
    command.spawn().with_context(|| format!("cannot start {}", program.display()))
}

/// Without the caller's environment, which could change settings.
fn command(program: &Path, folder: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir(folder).env_clear().env("HOME", folder).stdin(Stdio::null());
    command
}

/// A port that was free a moment ago, also for UDP, which nodes of KVS use between them.
fn free_port() -> io::Result<u16> {
    loop {
        let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
        if UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
            return Ok(port);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli;

    async fn error_of(product: Product, arguments: &str) -> String {
        let disk = tempfile::tempdir().expect("a folder can be created");
        let options = cli::parse(arguments).expect("they are valid").options;
        let options = Options { disk: disk.path().to_owned(), ..options };
        Server::start(product, &options).await.expect_err("it cannot start").to_string()
    }

    #[tokio::test]
    async fn a_missing_store_is_an_error_with_advice() {
        let expected = "there is no /nowhere/etcd; install it with bench/peers/install.sh";
        assert_eq!(error_of(Product::Etcd, "--peers /nowhere").await, expected);
    }

    #[tokio::test]
    async fn a_server_that_exits_is_an_error() {
        let error = error_of(Product::Kvs, "--kvs /bin/ls").await;
        assert!(error.starts_with("KVS exited: "), "{error}");
    }
}
