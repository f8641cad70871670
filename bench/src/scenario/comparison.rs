//! Compares all servers with fixed numbers of connections and keys.

use std::path::Path;

use super::{Case, ScenarioError, Section, Settings, fill_all, interleave, sample, workload};
use crate::{
    results::Operation,
    server::Fleet,
    target::{Endpoint, Protocol},
    workload::Workload,
};

/// Number of connections for single requests.
const CONNECTIONS: usize = 64;

/// Number of connections for batches.
const BATCH_CONNECTIONS: usize = 8;

/// Puts per batch.
const BATCH: usize = 100;

/// Number of keys for single requests.
const KEYS: u64 = 100_000;

/// Number of keys for batches.
const BATCH_KEYS: u64 = 1_000_000;

const STORES: [Protocol; 5] =
    [Protocol::Kvs, Protocol::Redis, Protocol::EtcdGrpc, Protocol::EtcdGateway, Protocol::Nats];

const READERS: [Protocol; 6] = [
    Protocol::Kvs,
    Protocol::Bare,
    Protocol::Redis,
    Protocol::EtcdGrpc,
    Protocol::EtcdGateway,
    Protocol::Nats,
];

const GUARDED: [Protocol; 2] = [Protocol::Kvs, Protocol::KvsGuarded];

const BUILDS: [Protocol; 2] = [Protocol::Kvs, Protocol::KvsBaseline];

/// NATS has no batches.
const BATCHERS: [Protocol; 3] = [Protocol::Kvs, Protocol::Redis, Protocol::EtcdGrpc];

pub(super) async fn put_on_disk(settings: &Settings) -> Result<Section, ScenarioError> {
    put(settings, &settings.disk).await
}

pub(super) async fn put_in_memory(settings: &Settings) -> Result<Section, ScenarioError> {
    put(settings, &settings.tmpfs).await
}

async fn put(settings: &Settings, place: &Path) -> Result<Section, ScenarioError> {
    let fleet = Fleet::start(&STORES, &settings.programs, place).await;
    let asked = format!("durable puts of 256 B over {CONNECTIONS} connections, {KEYS} keys");
    let mut section = settings.section(asked, place, &fleet);
    let load = |endpoint| settings.load(endpoint, workload(KEYS, 0, 1), CONNECTIONS);
    let cases = cases(&fleet.endpoints(&STORES), Operation::Put, CONNECTIONS, load);
    interleave(settings, &cases, Some(place), &mut section).await?;
    fleet.stop().await;
    Ok(section)
}

pub(super) async fn get(settings: &Settings) -> Result<Section, ScenarioError> {
    let (place, reads) = (&settings.disk, workload(KEYS, 100, 1));
    let fleet = filled_with_bare(settings, &reads).await?;
    let asked = format!("reads of 256 B over {CONNECTIONS} connections, {KEYS} keys");
    let mut section = settings.section(asked, place, &fleet);
    let load = |endpoint| settings.load(endpoint, reads.clone(), CONNECTIONS);
    let cases = cases(&fleet.endpoints(&READERS), Operation::Get, CONNECTIONS, load);
    interleave(settings, &cases, None, &mut section).await?;
    fleet.stop().await;
    Ok(section)
}

/// Starts all stores with all keys, and the bare handler with a response of KVS.
pub(super) async fn filled_with_bare(
    settings: &Settings,
    workload: &Workload,
) -> Result<Fleet, ScenarioError> {
    let place = &settings.disk;
    let mut fleet = Fleet::start(&STORES, &settings.programs, place).await;
    fill_all(&fleet.endpoints(&STORES), workload).await?;
    let response = sample(&fleet, workload).await?;
    fleet.add_bare(&settings.programs, place, &response).await;
    Ok(fleet)
}

pub(super) async fn batch(settings: &Settings) -> Result<Section, ScenarioError> {
    let place = &settings.disk;
    let fleet = Fleet::start(&BATCHERS, &settings.programs, place).await;
    let asked = format!(
        "batches of {BATCH} durable puts of 256 B over {BATCH_CONNECTIONS} connections, \
         {BATCH_KEYS} keys (`_batch`, Redis `MSET`, an etcd transaction)"
    );
    let mut section = settings.section(asked, place, &fleet);
    let load =
        |endpoint| settings.load(endpoint, workload(BATCH_KEYS, 0, BATCH), BATCH_CONNECTIONS);
    let cases = cases(&fleet.endpoints(&BATCHERS), Operation::Batch, BATCH_CONNECTIONS, load);
    interleave(settings, &cases, Some(place), &mut section).await?;
    fleet.stop().await;
    Ok(section)
}

/// Puts and reads on KVS, with all protections off and on.
pub(super) async fn guarded(settings: &Settings) -> Result<Section, ScenarioError> {
    let place = &settings.disk;
    let fleet = Fleet::start(&GUARDED, &settings.programs, place).await;
    let endpoints = fleet.endpoints(&GUARDED);
    fill_all(&endpoints, &workload(KEYS, 0, 1)).await?;
    let asked = format!(
        "durable puts and reads of 256 B over {CONNECTIONS} connections, {KEYS} keys, with \
         authentication, modes, rate limits and the tamper-evident log off and on"
    );
    let mut section = settings.section(asked, place, &fleet);
    let load =
        |reads| move |endpoint| settings.load(endpoint, workload(KEYS, reads, 1), CONNECTIONS);
    let mut all = cases(&endpoints, Operation::Put, CONNECTIONS, load(0));
    all.extend(cases(&endpoints, Operation::Get, CONNECTIONS, load(100)));
    interleave(settings, &all, Some(place), &mut section).await?;
    fleet.stop().await;
    Ok(section)
}

/// Two builds of KVS. Reads come first: compactions after writes would slow them down.
pub(super) async fn baseline(settings: &Settings) -> Result<Section, ScenarioError> {
    let place = &settings.disk;
    let fleet = Fleet::start(&BUILDS, &settings.programs, place).await;
    let endpoints = fleet.endpoints(&BUILDS);
    fill_all(&endpoints, &workload(KEYS, 0, 1)).await?;
    let asked = "reads, durable puts and batches as above, beside the program of `--baseline`";
    let mut section = settings.section(asked.to_owned(), place, &fleet);
    for (operation, workload, connections) in [
        (Operation::Get, workload(KEYS, 100, 1), CONNECTIONS),
        (Operation::Put, workload(KEYS, 0, 1), CONNECTIONS),
        (Operation::Batch, workload(BATCH_KEYS, 0, BATCH), BATCH_CONNECTIONS),
    ] {
        let load = |endpoint| settings.load(endpoint, workload.clone(), connections);
        let cases = cases(&endpoints, operation, connections, load);
        interleave(settings, &cases, None, &mut section).await?;
    }
    fleet.stop().await;
    Ok(section)
}

fn cases(
    endpoints: &[Endpoint],
    operation: Operation,
    connections: usize,
    load: impl Fn(Endpoint) -> crate::load::Load,
) -> Vec<Case> {
    let point = connections as u64;
    endpoints.iter().map(|&endpoint| Case { operation, point, load: load(endpoint) }).collect()
}
