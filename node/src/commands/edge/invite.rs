//! `kvs edge invite`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use kvs_cli::login::is_exposed;
use kvs_cli::remote::Remote;
use kvs_cli::{CommandResult, Failure, output};
use kvs_client::{Client, Member};
use kvs_edge::fleet::{InvitedEdge, Issued, NewEdge, Route};
use kvs_edge::invitation::{Grant, Invitation};
use kvs_system::config::Environment;
use reqwest::Method;

use super::options::{addresses, authorities, path, prefixes, print_invitation, route};

/// Print an invitation that makes another store an edge of this one.
///
/// Creates a user that can access only the given prefixes. From then on, only the edge can change the pushed prefixes.
/// For an existing edge, the command replaces the prefixes and addresses that you give, and the edge adopts them. Once a
/// device uses the new invitation, those with earlier ones lose their access. `kvs user disable NAME` locks an edge out,
/// and `kvs user delete NAME` removes it but keeps its keys.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs edge invite shop-17 --pull catalog --push shops/17 --hub https://kvs.example.org > shop-17.edge")]
pub(super) struct Invite {
    /// Name of the edge and of its user
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: String,

    /// Prefix that the edge copies from the hub; can be repeated
    #[arg(long, value_name = "PREFIX")]
    pull: Vec<String>,

    /// Prefix that the edge owns, and copies to the hub; can be repeated
    #[arg(long, value_name = "PREFIX")]
    push: Vec<String>,

    /// Address at which the edge reaches the hub; can be repeated [default: its current addresses, --server, or the
    /// members' addresses, which it then follows]
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    hub: Vec<String>,

    /// PEM file with the CA certificates that verify the hub [default: --ca, the store's own CA for addresses with a
    /// node's port, or the edge's system certificates]
    #[arg(long, value_name = "FILE")]
    hub_ca: Option<PathBuf>,

    /// Let any number of machines use the invitation; they can only pull
    #[arg(long)]
    shared: bool,

    /// File on the edge to read a token from, such as that of a Kubernetes ServiceAccount; the invitation then contains
    /// no token
    #[arg(long, value_name = "PATH", requires = "shared")]
    edge_token_file: Option<PathBuf>,

    /// File on the edge whose CA certificates, if it has any, replace --hub-ca; it is reloaded when it changes
    #[arg(long, value_name = "PATH")]
    edge_ca_file: Option<PathBuf>,

    /// File on the edge whose addresses replace --hub; it is reloaded when it changes
    #[arg(long, value_name = "PATH")]
    edge_url_file: Option<PathBuf>,

    #[command(flatten)]
    remote: Remote,
}

impl Invite {
    pub(super) async fn run(self, environment: &Environment) -> CommandResult {
        let mut invitation = self.draft(environment)?;
        let client = self.remote.client(environment).await?;
        if !self.hub.is_empty() {
            Route { hub: invitation.hub, ca: invitation.ca } =
                route(&self.hub, invitation.ca.take(), &client).await?;
        }
        let members =
            if invitation.hub.is_empty() { client.members().await?.members } else { Vec::new() };
        let is_unspecified =
            |at: &Member| at.address.parse::<SocketAddr>().is_ok_and(|at| at.ip().is_unspecified());
        let lacks_address =
            || Failure::usage("give the address at which the edge reaches this store, with --hub");
        // Without prefixes, nothing changes for the edge, and the hub may have its addresses.
        if members.iter().any(is_unspecified) && !invitation.defers_prefixes {
            return Err(lacks_address());
        }
        let is_open = |at: &Member| is_exposed(&format!("http://{}", at.address));
        let own_ca = if members.iter().any(is_open) { client.ca().await? } else { None };
        let InvitedEdge { token, tls, issued } = client
            .call_route(Method::PUT, &path("edges", &self.name), &self.request(&invitation))
            .await?;
        let (scheme, usable) = (
            if tls || own_ca.is_some() { "https" } else { "http" },
            members.iter().filter(|at| !is_unspecified(at)),
        );
        invitation.hub.extend(usable.map(|at| format!("{scheme}://{}", at.address)));
        if !members.is_empty() && issued.route.hub.is_empty() {
            invitation.ca = invitation.ca.or(own_ca);
            warn_of_missing_members(&client, &members).await;
        }
        invitation.token = self.edge_token_file.is_none().then_some(token);
        let Issued { secret, revision, grant, filled, route } = issued;
        let secret = self.edge_token_file.is_none().then_some(secret);
        invitation =
            Invitation { grant, secret, revision, filled, ..invitation.with_route(&route) };
        if invitation.hub.is_empty() { Err(lacks_address()) } else { print_invitation(&invitation) }
    }

    /// All that does not come from the hub.
    fn draft(&self, environment: &Environment) -> Result<Invitation, Failure> {
        let grant =
            Grant { pull: prefixes(&self.pull), push: prefixes(&self.push), shared: self.shared };
        let grant = grant.named(&self.name);
        let defers_prefixes = grant.prefixes().next().is_none();
        if !defers_prefixes {
            grant.check().map_err(|error| Failure::usage(error.to_string()))?;
        }
        let hub = if self.hub.is_empty() { &self.remote.urls(environment)? } else { &self.hub };
        Ok(Invitation {
            name: self.name.clone(),
            hub: addresses(hub)?,
            ca: authorities(self.hub_ca.as_deref(), &self.remote, environment)?,
            ca_file: self.edge_ca_file.clone(),
            url_file: self.edge_url_file.clone(),
            defers_prefixes,
            grant,
            token_file: self.edge_token_file.clone(),
            ..Invitation::default()
        })
    }

    /// The hub stores only a route that was given: the address of this command must not move a running edge.
    fn request(&self, draft: &Invitation) -> NewEdge {
        let route = if self.hub.is_empty() {
            Route { hub: Vec::new(), ca: self.hub_ca.as_ref().and(draft.ca.clone()) }
        } else {
            Route { hub: draft.hub.clone(), ca: Some(draft.ca.clone().unwrap_or_default()) }
        };
        let Grant { pull, push, shared } = draft.grant.clone();
        NewEdge { pull, push, shared, route }
    }
}

/// No record has the address of a member, so a node knows only those of the members that it has met since its start.
async fn warn_of_missing_members(client: &Client, known: &[Member]) {
    // A single node has no such status.
    let Ok(status) = client.cluster().await else { return };
    for peer in &status.peers {
        let is_local_member = peer.standing.as_deref() == Some("joined") && !peer.remote;
        if is_local_member && known.iter().all(|member| member.id != peer.id) {
            output::notice(format_args!(
                "the invitation lacks the address of the member {}, which is down, so the edge cannot fail over to it \
                 before it is back; to avoid that, give all addresses with --hub",
                status.called(peer.id)
            ));
        }
    }
}
