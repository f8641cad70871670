//! Finds, creates or requests the cluster file, which has the secrets of a cluster.
//!
//! Nodes of one user on loopback addresses read the file in each other's data directory (`file_of_seed.rs`): each offers a
//! file that it created or got in this way. One that an administrator copied is offered by nobody, so elsewhere an
//! administrator copies it to every node.

pub(super) mod file_of_seed;

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use kvs_client::ClusterFile;
use kvs_config::{Seed, Settings};
use kvs_core::failure_detector::SeedFailure;
use kvs_network::failure_detector::resolve;
use kvs_network::peer::{PeerClient, PeerLimits, PeerMetrics};
use kvs_storage::local::{self, Identity};
use kvs_storage::store::{Column, Store};
use kvs_system::config;
pub use kvs_system::config::STANDALONE_CLUSTER_FILE;

use super::{ClusterError, ClusterSlot, own_file, waiting};
use crate::database::Database;

/// Interval of requests for the file.
const REQUEST_INTERVAL: Duration = Duration::from_millis(200);

/// Where the cluster file comes from.
#[derive(Debug)]
pub(super) enum Source {
    Local(ClusterFile),
    /// A seed on this machine has it.
    Seeds,
}

/// Loads the cluster file, or creates one if there are no seeds. Returns nothing for a standalone
/// node.
pub(super) fn find_or_create(
    settings: &Settings,
    store: &dyn Store,
    identity: &Identity,
    seeds: &[Seed],
) -> Result<Option<Source>, ClusterError> {
    let path = config::cluster_file(settings);
    if path.exists() || settings.cluster_file.is_some() {
        let file = ClusterFile::load(&path)?;
        return match identity.cluster.filter(|found| *found != file.cluster()) {
            None => Ok(Some(Source::Local(file))),
            Some(found) => {
                let data_dir = settings.data_dir.clone();
                let wanted = file.cluster();
                Err(ClusterError::OtherCluster { data_dir, found, path, wanted })
            }
        };
    }
    match (settings.bind_address.is_loopback(), seeds.is_empty()) {
        (true, true) if let Some(found) = identity.cluster => {
            Err(ClusterError::FileGone { data_dir: settings.data_dir.clone(), found, path })
        }
        (_, true) if !settings.links.is_empty() => Err(ClusterError::NoFileForLinks { path }),
        (_, true) if settings.join_only && store.last(Column::Data)?.is_none() => {
            Err(ClusterError::NothingToJoin { path })
        }
        (true, true) => {
            // A node that was standalone keeps its secrets, and so its tokens.
            let file = if own_file::path(settings, false).exists() {
                own_file::load(settings, false)?
            } else {
                ClusterFile::new(rand::random(), rand::random(), rand::random())
            };
            file.save(&path)?;
            local::cluster::allow_sharing_file(store)?;
            Ok(Some(Source::Local(file)))
        }
        (true, false) => Ok(Some(Source::Seeds)),
        (false, true) => {
            tracing::warn!(
                "this node is standalone, since there is no {}: to let others join it, run `kvs \
                 cluster invite`",
                path.display()
            );
            Ok(None)
        }
        (false, false) => Err(ClusterError::NoFile { seeds: settings.seed_nodes.join(", "), path }),
    }
}

/// The secrets of a standalone node, for its tokens and its CA: a cluster file like any other, created if
/// there is none.
pub fn standalone(settings: &Settings) -> Result<ClusterFile, ClusterError> {
    let path = own_file::path(settings, false);
    if !path.exists() {
        ClusterFile::new(rand::random(), rand::random(), rand::random()).save(&path)?;
    }
    let file = ClusterFile::load(&path)?;
    own_file::remember(settings, &file);
    Ok(file)
}

/// Asks the seeds until one on this machine names a cluster file that this node may take. Nothing if the node stops before.
pub(super) async fn request_from_seeds(
    database: &Arc<Database>,
    slot: &ClusterSlot,
    seeds: &[Seed],
) -> Option<ClusterFile> {
    tracing::info!("no cluster file: waiting for a seed of the same user on this machine");
    let (tasks, shutdown) =
        (database.lifecycle().tasks().clone(), database.lifecycle().ending_tasks().clone());
    let metrics = Arc::new(PeerMetrics::default());
    let client = PeerClient::anonymous(metrics, PeerLimits::default(), tasks, shutdown.clone());
    let client = client
        .map_err(|error| {
            database.lifecycle().fail(format!("the cluster file cannot be requested: {error}"));
        })
        .ok()?;
    let mut ticks = kvs_system::time::ticks(REQUEST_INTERVAL);
    let settings = database.settings();
    let mut reported = settings.seed_nodes.clone();
    loop {
        shutdown.run_until_cancelled(ticks.tick()).await?;
        for (at, (seed, name)) in seeds.iter().zip(&settings.seed_nodes).enumerate() {
            let requested = shutdown.run_until_cancelled(Box::pin(request(&client, seed))).await?;
            let described = match requested {
                Ok(file) => {
                    tracing::info!("the cluster file was read in the data directory of {name}");
                    return save(database, file);
                }
                Err(failures) => waiting::describe(name, &failures, settings.port),
            };
            // Logged once: it is normal that a seed has not started yet.
            if reported[at] != described {
                tracing::info!("no cluster file yet from {described}");
                reported[at] = described;
                let shown = slot.seeds_without_file.lock();
                shown.unwrap_or_else(PoisonError::into_inner).clone_from(&reported);
            }
        }
    }
}

async fn request(client: &PeerClient, seed: &Seed) -> Result<ClusterFile, Vec<SeedFailure>> {
    let mut addresses =
        resolve(seed).await.map_err(|error| vec![SeedFailure::Unresolved(error)])?;
    addresses.sort_unstable();
    let mut failures = Vec::new();
    for address in addresses {
        let requested = async {
            if !address.ip().is_loopback() {
                return Err(format!("it has no loopback address; {}", file_of_seed::REMEDY));
            }
            let connection =
                client.connect(address, None).await.map_err(|error| error.explain())?;
            file_of_seed::fetch(&connection).await
        };
        match requested.await {
            Ok(file) => return Ok(file),
            Err(error) => failures.push(SeedFailure::NoAnswer { address, error }),
        }
    }
    Err(failures)
}

fn save(database: &Database, file: ClusterFile) -> Option<ClusterFile> {
    let path = config::cluster_file(database.settings());
    if let Some(found) = database.identity().cluster.filter(|own| *own != file.cluster()) {
        let data_dir = database.settings().data_dir.clone();
        database.lifecycle().fail(ClusterError::FileGone { data_dir, found, path }.to_string());
        return None;
    }
    let saved = file.save_new(&path).map_err(|error| error.to_string()).and_then(|()| {
        local::cluster::allow_sharing_file(&*database.shared_store())
            .map_err(|error| error.to_string())
    });
    match saved {
        Ok(()) => Some(file),
        Err(error) => {
            database
                .lifecycle()
                .fail(format!("cannot save the cluster file {}: {error}", path.display()));
            None
        }
    }
}
