//! Starts a node's part in a cluster.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_client::ClusterFile;
use kvs_config::{Seed, Settings};
use kvs_core::Format;
use kvs_core::digest::DigestKey;
use kvs_core::engine::{Config, Engine};
use kvs_core::failure_detector::{BootId, Incarnation, NodeInfo};
use kvs_core::wire::PROTOCOL;
use kvs_network::failure_detector;
use kvs_network::peer::link::LinkEndpoint;
use kvs_network::peer::{
    Credentials, PeerClient, PeerLimits, PeerMetrics, PeerName, PeerServing, Trust,
};
use kvs_storage::local::{self, Identity};
use kvs_storage::store::{Column, Store, StoreError};
use tokio::sync::{mpsc, watch};

use super::address::PeerPort;
use super::cluster_file::{self, Source, file_of_seed::Offer};
use super::discovery::Discovery;
use super::peer_api::PeerApi;
use super::search::Search;
use super::{
    Cluster, ClusterError, ClusterSlot, address, audit_heads, key_ring, links, own_file, secrets,
};
use crate::cluster::replication::{
    Acks, NodeHost, PeerConnections, ReplicationMetrics, Spread, driver,
};
use crate::database::Database;

/// In so many gossip intervals, each member contacts the address of a node that is down.
const SEARCH_INTERVALS: u32 = 6;
/// How long requests of peers in flight may take when the node stops.
const PEER_SHUTDOWN: Duration = Duration::from_secs(2);

/// What [`start`] needs. Everything that can be refused was checked, and the ports are bound.
#[derive(Debug)]
pub struct Plan {
    cluster_file: Source,
    seeds: Vec<Seed>,
    port: PeerPort,
}

/// Checks the configuration of the cluster and binds the peer port. Returns nothing for a standalone
/// node.
pub fn plan(
    settings: &Settings,
    store: &dyn Store,
    identity: &Identity,
) -> Result<Option<Plan>, ClusterError> {
    if !settings.clustering_enabled {
        return Ok(None);
    }
    let seeds: Vec<Seed> =
        settings.seed_nodes.iter().filter_map(|seed| seed.parse().ok()).collect();
    let cluster_file = cluster_file::find_or_create(settings, store, identity, &seeds)?;
    let Some(cluster_file) = cluster_file else { return Ok(None) };
    let has_standalone_data = identity.cluster.is_none() && store.last(Column::Data)?.is_some();
    let has_links = !settings.links.is_empty();
    if has_standalone_data && (has_links || settings.join_only && !seeds.is_empty()) {
        let setting = if has_links { "links" } else { "join_only" };
        return Err(ClusterError::HasData { data_dir: settings.data_dir.clone(), setting });
    }
    let port = address::bind(settings, &seeds)?;
    Ok(Some(Plan { cluster_file, seeds, port }))
}

/// Starts at once, or as soon as the node has the cluster file of a seed. `client` is the address for
/// clients.
pub fn start(
    database: &Arc<Database>,
    slot: &Arc<ClusterSlot>,
    plan: Plan,
    client: SocketAddr,
) -> Result<(), ClusterError> {
    let Plan { cluster_file, seeds, port } = plan;
    match cluster_file {
        Source::Local(file) => start_with(&file, database, slot, seeds, port, client),
        Source::Seeds => {
            let (database, slot) = (database.clone(), slot.clone());
            database.clone().lifecycle().spawn(async move {
                let requested =
                    Box::pin(cluster_file::request_from_seeds(&database, &slot, &seeds));
                let Some(file) = requested.await else { return };
                let started = start_with(&file, &database, &slot, seeds, port, client);
                if let Err(error) = started {
                    database
                        .lifecycle()
                        .fail(format!("this node cannot join the cluster: {error}"));
                }
            });
            Ok(())
        }
    }
}

fn start_with(
    file: &ClusterFile,
    database: &Arc<Database>,
    slot: &Arc<ClusterSlot>,
    seeds: Vec<Seed>,
    port: PeerPort,
    client: SocketAddr,
) -> Result<(), ClusterError> {
    let PeerPort { server, socket, advertised, link } = port;
    let (settings, port) = (database.settings(), server.local_addr().port());
    database.authenticator().set_cluster_file(file);
    own_file::remember(settings, file);
    let boot = BootId(rand::random());
    let trust = Trust::of(&settings.peer_tls, file)?;
    let name = PeerName::Node(database.identity().node);
    let credentials = Arc::new(Credentials::new(name, &trust, database.clock())?);
    let peer_metrics = Arc::new(PeerMetrics::default());
    let limits = PeerLimits { shutdown: PEER_SHUTDOWN, ..PeerLimits::default() };
    let (tasks, shutdown) =
        (database.lifecycle().tasks().clone(), database.lifecycle().ending_tasks().clone());

    let peer_client = PeerClient::new(
        credentials.clone(),
        peer_metrics.clone(),
        limits,
        tasks.clone(),
        shutdown.clone(),
    );
    let connections = Arc::new(PeerConnections::new(peer_client.clone()));
    let (dial, dials) = mpsc::unbounded_channel();
    let replication = Arc::new(ReplicationMetrics::default());
    let (engine, host) = engine(database, file, boot, !seeds.is_empty())?;
    let members = engine.status(database.times()).members;
    let (engine, thread) = driver::start(
        engine,
        host,
        database.clone(),
        connections.clone(),
        replication.clone(),
        dial,
    )
    .map_err(ClusterError::Thread)?;

    let failure_detector = failure_detector::start(failure_detector::Parts {
        socket,
        me: node_info(database, boot, advertised, client)?,
        seeds: seeds.clone(),
        gossip_interval: settings.gossip_interval.into(),
        ring: key_ring(file),
        pull: connections.clone(),
        clock: database.clock(),
        shutdown: shutdown.clone(),
        tasks,
    })?;
    connections.set_failure_detector(failure_detector.clone());

    let (file, file_in_use) = watch::channel(file.clone());
    let may_share_file = settings.bind_address.is_loopback()
        && local::cluster::may_share_file(&*database.shared_store())?;
    let offer = Offer { file: file_in_use, address: server.local_addr() };
    let handler = Arc::new(PeerApi {
        database: database.clone(),
        slot: slot.clone(),
        engine: engine.clone(),
        failure_detector: failure_detector.clone(),
        cluster_file: may_share_file.then_some(offer),
        is_link: false,
    });
    if let Some((site, port)) = settings.site.clone().zip(link) {
        let endpoint = LinkEndpoint { site, credentials: credentials.clone(), client: peer_client };
        links::start(endpoint, port, &handler, dials);
    }
    let serving = PeerServing {
        credentials: credentials.clone(),
        handler,
        metrics: peer_metrics.clone(),
        limits,
    };
    database.lifecycle().spawn(server.serve(serving, shutdown));
    let acks = Arc::new(Acks::new(engine.clone(), connections.clone()));
    let spread = Arc::new(Spread::new(engine.clone(), connections.clone()));
    let checking =
        audit_heads::run(database.clone(), connections.clone(), failure_detector.clone());
    database.lifecycle().spawn_until_stop(checking);
    let addresses = local::cluster::PeerAddresses::read(database.store())?;
    let discovery = Discovery::new(
        database.clone(),
        engine.clone(),
        failure_detector.clone(),
        addresses,
        members,
    );
    let following =
        address::follow(database.clone(), failure_detector.clone(), seeds.clone(), port);
    database.lifecycle().spawn_until_stop(following);
    let search = Search {
        engine: engine.clone(),
        connections: connections.clone(),
        failure_detector: failure_detector.clone(),
        seeds,
        addresses: discovery.addresses().peers.clone(),
    };
    database.lifecycle().spawn_until_stop(search.run());
    database.lifecycle().spawn(discovery.run());

    let id = file.borrow().cluster();
    database.audit().set_cluster(id);
    let engine_thread = Mutex::new(Some(thread));
    let cluster = Cluster {
        id,
        engine,
        acks,
        site_leave: Mutex::default(),
        spread,
        failure_detector,
        peer_metrics,
        replication,
        connections,
        credentials,
        file,
        engine_thread,
    };
    // This runs once for each node.
    let _already_set = slot.cluster.set(cluster);
    database.lifecycle().spawn_until_stop(secrets::report(database.clone(), slot.clone()));
    Ok(())
}

/// The replication engine, resumed from what the last run persisted.
fn engine(
    database: &Arc<Database>,
    file: &ClusterFile,
    boot: BootId,
    has_seeds: bool,
) -> Result<(Engine, NodeHost<Arc<Database>>), ClusterError> {
    let settings = database.settings();
    let identity = database.identity().clone();
    let store = database.shared_store();
    let resumed = local::cluster::read(&*store)?;
    let config = Config {
        cluster: file.cluster(),
        node: identity.node,
        boot_id: boot.0,
        name: database.name(),
        first_started: identity.first_started,
        has_seeds,
        founding_delay: founding_delay(settings, &*store)?,
        join_only: settings.join_only,
        sync_interval: settings.sync_interval.into(),
        catchup_interval: settings.catchup_interval.into(),
        max_clock_drift: settings.max_clock_drift.into(),
        tombstone_retention: settings.tombstone_retention.into(),
        bootstrap_revision_age: settings.bootstrap_max_age.into(),
        bootstrap_rate: settings.bootstrap_rate.map(|rate| rate.as_len() as u64),
        newest_format: Format::NEWEST,
        site: settings.site.clone(),
        links: settings.links.clone(),
    };
    let host = NodeHost {
        store,
        digest: database.shared_digest(),
        commit: database.clone(),
        identity,
        cluster: file.cluster(),
        founding_key: DigestKey::new(file.digest_key()),
        log_epoch: database.log_epoch(),
    };
    let now = database.times();
    Ok((Engine::new(config, resumed, now, &host)?, host))
}

/// See [`Config::founding_delay`].
fn founding_delay(settings: &Settings, store: &dyn Store) -> Result<Option<Duration>, StoreError> {
    if store.last(Column::Data)?.is_some() {
        // A standalone node brings its data into a cluster of its own.
        return Ok(None);
    }
    // A cluster file that this node has just created cannot be that of an existing cluster.
    let is_first = settings.seed_nodes.is_empty()
        && local::cluster::may_share_file(store)?
        && !local::cluster::has_started_over(store)?;
    let search = Duration::from(settings.gossip_interval) * SEARCH_INTERVALS;
    Ok((!is_first || settings.join_only).then_some(search.min(settings.seed_timeout.into())))
}

/// How this node introduces itself to others.
fn node_info(
    database: &Database,
    boot: BootId,
    peer: SocketAddr,
    client: SocketAddr,
) -> Result<NodeInfo, ClusterError> {
    let starts = local::cluster::count_start(&*database.shared_store())?;
    Ok(NodeInfo {
        node: database.identity().node,
        name: database.name(),
        boot,
        incarnation: Incarnation::of_start(starts),
        gossip: peer,
        peer,
        client: SocketAddr::new(peer.ip(), client.port()),
        first_started: database.identity().first_started,
        zone: None,
        site: database.settings().site.clone(),
        protocol: PROTOCOL.into(),
        release: env!("CARGO_PKG_VERSION").to_owned(),
    })
}
