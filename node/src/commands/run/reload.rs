//! Reloads the configuration of a running node on SIGHUP and when its files change.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use kvs_api::http::server::Tls;
use kvs_config::{Effective, PeerTls, Settings};
use kvs_core::causes::with_root_cause;
use kvs_runtime::node::loaded::{FileSet, Loaded};
use kvs_runtime::node::{Node, expiry};
use kvs_storage::mount_check::MountCheck;
use kvs_system::config::{self, Sources};
use kvs_system::logging::Logging;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::Interval;

/// How often the files are checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
}

enum Event {
    /// The name of the signal.
    Stop(&'static str),
    Reload,
    CheckFiles,
}

impl Signals {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    /// Reloads the configuration as needed, until a signal to stop. Returns its name.
    pub(super) async fn handle(&mut self, reload: &mut Reload, node: &Node) -> &'static str {
        let mut checks = kvs_system::time::ticks(CHECK_INTERVAL);
        loop {
            reload.report(node);
            match self.next(&mut checks).await {
                Event::Stop(signal) => return signal,
                Event::Reload => {
                    reload.logging.reopen();
                    reload.reload(node).await;
                    let files = &reload.settings().tls;
                    if files.cert_file.is_some() || files.client_ca_file.is_some() {
                        reload.tls.reload();
                    }
                    reload.reload_peer_credentials(node).await;
                }
                Event::CheckFiles => reload.reload_if_changed(node).await,
            }
        }
    }

    /// Waits while the node is fenced, without opening its store. Returns the name of a signal to stop.
    pub(super) async fn wait_while_fenced(&mut self, reload: &mut Reload) -> Option<&'static str> {
        if !reload.is_fenced() {
            return None;
        }
        tracing::warn!("this node is fenced: it starts once its name is removed from `fenced`");
        let mut checks = kvs_system::time::ticks(CHECK_INTERVAL);
        while reload.is_fenced() {
            match self.next(&mut checks).await {
                Event::Stop(signal) => return Some(signal),
                Event::Reload => {
                    reload.logging.reopen();
                    reload.replace_settings();
                }
                Event::CheckFiles if reload.has_changed() => reload.replace_settings(),
                Event::CheckFiles => {}
            }
        }
        tracing::info!("no longer fenced: starting");
        None
    }

    async fn next(&mut self, checks: &mut Interval) -> Event {
        tokio::select! {
            _ = self.interrupt.recv() => Event::Stop("SIGINT"),
            _ = self.terminate.recv() => Event::Stop("SIGTERM"),
            _ = self.hangup.recv() => Event::Reload,
            _ = checks.tick() => Event::CheckFiles,
        }
    }
}

/// Modification time in seconds and nanoseconds, inode and size. `None` if the file does not exist.
type FileState = Option<(i64, i64, u64, u64)>;

/// The effective settings, and their files with the states that were last seen.
#[derive(Debug)]
pub(super) struct Reload {
    sources: Sources,
    effective: Effective,
    logging: Logging,
    /// The configuration files at the last check.
    checked: Vec<FileState>,
    /// The configuration files that the effective settings are from.
    loaded: Vec<FileState>,
    /// The cluster file and the certificates between nodes.
    peer_credentials: Vec<FileState>,
    /// The TLS files of the client port. `server/tls.rs` watches them for changes.
    tls: Tls,
    configuration_report: Loaded,
    peer_report: Loaded,
}

impl Reload {
    pub(super) fn new(sources: Sources, effective: Effective, logging: Logging) -> Self {
        let checked = configuration_states(&sources);
        let peer_credentials = peer_credential_states(&effective.settings);
        Self {
            configuration_report: Loaded::default(),
            peer_report: peer_report(&effective.settings),
            sources,
            effective,
            logging,
            loaded: checked.clone(),
            checked,
            peer_credentials,
            tls: Tls::default(),
        }
    }

    pub(super) fn set_tls(&mut self, tls: Tls) {
        self.tls = tls;
    }

    pub(super) fn settings(&self) -> &Settings {
        &self.effective.settings
    }

    /// The disk of the data directory. `None` if there is no folder for notes about it.
    pub(super) fn mount_check(&self) -> Option<MountCheck> {
        let notes = self.sources.environment.disk_notes()?;
        Some(MountCheck::new(&self.settings().data_dir, &notes))
    }

    /// Whether `fenced` contains the name of this node.
    pub(super) fn is_fenced(&self) -> bool {
        let settings = self.settings();
        settings.node_id.as_ref().is_some_and(|name| settings.fenced.contains(name))
    }

    fn has_changed(&self) -> bool {
        configuration_states(&self.sources) != self.checked
            || self.configuration_report.has_failed()
    }

    fn report(&self, node: &Node) {
        node.loaded.report(FileSet::Configuration, self.configuration_report.clone());
        node.loaded.report(FileSet::PeerCredentials, self.peer_report.clone());
    }

    async fn reload_if_changed(&mut self, node: &Node) {
        if self.has_changed() {
            self.reload(node).await;
        }
        if peer_credential_states(self.settings()) != self.peer_credentials
            || self.peer_report.has_failed()
        {
            self.reload_peer_credentials(node).await;
        }
    }

    async fn reload_peer_credentials(&mut self, node: &Node) {
        // The states are first: a change while the files are read is then found by the next check.
        self.peer_credentials = peer_credential_states(self.settings());
        let reloaded = match node.cluster() {
            Some(cluster) => cluster.reload_credentials(node.database()).await,
            None => Ok(false),
        };
        match reloaded.map_err(|error| with_root_cause(&error)) {
            Ok(has_changed) => {
                self.peer_report = peer_report(self.settings());
                if has_changed {
                    tracing::info!("reloaded the cluster file and the certificates between nodes");
                }
            }
            Err(reason) => {
                if self.peer_report.fail(&reason) {
                    tracing::error!(
                        reason,
                        "cannot reload the cluster file or the certificates between nodes; the old ones stay in use"
                    );
                }
            }
        }
    }

    async fn reload(&mut self, node: &Node) {
        let apply_backups = |new: &Settings| {
            node.backups().reconfigure(new).map_err(|error| with_root_cause(&error))
        };
        if let Some(effective) = self.load(apply_backups) {
            self.apply(&effective, node);
            if let Some(cluster) = node.cluster() {
                cluster.set_join_only(self.settings().join_only).await;
                cluster.set_links(self.settings().links.clone()).await;
            }
        }
    }

    /// Replaces all settings of a node that has not started.
    pub(super) fn replace_settings(&mut self) {
        if let Some(effective) = self.load(|_| Ok(())) {
            self.logging.set_level(effective.settings.log_level);
            self.peer_credentials = peer_credential_states(&effective.settings);
            self.peer_report = peer_report(&effective.settings);
            self.effective = effective;
        }
    }

    /// `None` if a file is invalid or was removed, or `accept` refuses the settings. A removed file may be about to be
    /// replaced.
    fn load(&mut self, accept: impl FnOnce(&Settings) -> Result<(), String>) -> Option<Effective> {
        let before = std::mem::replace(&mut self.checked, configuration_states(&self.sources));
        if before != self.checked {
            // Each edit gets an answer in the log, even if the error is the same.
            self.configuration_report = Loaded::default();
        }
        let paths = [&self.sources.file, &self.sources.live_file].into_iter().flatten();
        let states = self.loaded.iter().zip(&self.checked);
        let is_removed =
            |(_, (old, new)): &(_, (&FileState, &FileState))| old.is_some() && new.is_none();
        if let Some((path, _)) = paths.zip(states).find(is_removed) {
            let path = path.display().to_string();
            if self.configuration_report.fail(&path) {
                tracing::warn!(%path, "a configuration file is missing; the settings stay in use");
            }
            return None;
        }
        let loaded = self.sources.load().map_err(|error| with_root_cause(&error));
        let loaded = loaded.and_then(|effective| accept(&effective.settings).map(|()| effective));
        if let Err(reason) = &loaded
            && self.configuration_report.fail(reason)
        {
            tracing::error!(reason, "the configuration is invalid; the old settings stay in use");
        }
        let effective = loaded.ok()?;
        self.configuration_report = Loaded::default();
        self.loaded.clone_from(&self.checked);
        Some(effective)
    }

    /// Applies the settings that a running node can change. The others stay as they are, and are reported again with the
    /// next change.
    fn apply(&mut self, effective: &Effective, node: &Node) {
        let mut changes = kvs_config::diff(self.settings(), &effective.settings);
        self.logging.set_level(effective.settings.log_level);
        tracing::info!(changed = changes.reloaded.join(", "), "reloaded the configuration");
        if !changes.need_restart.is_empty() {
            let settings = changes.need_restart.join(", ");
            tracing::warn!(settings, "these settings change only after a restart");
        }
        // A fence is meant for the next start, and is no reason for one.
        changes.need_restart.retain(|name| *name != "fenced");
        self.configuration_report.need_restart = changes.need_restart;
        let (old, new) = (&mut self.effective.settings, &effective.settings);
        old.adopt(new, &changes.reloaded);
        node.rate_limiter().update(old);
        node.update_plain_http(old);
        if changes.reloaded.iter().any(|name| name.starts_with("tls.")) {
            self.tls.update(&new.tls);
        }
    }
}

fn peer_report(settings: &Settings) -> Loaded {
    Loaded::with(expiry::of_peer_tls(&settings.peer_tls))
}

fn configuration_states(sources: &Sources) -> Vec<FileState> {
    let files = [&sources.file, &sources.live_file].into_iter().flatten();
    files.map(|path| file_state(Some(path))).collect()
}

fn peer_credential_states(settings: &Settings) -> Vec<FileState> {
    let PeerTls { ca_file, cert_file, key_file } = &settings.peer_tls;
    let certificates = [ca_file, cert_file, key_file].map(Option::as_deref);
    let cluster_file = config::cluster_file(settings);
    certificates.into_iter().chain([Some(cluster_file.as_path())]).map(file_state).collect()
}

fn file_state(path: Option<&Path>) -> FileState {
    let metadata = std::fs::metadata(path?).ok()?;
    Some((metadata.mtime(), metadata.mtime_nsec(), metadata.ino(), metadata.len()))
}
