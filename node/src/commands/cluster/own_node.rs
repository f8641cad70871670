//! The node of this machine whose configuration a command changes, such as `kvs cluster join`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use kvs_cli::config::{edit, sources};
use kvs_cli::render::output::replace;
use kvs_cli::{CommandResult, Failure, local_nodes, remote, terminal};
use kvs_client::{Client, ClusterFile};
use kvs_config::Settings;
use kvs_system::config::{self, Environment};
use kvs_system::data_dir::SOCKET;
use serde_json::{Value, json};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct OwnNode {
    pub(crate) config: PathBuf,
    pub(crate) settings: Settings,
}

/// Settings to write, by name.
pub(crate) type Changes = Vec<(&'static str, Value)>;

impl OwnNode {
    /// The node of [`local_nodes::find_config`], or else a new one in this folder.
    pub(crate) fn find_or_create(
        named: Option<&Path>,
        environment: Environment,
        flags: Vec<(String, String)>,
    ) -> Result<Self, Failure> {
        let found = local_nodes::find_config(named, &environment)?;
        Self::load(config::find(found.as_deref().or(named))?.path, environment, flags)
    }

    pub(crate) fn load(
        config: PathBuf,
        environment: Environment,
        flags: Vec<(String, String)>,
    ) -> Result<Self, Failure> {
        let settings = sources(Some(&config), environment, flags)?.load()?.settings;
        Ok(Self { config, settings })
    }

    /// A client for its admin socket, if the node runs.
    pub(crate) fn client(&self) -> Result<Option<Client>, Failure> {
        let socket = self.settings.data_dir.join(SOCKET);
        match UnixStream::connect(&socket) {
            Ok(_) => remote::connect_socket(&socket, REQUEST_TIMEOUT).map(Some),
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => {
                Err(Failure::new(format!(
                    "cannot open {}: {error}; try it with sudo",
                    socket.display()
                )))
            }
            Err(_stopped) => Ok(None),
        }
    }

    /// Makes a node that only this machine reaches listen on all addresses. Without authentication, that opens all keys to
    /// the network, so the user has to confirm it.
    pub(crate) fn listen_on_network(&self, is_ipv6: bool, yes: bool) -> Result<Changes, Failure> {
        if !self.settings.bind_address.is_loopback() {
            return Ok(Changes::new());
        }
        terminal::confirm(
            yes || self.settings.auth_enabled,
            "The node will listen on all addresses, and `auth_enabled` is false: anyone who reaches it \
             can read and write all keys. Continue?",
        )?;
        let any: IpAddr =
            if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
        Ok(vec![("bind_address", json!(any))])
    }

    pub(crate) fn set(&self, changes: &Changes) -> CommandResult {
        edit::set(&self.config, changes)
    }

    /// Writes a cluster file that the user of the node can read, also if root runs this.
    pub(crate) fn save(&self, file: &ClusterFile, path: &Path) -> CommandResult {
        file.save(path)?;
        self.give_to_node(path)
    }

    /// As [`Self::save`], for a text.
    pub(crate) fn save_secret(&self, text: &str, path: &Path) -> CommandResult {
        replace(path, text, Some(0o600))?;
        self.give_to_node(path)
    }

    fn give_to_node(&self, path: &Path) -> CommandResult {
        let owner = self.settings.data_dir.metadata()?;
        if path.metadata()?.uid() != owner.uid() {
            chown(path, Some(owner.uid()), Some(owner.gid()))?;
        }
        Ok(())
    }
}
