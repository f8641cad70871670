//! Reads the configuration from files, environment variables and flags. `kvs_config` defines the settings.
//!
//! Only this module reads the environment, except that client commands find their Secret with `kvs_client`.

mod aws;

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use kvs_config::{ConfigError, Effective, Files, LogFormat, Origin, PathError, Settings};
use thiserror::Error;

pub use aws::AwsVariables;

use crate::{memory, text};

/// The configuration file if none is given. It is created if it does not exist.
pub const DEFAULT_FILE: &str = "config.yaml";

/// The configuration of the service that the Debian package installs.
pub const PACKAGED_FILE: &str = "/etc/kvs/kvs.yaml";

/// The name of the cluster file in a data directory, used unless `cluster_file` is set.
pub const CLUSTER_FILE: &str = "cluster.kvs";

/// The cluster file that a standalone node creates in its data directory. Its name is from the first release: the
/// secrets in it protect the keys that sign tokens. It has no accounts, which are records in the store.
pub const STANDALONE_CLUSTER_FILE: &str = "accounts.kvs";

/// The environment variables that KVS uses.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// `HOME`.
    pub home: Option<PathBuf>,
    /// `KVS_SERVER`, the URL of the node for client commands.
    pub server: Option<String>,
    /// `KVS_STORE`, the name of a store that `kvs login` has saved.
    pub store: Option<String>,
    /// `KVS_TOKEN`.
    pub token: Option<String>,
    /// `KVS_TOKEN_FILE`, a file with the token.
    pub token_file: Option<PathBuf>,
    /// `KVS_CA`, a file with trusted certificates.
    pub ca: Option<PathBuf>,
    /// `KVS_CERT`, a file with a client certificate and its key.
    pub cert: Option<PathBuf>,
    /// `KVS_DEPLOYMENT`, the deployment whose check has started this process.
    pub checked_deployment: Option<String>,
    /// `VISUAL`, else `EDITOR`.
    pub editor: Option<String>,
    /// `STATE_DIRECTORY`, which systemd sets for services.
    state: Option<PathBuf>,
    /// `JOURNAL_STREAM`: device and inode of the output that systemd writes to its journal. Child processes inherit
    /// the variable, whatever their own output is.
    pub journal: Option<String>,
    /// The bytes that the process may use. Defaults are fitted to it.
    pub memory_limit: Option<u64>,
    /// The variables that are settings.
    variables: Vec<(String, String)>,
}

impl Environment {
    /// Returns the environment of a service with these variables, which has another home.
    #[must_use]
    pub fn of_service(&self, variables: Vec<(String, String)>) -> Self {
        Self { home: None, variables, ..self.clone() }
    }

    /// Returns the folder for records of which disk has the data of a node.
    pub fn disk_notes(&self) -> Option<PathBuf> {
        let at_home = || self.home.as_ref().map(|home| home.join(".kvs/disks"));
        self.state.clone().or_else(at_home)
    }

    /// Reads the environment of this process. Invalid Unicode is replaced.
    pub fn read() -> Self {
        let named = |name| std::env::var(name).ok().filter(|text| !text.is_empty());
        let text = |os: std::ffi::OsString| os.to_string_lossy().into_owned();
        let home = std::env::var_os("HOME").filter(|home| !home.is_empty()).map(PathBuf::from);
        let file = |name| named(name).map(|path| at_home(path.into(), home.as_deref()));
        Self {
            server: named("KVS_SERVER"),
            store: named("KVS_STORE"),
            token: named("KVS_TOKEN"),
            token_file: file("KVS_TOKEN_FILE"),
            ca: file("KVS_CA"),
            cert: file("KVS_CERT"),
            checked_deployment: named("KVS_DEPLOYMENT"),
            home,
            // It may have several folders, separated by colons.
            state: named("STATE_DIRECTORY")
                .and_then(|folders| folders.split(':').next().map(PathBuf::from)),
            journal: named("JOURNAL_STREAM"),
            memory_limit: memory::limit(),
            editor: named("VISUAL").or_else(|| named("EDITOR")),
            variables: std::env::vars_os()
                // The first line of an environment file may begin with a byte order mark.
                .map(|(name, value)| (text(name).replace('\u{feff}', ""), text(value)))
                .filter(|(name, _)| kvs_config::is_setting_variable(name))
                .collect(),
        }
    }
}

/// Replaces `~/`. Returns invalid paths unchanged, so that reading them fails with their name.
fn at_home(path: PathBuf, home: Option<&Path>) -> PathBuf {
    if path.exists() {
        return path;
    }
    kvs_config::expand(&path, home).ok().flatten().unwrap_or(path)
}

/// Returns a variable that a user's template names.
pub fn variable(name: &str) -> Result<String, std::env::VarError> {
    std::env::var(name)
}

/// Whether this process runs in a pod of Kubernetes, which sets this variable in every container.
pub fn is_in_kubernetes() -> bool {
    std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
}

/// Returns the variables of AWS.
pub fn aws_variables() -> Vec<(String, String)> {
    let text = |os: std::ffi::OsString| os.into_string().ok();
    let variables =
        std::env::vars_os().filter_map(|(name, value)| Some((text(name)?, text(value)?)));
    variables.filter(|(name, _)| name.starts_with("AWS_")).collect()
}

/// The file to create for a configuration that is named with or without an extension.
fn file_for(named: &Path) -> PathBuf {
    if named.extension().is_some() { named.to_owned() } else { named.with_extension("yaml") }
}

/// Files such as `node1.yaml` and `node2.yaml` are the usual way to try a cluster on one machine.
fn how_to_write(named: &Path) -> String {
    let (file, stem) = (file_for(named), named.file_stem().unwrap_or_default().to_string_lossy());
    let number = stem
        .rsplit(|c: char| !c.is_ascii_digit())
        .next()
        .and_then(|digits| digits.parse::<u16>().ok());
    match number {
        Some(number @ 2..=9) => format!(
            "`printf 'port: {}\\ndata_dir: data{number}\\nseed_nodes: [127.0.0.1:8080]\\n' > {}` writes one for a node \
             that joins the one at port 8080 of this machine",
            8079 + number,
            file.display()
        ),
        _ => format!("`echo 'port: 8080' > {}` writes one", file.display()),
    }
}

/// Why the configuration cannot be loaded.
#[derive(Debug, Error)]
pub enum LoadError {
    #[error(
        "there is no configuration {path}; {hint}. Add only the settings that you change; `kvs config default` describes them",
        path = .0.display(),
        hint = how_to_write(.0)
    )]
    Absent(PathBuf),
    #[error("cannot read the configuration {path}", path = .path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("cannot write a default configuration to {path}", path = .path.display())]
    Unwritable { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Invalid(#[from] ConfigError),
}

/// A configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    pub path: PathBuf,
    /// Whether it was created with the defaults.
    pub created: bool,
}

/// Finds a configuration file; the extension `.yaml` can be omitted. Without a name, uses [`DEFAULT_FILE`], and creates it
/// if it does not exist.
pub fn find(named: Option<&Path>) -> Result<Found, LoadError> {
    let named = named.unwrap_or(Path::new(DEFAULT_FILE));
    if let Some(path) = existing(named) {
        return Ok(Found { path, created: false });
    }
    if named != Path::new(DEFAULT_FILE) {
        return Err(LoadError::Absent(named.to_owned()));
    }
    write_default(named)
        .map_err(|source| LoadError::Unwritable { path: named.to_owned(), source })?;
    Ok(Found { path: named.to_owned(), created: true })
}

/// Returns the file with this name, with or without extension, if it exists.
pub fn existing(named: &Path) -> Option<PathBuf> {
    let with = |extension: &str| {
        let mut name = named.as_os_str().to_owned();
        name.push(extension);
        PathBuf::from(name)
    };
    [named.to_owned(), with(".yaml"), with(".yml")].into_iter().find(|path| path.is_file())
}

fn write_default(path: &Path) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).open(path)?;
    file.write_all(kvs_config::first_file().as_bytes())
}

/// Returns the path of the cluster file.
pub fn cluster_file(settings: &Settings) -> PathBuf {
    let own = || own_cluster_file(&settings.data_dir);
    settings.cluster_file.clone().unwrap_or_else(own)
}

pub fn own_cluster_file(data_dir: &Path) -> PathBuf {
    data_dir.join(CLUSTER_FILE)
}

/// The sources of the settings, kept for reloads.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// The configuration file.
    pub file: Option<PathBuf>,
    /// The live file: a second file with settings that a running node reloads. It may be missing.
    pub live_file: Option<PathBuf>,
    pub environment: Environment,
    /// Names and values of settings on the command line.
    pub flags: Vec<(String, String)>,
}

impl Sources {
    /// Reads the settings.
    pub fn load(&self) -> Result<Effective, LoadError> {
        let text = self.file.as_deref().map(read).transpose()?;
        let live = self.live_file.as_deref().map(read_if_there).transpose()?.flatten();
        let files = Files {
            main: self.file.as_deref().zip(text.as_deref()),
            live: self.live_file.as_deref().zip(live.as_deref()),
        };
        let variables = self.environment.variables.iter().cloned();
        let mut effective = kvs_config::load(files, variables, self.flags.iter().cloned())?;
        self.settle_paths(&mut effective)?;
        if let Some(limit) = self.environment.memory_limit {
            effective.fit_to_memory(limit);
        }
        effective.settings.node_id.get_or_insert_with(host_name);
        Ok(effective)
    }

    /// The format of the log, even if the settings cannot be loaded.
    pub fn log_format(&self) -> LogFormat {
        let text = self.file.as_deref().and_then(|file| read(file).ok()).unwrap_or_default();
        let variables = self.environment.variables.iter().cloned();
        kvs_config::log_format(&text, variables, self.flags.iter().cloned())
    }

    /// Makes paths absolute. In the file they are relative to its folder, so that a node finds its data wherever it is
    /// started; in variables and flags they are relative to the current one.
    fn settle_paths(&self, effective: &mut Effective) -> Result<(), ConfigError> {
        let mut warnings = Vec::new();
        let home = self.environment.home.as_deref();
        effective.settle_paths(|name, origin, given| {
            let expanded = kvs_config::expand(given, home);
            let meant = expanded.map(|path| path.unwrap_or_else(|| self.absolute(origin, given)));
            let literal = self.absolute(origin, &self.as_written(name, origin, given));
            if meant.as_ref() == Ok(&literal) || literal.symlink_metadata().is_err() {
                return meant;
            }
            // Earlier versions did not expand paths, so data may exist at the literal one.
            warnings.push(taken_literally(name, &literal, meant));
            Ok(literal)
        })?;
        effective.warnings.append(&mut warnings);
        Ok(())
    }

    fn absolute(&self, origin: &Origin, given: &Path) -> PathBuf {
        let beside_file = match origin {
            Origin::Environment(_) | Origin::Flag(_) => None,
            Origin::Default | Origin::File { .. } => self.file.as_deref().and_then(Path::parent),
        };
        let path = beside_file.map_or_else(|| given.to_owned(), |folder| folder.join(given));
        // This fails only if the current folder was deleted.
        std::path::absolute(&path).unwrap_or(path)
    }

    /// Returns the path with a carriage return at its end if the variable or flag has one.
    fn as_written(&self, name: &str, origin: &Origin, given: &Path) -> PathBuf {
        let (pairs, name) = match origin {
            Origin::Environment(variable) => (&self.environment.variables, variable.as_str()),
            Origin::Flag(_) => (&self.flags, name),
            Origin::Default | Origin::File { .. } => return given.to_owned(),
        };
        let value = pairs.iter().rfind(|(found, _)| found == name).map(|(_, value)| value);
        let whole = value.filter(|value| value.trim_end_matches('\r') == given.as_os_str());
        whole.map_or_else(|| given.to_owned(), PathBuf::from)
    }
}

/// Returns a warning that a literal path is used although the user probably meant another one.
fn taken_literally(name: &str, literal: &Path, meant: Result<PathBuf, PathError>) -> String {
    let used = format!("{name}: uses {}, which exists by exactly that name", literal.display());
    let warning = match meant {
        Ok(meant) => {
            let meant = meant.display();
            format!(
                "{used}, and not {meant}; to change that, stop the node and move the data there"
            )
        }
        Err(why) => format!("{used}; {why}"),
    };
    text::escaped(&warning).to_string()
}

fn read(path: &Path) -> Result<String, LoadError> {
    text::read(path).map_err(|source| LoadError::Unreadable { path: path.to_owned(), source })
}

fn read_if_there(path: &Path) -> Result<Option<String>, LoadError> {
    match read(path) {
        Err(LoadError::Unreadable { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
            Ok(None)
        }
        text => text.map(Some),
    }
}

/// The name of this machine.
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sources(file: &Path) -> Sources {
        Sources { file: Some(file.to_owned()), ..Sources::default() }
    }

    #[test]
    fn paths_are_relative_to_the_file_or_for_flags_to_the_current_folder() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("node.yaml");
        std::fs::write(&file, "data_dir: ./here\n").unwrap();
        let mut sources = sources(&file);
        assert_eq!(sources.load().unwrap().settings.data_dir, dir.path().join("here"));
        sources.flags.push(("data-dir".into(), "there".into()));
        let current = std::env::current_dir().unwrap();
        assert_eq!(sources.load().unwrap().settings.data_dir, current.join("there"));
    }

    fn at_home(dir: &Path, text: &str) -> Sources {
        let file = dir.join("node.yaml");
        std::fs::write(&file, text).unwrap();
        let environment = Environment { home: Some("/home/me".into()), ..Environment::default() };
        Sources { environment, ..sources(&file) }
    }

    #[test]
    fn a_tilde_is_the_home_folder_in_files_variables_and_flags() {
        let dir = tempfile::tempdir().unwrap();
        let file = "data_dir: ~/data\nbackup_target: ~/backups\ntls:\n  cert_file: ~/a.pem\n";
        let mut sources = at_home(dir.path(), &format!("{file}  key_file: /etc/a.key\n"));
        let settings = sources.load().unwrap().settings;
        assert_eq!(settings.data_dir, Path::new("/home/me/data"));
        assert_eq!(settings.backup_target.as_deref(), Some("/home/me/backups"));
        assert_eq!(settings.tls.cert_file.as_deref(), Some(Path::new("/home/me/a.pem")));
        let variable = ("KVS__DATA_DIR".to_owned(), "~/variable".to_owned());
        sources.environment.variables.push(variable);
        assert_eq!(sources.load().unwrap().settings.data_dir, Path::new("/home/me/variable"));
        sources.flags.push(("data_dir".into(), "~/flag".into()));
        assert_eq!(sources.load().unwrap().settings.data_dir, Path::new("/home/me/flag"));
        sources.environment.home = None;
        let refused = sources.load().unwrap_err().to_string();
        assert!(refused.contains("HOME is not set"), "{refused}");
    }

    #[test]
    fn a_variable_in_a_path_is_refused_with_its_line() {
        let dir = tempfile::tempdir().unwrap();
        let sources = at_home(dir.path(), "port: 1\ndata_dir: $HOME/data\n");
        let refused = sources.load().unwrap_err().to_string();
        assert!(refused.contains("node.yaml:2: data_dir: $HOME/data is refused"), "{refused}");
    }

    #[test]
    fn an_existing_folder_with_a_literal_name_is_used_with_a_warning() {
        for name in ["~/data", "$HOME/data", "%DATA%", "~me/data"] {
            let dir = tempfile::tempdir().unwrap();
            std::fs::create_dir_all(dir.path().join(name)).unwrap();
            let sources = at_home(dir.path(), &format!("data_dir: '{name}'\n"));
            let effective = sources.load().unwrap();
            assert_eq!(effective.settings.data_dir, dir.path().join(name));
            let [warning] = &effective.warnings[..] else { panic!("{:?}", effective.warnings) };
            assert!(warning.starts_with("data_dir: uses ") && warning.contains(name), "{warning}");
        }
    }

    #[test]
    fn a_carriage_return_at_the_end_of_a_path_is_ignored_unless_the_folder_exists() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("data").into_os_string().into_string().unwrap();
        let variables = vec![("KVS__DATA_DIR".to_owned(), format!("{path}\r"))];
        let environment = Environment { variables, ..Environment::default() };
        let sources = Sources { environment, ..Sources::default() };
        assert_eq!(sources.load().unwrap().settings.data_dir, Path::new(&path));
        std::fs::create_dir(format!("{path}\r")).unwrap();
        let effective = sources.load().unwrap();
        assert_eq!(effective.settings.data_dir, PathBuf::from(format!("{path}\r")));
        assert!(
            effective.warnings[0].contains(r"data\r, which exists"),
            "{:?}",
            effective.warnings
        );
    }

    #[test]
    fn defaults_are_fitted_to_the_memory_limit() {
        let environment = Environment { memory_limit: Some(256 << 20), ..Environment::default() };
        let settings = Sources { environment, ..Sources::default() }.load().unwrap().settings;
        assert!(settings.memory() < 160 << 20, "{}", settings.memory());
    }

    #[test]
    fn the_default_name_of_a_node_is_the_host_name() {
        let settings = Sources::default().load().unwrap().settings;
        assert!(settings.node_id.is_some_and(|name| !name.is_empty()));
    }

    #[test]
    fn the_extension_can_be_omitted_and_a_missing_file_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("node1.yaml");
        std::fs::write(&file, "").unwrap();
        assert_eq!(find(Some(&dir.path().join("node1"))).unwrap().path, file);
        let error = find(Some(&dir.path().join("node2"))).unwrap_err().to_string();
        assert!(error.contains("node2"), "{error}");
    }
}
