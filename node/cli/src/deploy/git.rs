//! The commit of a folder, and whether it follows the deployed one.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// The end of the commit of files that differ from it.
pub(super) const DIRTY: &str = "-dirty";
/// The digits of a commit that a person needs to tell it from others.
const SHORT: usize = 7;
/// So many characters always fit into the message of a deployment.
const MAX_SUBJECT: usize = 250;
const FLAG: &str = "--allow-any-commit";

#[derive(Debug)]
pub(super) enum Git {
    WorkTree {
        folder: PathBuf,
        head: String,
    },
    /// Git finds no commit for the folder, for this reason.
    Outside(String),
    NotInstalled,
}

/// Whether a commit may replace the deployed one.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Order {
    Follows,
    /// Nothing here can tell. The text is a notice.
    Unknown(String),
    Refused(String),
}

/// How a file differs from the commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Changed,
    Untracked,
    Ignored,
}

impl Git {
    pub(super) fn find(path: &Path) -> Self {
        let folder = folder_of(path);
        match run(folder, ["rev-parse", "--verify", "HEAD"]) {
            Some(output) if output.status.success() => {
                Self::WorkTree { folder: folder.to_owned(), head: first_line(&output.stdout) }
            }
            Some(output) => Self::Outside(first_line(&output.stderr)),
            None => Self::NotInstalled,
        }
    }

    /// Why the repository of the files cannot be read, if they seem to have one.
    pub(super) fn obstacle(&self, path: &Path) -> Option<String> {
        let folder = folder_of(path);
        folder.canonicalize().ok()?.ancestors().find(|it| it.join(".git").exists())?;
        match self {
            Self::WorkTree { .. } => None,
            Self::NotInstalled => Some("the program git is not installed".to_owned()),
            // Unlike the search for a commit, this succeeds in a new repository.
            Self::Outside(_) => {
                let failed =
                    run(folder, ["rev-parse", "--git-dir"]).filter(|it| !it.status.success())?;
                let words = String::from_utf8_lossy(&failed.stderr)
                    .split_whitespace()
                    .collect::<Vec<_>>()
                    .join(" ");
                (!words.contains("not a git repository (or any")).then_some(words)
            }
        }
    }

    /// The commit that is checked out, with a mark if the files differ from it.
    pub(super) fn commit(&self, is_dirty: bool) -> Option<String> {
        let Self::WorkTree { head, .. } = self else { return None };
        Some(if is_dirty { format!("{head}{DIRTY}") } else { head.clone() })
    }

    /// The files at `path` that differ from the commit and are not hidden, relative to their folder.
    pub(super) fn differences(path: &Path) -> Option<Vec<(PathBuf, Standing)>> {
        let folder = folder_of(path);
        let name = path.file_name().filter(|_| !path.is_dir()).unwrap_or(OsStr::new("."));
        let options = [
            "status",
            "--porcelain",
            "-z",
            "--no-renames",
            "--untracked-files=all",
            "--ignored",
            "--",
        ]
        .map(OsStr::new);
        let paths =
            [name, OsStr::new(":(exclude,glob)**/.*"), OsStr::new(":(exclude,glob)**/.*/**")];
        let status =
            run(folder, options.into_iter().chain(paths)).filter(|it| it.status.success())?;
        let above = first_line(&run(folder, ["rev-parse", "--show-prefix"])?.stdout);
        let file = |line: &str| {
            let (code, name) = line.split_at_checked(3)?;
            let standing = match code {
                "!! " => Standing::Ignored,
                "?? " => Standing::Untracked,
                _ => Standing::Changed,
            };
            Some((name.strip_prefix(&above).unwrap_or(name).into(), standing))
        };
        Some(String::from_utf8_lossy(&status.stdout).split('\0').filter_map(file).collect())
    }

    /// The first line of the message of a commit whose files are unchanged.
    pub(super) fn subject(&self, commit: &str) -> Option<String> {
        let Self::WorkTree { folder, .. } = self else { return None };
        let arguments = is_hash(commit).then_some([
            "log",
            "-1",
            "--no-show-signature",
            "--format=%s",
            commit,
            "--",
        ])?;
        let output = run(folder, arguments).filter(|output| output.status.success())?;
        Some(first_line(&output.stdout).chars().take(MAX_SUBJECT).collect())
    }

    pub(super) fn order(&self, prefix: &str, deployed: &str, commit: Option<&str>) -> Order {
        let (old, new) = (without_mark(deployed), commit.map(without_mark));
        let has = format!("{prefix} was last applied from the commit {}", short(old));
        match (self, new) {
            _ if new == Some(old) => Order::Follows,
            (Self::WorkTree { folder, .. }, Some(new)) => order_in(folder, &has, old, new),
            (Self::Outside(reason), None) => Order::Refused(format!(
                "{has}, and Git finds none for these files ({reason}); apply them from their work tree, or add \
                 --commit or {FLAG}"
            )),
            _ => Order::Unknown(format!(
                "{has}; without Git and its history, it is unknown whether these files are newer"
            )),
        }
    }
}

/// Whether a commit after `deployed`, up to `commit`, may have changed the folder or one of the `linked` paths.
pub(super) fn has_changes_between(
    folder: &Path,
    linked: &[PathBuf],
    deployed: &str,
    commit: &str,
) -> bool {
    let range = format!("{}..{}", without_mark(deployed), without_mark(commit));
    let options =
        ["rev-list", "-1", "--full-history", "--end-of-options", &range, "--", "."].map(Path::new);
    let found = run(folder, options.into_iter().chain(linked.iter().map(PathBuf::as_path)));
    !is_same(deployed, commit)
        && !found.is_some_and(|found| found.status.success() && found.stdout.is_empty())
}

fn is_ancestor(folder: &Path, one: &str, other: &str) -> bool {
    // The deployed commit is a text from the node, which must not become an option.
    is_hash(one)
        && is_hash(other)
        && run(folder, ["merge-base", "--is-ancestor", one, other])
            .is_some_and(|output| output.status.success())
}

fn order_in(folder: &Path, has: &str, old: &str, new: &str) -> Order {
    if is_ancestor(folder, old, new) {
        return Order::Follows;
    }
    let shallow = run(folder, ["rev-parse", "--is-shallow-repository"]);
    let ours = short(new);
    Order::Refused(if is_ancestor(folder, new, old) {
        format!("{has}, which is newer than {ours}; apply the latest commit, or add {FLAG}")
    } else if shallow.is_some_and(|output| first_line(&output.stdout) == "true") {
        format!(
            "{has}, and this clone is too shallow to show that {ours} follows it; run `git fetch --unshallow`, or give \
             actions/checkout the input `fetch-depth: 0`"
        )
    } else {
        format!(
            "{has}, and {ours} does not follow it; fetch and merge that commit, or after a force push add {FLAG} once"
        )
    })
}

/// The folder itself, or that of a file.
pub(super) fn folder_of(path: &Path) -> &Path {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    if path.is_dir() { path } else { parent.unwrap_or(Path::new(".")) }
}

/// `None` if there is no such program.
pub(super) fn run(
    folder: &Path,
    arguments: impl IntoIterator<Item = impl AsRef<OsStr>>,
) -> Option<Output> {
    let mut git = Command::new("git");
    git.env("LC_ALL", "C")
        .arg("--no-optional-locks")
        .arg("-C")
        .arg(folder)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .ok()
}

fn first_line(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).lines().next().unwrap_or_default().to_owned()
}

pub(super) fn without_mark(commit: &str) -> &str {
    commit.strip_suffix(DIRTY).unwrap_or(commit)
}

/// Whether two commits are equal, whatever has become of their files.
pub(super) fn is_same(one: &str, other: &str) -> bool {
    without_mark(one) == without_mark(other)
}

pub(super) fn is_hash(text: &str) -> bool {
    (SHORT..=64).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The value of `--commit`.
pub(super) fn parse_commit(text: &str) -> Result<String, &'static str> {
    let hash = Some(text.to_lowercase()).filter(|text| is_hash(without_mark(text)));
    hash.ok_or("a commit is 7 to 64 hexadecimal digits, as `git rev-parse HEAD` prints them")
}

pub(super) fn short(commit: &str) -> String {
    let hash = without_mark(commit);
    match hash.get(..SHORT).filter(|_| is_hash(hash)) {
        Some(start) => commit.replacen(hash, start, 1),
        None => commit.to_owned(),
    }
}
