//! Creates a backup and follows its progress.

use std::io::Write;
use std::time::Duration;

use http::StatusCode;
use kube::api::{ListParams, PostParams};
use kube::{Api, Error, ResourceExt};
use kvs_operator_core::crd::{BackupPhase, KvsBackup, KvsBackupSpec, KvsBackupStatus};
use tokio::time::{Instant, sleep};

use super::{Connection, PluginError};

/// Interval between requests for the status.
const LOOK_EVERY: Duration = Duration::from_millis(500);

pub(super) async fn backup(
    connection: &Connection,
    cluster: Option<String>,
    timeout: Duration,
    out: &mut impl Write,
) -> Result<(), PluginError> {
    let cluster = match cluster {
        Some(name) => connection.clusters().get(&name).await?.name_any(),
        None => only_one(connection).await?,
    };
    let mut backups = api(connection);
    let mut wanted = KvsBackup::new("", KvsBackupSpec { cluster: cluster.clone() });
    wanted.metadata.name = None;
    wanted.metadata.generate_name = Some(format!("{cluster}-"));
    let name = backups.create(&PostParams::default(), &wanted).await?.name_any();
    writeln!(out, "{name}: requested")?;
    let (until, mut said) = (Instant::now() + timeout, String::new());
    loop {
        let found = match backups.get(&name).await {
            Err(Error::Api(status)) if status.code == StatusCode::UNAUTHORIZED => {
                backups = api(&connection.renewed().await?);
                backups.get(&name).await
            }
            found => found,
        };
        let status = found?.status.unwrap_or_default();
        let line = line(&status);
        if line != said {
            writeln!(out, "{name}: {line}")?;
            out.flush()?;
            said = line;
        }
        if let Some(ended) = ended(&name, &status) {
            return ended;
        }
        if Instant::now() >= until {
            return Err(PluginError::Failed(format!(
                "{name} is not finished after {timeout:?} and continues: `kubectl get kvsbackup {name}`"
            )));
        }
        sleep(LOOK_EVERY).await;
    }
}

fn api(connection: &Connection) -> Api<KvsBackup> {
    Api::namespaced(connection.client.clone(), &connection.namespace)
}

/// Fails unless the namespace has exactly one cluster.
async fn only_one(connection: &Connection) -> Result<String, PluginError> {
    let found = connection.clusters().list(&ListParams::default()).await?.items;
    let names: Vec<String> = found.iter().map(ResourceExt::name_any).collect();
    chosen(&names, &connection.namespace)
}

fn chosen(names: &[String], namespace: &str) -> Result<String, PluginError> {
    match names {
        [name] => Ok(name.clone()),
        [] => {
            let text = format!("there is no KvsCluster in {namespace}");
            Err(PluginError::Failed(text))
        }
        several => {
            let text = format!("name one of the clusters: {}", several.join(", "));
            Err(PluginError::Failed(text))
        }
    }
}

fn line(status: &KvsBackupStatus) -> String {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    match (status.phase, &status.message) {
        (BackupPhase::Pending, None) => "waiting for the operator".to_owned(),
        (BackupPhase::Pending, Some(why)) => format!("waiting: {why}"),
        (BackupPhase::Starting, _) => format!("starting on {}", text(&status.member)),
        (BackupPhase::Running, None) => {
            format!("{} is creating {}", text(&status.member), text(&status.backup))
        }
        (BackupPhase::Running, Some(why)) => format!("{}: {why}", text(&status.backup)),
        (BackupPhase::Succeeded, _) => format!(
            "{} in {}: {} bytes{}",
            text(&status.backup),
            text(&status.target),
            status.size.unwrap_or_default(),
            if status.encrypted == Some(true) { " (encrypted)" } else { "" },
        ),
        (BackupPhase::Failed, why) => format!("failed: {}", text(why)),
    }
}

fn ended(name: &str, status: &KvsBackupStatus) -> Option<Result<(), PluginError>> {
    match status.phase {
        BackupPhase::Succeeded => Some(Ok(())),
        BackupPhase::Failed => Some(Err(PluginError::Failed(format!("{name} failed")))),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_name_is_optional_if_unique() {
        let of = |names: &[&str]| {
            let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            chosen(&names, "apps").map_err(|error| error.to_string())
        };
        assert_eq!(of(&["db"]), Ok("db".to_owned()));
        assert_eq!(of(&[]), Err("there is no KvsCluster in apps".to_owned()));
        assert_eq!(of(&["a", "b"]), Err("name one of the clusters: a, b".to_owned()));
    }

    #[test]
    fn every_phase_is_printed() {
        let mut status = KvsBackupStatus {
            member: Some("db-2".into()),
            backup: Some("kvs-1".into()),
            target: Some("s3://b".into()),
            size: Some(7),
            ..KvsBackupStatus::default()
        };
        for (phase, message, says, ends) in [
            (BackupPhase::Pending, None, "waiting for the operator", false),
            (BackupPhase::Pending, Some("busy"), "waiting: busy", false),
            (BackupPhase::Starting, None, "starting on db-2", false),
            (BackupPhase::Running, None, "db-2 is creating kvs-1", false),
            (BackupPhase::Running, Some("silent"), "kvs-1: silent", false),
            (BackupPhase::Succeeded, None, "kvs-1 in s3://b: 7 bytes", true),
            (BackupPhase::Failed, Some("full"), "failed: full", true),
        ] {
            (status.phase, status.message) = (phase, message.map(str::to_owned));
            assert_eq!(line(&status), says);
            assert_eq!(ended("a", &status).is_some(), ends, "{says}");
        }
    }
}
