//! Copies a backup from the node that has it to a file.

use std::fs::File;
use std::io::{self, Seek as _, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use futures_util::TryStreamExt as _;
use kube::ResourceExt;
use kvs_client::{Backup, Client};
use kvs_operator_core::crd::KvsCluster;
use kvs_system::draft::{Draft, PRIVATE, Survives};
use tokio::signal::unix::{SignalKind, signal};

use super::tunnel::{self, Tunnel};
use super::{Connection, PluginError};

#[cfg(test)]
mod tests;

/// As long as a node lets a transfer from S3 stall.
const READ_TIMEOUT: Duration = Duration::from_mins(5);

#[derive(Debug, Args)]
pub(super) struct Download {
    /// Name of the cluster
    name: String,
    /// Name of the backup, from the BACKUP column of `kubectl get kvsbackups`
    backup: String,
    /// File to create [default: BACKUP.tar.zst, or BACKUP.tar.zst.age if it is encrypted]
    #[arg(short, long)]
    output: Option<PathBuf>,
}

impl Download {
    pub(super) async fn run(
        self,
        connection: &Connection,
        out: &mut impl Write,
    ) -> Result<(), PluginError> {
        let (_tunnel, client, backup) = self.find(connection).await?;
        let (suffix, note) = if backup.encrypted {
            (
                ".age",
                " (encrypted, so only the size was checked; use `kvs backup verify --key-file`)",
            )
        } else {
            ("", "")
        };
        let path = self.output.unwrap_or_else(|| format!("{}.tar.zst{suffix}", backup.name).into());
        // A signal that ended the process would leave the draft behind.
        let [mut interrupt, mut terminate] =
            [signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?];
        let stopped = || Err(PluginError::Failed("the download was interrupted".to_owned()));
        tokio::select! {
            saved = save(&client, &backup, &path) => saved,
            _ = interrupt.recv() => stopped(),
            _ = terminate.recv() => stopped(),
        }?;
        Ok(writeln!(out, "{}: {} bytes{note}", path.display(), backup.size)?)
    }

    /// Asks the last pod first, since it makes most backups. Pods that are not ready may still serve theirs.
    async fn find(&self, connection: &Connection) -> Result<(Tunnel, Client, Backup), PluginError> {
        let cluster = connection.clusters().get(&self.name).await?;
        let mut lines = vec![format!(
            "no pod of {} serves backup {}; `kubectl get kvsbackups` has the names in the column BACKUP",
            self.name, self.backup
        )];
        for pod in
            tunnel::pods(connection, &self.name).await?.iter().rev().map(ResourceExt::name_any)
        {
            match self.find_in(connection, &cluster, &pod).await {
                Ok(found) => return Ok(found),
                Err(error) => lines.push(format!("  {pod}: {error}")),
            }
        }
        Err(PluginError::Failed(lines.join("\n")))
    }

    async fn find_in(
        &self,
        connection: &Connection,
        cluster: &KvsCluster,
        pod: &str,
    ) -> Result<(Tunnel, Client, Backup), PluginError> {
        let tunnel = Tunnel::open(connection, cluster, pod)?;
        let http = tunnel.http().read_timeout(READ_TIMEOUT).build();
        let http = http.map_err(|error| PluginError::Failed(error.to_string()))?;
        let client = Client::with_http(&tunnel.url, tunnel.token.as_deref(), http)?;
        let listed = client.backups().await?;
        match listed.backups.into_iter().find(|backup| backup.name == self.backup) {
            Some(Backup { damaged: Some(why), .. }) => {
                Err(PluginError::Failed(format!("it is damaged: {why}")))
            }
            Some(backup) => Ok((tunnel, client, backup)),
            None => Err(PluginError::Failed(format!("it is not in {}", listed.target))),
        }
    }
}

/// Creates the file only once all of the backup has arrived.
async fn save(client: &Client, backup: &Backup, path: &Path) -> Result<(), PluginError> {
    let failed = |source| PluginError::File { path: path.to_owned(), source };
    if path.exists() {
        return Err(failed(io::Error::other("it exists already; name another file with --output")));
    }
    let draft = Draft::beside(path, PRIVATE).map_err(failed)?;
    let mut parts = client.download_backup(&backup.name).await?;
    while let Some(part) = parts.try_next().await? {
        draft.file().write_all(&part).map_err(failed)?;
    }
    verify(draft.file(), backup).map_err(|damage| {
        PluginError::Failed(format!("{} is damaged, so no file was created: {damage}", backup.name))
    })?;
    draft.file().sync_all().map_err(failed)?;
    // Publishing would replace a file that has appeared meanwhile.
    File::create_new(path).map_err(failed)?;
    draft.publish(path, Survives::New).map_err(failed)
}

/// Without its key, only the size of an encrypted backup can be checked.
fn verify(mut file: &File, backup: &Backup) -> io::Result<()> {
    let size = file.metadata()?.len();
    if size != backup.size {
        return Err(io::Error::other(format!("it has {size} bytes of {}", backup.size)));
    }
    file.rewind()?;
    if backup.encrypted { Ok(()) } else { zstd::stream::copy_decode(file, io::sink()) }
}
