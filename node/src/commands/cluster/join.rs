//! `kvs cluster join`.

mod aftermath;

use std::io::{self, Read as _};
use std::net::{IpAddr, TcpListener, ToSocketAddrs as _, UdpSocket};
use std::path::{Path, PathBuf};

use clap::Args;
use kvs_cli::cluster::joining::{check_not_apart, print_joined, until_joined};
use kvs_cli::config::{SettingFlags, sources};
use kvs_cli::{CommandResult, Failure, output, question, terminal};
use kvs_client::{
    Client, ClusterFile, ClusterStatus,
    cluster_file::{Invitation, MAX_SIZE},
};
use kvs_config::{POD_FILE, Seed, Settings};
use kvs_runtime::backup::start_over::{INVITATION, obstacles};
use kvs_runtime::cluster::{Probe, StoreSummary, link_port, peer_port};
use kvs_storage::store::{RocksOptions, RocksStore};
use kvs_system::config::{Environment, existing};
use kvs_system::data_dir::DataLock;
use reqwest::Method;
use serde_json::json;
use uuid::Uuid;

use self::aftermath::Aftermath;
use super::originals::Originals;
use super::own_node::{Changes, OwnNode, check_changeable};
use super::plain_file;

/// Add this machine's node to a cluster.
///
/// With an invitation from `kvs cluster invite`, the command sets `seed_nodes` and `join_only`, and also `bind_address`
/// if the node is reachable only from this machine. It restarts a running node, and waits until the node has copied the
/// data. If clients have written to the node, its store is kept as a backup, whose keys `kvs cluster merge` can add to
/// the cluster.
///
/// An invitation for a site also sets `site` and `links`. The options `--site`, `--links`, `--link-port` and
/// `--seed-nodes` take precedence, and are saved too. An invitation for a new site has no seeds, so each machine after
/// the first needs `--seed-nodes` with a machine of that site.
///
/// With a plain cluster file, the node must be stopped and empty, and you set `seed_nodes` yourself. If the node is
/// already in the cluster, the command updates its cluster file, for example after `kvs cluster rotate`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sudo kvs cluster join db.invite
  sudo kvs cluster join iad.invite --seed-nodes iad1:8080,iad2:8080,iad3:8080
  kvs cluster join cluster.kvs node2 && kvs start node2")]
pub(super) struct Join {
    /// Invitation or cluster file, or - for an invitation on standard input
    file: PathBuf,

    /// Configuration file of the node, with or without .yaml [default: config.yaml; with an invitation, also that of
    /// the package or of the only running node]
    #[arg(value_name = "CONFIG")]
    config: Option<PathBuf>,

    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    settings: SettingFlags,
}

impl Join {
    pub(super) async fn run(self, environment: Environment) -> CommandResult {
        let invitation = read(&self.file)?;
        let (config, flags) = (self.config.as_deref(), self.settings.0);
        if invitation.seed_nodes.is_empty() && invitation.links.is_empty() && !has(&flags, "links")
        {
            let pod = existing(Path::new(POD_FILE));
            let config = config.or(pod.as_deref());
            config.map(check_changeable).transpose()?;
            let settings = sources(config, environment, flags)?.load()?.settings;
            return plain_file::join(&settings, &invitation.file, &self.file);
        }
        // `--links` is only valid with a site.
        let site = invitation.site.as_ref().filter(|_| !has(&flags, "site"));
        let site = site.map(|site| ("site".to_owned(), site.to_string()));
        let node = OwnNode::find_or_create(
            config,
            environment,
            flags.iter().cloned().chain(site).collect(),
        )?;
        let invitation = with_options(invitation, &node.settings, &flags)?;
        let client = node.client()?;
        let links = invitation.links.iter().map(|link| format!("peer://{link}").parse::<Seed>());
        let seeds = invitation.seed_nodes.iter().map(|seed| seed.parse::<Seed>());
        let addresses = seeds.chain(links).collect::<Result<Vec<_>, _>>()?;
        let store = find_store(&node.settings, client.as_ref()).await?;
        let before = match &client {
            Some(client) => client.cluster().await.ok(),
            None => None,
        };
        let former_cluster = store.as_ref().and_then(|store| store.cluster);
        let moves = former_cluster != Some(invitation.file.cluster());
        if client.is_some() {
            if moves || before.as_ref().is_some_and(ClusterStatus::has_left) {
                let is_kept = moves && store.as_ref().is_some_and(|store| !store.unused);
                obstacles::check(&node.settings, is_kept).map_err(|reason| unchanged(&reason))?;
            }
            check_ports(&node.settings, before.as_ref())?;
            // Seeds that are given as an option may include this node, and machines that have not joined yet.
            let (seeds, links) = addresses.split_at(invitation.seed_nodes.len());
            let is_by_link = seeds.is_empty() || has(&flags, "seed_nodes") && !links.is_empty();
            let probe = Probe::new(&node.settings, &invitation.file, is_by_link)?;
            check_reachable(&probe, if is_by_link { links } else { seeds }).await?;
        }
        let changes = changes(&node, store, &invitation, &addresses, self.yes)?;
        let saved = node.settings.data_dir.join(INVITATION);
        let originals = Originals::of(&[&node.config, &saved])?;
        let aftermath = Aftermath::new(&node, former_cluster);
        let beginning = async {
            node.set(&changes)?;
            if !node.settings.data_dir.exists() {
                drop(DataLock::take(&node.settings.data_dir)?);
            }
            node.save(&invitation.file, &saved)?;
            if let Some(client) = &client {
                client.restart().await?;
            }
            Ok::<(), Failure>(())
        };
        beginning.await.map_err(|failure| originals.restore(&failure))?;
        let cluster = invitation.file.cluster();
        let Some(client) = client else {
            if moves && node.settings.peer_tls.cert_file.is_some() {
                output::notice(obstacles::NEEDS_CERTIFICATE);
            }
            let config = node.config.display();
            return output::line(format_args!(
                "the node of {config} joins cluster {cluster} when it starts"
            ));
        };
        let joined = until_restarted_and_joined(&client, before.as_ref(), &saved, cluster).await;
        let status = joined.map_err(|failure| aftermath.explain(&failure, &originals))?;
        report(&status, before.as_ref())
    }
}

fn unchanged(reason: &str) -> Failure {
    Failure::new(format!("{reason}; nothing was changed"))
}

fn has(flags: &[(String, String)], name: &str) -> bool {
    flags.iter().any(|(given, _)| given == name)
}

/// Replaces the parts of an invitation for which options were given. `settings` has their values.
fn with_options(
    mut invitation: Invitation,
    settings: &Settings,
    flags: &[(String, String)],
) -> Result<Invitation, Failure> {
    let is_other_site = has(flags, "site") && settings.site != invitation.site;
    if is_other_site && !invitation.seed_nodes.is_empty() {
        return Err(Failure::new(
            "this invitation adds a machine to the site that made it; for a new site, make one with \
             `kvs cluster invite --site NAME`",
        ));
    }
    invitation.site.clone_from(&settings.site);
    if has(flags, "links") {
        invitation.links.clone_from(&settings.links);
    }
    if has(flags, "seed_nodes") {
        invitation.seed_nodes.clone_from(&settings.seed_nodes);
    }
    Ok(invitation)
}

fn read(path: &Path) -> Result<Invitation, Failure> {
    if path != Path::new("-") {
        return Ok(Invitation::load(path)?);
    }
    let mut text = String::new();
    terminal::invitation_input()?.take(MAX_SIZE).read_to_string(&mut text)?;
    Invitation::parse(&text).map_err(|error| {
        Failure::new(format!("the invitation on standard input is invalid: {error}"))
    })
}

/// A running node must not stop serving for a cluster that it cannot reach, or that refuses its invitation.
async fn check_reachable(probe: &Probe, seeds: &[Seed]) -> CommandResult {
    let mut reason = String::new();
    for seed in seeds {
        match probe.try_seed(seed).await {
            Ok(()) => return Ok(()),
            Err(error) => reason = format!("{}, port {}: {error}", seed.host(), seed.port()),
        }
    }
    Err(Failure::new(format!(
        "cannot reach the node of this invitation at {reason}; if this machine reaches it at another address, run \
         `kvs cluster invite --address IP` there; nothing was changed"
    )))
}

/// A node opens its ports only after it has given up its store. This tries those that a running node with the status
/// `present` does not have yet.
fn check_ports(settings: &Settings, present: Option<&ClusterStatus>) -> CommandResult {
    let lacks_link = present.is_some_and(|status| status.site.is_none());
    let peer = (present.is_none() && !settings.clustering_enabled).then(|| peer_port(settings));
    let link = (lacks_link && settings.site.is_some()).then(|| link_port(settings));
    for (setting, port) in [("peer_port", peer.transpose()?), ("link_port", link.transpose()?)] {
        if let Some(port) = port
            && let Err(error) = TcpListener::bind((settings.bind_address, port))
            && error.kind() == io::ErrorKind::AddrInUse
        {
            return Err(unchanged(&format!(
                "the node needs port {port}, which is in use; free it, or set `{setting}`"
            )));
        }
    }
    Ok(())
}

/// The settings for the next start, after all checks and questions.
fn changes(
    node: &OwnNode,
    store: Option<StoreSummary>,
    invitation: &Invitation,
    seeds: &[Seed],
    yes: bool,
) -> Result<Changes, Failure> {
    let (settings, cluster) = (&node.settings, invitation.file.cluster());
    if let Some(path) = &settings.cluster_file
        && !ClusterFile::load(path).is_ok_and(|file| file.cluster() == cluster)
    {
        return Err(plain_file::configured_error(path));
    }
    let is_own = invitation.links.is_empty() && seeds.iter().all(|seed| is_itself(seed, settings));
    let is_member = check_store(store, settings, cluster, is_own, yes)?;
    if let Some(name) = settings.store_name.as_ref().filter(|_| !is_member) {
        output::notice(format_args!(
            "this node has `store_name: {name}`; change that if the cluster has another name"
        ));
    }
    let addresses = || seeds.iter().map(|seed| seed.host().parse::<IpAddr>().ok());
    let mut changes = Changes::new();
    if !addresses().all(|address| address.is_some_and(|address| address.is_loopback())) {
        changes = node.listen_on_network(addresses().flatten().any(|ip| ip.is_ipv6()), yes)?;
    }
    let is_kept = |seed: &&String| is_member && !invitation.seed_nodes.contains(seed);
    let seed_nodes = invitation.seed_nodes.iter().chain(settings.seed_nodes.iter().filter(is_kept));
    changes.extend([
        ("seed_nodes", json!(seed_nodes.collect::<Vec<_>>())),
        ("join_only", json!(true)),
    ]);
    if let Some(site) = &invitation.site {
        let is_kept = |link: &&String| is_member && !invitation.links.contains(link);
        let links = invitation.links.iter().chain(settings.links.iter().filter(is_kept));
        changes.extend([("site", json!(site)), ("links", json!(links.collect::<Vec<_>>()))]);
        changes.extend(settings.link_port.map(|port| ("link_port", json!(port))));
    }
    if !settings.clustering_enabled {
        changes.push(("clustering_enabled", json!(true)));
    }
    Ok(changes)
}

/// Whether a seed is the address of the node with these settings. Only an address of this machine can be bound.
fn is_itself(seed: &Seed, settings: &Settings) -> bool {
    let own = settings.bind_address;
    let is_own = |ip: IpAddr| ip == own || own.is_unspecified() && UdpSocket::bind((ip, 0)).is_ok();
    let mut addresses = (seed.host(), seed.port()).to_socket_addrs().into_iter().flatten();
    peer_port(settings).is_ok_and(|port| port == seed.port())
        && addresses.any(|address| is_own(address.ip()))
}

/// Returns whether the node has a store of this cluster. Asks before it gives up another one that clients wrote to.
fn check_store(
    store: Option<StoreSummary>,
    settings: &Settings,
    cluster: Uuid,
    is_own_invitation: bool,
    yes: bool,
) -> Result<bool, Failure> {
    let Some(found) = store else { return Ok(false) };
    if found.cluster == Some(cluster) {
        if is_own_invitation && found.other_members == Some(0) {
            return Err(Failure::new(
                "this node has made the invitation itself: run this on the machine that is to join it; \
                 nothing was changed",
            ));
        }
        return match found.site.zip(settings.site.as_ref()) {
            Some((own, wanted)) if own != *wanted => Err(Failure::new(format!(
                "this node is a member at site {own}: run this on a machine of site {wanted}, or first \
                 run `kvs cluster remove`"
            ))),
            _ => Ok(true),
        };
    }
    if found.other_members > Some(0) {
        return Err(Failure::new(
            "this node is a member of another cluster, which would wait for it: first run `kvs cluster \
             remove` for it, or for the other members if they are gone",
        ));
    }
    question::confirm_here(
        settings,
        yes || found.unused,
        "This node has data of its own. It will keep that as a backup, and serve the data of the cluster \
         instead. Continue?",
    )?;
    Ok(false)
}

/// Asks a running node about its store. `None` if there is no store yet.
async fn find_store(
    settings: &Settings,
    client: Option<&Client>,
) -> Result<Option<StoreSummary>, Failure> {
    if let Some(client) = client {
        return Ok(Some(client.call_route(Method::GET, "cluster/store", &()).await?));
    }
    if !RocksStore::is_in(&settings.data_dir) {
        return Ok(None);
    }
    let store = RocksStore::open_read_only(&settings.data_dir, &RocksOptions::SMALL)?;
    Ok(Some(StoreSummary::read(&store)?))
}

/// Waits for a node that restarts, and had the status `before`. It removes the saved `invitation` once it has used it.
async fn until_restarted_and_joined(
    client: &Client,
    before: Option<&ClusterStatus>,
    invitation: &Path,
    cluster: Uuid,
) -> Result<ClusterStatus, Failure> {
    let departed = before.filter(|before| before.has_left()).map(|before| before.node);
    let has_restarted = |status: &ClusterStatus| {
        !invitation.exists() && status.cluster == cluster && departed != Some(status.node)
    };
    until_joined(client, has_restarted).await
}

fn report(status: &ClusterStatus, before: Option<&ClusterStatus>) -> CommandResult {
    if before.is_some_and(|before| before.node == status.node) {
        // The members that it serves with may all be of its own store.
        check_not_apart(status)?;
    }
    print_joined(status)?;
    check_site_is_reached(status)
}

/// Without seeds, the second machine of a site joins over a link of its own, and never meets the first.
fn check_site_is_reached(status: &ClusterStatus) -> CommandResult {
    let mut local = status.other_members().filter(|peer| !peer.remote).peekable();
    if status.links.is_empty() || local.peek().is_none() || local.any(|peer| peer.reachable) {
        return Ok(());
    }
    Err(Failure::new(
        "the node reaches no other member of its own site; repeat this command with `--seed-nodes \
         HOST:PORT` of one of them, or run `kvs cluster remove` for those that are gone",
    ))
}
