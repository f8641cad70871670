//! `kvs cluster invite`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::Args;
use kvs_cli::cluster::file::protect_redirected_output;
use kvs_cli::cluster::joining::until_accounts_are_loaded;
use kvs_cli::local_nodes::LocalNodes;
use kvs_cli::{CommandResult, Failure, output};
use kvs_client::{Client, ClusterFile, Phase, cluster_file::Invitation};
use kvs_config::{AdvertiseAddress, Settings};
use kvs_core::SiteName;
use kvs_runtime::cluster::{STANDALONE_CLUSTER_FILE, advertised_address, load_own_file};
use kvs_system::config::{Environment, cluster_file};
use serde_json::json;

use super::new_site::NewSite;
use super::originals::Originals;
use super::own_node::{Changes, OwnNode};

/// Print an invitation that lets other machines join this machine's running node.
///
/// The node keeps its keys, users and tokens. If it is reachable only from this machine, the command sets
/// `bind_address` in its configuration and restarts it. The command also sets `join_only`, so that the node never
/// founds a second cluster after losing its disk.
///
/// The invitation is the cluster file plus this node's address, and any number of machines can use it. Anyone who has
/// it can join, and read and write all data.
///
/// The machines join this node's site, if it has one. With `--site`, they form a new site, which needs only one TCP
/// connection to this one.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sudo kvs cluster invite > db.invite       then, on each new machine: sudo kvs cluster join db.invite
  sudo kvs cluster invite | ssh db2 sudo kvs cluster join -
  sudo kvs cluster invite --site iad --link kvs.fra.example.org:9081 > iad.invite")]
pub(super) struct Invite {
    /// Name or configuration file of the node [default: config.yaml, the package's service, or the only running node]
    #[arg(value_name = "CONFIG")]
    config: Option<PathBuf>,

    /// Address at which the other machines reach this one [default: `advertise_address`, or the address of the default
    /// route]
    #[arg(long, value_name = "IP")]
    address: Option<IpAddr>,

    #[command(flatten)]
    new_site: NewSite,

    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

impl Invite {
    pub(super) async fn run(self, environment: Environment) -> CommandResult {
        let config =
            LocalNodes::find(&environment).file_to_change(self.config.as_deref())?.ok_or_else(
                || Failure::new("found no node: start it, or name its configuration file"),
            )?;
        let node = OwnNode::load(config, environment, Vec::new())?;
        let client = node.client()?.ok_or_else(|| {
            Failure::new(format!(
                "the node of {} does not run: start it first",
                node.config.display()
            ))
        })?;
        let port = peer_port(&node.settings)?;
        let address = self.address(&node.settings, &client).await?;
        let (site, mut changes) = self.new_site.prepare(&node.settings, &client).await?;
        changes.extend(self.changes(&node, address)?);
        let path = cluster_file(&node.settings);
        let is_standalone = !path.exists();
        let first_file = if is_standalone {
            Some(standalone_file(&node.settings, &client).await?)
        } else {
            None
        };
        let originals = Originals::of(&[&node.config])?;
        node.set(&changes)?;
        if let Some(file) = first_file {
            node.save(&file, &path).map_err(|failure| originals.restore(&failure))?;
        }
        // An earlier call may have changed the files, and ended before the restart.
        let is_due = is_standalone
            || !changes.is_empty()
            || !serves_at(&client, address, site.as_ref()).await;
        if is_due && let Err(failure) = restart(&client, address, site.as_ref()).await {
            return Err(originals.restore_and_restart(&failure, &client).await);
        }
        if !node.settings.join_only {
            node.set(&vec![("join_only", json!(true))])?;
        }
        let advertised = self.address.map(AdvertiseAddress::from);
        let advertised = advertised.or_else(|| node.settings.advertise_address.clone());
        let advertised = advertised.filter(|at| at.ip().is_none_or(|ip| !ip.is_unspecified()));
        let seed = advertised.unwrap_or_else(|| address.into()).seed(port);
        let file = ClusterFile::load(&path)?;
        let (invitation, advice) = if self.new_site.is_wanted() {
            self.new_site.invitation(file, seed.host(), &node.settings, &client).await?
        } else {
            let (host, port) = (seed.host(), seed.port());
            let advice = format!(
                "on each new machine, which must reach {host} on port {port} by TCP and UDP"
            );
            let (seed_nodes, links) = (vec![seed.to_string()], node.settings.links);
            (Invitation { file, seed_nodes, site, links }, advice)
        };
        protect_redirected_output()?;
        output::bytes(invitation.to_text().as_bytes())?;
        output::notice(format_args!(
            "run `kvs cluster join` with this invitation {advice}; keep it secret"
        ));
        Ok(())
    }

    /// A member of a cluster keeps the address that its peers know. Fails for a node that is none itself.
    async fn address(&self, settings: &Settings, client: &Client) -> Result<IpAddr, Failure> {
        if !client.readyz().await? {
            return Err(Failure::new("this node is not ready; run this on a member that serves"));
        }
        let is_alone = client.members().await?.members.len() == 1;
        let present = own_address(client).await?.filter(|ip| !(is_alone && ip.is_loopback()));
        let everywhere =
            Settings { bind_address: Ipv4Addr::UNSPECIFIED.into(), ..settings.clone() };
        Ok(self.address.or(present).unwrap_or_else(|| advertised_address(&everywhere, &[], 0)))
    }

    fn changes(&self, node: &OwnNode, address: IpAddr) -> Result<Changes, Failure> {
        let settings = &node.settings;
        let mut changes = Changes::new();
        if !address.is_loopback() {
            changes = node.listen_on_network(address.is_ipv6(), self.yes)?;
        }
        let present = settings.advertise_address.clone().unwrap_or(settings.bind_address.into());
        if self.address.is_some_and(|given| AdvertiseAddress::from(given) != present) {
            changes.push(("advertise_address", json!(address)));
        }
        if !settings.clustering_enabled {
            changes.push(("clustering_enabled", json!(true)));
        }
        Ok(changes)
    }
}

fn peer_port(settings: &Settings) -> Result<u16, Failure> {
    kvs_runtime::cluster::peer_port(settings).ok().filter(|port| *port != 0).ok_or_else(|| {
        Failure::new(
            "the port for other nodes changes at each start: set `peer_port`, and restart the node",
        )
    })
}

/// The file for a node that has no cluster file. Its tokens stay valid only with the secrets that signed them, so this
/// fails if the node has lost those.
async fn standalone_file(settings: &Settings, client: &Client) -> Result<ClusterFile, Failure> {
    let is_member = client.health().await?.members.is_some();
    if is_member
        || settings.auth_enabled
        || settings.data_dir.join(STANDALONE_CLUSTER_FILE).exists()
    {
        return Ok(load_own_file(settings, is_member)?);
    }
    Ok(ClusterFile::new(rand::random(), rand::random(), rand::random()))
}

/// The address that the node tells its peers. Nothing for a standalone node that listens on all addresses.
async fn own_address(client: &Client) -> Result<Option<IpAddr>, Failure> {
    let (id, members) = (client.health().await?.node_id, client.members().await?.members);
    let own = members.iter().find(|member| Some(member.id) == id);
    let address = own.and_then(|member| member.address.parse::<SocketAddr>().ok());
    Ok(address.map(|address| address.ip()).filter(|ip| !ip.is_unspecified()))
}

/// Restarts the node, and waits until it serves as a member at this address.
async fn restart(client: &Client, address: IpAddr, site: Option<&SiteName>) -> CommandResult {
    client.restart().await?;
    super::until_restarted(async || serves_at(client, address, site).await).await?;
    until_accounts_are_loaded(client).await
}

async fn serves_at(client: &Client, address: IpAddr, site: Option<&SiteName>) -> bool {
    let site = site.map(SiteName::as_str);
    client
        .cluster()
        .await
        .is_ok_and(|status| status.phase() == Phase::Serving && status.site.as_deref() == site)
        && own_address(client).await.is_ok_and(|own| own == Some(address))
}
