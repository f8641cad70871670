//! The measured products, their programs, and their settings for durable writes.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use super::ServerError;
use crate::{machine::first_line, target::Protocol};

/// File with the response of the bare handler, in its folder.
pub(super) const ANSWER: &str = "answer.json";

/// A measured product.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Product {
    /// KVS without authentication, rate limits and the tamper-evident log.
    Kvs,
    /// KVS with its defaults: with authentication, modes, rate limits and the tamper-evident log.
    KvsGuarded,
    /// Another build of KVS, with the settings of [`Self::Kvs`].
    KvsBaseline,
    /// The bare axum handler, which is part of this program.
    Bare,
    /// etcd, one member.
    Etcd,
    /// Redis with its append-only file.
    Redis,
    /// NATS with `JetStream`.
    Nats,
}

/// Ports of a server. etcd also requires one for peers, although it has none here.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ports {
    pub(super) clients: u16,
    pub(super) peers: u16,
}

/// Paths of the programs.
#[derive(Debug, Clone)]
pub struct Programs {
    /// Path of `kvs`.
    pub kvs: PathBuf,
    /// Path of the `kvs` to compare it with.
    pub baseline: PathBuf,
    /// The folder that `peers/install.sh` fills.
    pub peers: PathBuf,
    /// Path of this program, which contains the bare handler.
    pub bench: PathBuf,
}

impl Product {
    /// Name in messages and tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kvs => "KVS",
            Self::KvsGuarded => "KVS, guarded",
            Self::KvsBaseline => "KVS, baseline",
            Self::Bare => "bare axum handler",
            Self::Etcd => "etcd",
            Self::Redis => "Redis",
            Self::Nats => "NATS",
        }
    }

    /// Product that serves a protocol.
    pub fn behind(protocol: Protocol) -> Self {
        match protocol {
            Protocol::Kvs => Self::Kvs,
            Protocol::KvsGuarded => Self::KvsGuarded,
            Protocol::KvsBaseline => Self::KvsBaseline,
            Protocol::Bare => Self::Bare,
            Protocol::EtcdGrpc | Protocol::EtcdGateway => Self::Etcd,
            Protocol::Redis => Self::Redis,
            Protocol::Nats => Self::Nats,
        }
    }

    /// Protocol for checks of readiness.
    pub(super) fn protocol(self) -> Protocol {
        match self {
            Self::Kvs => Protocol::Kvs,
            Self::KvsGuarded => Protocol::KvsGuarded,
            Self::KvsBaseline => Protocol::KvsBaseline,
            Self::Bare => Protocol::Bare,
            Self::Etcd => Protocol::EtcdGrpc,
            Self::Redis => Protocol::Redis,
            Self::Nats => Protocol::Nats,
        }
    }

    /// Settings, as described in the report.
    pub fn settings(self) -> &'static str {
        match self {
            Self::Kvs | Self::KvsBaseline => {
                "`durability: sync`, `auth_enabled: false`, `rate_limiting_enabled: false`, \
                 `tamper_logging_enabled: false`, else defaults"
            }
            Self::KvsGuarded => {
                "`durability: sync`, else defaults; a user with `read` and `write`, a mode on the \
                 prefix of all keys"
            }
            Self::Bare => "axum over hyper, its runtime with defaults",
            Self::Etcd => "one member, `--quota-backend-bytes=8589934592 --log-level=error`",
            Self::Redis => {
                "`--appendonly yes --appendfsync always --save \"\" \
                 --auto-aof-rewrite-percentage 0`"
            }
            Self::Nats => "JetStream, `sync_interval: always`; bucket on file, history 1",
        }
    }

    /// Arguments of its program. Writes the configuration files that they refer to.
    pub(super) fn arguments(self, folder: &Path, ports: Ports) -> io::Result<Vec<String>> {
        let data = folder.join("data").display().to_string();
        Ok(match self {
            Self::Kvs | Self::KvsBaseline => {
                vec!["run".to_owned(), kvs_config(folder, &data, ports, OPEN)?]
            }
            Self::KvsGuarded => vec!["run".to_owned(), kvs_config(folder, &data, ports, "")?],
            Self::Bare => bare_arguments(folder, ports),
            Self::Etcd => etcd_arguments(&data, ports),
            Self::Redis => redis_arguments(folder, ports),
            Self::Nats => vec!["-c".to_owned(), nats_config(folder, &data, ports)?],
        })
    }
}

impl Programs {
    pub fn path(&self, product: Product) -> PathBuf {
        match product {
            Product::Kvs | Product::KvsGuarded => self.kvs.clone(),
            Product::KvsBaseline => self.baseline.clone(),
            Product::Bare => self.bench.clone(),
            Product::Etcd => self.peers.join("etcd"),
            Product::Redis => self.peers.join("redis-server"),
            Product::Nats => self.peers.join("nats-server"),
        }
    }

    /// Version that the program reports, if it exists.
    pub fn version(&self, product: Product) -> Option<String> {
        let program = self.path(product);
        match product {
            Product::Bare => None,
            _ => first_line(program, &["--version"]),
        }
    }

    /// Fails with the reason if the program of a product does not exist.
    pub(crate) fn check(&self, product: Product) -> Result<(), ServerError> {
        let program = self.path(product);
        if program.exists() {
            return Ok(());
        }
        let noted = fs::read_to_string(program.with_added_extension("missing"));
        let reason = noted.unwrap_or_else(|_none| product.advice().to_owned());
        Err(ServerError::Missing { program, reason: reason.trim().to_owned() })
    }
}

impl Product {
    fn advice(self) -> &'static str {
        match self {
            Self::Kvs | Self::KvsGuarded => "build it with `make build` or name it with --kvs",
            Self::KvsBaseline => {
                "name it with --baseline; scripts/released-program builds the last release"
            }
            _ => "install it with bench/peers/install.sh",
        }
    }
}

/// Disables what other stores do not have.
const OPEN: &str =
    "auth_enabled: false\nrate_limiting_enabled: false\ntamper_logging_enabled: false\n";

/// The file name contains the port, since nodes distinguish instances by it.
fn kvs_config(folder: &Path, data: &str, ports: Ports, more: &str) -> io::Result<String> {
    let file = folder.join(format!("bench-{}.yaml", ports.clients));
    let port = ports.clients;
    let text = format!(
        "port: {port}\nbind_address: 127.0.0.1\ndata_dir: {data}\ndurability: sync\n{more}"
    );
    fs::write(&file, text)?;
    Ok(file.display().to_string())
}

fn nats_config(folder: &Path, data: &str, ports: Ports) -> io::Result<String> {
    let file = folder.join("nats.conf");
    let text = format!(
        "listen: \"127.0.0.1:{}\"\njetstream {{\n  store_dir: \"{data}\"\n  \
         sync_interval: always\n}}\n",
        ports.clients
    );
    fs::write(&file, text)?;
    Ok(file.display().to_string())
}

fn bare_arguments(folder: &Path, ports: Ports) -> Vec<String> {
    let answer = folder.join(ANSWER).display().to_string();
    owned(["bare", "--port", &ports.clients.to_string(), "--answer", &answer])
}

fn etcd_arguments(data: &str, ports: Ports) -> Vec<String> {
    let clients = format!("http://127.0.0.1:{}", ports.clients);
    let peers = format!("http://127.0.0.1:{}", ports.peers);
    owned([
        "--name=bench",
        &format!("--data-dir={data}"),
        &format!("--listen-client-urls={clients}"),
        &format!("--advertise-client-urls={clients}"),
        &format!("--listen-peer-urls={peers}"),
        &format!("--initial-advertise-peer-urls={peers}"),
        &format!("--initial-cluster=bench={peers}"),
        "--quota-backend-bytes=8589934592",
        "--log-level=error",
    ])
}

/// Without background rewrites of the file, which would affect only some of the rounds.
fn redis_arguments(folder: &Path, ports: Ports) -> Vec<String> {
    let folder = folder.display().to_string();
    let port = ports.clients.to_string();
    let place = ["--port", &port, "--bind", "127.0.0.1", "--dir", &folder];
    let durable = ["--appendonly", "yes", "--appendfsync", "always", "--save", ""];
    let quiet = ["--auto-aof-rewrite-percentage", "0"];
    place.into_iter().chain(durable).chain(quiet).map(str::to_owned).collect()
}

fn owned<const N: usize>(arguments: [&str; N]) -> Vec<String> {
    arguments.map(str::to_owned).into()
}
