//! The entry of this process in the registry of nodes, with which other commands find it.

use std::future::pending;
use std::io;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use kvs_cli::format::shell_word;
use kvs_cli::{CommandResult, Failure, background, local_nodes, output};
use kvs_config::{LogFormat, Settings};
use kvs_runtime::node::Node;
use kvs_system::config::{Environment, PACKAGED_FILE, Sources};
use kvs_system::daemon::{
    InstanceLock, InstanceName, InstanceRecord, Registry, RegistryError, State,
};
use kvs_system::data_dir::SOCKET;
use kvs_system::listener::BindError;
use kvs_system::logging::{Destination, LogFile};

use super::greeting::{self, Greeting};

const RESTORE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Instance {
    environment: Environment,
    config: PathBuf,
    format: LogFormat,
    /// In the foreground, `None` until the node is ready.
    lock: Option<InstanceLock>,
    background: Option<Background>,
}

/// What only an instance of `kvs start` has.
#[derive(Debug)]
struct Background {
    name: InstanceName,
    log: LogFile,
    /// Whether a person reads the output of `kvs start`.
    on_terminal: bool,
}

impl Instance {
    /// Detaches from the terminal and locks the pid file of `name`.
    pub(super) fn background(
        name: &Path,
        sources: &Sources,
        format: LogFormat,
        on_terminal: bool,
    ) -> Result<Self, Failure> {
        // It fails if this process leads a session already.
        let _ = rustix::process::setsid();
        let registry = background::registry(&sources.environment)?;
        let name = InstanceName::of(name)?;
        let lock = InstanceLock::acquire(&registry, &name)?;
        let path = registry.log_file(&name);
        let log = LogFile::append_to(&path).map_err(|source| RegistryError {
            action: "write the log",
            path,
            source,
        })?;
        Ok(Self {
            environment: sources.environment.clone(),
            config: sources.file.clone().unwrap_or_default(),
            format,
            lock: Some(lock),
            background: Some(Background { name, log, on_terminal }),
        })
    }

    pub(super) fn foreground(sources: &Sources, format: LogFormat) -> Self {
        let config = sources.file.clone().unwrap_or_default();
        let config = std::path::absolute(&config).unwrap_or(config);
        Self {
            environment: sources.environment.clone(),
            config,
            format,
            lock: None,
            background: None,
        }
    }

    pub(super) const fn is_background(&self) -> bool {
        self.background.is_some()
    }

    /// Whether the log would otherwise lack an entry with the reason why the node ends, which goes to standard error.
    pub(super) fn must_log_failure(&self) -> bool {
        let gets_entry = |log: &LogFile| self.format == LogFormat::Json && log.has_output();
        self.background.as_ref().is_some_and(|background| !gets_entry(&background.log))
    }

    /// If the Debian package's service has the port, this also names the commands for it.
    pub(super) fn bind_failure(&self, error: &BindError) -> Failure {
        let is_service = self.config == Path::new(PACKAGED_FILE);
        let port = Some(error.address.port());
        let hint = if error.is_in_use() && !is_service && local_nodes::service_port() == port {
            "; the service kvs of this machine has that port: use it with sudo, such as `sudo kvs ls`"
        } else {
            ""
        };
        Failure::new(format!("{error}{hint}"))
    }

    pub(super) fn log_destination(&self) -> Destination {
        match &self.background {
            Some(background) => Destination::File(background.log.clone()),
            None => Destination::Stdout,
        }
    }

    /// Registers the node and prints the greeting.
    pub(super) fn announce(
        &mut self,
        greeting: &Greeting,
        settings: &Settings,
        node: &Node,
    ) -> CommandResult {
        let record = self.record(&greeting.url, settings, node);
        let (Some(background), Some(lock)) = (&self.background, &mut self.lock) else {
            return self.announce_foreground(greeting, &record);
        };
        lock.publish(&record)?;
        let name = background.name.as_str();
        let option = local_nodes::own_option(&self.environment, lock, name);
        // `kvs start` may have been interrupted; the node runs all the same.
        let _ = greeting::print(&greeting.in_background(
            &option,
            name,
            background.log.path(),
            background.on_terminal,
        ));
        // This closes the pipes, for which `kvs start` waits.
        Ok(background.log.redirect_output()?)
    }

    fn record(&self, url: &str, settings: &Settings, node: &Node) -> InstanceRecord {
        InstanceRecord {
            config: self.config.clone(),
            data_dir: settings.data_dir.clone(),
            url: url.to_owned(),
            started: node.database().started().0,
            longest_drain: settings.drain_delay.as_millis() + settings.drain_timeout.as_millis(),
        }
    }

    fn announce_foreground(
        &mut self,
        greeting: &Greeting,
        record: &InstanceRecord,
    ) -> CommandResult {
        let is_terminal = output::is_terminal();
        let option = match self.register_foreground(record) {
            Ok(lock) => {
                let lock = self.lock.insert(lock);
                local_nodes::own_option(&self.environment, lock, &self.config.to_string_lossy())
            }
            // For example, the home folder in a container is not writable.
            Err(error) => {
                tracing::debug!(?error, "client commands need --server to find this node");
                let socket = format!("unix:{}", record.data_dir.join(SOCKET).display());
                format!(" --server {}", shell_word(&socket))
            }
        };
        if is_journal(self.environment.journal.as_deref(), io::stdout()) {
            // The log has the address already.
            return Ok(());
        }
        greeting::print_in_log(&match self.format {
            LogFormat::Text => greeting.in_foreground(&option, is_terminal),
            LogFormat::Json => greeting.to_json(),
        })
    }

    fn register_foreground(&self, record: &InstanceRecord) -> Result<InstanceLock, Failure> {
        let home =
            self.environment.home.as_deref().ok_or_else(|| Failure::new("HOME is not set"))?;
        let registry = Registry::foreground(home);
        remove_crashed(&registry);
        let name = InstanceName::of(Path::new(&std::process::id().to_string()))?;
        let mut lock = InstanceLock::acquire(&registry, &name)?;
        lock.publish(record)?;
        Ok(lock)
    }

    /// Restores the entry whenever someone deletes it, since `kvs stop` could not find the node otherwise.
    pub(super) async fn stay_registered(&mut self) -> ! {
        let Some(lock) = &mut self.lock else { pending().await };
        loop {
            tokio::time::sleep(RESTORE_INTERVAL).await;
            if let Err(error) = lock.restore() {
                tracing::debug!(?error, "cannot restore the pid file");
            }
        }
    }

    /// Removes the entry. Without this call, the instance counts as crashed.
    pub(super) fn release(self) -> CommandResult {
        let Some(lock) = self.lock else { return Ok(()) };
        match lock.release() {
            Err(error) if self.background.is_some() => Err(error.into()),
            // The next node in the foreground tries again.
            _ => Ok(()),
        }
    }
}

/// Whether `output` is the one that `JOURNAL_STREAM` names.
fn is_journal(stream: Option<&str>, output: impl AsFd) -> bool {
    let stat = rustix::fs::fstat(output);
    stat.is_ok_and(|stat| stream == Some(&*format!("{}:{}", stat.st_dev, stat.st_ino)))
}

fn remove_crashed(registry: &Registry) {
    for name in registry.names().unwrap_or_default() {
        if let Ok(State::Crashed { .. }) = registry.state(&name) {
            let _ = registry.remove(&name);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[test]
    fn an_inherited_variable_does_not_make_an_output_the_journal() {
        let (journal, other) = (tempfile::tempfile().unwrap(), tempfile::tempfile().unwrap());
        let metadata = journal.metadata().unwrap();
        let stream = format!("{}:{}", metadata.dev(), metadata.ino());
        assert!(is_journal(Some(&stream), &journal));
        assert!(!is_journal(Some(&stream), &other));
        assert!(!is_journal(None, &journal));
    }
}
