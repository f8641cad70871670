//! `kvs cluster new` and `kvs cluster rotate`: the cluster file.

use std::io;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use kvs_client::ClusterFile;
use kvs_client::cluster_file::RingError;
use kvs_client::peer::ca_fingerprint;
use rustix::fs::{FileType, Mode, fchmod, fstat};
use serde_json::json;

use crate::output::{self, Table};
use crate::{CommandResult, Failure, ca};

/// Create a cluster file, which contains the ID, the secret and the first token signing key of a new cluster.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster new --out cluster.kvs
  kvs cluster new > cluster.kvs          replaces an existing file
  kvs cluster new | kubectl create secret generic kvs --from-file=cluster.kvs=/dev/stdin")]
pub struct New {
    /// File to create, with mode 0600 [default: standard output]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// Rotate the cluster's secret, or replace the CA of its clients, in three steps, without downtime.
///
/// Each step changes the cluster file. Copy the file to all nodes before the next step, because nodes can connect to
/// each other only if they are at most one step apart.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs cluster rotate cluster.kvs add            then copy the file to all nodes
  kvs cluster rotate cluster.kvs promote 2      then copy it again
  kvs cluster rotate cluster.kvs drop 2         then copy it again; the old secret is now invalid")]
pub struct Rotate {
    /// Cluster file
    file: PathBuf,

    /// Replace the CA that clients trust instead, which is needed only after a leak
    #[arg(long)]
    ca: bool,

    #[command(subcommand)]
    step: Step,
}

#[derive(Clone, Copy, Debug, Subcommand)]
enum Step {
    /// Add a new secret, which nodes then accept
    Add,
    /// Promote a secret to the first place, so that nodes use it
    Promote {
        /// Number of the secret, as shown by `list`
        number: usize,
    },
    /// Remove a secret that is no longer in use
    Drop {
        /// Number of the secret, as shown by `list`
        number: usize,
    },
    /// List the fingerprints of the secrets, which are not confidential
    List {
        /// Print JSON, one object per line
        #[arg(long)]
        json: bool,
    },
}

impl New {
    pub fn run(self) -> CommandResult {
        let file = ClusterFile::new(rand::random(), rand::random(), rand::random());
        let Some(path) = self.out else {
            protect_redirected_output()?;
            return output::bytes(file.to_text().as_bytes());
        };
        file.save_new(&path)?;
        let cluster = file.cluster();
        output::line(format_args!("created cluster {cluster}: its secret is in {}", path.display()))
    }
}

/// If a shell has redirected the output to a file, only its owner can read it from now on.
pub fn protect_redirected_output() -> io::Result<()> {
    let out = io::stdout();
    if FileType::from_raw_mode(fstat(&out)?.st_mode) == FileType::RegularFile {
        fchmod(&out, Mode::RUSR | Mode::WUSR)?;
    }
    Ok(())
}

impl Rotate {
    pub fn run(self) -> CommandResult {
        let mut file = ClusterFile::load(&self.file)?;
        let count = if self.ca { file.ca_count() } else { file.secrets().len() };
        let index =
            |number: usize| number.checked_sub(1).ok_or(RingError::Absent { number, count });
        match (self.step, self.ca) {
            (Step::List { json: true }, _) => return print_json(self.fingerprints(&file)?),
            (Step::List { json: false }, _) => return print(self.fingerprints(&file)?),
            (Step::Add, false) => file.add_secret(rand::random())?,
            (Step::Add, true) => file.add_ca(rand::random())?,
            (Step::Promote { number }, false) => file.promote(index(number)?)?,
            (Step::Promote { number }, true) => file.promote_ca(index(number)?)?,
            (Step::Drop { number }, false) => file.drop_secret(index(number)?)?,
            (Step::Drop { number }, true) => file.drop_ca(index(number)?)?,
        }
        file.save(&self.file)?;
        print(self.fingerprints(&file)?)?;
        let (path, next) = (self.file.display(), self.next_step(count + 1));
        output::line(format_args!("Copy {path} to all nodes of the cluster. {next}"))
    }

    /// `added` is the number that a new entry gets.
    fn next_step(&self, added: usize) -> String {
        const DELIVER: &str = "Give all clients and edges the new output of `kvs ca`.";
        let option = if self.ca { " --ca" } else { "" };
        let run = format!("Then run: kvs cluster rotate {}{option}", self.file.display());
        match (self.step, self.ca) {
            (Step::Add, false) => format!("{run} promote {added}"),
            (Step::Add, true) => format!("{DELIVER} {run} promote {added}"),
            (Step::Promote { .. }, _) => format!("{run} drop 2"),
            (_, false) => "The dropped secret is then invalid.".to_owned(),
            (_, true) => format!("{DELIVER} Until then, they still trust the dropped CA."),
        }
    }

    fn fingerprints(&self, file: &ClusterFile) -> Result<Vec<String>, Failure> {
        if !self.ca {
            return Ok(file.fingerprints());
        }
        let pem = ca::of_file(file)?;
        Ok(pem.split_inclusive("-----END CERTIFICATE-----\n").map(ca_fingerprint).collect())
    }
}

/// The number and fingerprint of each entry, and whether it is used or only accepted.
fn rows(fingerprints: Vec<String>) -> impl Iterator<Item = (usize, String, bool)> {
    let fingerprints = fingerprints.into_iter().enumerate();
    fingerprints.map(|(index, fingerprint)| (index + 1, fingerprint, index == 0))
}

fn print(fingerprints: Vec<String>) -> CommandResult {
    let mut table = Table::new(["NUMBER", "FINGERPRINT", "USE"]);
    for (number, fingerprint, is_used) in rows(fingerprints) {
        let usage = if is_used { "used" } else { "accepted" };
        table.row([number.to_string(), fingerprint, usage.to_owned()]);
    }
    table.print()
}

fn print_json(fingerprints: Vec<String>) -> CommandResult {
    rows(fingerprints).try_for_each(|(number, fingerprint, used)| {
        output::json(&json!({ "number": number, "fingerprint": fingerprint, "used": used }))
    })
}
