//! `kvs cluster kept`.

use std::fs;
use std::path::Path;

use clap::Args;
use kvs_cli::output::{self, Table};
use kvs_cli::remote::Remote;
use kvs_cli::{CommandResult, Failure, block_on, format, question};
use kvs_client::KeptStore;
use kvs_runtime::backup::BackupName;
use kvs_storage::local;
use kvs_system::config::Environment;

use super::merge::{Options, count_unmerged, merge_kept};

/// List or delete the old stores that a node kept when it started over.
///
/// Each kept store is a backup, which `kvs backup restore` also accepts. There may be a rescue file next to it, which
/// lists as text the writes that other nodes may lack. Both stay until you delete them, which you must do on the node's
/// machine. `kvs cluster merge` adds their data to the cluster, and they can be deleted only after that.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cluster kept
  kvs cluster kept --delete")]
pub(super) struct Kept {
    /// Delete the kept stores
    #[arg(long)]
    delete: bool,

    /// Delete them even if they have writes that were never merged
    #[arg(long, requires = "delete")]
    discard: bool,

    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    remote: Remote,
}

impl Kept {
    pub(super) fn run(self, environment: &Environment) -> CommandResult {
        match kept_stores(&self.remote, environment)? {
            kept if kept.is_empty() => Ok(()),
            kept if self.delete => {
                check_present(&kept).and_then(|()| self.delete(&kept, environment))
            }
            kept => self.list(kept),
        }
    }

    fn list(&self, kept: Vec<KeptStore>) -> CommandResult {
        if self.remote.json {
            return kept.iter().try_for_each(output::json);
        }
        let mut table = Table::new(["FILE", "BYTES"]);
        for KeptStore { path, bytes } in kept {
            table.row([path, bytes.to_string()]);
        }
        table.print()
    }

    fn check_merged(&self, kept: &[KeptStore], environment: &Environment) -> CommandResult {
        let refusal = |reason: String| {
            Failure::new(format!(
                "nothing was deleted, since {reason}; to give up what only the kept stores have, add --discard"
            ))
        };
        if let Some(KeptStore { path, .. }) = lone_rescue_file(kept) {
            return Err(refusal(format!(
                "it is unknown whether `kvs import` has merged {path}, which has no backup beside it"
            )));
        }
        for KeptStore { path, .. } in kept.iter().filter(|kept| backup_name(kept).is_some()) {
            let count = count_unmerged(path, &self.remote, environment).map_err(|failure| {
                let _exit_code = failure.report();
                refusal(format!("{path} could not be compared with the cluster"))
            })?;
            if count > 0 {
                return Err(refusal(format!(
                    "the cluster lacks {count} of the records in {path}; run `kvs cluster merge` first"
                )));
            }
        }
        Ok(())
    }

    fn delete(&self, kept: &[KeptStore], environment: &Environment) -> CommandResult {
        let files = format::counted(kept.len(), "file");
        let question = if self.discard {
            format!("Writes that are only in the {files} of this node will be lost. Continue?")
        } else {
            self.check_merged(kept, environment)?;
            format!("A merge would add nothing from the {files} of this node. Delete them?")
        };
        block_on(async {
            question::confirm(&self.remote.node_client(environment)?, self.yes, &question).await
        })?;
        for store in kept {
            let path = Path::new(&store.path);
            if let Some(manifest) =
                backup_name(store).map(|name| path.with_file_name(name.manifest()))
                && manifest.exists()
            {
                fs::remove_file(manifest)?;
            }
            fs::remove_file(path)?;
            if self.remote.json {
                output::json(store)
            } else {
                output::line(format_args!("deleted {}", store.path))
            }?;
        }
        let folder = kept
            .iter()
            .find(|kept| backup_name(kept).is_some())
            .and_then(|kept| Path::new(&kept.path).parent());
        Ok(folder.map_or(Ok(()), local::kept::delete_cluster_files)?)
    }
}

/// Merges the newest first, so that clients see no older values meanwhile.
pub(super) fn merge(options: Options, remote: &Remote, environment: &Environment) -> CommandResult {
    let kept = kept_stores(remote, environment)?;
    check_present(&kept)?;
    for backup in kept.iter().rev().filter(|kept| backup_name(kept).is_some()) {
        output::notice(&backup.path);
        merge_kept(&backup.path, options, remote, environment)?;
    }
    match lone_rescue_file(&kept) {
        Some(file) => Err(Failure::new(format!(
            "{} has no backup beside it: `kvs import` merges it",
            file.path
        ))),
        None => Ok(()),
    }
}

/// A rescue file has the time of its backup, and nothing that this lacks. Earlier releases kept no backup.
fn lone_rescue_file(kept: &[KeptStore]) -> Option<&KeptStore> {
    let has_backup = |file: &KeptStore| {
        let mut times = kept.iter().filter_map(|kept| backup_name(kept)?.time());
        times.any(|time| file.path.ends_with(&format!("-{time}.ndjson")))
    };
    kept.iter().find(|file| backup_name(file).is_none() && !has_backup(file))
}

/// Shows what a merge would do. The node has joined whether or not this works, so an error is only reported.
pub(super) fn preview(remote: &Remote, environment: &Environment) {
    output::notice("a merge would do this; `kvs cluster merge --dry-run` lists all of it:");
    if let Err(failure) = merge(Options::PREVIEW, remote, environment) {
        let _exit_code = failure.report();
    }
}

fn kept_stores(remote: &Remote, environment: &Environment) -> Result<Vec<KeptStore>, Failure> {
    let mut kept = Vec::new();
    block_on(async {
        kept = remote.node_client(environment)?.cluster().await?.kept_stores;
        Ok(())
    })?;
    if kept.is_empty() && !remote.json {
        output::line("this node keeps no earlier store")?;
    }
    Ok(kept)
}

fn check_present(kept: &[KeptStore]) -> CommandResult {
    match kept.iter().find(|kept| !Path::new(&kept.path).exists()) {
        Some(KeptStore { path, .. }) => Err(Failure::new(format!(
            "cannot find {path}: run this on the machine of the node, as its user or root"
        ))),
        None => Ok(()),
    }
}

fn backup_name(kept: &KeptStore) -> Option<BackupName> {
    BackupName::of_archive(kept.path.rsplit('/').next()?)
}
