//! The measured products, their programs, and their settings for durable writes.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use serde::Serialize;

use crate::{cli::Options, machine::first_line, target::Protocol, tls};

/// A measured product.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Product {
    /// KVS with its default settings.
    Kvs,
    /// The program of `--baseline`, with its default settings.
    Baseline,
    /// KVS with TLS for clients.
    Tls,
    /// KVS without authentication, rate limits and the audit log.
    Unguarded,
    /// The handler of [`crate::bare`].
    Bare,
    Etcd,
    EtcdGateway,
    Consul,
    Redis,
    Nats,
}

/// Ports of a server. etcd and Consul require those for peers even if they have none.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ports {
    pub(super) clients: u16,
    pub(super) peers: u16,
    /// Only Consul has a separate port for its failure detector.
    pub(super) gossip: u16,
}

impl Product {
    /// Name in messages and tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kvs => "KVS",
            Self::Baseline => "Baseline",
            Self::Unguarded => "KVS, unguarded",
            Self::Bare => "Bare HTTP handler",
            Self::Tls
            | Self::Etcd
            | Self::EtcdGateway
            | Self::Consul
            | Self::Redis
            | Self::Nats => self.protocol().name(),
        }
    }

    pub fn is_other_store(self) -> bool {
        !matches!(self.protocol(), Protocol::Kvs | Protocol::KvsTls)
    }

    /// Its settings, as the page describes them.
    pub fn settings(self) -> &'static str {
        match self {
            Self::Kvs | Self::Baseline => "Defaults",
            Self::Tls => "Defaults, and a self-signed certificate",
            Self::Unguarded => "Without authentication, rate limits and the audit log",
            Self::Bare => "A handler of axum",
            Self::Etcd | Self::EtcdGateway => "A quota of 8 GiB",
            Self::Consul => "Server mode with its log on disk, `http_max_conns_per_client` raised",
            Self::Redis => "`appendfsync always`, without snapshots or rewrites of the log",
            Self::Nats => "A key-value bucket on disk with a history of 1, `sync_interval: always`",
        }
    }

    /// The version that its program reports.
    pub fn version(self, options: &Options) -> Result<String> {
        let program = self.program(options)?;
        let line = first_line(&program, &["--version"]);
        let line = line.with_context(|| format!("{} reports no version", program.display()))?;
        // Redis continues with details of its build.
        Ok(line.split(" sha=").next().unwrap_or_default().to_owned())
    }

    pub fn protocol(self) -> Protocol {
        match self {
            Self::Kvs | Self::Baseline | Self::Unguarded | Self::Bare => Protocol::Kvs,
            Self::Tls => Protocol::KvsTls,
            Self::Etcd => Protocol::EtcdGrpc,
            Self::EtcdGateway => Protocol::EtcdGateway,
            Self::Consul => Protocol::Consul,
            Self::Redis => Protocol::Redis,
            Self::Nats => Protocol::Nats,
        }
    }

    /// The absolute path of its program, which exists.
    pub(super) fn program(self, options: &Options) -> Result<PathBuf> {
        let peer = |name| (options.peers.join(name), "install it with bench/peers/install.sh");
        let (program, advice) = match self {
            Self::Kvs | Self::Tls | Self::Unguarded => {
                (options.kvs.clone(), "name it with KVS_BIN")
            }
            Self::Baseline => {
                let program = options.baseline.clone();
                (program.context("this scenario requires --baseline")?, "check --baseline")
            }
            Self::Bare => return Ok(env::current_exe()?),
            Self::Etcd | Self::EtcdGateway => peer("etcd"),
            Self::Consul => peer("consul"),
            Self::Redis => peer("redis-server"),
            Self::Nats => peer("nats-server"),
        };
        anyhow::ensure!(program.exists(), "there is no {}; {advice}", program.display());
        // Links are not resolved: the program of Redis behaves according to its name.
        Ok(std::path::absolute(program)?)
    }

    /// Arguments of its program, which runs in `folder`. Writes the files that they refer to.
    ///
    /// A node of KVS joins the `others`. etcd and Consul found a cluster together with them.
    pub(super) fn arguments(
        self,
        options: &Options,
        folder: &Path,
        ports: Ports,
        others: &[Ports],
    ) -> io::Result<Vec<String>> {
        let Ports { clients, peers, gossip } = ports;
        let list = |members: &[Ports], entry: fn(&Ports) -> String| {
            members.iter().map(entry).collect::<Vec<_>>().join(",")
        };
        let words = |text: &str| text.split(' ').map(str::to_owned).collect();
        let with_file = |command: &str, name: &str, text: &str| {
            fs::write(folder.join(name), text).map(|()| words(&format!("{command} {name}")))
        };
        match self {
            Self::Kvs | Self::Baseline | Self::Tls | Self::Unguarded => {
                let variant = match self {
                    Self::Tls => tls::install(folder)?,
                    Self::Unguarded => UNGUARDED,
                    _ => "",
                };
                let settings = format!(
                    "port: {clients}\npeer_port: {peers}\nbind_address: 127.0.0.1\n\
                     data_dir: data\nbackup_target: {}\nseed_nodes: [{}]\n{variant}{}\n",
                    folder.join("backups").display(),
                    list(others, |seed| format!("\"peer://127.0.0.1:{}\"", seed.peers)),
                    options.set.join("\n"),
                );
                // Nodes distinguish instances by the name of this file.
                with_file("run", &format!("bench-{clients}.yaml"), &settings)
            }
            Self::Bare => Ok(words(&format!("serve-bare {clients}"))),
            Self::Etcd | Self::EtcdGateway => {
                let name = format!("bench-{peers}");
                let members = list(&[&[ports], others].concat(), |member| {
                    format!("bench-{0}=http://127.0.0.1:{0}", member.peers)
                });
                let [clients, peers] =
                    [clients, peers].map(|port| format!("http://127.0.0.1:{port}"));
                Ok(words(&format!(
                    "--name={name} --data-dir=data --listen-client-urls={clients} \
                     --advertise-client-urls={clients} --listen-peer-urls={peers} \
                     --initial-advertise-peer-urls={peers} --initial-cluster={members} \
                     --quota-backend-bytes=8589934592 --log-level=error"
                )))
            }
            Self::Consul => {
                // By default, it accepts 200 connections from an address, and looks for new versions.
                let settings = format!(
                    "server = true\nnode_name = \"bench-{peers}\"\ndata_dir = \"data\"\n\
                     bind_addr = \"127.0.0.1\"\nbootstrap_expect = {}\nretry_join = [{}]\n\
                     retry_interval = \"1s\"\nlog_level = \"err\"\ndisable_update_check = true\n\
                     ports {{ http = {clients}, server = {peers}, serf_lan = {gossip}, \
                     serf_wan = -1, dns = -1 }}\n\
                     limits {{ http_max_conns_per_client = 1000000 }}\n",
                    others.len() + 1,
                    list(others, |other| format!("\"127.0.0.1:{}\"", other.gossip)),
                );
                with_file("agent -config-file", "consul.hcl", &settings)
            }
            Self::Redis => {
                // Rewrites of the log in the background would affect only some of the rounds.
                let settings = format!(
                    "port {clients}\nbind 127.0.0.1\nappendonly yes\nappendfsync always\n\
                     save \"\"\nauto-aof-rewrite-percentage 0\n"
                );
                fs::write(folder.join("redis.conf"), settings).map(|()| words("redis.conf"))
            }
            Self::Nats => {
                let settings = format!(
                    "listen: \"127.0.0.1:{clients}\"\n\
                     jetstream {{\n  store_dir: \"data\"\n  sync_interval: always\n}}\n"
                );
                with_file("-c", "nats.conf", &settings)
            }
        }
    }
}

const UNGUARDED: &str =
    "auth_enabled: false\nrate_limiting_enabled: false\ntamper_logging_enabled: false\n";
