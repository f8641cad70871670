//! The node of this machine whose configuration a command changes, such as `kvs cluster join`.

use std::fs::OpenOptions;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use kvs_cli::config::{edit, sources};
use kvs_cli::local_nodes::LocalNodes;
use kvs_cli::render::output::replace;
use kvs_cli::{CommandResult, Failure, question, remote};
use kvs_client::{Client, ClusterFile};
use kvs_config::{Origin, POD_FILE, Settings};
use kvs_system::config::{self, Environment};
use kvs_system::data_dir::{SOCKET, is_in_use};
use serde_json::{Value, json};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct OwnNode {
    pub(crate) config: PathBuf,
    pub(crate) settings: Settings,
}

/// Settings to write, by name.
pub(crate) type Changes = Vec<(&'static str, Value)>;

impl OwnNode {
    /// The node of [`LocalNodes::file_to_change`], or else a new one in this folder.
    pub(crate) fn find_or_create(
        named: Option<&Path>,
        environment: Environment,
        flags: Vec<(String, String)>,
    ) -> Result<Self, Failure> {
        let found = LocalNodes::find(&environment).file_to_change(named)?;
        Self::load(config::find(found.as_deref().or(named))?.path, environment, flags)
    }

    pub(crate) fn load(
        config: PathBuf,
        mut environment: Environment,
        flags: Vec<(String, String)>,
    ) -> Result<Self, Failure> {
        check_changeable(&config)?;
        // Fitted defaults would look like settings that a person has changed.
        environment.memory_limit = None;
        let started = LocalNodes::find(&environment).started_with(&config).cloned();
        let effective = sources(Some(&config), environment, flags)?.load()?;
        let is_of_file =
            matches!(effective.origin("data_dir"), Origin::File { .. } | Origin::Default);
        let mut settings = effective.settings;
        // Options or variables may have given the running node another folder and port than its file has.
        if let Some(node) = started
            && (node.data_dir == settings.data_dir || is_of_file && !is_in_use(&settings.data_dir))
        {
            settings.port = node.port().filter(|_| settings.port != 0).unwrap_or(settings.port);
            settings.data_dir = node.data_dir;
        }
        Ok(Self { config, settings })
    }

    /// A client for its admin socket, if the node runs.
    pub(crate) fn client(&self) -> Result<Option<Client>, Failure> {
        self.client_with_timeout(REQUEST_TIMEOUT)
    }

    pub(crate) fn client_with_timeout(&self, timeout: Duration) -> Result<Option<Client>, Failure> {
        let socket = self.settings.data_dir.join(SOCKET);
        match UnixStream::connect(&socket) {
            Ok(_) => remote::connect_socket(&socket, timeout).map(Some),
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
        question::confirm_here(
            &self.settings,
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

/// Kubernetes mounts the configuration of a pod read-only.
pub(super) fn check_changeable(config: &Path) -> CommandResult {
    if config != Path::new(POD_FILE) || OpenOptions::new().append(true).open(config).is_ok() {
        return Ok(());
    }
    Err(Failure::new(format!(
        "cannot change {POD_FILE}, which Kubernetes provides to this pod; for a KvsCluster, use `spec.replicas` to \
         add nodes, `kubectl kvs invite` to add a site, or `spec.hub` to make it an edge; for the chart kvs-edge, \
         set `hub.secretName`"
    )))
}
