//! The cells with a damaged file. The node is stopped, the file is damaged, and the node is started three times. Then
//! the file is put back, unless the node has done without it.

use std::fs;
use std::path::{Path, PathBuf};

use super::trial::{Law, Trial, Violation};
use crate::support::deployment::{Node, Role, eventually};

const STARTS: usize = 3;
/// The fewest entries that an archive of the audit log can have. It is written once there are twice as many.
const AUDIT_SEGMENT: usize = 256;

pub(super) const DAMAGES: [(&str, Damage); 4] = [
    ("missing", Damage::Missing),
    ("empty", Damage::Empty),
    ("cut", Damage::Cut),
    ("flipped", Damage::Flipped),
];

pub(super) const KINDS: &[FileKind] = &[
    kind("current", "store/CURRENT*", Purpose::Store),
    kind("manifest", "store/MANIFEST-*", Purpose::Store),
    kind("log", "store/*.log", Purpose::Store),
    kind("table", "store/*.sst", Purpose::Store),
    kind("cluster-file", "cluster.kvs*", Purpose::Store),
    kind("invitation", "edge.json*", Purpose::Mirror),
    kind("backup", "backups/*.tar.zst", Purpose::Backup),
    kind("backup-manifest", "backups/*.manifest.json", Purpose::Backup),
    kind("audit-archive", "audit/*.kvsaudit", Purpose::Audit),
    kind("options", "store/OPTIONS-*", Purpose::Dispensable),
    kind("identity", "store/IDENTITY*", Purpose::Dispensable),
    kind("digest-tree", "digest.tree*", Purpose::Dispensable),
    kind("birthplace", "birthplace.state*", Purpose::Dispensable),
    kind("cluster-state", "cluster.state*", Purpose::Dispensable),
    kind("store-state", "store.state*", Purpose::Dispensable),
    kind("root-token", "root-token*", Purpose::Dispensable),
    kind("ended-access", "backups/ended-*.bin", Purpose::Dispensable),
    kind("lock", "kvs.lock*", Purpose::Dispensable),
    kind("git-ignore", ".gitignore*", Purpose::Blank),
    kind("store-lock", "store/LOCK*", Purpose::Blank),
    kind("store-messages", "store/LOG*", Purpose::Blank),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Damage {
    Missing,
    Empty,
    /// The second half is lost.
    Cut,
    /// One bit in the middle of the file, or of the longest word of a text, since comments do not matter.
    Flipped,
}

pub(super) struct FileKind {
    pub(super) name: &'static str,
    /// Its path in the data folder, with one `*`.
    pattern: &'static str,
    purpose: Purpose,
}

/// What depends on a file. Only damage to the store may keep the node from serving.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Store,
    Mirror,
    Backup,
    Audit,
    Dispensable,
    /// The file is dispensable, and the node never reads it.
    Blank,
}

const fn kind(name: &'static str, pattern: &'static str, purpose: Purpose) -> FileKind {
    FileKind { name, pattern, purpose }
}

impl FileKind {
    pub(super) fn can_have(&self, damage: Damage, role: Role) -> bool {
        match self.purpose {
            Purpose::Mirror => role == Role::Edge,
            Purpose::Blank => damage == Damage::Missing,
            _ => true,
        }
    }

    fn matches(&self, data: &Path, file: &Path) -> bool {
        let (start, end) = self.pattern.split_once('*').unwrap();
        let path = file.strip_prefix(data).unwrap().to_str().unwrap();
        path.starts_with(start) && path.ends_with(end)
    }

    fn largest(&self, data: &Path) -> Result<PathBuf, String> {
        let files = files_in(data).into_iter().filter(|file| self.matches(data, file));
        files
            .max_by_key(|file| fs::metadata(file).unwrap().len())
            .ok_or_else(|| format!("there is no {}", self.pattern))
    }
}

impl Damage {
    fn apply(self, file: &Path) {
        let mut bytes = fs::read(file).unwrap();
        let middle = bytes.len() / 2;
        match self {
            Self::Missing => return fs::remove_file(file).unwrap(),
            Self::Empty => bytes.clear(),
            Self::Cut => bytes.truncate(middle),
            Self::Flipped => {
                let at = middle_of_longest_word(&bytes).unwrap_or(middle);
                bytes[at] ^= 1;
            }
        }
        fs::write(file, bytes).unwrap();
    }
}

fn middle_of_longest_word(bytes: &[u8]) -> Option<usize> {
    let text = str::from_utf8(bytes).ok()?;
    let word = text.split_whitespace().max_by_key(|word| word.len())?;
    Some(text.find(word)? + word.len() / 2)
}

fn files_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    let files = entries.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] });
    files.filter(|path| path.is_file()).collect()
}

pub(super) async fn run(
    role: Role,
    kind: &FileKind,
    damage: Damage,
) -> Result<Vec<Violation>, String> {
    let settings = format!("audit_segment: {AUDIT_SEGMENT}\n");
    let mut trial = Trial::start(role, |home| home.with_settings(&settings)).await?;
    let file = stop_with_file(trial.victim(), kind).await?;
    let intact = trial.victim().home.folder().join("intact");
    fs::copy(&file, &intact).unwrap();
    damage.apply(&file);
    let damaged = fs::read(&file).ok();
    for start in 0..STARTS {
        start_damaged(&mut trial, kind.purpose).await;
        if start == 0 {
            trial
                .check(Law::StatusNames, async |trial| is_noticed(trial, kind.purpose, &file).await)
                .await;
        }
    }
    trial.others_serve().await;
    let is_needed = !matches!(kind.purpose, Purpose::Dispensable | Purpose::Blank);
    if is_needed && fs::read(&file).ok() == damaged {
        trial.victim().stop().await;
        fs::copy(intact, file).unwrap();
        trial.victim().restart().await;
    }
    Ok(trial.finish().await)
}

/// Stops a node once it has a file of this kind, and returns that.
async fn stop_with_file(node: &mut Node, kind: &FileKind) -> Result<PathBuf, String> {
    let data = node.home.data();
    if kind.purpose == Purpose::Audit {
        let entry = |number| (format!("audited/{number}"), Some(String::new()));
        node.write(&(0..2 * AUDIT_SEGMENT).map(entry).collect()).await?;
        eventually(async || kind.largest(&data)).await?;
    }
    if kind.name == "root-token" && kind.largest(&data).is_err() {
        // Only the node that has founded a cluster has one by itself.
        fs::write(data.join(kind.name), node.home.run(["token", "create", "--root"])).unwrap();
    }
    node.stop().await;
    let is_unknown = |file: &PathBuf| !KINDS.iter().any(|kind| kind.matches(&data, file));
    match files_in(&data).into_iter().find(is_unknown) {
        Some(file) => Err(format!("the table lacks the kind of {}", file.display())),
        None => kind.largest(&data),
    }
}

/// Starts the victim. It may refuse to serve a damaged store, but must not serve wrong data.
async fn start_damaged(trial: &mut Trial, purpose: Purpose) {
    trial.victim().restart().await;
    let serves = async |trial: &mut Trial| {
        let ready = trial.victim().until_started().await?;
        if purpose == Purpose::Store { Ok(()) } else { ready }
    };
    trial.check(Law::VictimServes, serves).await;
    let serves_nothing_wrong = async |trial: &mut Trial| {
        let difference = trial.deployment.nodes[trial.victim].difference(&trial.stock).await;
        difference.ok().flatten().map_or(Ok(()), Err)
    };
    trial.check(Law::DataSurvives, serves_nothing_wrong).await;
}

async fn is_noticed(trial: &mut Trial, purpose: Purpose, file: &Path) -> Result<(), String> {
    let (name, data) = (file.file_name().unwrap().to_str().unwrap(), trial.victim().home.data());
    match purpose {
        Purpose::Dispensable | Purpose::Blank => Ok(()),
        Purpose::Backup => {
            let archive = file.with_file_name(name.replace(".manifest.json", ".tar.zst"));
            fails_to_verify(trial.victim(), "backup", &archive)
        }
        Purpose::Audit => fails_to_verify(trial.victim(), "audit", &data),
        Purpose::Store | Purpose::Mirror => {
            let is_reported = async || {
                if trial.victim().process.has_exited() {
                    return names_its_folder(trial.victim());
                }
                trial.is_named(&[name, "damaged", "cluster file", "invitation", "its hub"]).await
            };
            eventually(is_reported).await
        }
    }
}

fn fails_to_verify(node: &Node, what: &str, path: &Path) -> Result<(), String> {
    let output = node.home.program().args([what, "verify"]).arg(path).output().unwrap();
    // An archive can be restored without its manifest, whose absence is then reported.
    (output.status.code() == Some(1)
        || String::from_utf8_lossy(&output.stderr).contains("has no manifest"))
    .then_some(())
    .ok_or_else(|| format!("`kvs {what} verify` ends with {output:?}"))
}

/// Whether a node that has exited says where the fault is.
pub(super) fn names_its_folder(node: &Node) -> Result<(), String> {
    let message = node.process.exit_message();
    message
        .contains(node.home.data().to_str().unwrap())
        .then_some(())
        .ok_or_else(|| format!("it exits with: {message}"))
}
