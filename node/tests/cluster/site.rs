//! Folders, configurations and addresses for the nodes of a test.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::process::Process;

/// The port for clients, at every address.
pub(crate) const PORT: u16 = 8080;
/// The default peer port that belongs to [`PORT`].
pub(crate) const PEER_PORT: u16 = 9080;

/// Less memory and shorter intervals than by default.
const SETTINGS: &str = "\
data_dir: data
auth_enabled: false
block_cache: 8MiB
write_buffer: 4MiB
digest_leaves: 65536
disk_reserve: 16MiB
gossip_interval: 100ms
sync_interval: 1s
catchup_interval: 100ms
seed_timeout: 1s
";

/// A temporary folder and a /24 network that no other test uses.
#[derive(Debug)]
pub(crate) struct Site {
    folder: tempfile::TempDir,
    network: [u8; 3],
}

/// Where and how one node is started. The `with_…`, `at_…` and `in_…` methods return changed copies.
#[derive(Clone, Debug)]
pub(crate) struct Home {
    folder: PathBuf,
    address: SocketAddr,
    /// Of the network, see [`crate::network`].
    namespace: Option<String>,
    settings: String,
    program: PathBuf,
    arguments: Vec<String>,
}

impl Site {
    /// On loopback addresses.
    pub(crate) fn new() -> Self {
        let [second, third]: [u8; 2] = rand::random();
        // Other programs use 127.0.0.0/24.
        Self::of([127, second.max(1), third])
    }

    pub(crate) fn of(network: [u8; 3]) -> Self {
        Self { folder: tempfile::tempdir().unwrap(), network }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn ip(&self, number: u8) -> IpAddr {
        let [first, second, third] = self.network;
        Ipv4Addr::new(first, second, third, number).into()
    }

    pub(crate) fn cluster_file(&self, name: &str) -> PathBuf {
        let path = self.path(name);
        let status = kvs().args(["cluster", "new", "--out"]).arg(&path).output().unwrap().status;
        assert!(status.success());
        path
    }

    /// A home without seeds and cluster file, unless `settings` (lines of YAML) name them.
    pub(crate) fn home(&self, number: u8, settings: &str) -> Home {
        let home = Home {
            folder: self.path(&format!("node{number}")),
            address: SocketAddr::new(self.ip(number), PORT),
            namespace: None,
            settings: format!("node_id: node{number}\n{SETTINGS}{settings}"),
            program: env!("CARGO_BIN_EXE_kvs").into(),
            arguments: Vec::new(),
        };
        fs::create_dir_all(home.data()).unwrap();
        home
    }

    /// The home of one of `count` nodes that share the cluster file `cluster.kvs`. All of them are its
    /// seeds, itself included.
    pub(crate) fn member(&self, number: u8, count: u8, settings: &str) -> Home {
        let seeds: Vec<String> =
            (1..=count).map(|seed| format!("\"{}:{PORT}\"", self.ip(seed))).collect();
        let seeds = seeds.join(", ");
        let lines = format!("cluster_file: ../cluster.kvs\nseed_nodes: [{seeds}]\n{settings}");
        self.home(number, &lines)
    }

    /// The homes of a new cluster, and its cluster file.
    pub(crate) fn cluster<const N: usize>(&self, settings: &str) -> [Home; N] {
        self.cluster_file("cluster.kvs");
        self.members(settings)
    }

    pub(crate) fn members<const N: usize>(&self, settings: &str) -> [Home; N] {
        let count = u8::try_from(N).unwrap();
        std::array::from_fn(|index| self.member(u8::try_from(index + 1).unwrap(), count, settings))
    }
}

impl Home {
    pub(crate) fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(crate) fn at_address(&self, address: SocketAddr) -> Self {
        Self { address, ..self.clone() }
    }

    pub(crate) fn in_namespace(&self, namespace: &str) -> Self {
        Self { namespace: Some(namespace.to_owned()), ..self.clone() }
    }

    /// `settings` are lines of YAML. They replace earlier lines with the same name.
    pub(crate) fn with_settings(&self, settings: &str) -> Self {
        Self { settings: format!("{}{settings}", self.settings), ..self.clone() }
    }

    /// Runs this program of another release.
    pub(crate) fn with_program(&self, program: &Path) -> Self {
        Self { program: program.to_owned(), ..self.clone() }
    }

    pub(crate) fn with_argument(mut self, argument: String) -> Self {
        self.arguments.push(argument);
        self
    }

    /// A home with a copy of the data as it is now.
    pub(crate) fn copied(&self, name: &str, address: SocketAddr) -> Self {
        let copy = Self { folder: self.folder.with_file_name(name), address, ..self.clone() };
        copy_folder(&self.data(), &copy.data());
        copy
    }

    /// Removes its data.
    pub(crate) fn wipe(&self) {
        fs::remove_dir_all(self.data()).unwrap();
        fs::create_dir(self.data()).unwrap();
    }

    /// Replaces its data with that of another home.
    pub(crate) fn restore(&self, copy: &Self) {
        self.wipe();
        copy_folder(&copy.data(), &self.data());
    }

    /// Exports of values that a node made before it discarded its data.
    pub(crate) fn rescue_files(&self) -> Vec<PathBuf> {
        let files = fs::read_dir(self.data()).unwrap().map(|entry| entry.unwrap().path());
        let is_export = |path: &PathBuf| {
            let name = path.file_name().unwrap().to_str().unwrap();
            name.starts_with("rescue-") && name.ends_with(".ndjson")
        };
        files.filter(is_export).collect()
    }

    /// Starts a node without waiting for it.
    pub(crate) fn start(&self) -> Process {
        Process::spawn(self.command(), self.address)
    }

    pub(crate) fn write_config(&self) -> PathBuf {
        let config = self.folder.join("config.yaml");
        let address =
            format!("bind_address: {}\nport: {}\n", self.address.ip(), self.address.port());
        fs::write(&config, last_of_each(&format!("{}{address}", self.settings))).unwrap();
        config
    }

    fn command(&self) -> Command {
        let config = self.write_config();
        let mut command = match &self.namespace {
            None => Command::new(&self.program),
            Some(namespace) => {
                let mut command = Command::new("ip");
                command.args(["netns", "exec", namespace]).arg(&self.program);
                command
            }
        };
        command.arg("run").arg(config).args(&self.arguments);
        command.env("HOME", &self.folder).current_dir(&self.folder);
        command
    }
}

/// Sets the clock of the node at one home.
#[derive(Debug)]
pub(crate) struct TestClock {
    pub(crate) home: Home,
    file: PathBuf,
}

impl TestClock {
    pub(crate) fn new(home: Home) -> Self {
        let file = home.folder.join("offset");
        let home = home.with_argument(format!("--clock-offset={}", file.display()));
        Self { home, file }
    }

    /// The offset is in milliseconds. The file is replaced as a whole, because the node may read it at
    /// any time.
    pub(crate) fn set(&self, offset: i64) {
        let new = self.file.with_extension("new");
        fs::write(&new, offset.to_string()).unwrap();
        fs::rename(new, &self.file).unwrap();
    }
}

/// The last line for each setting.
fn last_of_each(settings: &str) -> String {
    let name = |line: &str| line.split(':').next().map(str::to_owned);
    let lines: Vec<&str> = settings.lines().collect();
    let is_last = |at: &usize| lines[at + 1..].iter().all(|later| name(later) != name(lines[*at]));
    let last: Vec<&str> = (0..lines.len()).filter(is_last).map(|at| lines[at]).collect();
    last.join("\n")
}

pub(crate) fn kvs() -> Command {
    Command::new(env!("CARGO_BIN_EXE_kvs"))
}

/// Runs `kvs import` with an export of a node.
pub(crate) fn import(file: &Path, node: &Process) {
    let output = kvs().arg("import").arg(file).args(["--server", &node.url()]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_folder(&entry.path(), &target);
        } else if entry.file_type().unwrap().is_file() {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}
