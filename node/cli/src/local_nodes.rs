//! Nodes that run on this machine, which client commands find without an address.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use kvs_config::POD_FILE;
use kvs_system::config::{self, DEFAULT_FILE, Environment, PACKAGED_FILE, Sources};
use kvs_system::daemon::{InstanceLock, InstanceRecord, Registry, State};
use kvs_system::data_dir::{SOCKET, is_in_use};
use kvs_system::listener::local_url;
use kvs_system::time::monotonic;

use crate::Failure;
use crate::background::{Target, registry};
use crate::config::sources;
use crate::format::shell_word;
use crate::remote::DEFAULT_SERVER;

/// How long a command waits for the admin socket of a node that is starting.
const START_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A running node that this user started, or whose configuration is in the current folder, or is that of the pod or
/// the package.
#[derive(Clone, Debug)]
pub(crate) struct LocalNode {
    /// The argument of `--local` that selects it.
    pub(crate) name: String,
    config: PathBuf,
    pub(crate) url: String,
    pub(crate) data_dir: PathBuf,
}

impl LocalNode {
    /// The admin socket, which grants all rights. `None` if this user cannot open it.
    pub(crate) fn open_socket(&self) -> Option<PathBuf> {
        let socket = self.data_dir.join(SOCKET);
        UnixStream::connect(&socket).is_ok().then_some(socket)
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

/// The node that a command uses without `--server`, `--local` and `KVS_SERVER`.
///
/// `None` stands for [`DEFAULT_SERVER`], also if that is one of several nodes. A command then needs a token, so that
/// it never has the rights of an owner on a node that the user did not choose.
pub(crate) fn choose(environment: &Environment) -> Result<Option<LocalNode>, Failure> {
    let mut nodes = choices(environment);
    match nodes.as_slice() {
        [] | [_] => Ok(nodes.pop()),
        several if several.iter().any(|node| node.url == DEFAULT_SERVER) => Ok(None),
        several => {
            Err(Failure::new(format!("several nodes run here; choose one: {}", options(several))))
        }
    }
}

/// The nodes that this user started and, if there are any, the service of the package too. Otherwise a node that root
/// starts for a restore would silently get the commands that are meant for the service. If there are none, the node that
/// one of the usual configuration files leads to.
pub(crate) fn choices(environment: &Environment) -> Vec<LocalNode> {
    let mut nodes = running(environment);
    if nodes.is_empty() {
        let files = [DEFAULT_FILE, POD_FILE].map(Path::new);
        nodes.extend(first_with_config(&files, environment).or_else(service));
    } else if let Some(service) = service()
        && nodes.iter().all(|node| node.data_dir != service.data_dir)
    {
        nodes.push(service);
    }
    nodes
}

/// The node of the first of these configuration files whose socket this user can open.
fn first_with_config(files: &[&Path], environment: &Environment) -> Option<LocalNode> {
    files.iter().find_map(|file| with_config(file, environment.clone()))
}

/// The node of the package, if this user can open its socket.
fn service() -> Option<LocalNode> {
    with_config(Path::new(PACKAGED_FILE), Environment::default())
}

/// The options that select these nodes.
pub(crate) fn options(nodes: &[LocalNode]) -> String {
    let option = |node: &LocalNode| format!("--local {} ({})", shell_word(&node.name), node.url);
    nodes.iter().map(option).collect::<Vec<_>>().join(" or ")
}

/// The option that selects the node of this process. Empty if no other node runs.
pub fn own_option(environment: &Environment, lock: &InstanceLock, name: &str) -> String {
    let others = running_except(environment, Some(&lock.pid_file()));
    if others.is_empty() { String::new() } else { format!(" --local {}", shell_word(name)) }
}

/// The nodes that this user started, in the background and in the foreground.
pub(crate) fn running(environment: &Environment) -> Vec<LocalNode> {
    running_except(environment, None)
}

/// The configuration file that a command such as `kvs cluster join` changes.
///
/// `named` is a file, or the name of a running node. The default is `config.yaml` in this folder, else the file of the
/// package, else that of the only running node. Files come first, because a stopped node can be prepared too.
pub fn find_config(
    named: Option<&Path>,
    environment: &Environment,
) -> Result<Option<PathBuf>, Failure> {
    let mut nodes = running(environment);
    if let Some(named) = named {
        let node = nodes.into_iter().find(|node| named == Path::new(&node.name));
        return Ok(config::existing(named).or(node.map(|node| node.config)));
    }
    let file = [DEFAULT_FILE, PACKAGED_FILE].map(Path::new).into_iter().find_map(config::existing);
    if file.is_none() && nodes.len() > 1 {
        let names =
            nodes.iter().map(|node| shell_word(&node.name)).collect::<Vec<_>>().join(" or ");
        return Err(Failure::new(format!("several nodes run here; name one: {names}")));
    }
    Ok(file.or_else(|| Some(nodes.pop()?.config)))
}

/// The configuration file of the node with this admin socket. `named` is a further file that may be the one.
pub(crate) fn config_of_socket(
    socket: &Path,
    named: Option<&Path>,
    environment: &Environment,
) -> Option<PathBuf> {
    let socket = socket.canonicalize().ok()?;
    let of_file = with_config(named.unwrap_or(Path::new(DEFAULT_FILE)), environment.clone());
    let mut nodes = running(environment).into_iter().chain(of_file).chain(service());
    nodes
        .find(|node| node.data_dir.join(SOCKET).canonicalize().is_ok_and(|own| own == socket))
        .map(|node| node.config)
}

/// `own` is the pid file of this process, which would lose its lock by opening the file.
fn running_except(environment: &Environment, own: Option<&Path>) -> Vec<LocalNode> {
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

/// The node with this configuration, if this user can open its socket. In a container or as a service, a node is not in
/// the registry of this user.
fn with_config(file: &Path, environment: Environment) -> Option<LocalNode> {
    let file = config::existing(file)?;
    let name = file.to_string_lossy().into_owned();
    let sources = Sources { file: Some(file.clone()), environment, ..Sources::default() };
    let settings = sources.load().ok()?.settings;
    let socket = settings.data_dir.join(SOCKET);
    let connect = || UnixStream::connect(&socket).is_ok();
    if !opens(connect, || is_in_use(&settings.data_dir)) {
        return None;
    }
    let scheme = if settings.tls.cert_file.is_some() { "https" } else { "http" };
    let url = local_url(scheme, SocketAddr::new(settings.bind_address, settings.port));
    Some(LocalNode { name, config: file, url, data_dir: settings.data_dir })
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
    let file = config::existing(Path::new(PACKAGED_FILE))?;
    let sources = Sources { file: Some(file), ..Sources::default() };
    Some(sources.load().ok()?.settings.port)
}

/// The data directory of the running node with this name or configuration file, or the one that the file sets.
pub fn data_dir(config: &Path, environment: &Environment) -> Result<PathBuf, Failure> {
    let target = Target::new(Some(config))?;
    if let Ok(State::Running { record: Some(record), .. }) = target.state(&registry(environment)?) {
        return Ok(record.data_dir);
    }
    let file = config::existing(config).map(std::path::absolute).transpose()?;
    let is_of_file = |node: &LocalNode| file.as_deref() == Some(Path::new(&node.name));
    if let Some(node) = running(environment).into_iter().find(is_of_file) {
        return Ok(node.data_dir);
    }
    let sources = sources(Some(config), environment.clone(), Vec::new())?;
    Ok(sources.load()?.settings.data_dir)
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
        let find = || first_with_config(&[&absent, &stray, &pod], &Environment::default());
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
