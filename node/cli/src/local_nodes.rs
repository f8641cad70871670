//! Nodes that run on this machine, which client commands find without an address.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use kvs_client::ClusterFile;
use kvs_client::transport::Trust;
use kvs_config::POD_FILE;
use kvs_system::config::{self, DEFAULT_FILE, Environment, PACKAGED_FILE};
use kvs_system::daemon::{InstanceLock, InstanceName, InstanceRecord, Registry, State};
use kvs_system::data_dir::{SOCKET, is_in_use};
use kvs_system::listener::local_url;
use kvs_system::time::monotonic;

use crate::Failure;
use crate::config::sources;
use crate::format::shell_word;
use crate::remote::DEFAULT_SERVER;

/// How long a command waits for the admin socket of a node that is starting.
const START_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone, Debug)]
pub struct LocalNode {
    /// The argument of `--local` that selects it.
    pub(crate) name: String,
    pub(crate) config: PathBuf,
    pub(crate) url: String,
    pub data_dir: PathBuf,
}

impl LocalNode {
    /// The node that a configuration file describes. In a container or as a service, a node is not in the registry of
    /// this user.
    fn of_file(file: &Path, environment: Environment) -> Result<Self, Failure> {
        let sources = sources(Some(file), environment, Vec::new())?;
        let (settings, config) = (sources.load()?.settings, sources.file.unwrap_or_default());
        let url = local_url(&settings, SocketAddr::new(settings.bind_address, settings.port));
        Ok(Self {
            name: config.to_string_lossy().into_owned(),
            config,
            url,
            data_dir: settings.data_dir,
        })
    }

    fn of_package() -> Option<Self> {
        Self::of_file(Path::new(PACKAGED_FILE), Environment::default()).ok()
    }

    pub(crate) fn is_in_foreground(&self) -> bool {
        self.config == Path::new(&self.name)
    }

    pub fn port(&self) -> Option<u16> {
        self.url.rsplit(':').next()?.parse().ok()
    }

    fn answers(&self) -> bool {
        opens(|| self.open_socket().is_some(), || is_in_use(&self.data_dir))
    }

    /// The admin socket, which grants all rights. `None` if this user cannot open it.
    pub(crate) fn open_socket(&self) -> Option<PathBuf> {
        let socket = self.data_dir.join(SOCKET);
        UnixStream::connect(&socket).is_ok().then_some(socket)
    }

    /// The store's own CA, for a node that does not listen on loopback. `None` if this user cannot read its cluster file.
    pub(crate) fn own_ca(&self, environment: &Environment) -> Option<Trust> {
        let sources = sources(Some(&self.config), environment.clone(), Vec::new()).ok()?;
        let named = sources.load().ok()?.settings.cluster_file;
        let own = [config::CLUSTER_FILE, config::STANDALONE_CLUSTER_FILE];
        let mut paths = named.into_iter().chain(own.map(|name| self.data_dir.join(name)));
        let file = paths.find_map(|path| ClusterFile::load(&path).ok())?;
        Trust::from_pem(&file.ca_pem().ok()?).ok()
    }

    /// The admin socket, as `--server` takes it.
    pub(crate) fn socket(&self) -> String {
        format!("unix:{}", self.data_dir.join(SOCKET).display())
    }
}

/// Fails if there is no admin socket at `path`, or if this user may not open it.
pub(crate) fn check_socket(path: &Path) -> Result<(), Failure> {
    let shown = path.display();
    match UnixStream::connect(path).map_err(|error| error.kind()) {
        Err(ErrorKind::NotFound) => {
            Err(Failure::new(format!("there is no {shown}: does the node run?")))
        }
        Err(ErrorKind::PermissionDenied) => Err(Failure::new(format!(
            "cannot open {shown}: permission denied; run this as the user of the node or with \
             sudo, or use --server and a token"
        ))),
        // The request reports other errors.
        _ => Ok(()),
    }
}

/// The nodes of this machine: those that this user has started, with the paths that they really use, and behind them
/// those that only a configuration file leads to. Each way of selecting a node is a method.
#[derive(Debug)]
pub struct LocalNodes<'a> {
    /// First those in the background, then those in the foreground.
    pub(crate) started: Vec<LocalNode>,
    environment: &'a Environment,
}

impl<'a> LocalNodes<'a> {
    pub fn find(environment: &'a Environment) -> Self {
        Self { started: started_except(environment, None), environment }
    }

    /// The node that a command uses without `--server`, `--local` and `KVS_SERVER`.
    ///
    /// `None` stands for [`DEFAULT_SERVER`], also if that is one of several nodes. A command then needs a token, so that
    /// it never has the rights of an owner on a node that the user did not choose. Working in its folder is a choice.
    pub(crate) fn for_requests(&self) -> Result<Option<LocalNode>, Failure> {
        let mut nodes = self.choices();
        if nodes.len() <= 1 {
            return Ok(nodes.pop());
        }
        // Beside the service of the package, the node of this folder may be one for a restore.
        let has_service = nodes.len() > self.started.len();
        let here = self.started_with(Path::new(DEFAULT_FILE)).filter(|_| !has_service).cloned();
        if nodes.iter().any(|node| node.url == DEFAULT_SERVER) {
            return Ok(here.filter(|node| node.url == DEFAULT_SERVER));
        }
        let several =
            || Failure::new(format!("several nodes run here; choose one: {}", options(&nodes)));
        here.map(Some).ok_or_else(several)
    }

    /// The started nodes and, if there are any, the service of the package too. Otherwise a node that root starts for a
    /// restore would silently get the commands that are meant for the service. If there are none, the node that one of the
    /// usual configuration files leads to.
    pub(crate) fn choices(&self) -> Vec<LocalNode> {
        let mut nodes = self.started.clone();
        if nodes.is_empty() {
            nodes.extend(
                self.running_with(&[DEFAULT_FILE, POD_FILE].map(Path::new)).or_else(service),
            );
        } else {
            nodes.extend(service().filter(|service| {
                self.started.iter().all(|node| node.data_dir != service.data_dir)
            }));
        }
        nodes
    }

    /// The node that `--local` selects by its name or its configuration file. It may be stopped.
    pub(crate) fn named(&self, name: &Path) -> Result<LocalNode, Failure> {
        match self.started_as(name).or_else(|| self.started_with(name)) {
            Some(node) => Ok(node.clone()),
            None => LocalNode::of_file(name, self.environment.clone()),
        }
    }

    /// The configuration file that a command such as `kvs cluster join` changes.
    ///
    /// The default is the file of the pod, else `config.yaml` in this folder, else the file of the package, else that of the
    /// only started node. In a pod, an earlier release may have left a `config.yaml` that no node uses.
    /// Files come before names, because a stopped node can be prepared too.
    pub fn file_to_change(&self, name: Option<&Path>) -> Result<Option<PathBuf>, Failure> {
        if let Some(name) = name {
            return Ok(
                config::existing(name).or_else(|| Some(self.started_as(name)?.config.clone()))
            );
        }
        let file = [POD_FILE, DEFAULT_FILE, PACKAGED_FILE]
            .map(Path::new)
            .into_iter()
            .find_map(config::existing);
        if file.is_none() && self.started.len() > 1 {
            let names: Vec<_> = self.started.iter().map(|node| shell_word(&node.name)).collect();
            return Err(Failure::new(format!(
                "several nodes run here; name one: {}",
                names.join(" or ")
            )));
        }
        Ok(file.or_else(|| Some(self.started.first()?.config.clone())))
    }

    /// The node with this admin socket. `name` is a further file that may lead to it.
    pub(crate) fn with_socket(&self, socket: &Path, name: Option<&Path>) -> Option<LocalNode> {
        let of_file = self.running_with(&[name.unwrap_or(Path::new(DEFAULT_FILE))]);
        let mut nodes = self.started.iter().cloned().chain(of_file).chain(service());
        nodes.find(|node| is_same_file(&node.data_dir.join(SOCKET), socket))
    }

    /// The node that was started with this configuration file. Options may have given it other settings.
    pub fn started_with(&self, file: &Path) -> Option<&LocalNode> {
        let file = config::existing(file)?;
        self.started.iter().find(|node| is_same_file(&node.config, &file))
    }

    /// The node in the background with this name. An existing file in another folder is not a name.
    fn started_as(&self, name: &Path) -> Option<&LocalNode> {
        let is_file = name.components().count() > 1 && config::existing(name).is_some();
        let name = InstanceName::of(name).ok().filter(|_| !is_file)?;
        self.started.iter().find(|node| node.name == name.as_str())
    }

    /// The node of the first of these configuration files whose socket this user can open.
    fn running_with(&self, files: &[&Path]) -> Option<LocalNode> {
        let of_file = |file: &&Path| LocalNode::of_file(file, self.environment.clone()).ok();
        files.iter().filter_map(of_file).find(LocalNode::answers)
    }
}

/// The node of the package, if this user can open its socket.
fn service() -> Option<LocalNode> {
    LocalNode::of_package().filter(LocalNode::answers)
}

/// Links to one file are different configurations, since relative paths begin at the folder of the link.
pub(crate) fn is_same_file(one: &Path, other: &Path) -> bool {
    let folder = |file: &Path| std::path::absolute(file).ok()?.parent()?.canonicalize().ok();
    one.file_name() == other.file_name()
        && folder(one).is_some_and(|one| Some(one) == folder(other))
}

/// The options that select these nodes.
pub(crate) fn options(nodes: &[LocalNode]) -> String {
    let option = |node: &LocalNode| format!("--local {} ({})", shell_word(&node.name), node.url);
    nodes.iter().map(option).collect::<Vec<_>>().join(" or ")
}

/// The option that selects the node of this process. Empty if no other node runs.
pub fn own_option(environment: &Environment, lock: &InstanceLock, name: &str) -> String {
    let others = started_except(environment, Some(&lock.pid_file()));
    if others.is_empty() { String::new() } else { format!(" --local {}", shell_word(name)) }
}

/// `own` is the pid file of this process, which would lose its lock by opening the file.
fn started_except(environment: &Environment, own: Option<&Path>) -> Vec<LocalNode> {
    let Some(home) = &environment.home else { return Vec::new() };
    let background = ready_instances(&Registry::below(home), own);
    let mut foreground = ready_instances(&Registry::foreground(home), own);
    for (name, record) in &mut foreground {
        *name = record.config.to_string_lossy().into_owned();
    }
    let nodes = background.into_iter().chain(foreground);
    let node = |(name, InstanceRecord { config, url, data_dir, .. })| LocalNode {
        name,
        config,
        url,
        data_dir,
    };
    nodes.map(node).collect()
}

/// Instances whose files cannot be read count as stopped.
fn ready_instances(registry: &Registry, own: Option<&Path>) -> Vec<(String, InstanceRecord)> {
    let mut names = registry.names().unwrap_or_default();
    names.retain(|name| own != Some(registry.pid_file(name).as_path()));
    let ready = names.into_iter().filter_map(|name| match registry.state(&name) {
        Ok(State::Running { record: Some(record), .. }) => Some((name.to_string(), record)),
        _ => None,
    });
    ready.collect()
}

/// Waits for a node that is opening its store: the socket comes after that, and the port before.
fn opens(mut connect: impl FnMut() -> bool, is_starting: impl Fn() -> bool) -> bool {
    let deadline = monotonic() + START_TIMEOUT;
    while !connect() {
        if !is_starting() || monotonic() > deadline {
            return false;
        }
        thread::sleep(POLL_INTERVAL);
    }
    true
}

/// Whether this process runs in a pod of the operator.
pub(crate) fn is_in_pod() -> bool {
    Path::new(POD_FILE).exists()
}

/// Whether the Debian package is installed, which runs a node as the service `kvs`.
pub(crate) fn has_service() -> bool {
    Path::new(PACKAGED_FILE).exists()
}

/// The port of that service. `None` if there is none, or if its configuration cannot be read.
pub fn service_port() -> Option<u16> {
    LocalNode::of_package()?.port()
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn a_configuration_leads_to_a_node_only_while_its_socket_can_be_opened() {
        let folder = tempfile::tempdir().unwrap();
        let [absent, stray, pod] = ["absent", "stray", "pod"].map(|name| folder.path().join(name));
        std::fs::write(&stray, "data_dir: nowhere\n").unwrap();
        // The operator writes JSON.
        std::fs::write(&pod, r#"{"port": 8081, "data_dir": "kvs"}"#).unwrap();
        let find =
            || LocalNodes::find(&Environment::default()).running_with(&[&absent, &stray, &pod]);
        assert!(find().is_none());

        let data_dir = folder.path().join("kvs");
        std::fs::create_dir(&data_dir).unwrap();
        let _node = UnixListener::bind(data_dir.join(SOCKET)).unwrap();
        let node = find().unwrap();
        assert_eq!(node.open_socket(), Some(data_dir.join(SOCKET)));
        assert_eq!((Path::new(&node.name), &*node.url), (&*pod, "http://127.0.0.1:8081"));

        let tls = "tls: {cert_file: node.pem, key_file: node.key}";
        std::fs::write(&pod, format!("bind_address: fd00::7\ndata_dir: kvs\n{tls}\n")).unwrap();
        assert_eq!(find().unwrap().url, "https://[fd00::7]:8080");
    }

    #[test]
    fn a_command_waits_for_the_socket_of_a_node_that_starts() {
        let mut attempts = 0;
        let third_time = || {
            attempts += 1;
            attempts == 3
        };
        assert!(opens(third_time, || true));
        assert!(!opens(|| false, || false), "no node starts");
    }
}
