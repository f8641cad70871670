//! The folder and configuration of a node. This is the one way to start its process.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use kvs_testing::loopback;
use tempfile::TempDir;

use super::{KVS, Process, program};

/// A setting that causes many flushes and compactions.
pub(crate) const SMALL_FILES: &str = "write_buffer: 4MiB\n";

const CONFIG: &str = "config.yaml";

/// Less memory and disk space than by default.
const SETTINGS: &str = "\
data_dir: data
auth_enabled: false
block_cache: 8MiB
digest_leaves: 65536
disk_reserve: 16MiB
";

/// Where and how one node is started. The `with_…`, `at_…` and `in_…` methods return changed copies.
#[derive(Clone, Debug)]
pub(crate) struct Home {
    folder: PathBuf,
    address: SocketAddr,
    settings: String,
    /// A command that runs the program, whose path and arguments are appended to it.
    launcher: Vec<String>,
    program: PathBuf,
    arguments: Vec<String>,
    variables: Vec<(&'static str, PathBuf)>,
    /// Removes the folder together with the last copy of this home.
    _temporary: Option<Arc<TempDir>>,
}

impl Home {
    /// Runs a command at its node, and returns the output. It must succeed.
    pub(crate) fn run<'a>(&self, arguments: impl IntoIterator<Item = &'a str>) -> String {
        let output = self.attempt(arguments);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    pub(crate) fn attempt<'a>(
        &self,
        arguments: impl IntoIterator<Item = &'a str>,
    ) -> std::process::Output {
        let server = format!("--server=unix:{}/admin.sock", self.data().display());
        super::kvs().args(arguments).arg(server).env("HOME", self.folder()).output().unwrap()
    }

    /// A single node in a temporary folder. `settings` are further lines of YAML.
    pub(crate) fn new(settings: &str) -> Self {
        let temporary = tempfile::tempdir().unwrap();
        let home = Self::at(temporary.path(), settings);
        Self { _temporary: Some(Arc::new(temporary)), ..home }
    }

    /// A single node in this folder, at an IP address of its own and on a port that the system chooses.
    pub(crate) fn at(folder: &Path, settings: &str) -> Self {
        fs::create_dir_all(folder.join("data")).unwrap();
        Self {
            folder: folder.to_owned(),
            address: (loopback::address().ip(), 0).into(),
            settings: format!("{SETTINGS}{settings}"),
            launcher: Vec::new(),
            program: KVS.into(),
            arguments: Vec::new(),
            variables: Vec::new(),
            _temporary: None,
        }
    }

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

    /// Runs in a namespace of a [`super::Network`]. The test is another machine to it, and uses plain HTTP.
    pub(crate) fn in_namespace(&self, namespace: &str) -> Self {
        self.with_launcher(&["ip", "netns", "exec", namespace, "env", "KVS_ALLOW_PLAIN_HTTP=true"])
    }

    pub(crate) fn with_launcher(&self, launcher: &[&str]) -> Self {
        Self { launcher: launcher.iter().map(ToString::to_string).collect(), ..self.clone() }
    }

    pub(crate) fn with_variables(&self, variables: Vec<(&'static str, PathBuf)>) -> Self {
        Self { variables, ..self.clone() }
    }

    /// `settings` are lines of YAML. They replace earlier lines with the same name.
    pub(crate) fn with_settings(&self, settings: &str) -> Self {
        Self { settings: format!("{}{settings}", self.settings), ..self.clone() }
    }

    pub(crate) fn without_setting(&self, name: &str) -> Self {
        let is_kept = |line: &&str| line.split(':').next() != Some(name);
        let settings = self.settings.split_inclusive('\n').filter(is_kept).collect();
        Self { settings, ..self.clone() }
    }

    /// Runs this program of another release.
    pub(crate) fn with_program(&self, program: &Path) -> Self {
        Self { program: program.to_owned(), ..self.clone() }
    }

    /// A command of the program that its node runs.
    pub(crate) fn program(&self) -> Command {
        program::command(&self.program)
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

    /// Starts a node and waits until it is ready.
    pub(crate) async fn start_ready(&self) -> Process {
        self.start().ready().await
    }

    /// Starts a node that must fail. Returns its exit code and output.
    pub(crate) async fn failed_start(&self) -> (Option<i32>, String) {
        let mut process = self.start();
        (process.wait_for_exit().await.code(), process.log())
    }

    /// Writes its configuration, also while its node runs.
    pub(crate) fn write_config(&self) -> PathBuf {
        let config = self.folder.join(CONFIG);
        replace_file(&config, &config_text(self.address, &self.settings));
        config
    }

    fn command(&self) -> Command {
        let config = self.folder.join(CONFIG);
        // The file is written in place, since a full disk has no room for a second one.
        fs::write(&config, config_text(self.address, &self.settings)).unwrap();
        let mut command = match self.launcher.split_first() {
            None => self.program(),
            Some((launcher, arguments)) => {
                let mut command = program::command(launcher);
                command.args(arguments).arg(&self.program);
                command
            }
        };
        command.arg("run").arg(config).args(&self.arguments);
        command.envs(self.variables.clone()).env("HOME", &self.folder).current_dir(&self.folder);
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

    /// The offset is in milliseconds.
    pub(crate) fn set(&self, offset: i64) {
        replace_file(&self.file, &offset.to_string());
    }

    /// The offset that was last set.
    pub(crate) fn offset(&self) -> i64 {
        fs::read_to_string(&self.file).unwrap().split(' ').next().unwrap().parse().unwrap()
    }

    /// Moves the monotonic clock too, so that a running node takes this for time that has passed, and not for an error.
    pub(crate) fn pass(&self, offset: i64) {
        replace_file(&self.file, &format!("{offset} {offset}"));
    }
}

/// Writes a file that another process may read at any time, and so must never see empty or in part.
pub(super) fn replace_file(path: &Path, text: &str) {
    let new = path.with_added_extension("new");
    fs::write(&new, text).unwrap();
    fs::rename(new, path).unwrap();
}

/// The configuration of a node at this address. `settings` are lines of YAML, and the last one with a name counts.
pub(super) fn config_text(address: SocketAddr, settings: &str) -> String {
    let settings = format!("bind_address: {}\nport: {}\n{settings}", address.ip(), address.port());
    let name = |line: &str| line.split(':').next().map(str::to_owned);
    let lines: Vec<&str> = settings.lines().collect();
    let is_last = |at: &usize| lines[at + 1..].iter().all(|later| name(later) != name(lines[*at]));
    let last: Vec<&str> = (0..lines.len()).filter(is_last).map(|at| lines[at]).collect();
    last.join("\n") + "\n"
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
