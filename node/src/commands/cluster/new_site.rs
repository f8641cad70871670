//! The options of `kvs cluster invite` for the machines of another site.

use std::net::{IpAddr, SocketAddr};

use clap::Args;
use kvs_cli::Failure;
use kvs_client::cluster_file::Invitation;
use kvs_client::{Client, ClusterFile};
use kvs_config::{LinkAddressError, Settings, check_link};
use kvs_core::SiteName;
use kvs_runtime::cluster::link_port;
use serde_json::json;

use super::own_node::Changes;

/// So many members are enough for one of them to answer.
const DEFAULT_LINKS: usize = 3;

#[derive(Debug, Args)]
pub(super) struct NewSite {
    /// Invite the machines of a new site with this name
    #[arg(long, value_name = "NAME")]
    site: Option<SiteName>,

    /// Address at which the new site reaches this site's link port; can be repeated [default: the addresses of up to
    /// three members]
    #[arg(long = "link", value_name = "HOST:PORT", requires = "site", value_parser = parse_link)]
    links: Vec<String>,

    /// Set `site` in this node's configuration, if it has none yet, and restart the node
    #[arg(long, value_name = "NAME")]
    own_site: Option<SiteName>,
}

impl NewSite {
    pub(super) const fn is_wanted(&self) -> bool {
        self.site.is_some()
    }

    /// Checks the options. Returns the site of this node, and the settings that it lacks.
    pub(super) async fn prepare(
        &self,
        settings: &Settings,
        client: &Client,
    ) -> Result<(Option<SiteName>, Changes), Failure> {
        // A standalone node has no status.
        let status = client.cluster().await.ok();
        let inherited = status.as_ref().and_then(|status| status.site.as_ref()?.parse().ok());
        let present = settings.site.clone().or(inherited);
        if let Some((present, wanted)) = present.as_ref().zip(self.own_site.as_ref())
            && present != wanted
        {
            return Err(Failure::new(format!("this node is already at site {present}")));
        }
        let own = present.or_else(|| self.own_site.clone());
        if self.is_wanted() {
            let peers = status.iter().flat_map(|status| &status.peers);
            let unnamed = peers.filter(|peer| peer.is_joined() && peer.site.is_none()).count();
            self.check(own.as_ref(), unnamed, settings)?;
        }
        let is_missing = settings.site.is_none() && (self.is_wanted() || self.own_site.is_some());
        let changes = Changes::from_iter(is_missing.then(|| ("site", json!(own))));
        Ok((own, changes))
    }

    /// `unnamed` is the number of other members without a site.
    fn check(
        &self,
        own: Option<&SiteName>,
        unnamed: usize,
        settings: &Settings,
    ) -> Result<(), Failure> {
        let reason = if unnamed > 0 {
            "other members have no site yet: set the same `site` in the configuration of each member, \
             and restart them one at a time"
        } else if own.is_none() {
            "the site of this node needs a name too: add `--own-site NAME`"
        } else if own == self.site.as_ref() {
            "that is the site of this node: choose another name, or omit `--site` to add machines to \
             this site"
        } else if self.links.is_empty() && link_port(settings)? == 0 {
            "the link port changes at each start: set `link_port`, and restart the node"
        } else {
            return Ok(());
        };
        Err(Failure::new(reason))
    }

    /// Returns the invitation, and advice on where to use it. `host` is that of this node.
    pub(super) async fn invitation(
        self,
        file: ClusterFile,
        host: &str,
        settings: &Settings,
        client: &Client,
    ) -> Result<(Invitation, String), Failure> {
        let Self { site, mut links, .. } = self;
        if links.is_empty() {
            links = member_addresses(host, settings, client).await?;
        }
        let advice = format!(
            "on the first machine of the new site, which must reach {} by TCP, and invite its other \
             machines from there",
            links.join(" or ")
        );
        Ok((Invitation { file, seed_nodes: Vec::new(), site, links }, advice))
    }
}

/// Members do not announce their link ports. Those with the same client port as this node presumably have the same.
async fn member_addresses(
    host: &str,
    settings: &Settings,
    client: &Client,
) -> Result<Vec<String>, Failure> {
    let port = link_port(settings)?;
    let at = |ip: IpAddr| SocketAddr::new(ip, port).to_string();
    let own = host.parse().map_or_else(|_name| format!("{host}:{port}"), at);
    let peers = client.cluster().await?.peers;
    let is_local_peer =
        |id| peers.iter().any(|peer| peer.id == id && peer.is_joined() && !peer.remote);
    let members = client.members().await?.members;
    let others = members
        .iter()
        .filter(|member| is_local_peer(member.id))
        .filter_map(|member| member.address.parse::<SocketAddr>().ok())
        .filter(|address| address.port() == settings.port)
        .map(|address| at(address.ip()));
    Ok(std::iter::once(own).chain(others).take(DEFAULT_LINKS).collect())
}

fn parse_link(text: &str) -> Result<String, LinkAddressError> {
    check_link(text).map(|()| text.to_owned())
}
