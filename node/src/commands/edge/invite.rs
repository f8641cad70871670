//! `kvs edge invite`.

use std::path::PathBuf;

use clap::Args;
use kvs_cli::cluster::file::protect_redirected_output;
use kvs_cli::remote::{Authorities, Remote};
use kvs_cli::{CommandResult, Failure, output};
use kvs_client::{Client, with_scheme};
use kvs_edge::invitation::{Grant, Invitation};
use kvs_edge::status::InvitedEdge;
use kvs_system::config::Environment;
use kvs_system::text;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::{Certificate, Method};

/// Print an invitation with which another store becomes an edge of this one.
///
/// This creates a user with access to the given prefixes only. From then on, only the edge can change the pushed ones. For
/// an existing edge, this replaces its prefixes. `kvs user disable NAME` locks an edge out, and `kvs user delete NAME`
/// removes it; its keys stay.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs edge invite shop-17 --pull catalog --push shops/17 --hub https://kvs.example.org > shop-17.edge")]
pub(super) struct Invite {
    /// Name of the edge and of its user
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: String,

    /// Prefix that the edge copies from the hub; can be repeated
    #[arg(long, value_name = "PREFIX", required_unless_present = "push")]
    pull: Vec<String>,

    /// Prefix that the edge owns, and copies to the hub; can be repeated
    #[arg(long, value_name = "PREFIX")]
    push: Vec<String>,

    /// Address at which the edge reaches the hub; can be repeated [default: --server, or the addresses of the members]
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    hub: Vec<String>,

    /// CA certificates in PEM with which the edge verifies the hub [default: --ca, or those of the edge's system]
    #[arg(long, value_name = "FILE")]
    hub_ca: Option<PathBuf>,

    /// Let any number of machines use the invitation; they can only pull
    #[arg(long)]
    shared: bool,

    /// Include no token: the edges read one from this file, such as that of a Kubernetes ServiceAccount
    #[arg(long, value_name = "PATH", requires = "shared")]
    edge_token_file: Option<PathBuf>,

    /// File at the edge whose CA certificates replace those of --hub-ca while it has any; the edge follows its changes
    #[arg(long, value_name = "PATH")]
    edge_ca_file: Option<PathBuf>,

    /// File at the edge whose addresses replace those of --hub; the edge follows its changes
    #[arg(long, value_name = "PATH")]
    edge_url_file: Option<PathBuf>,

    #[command(flatten)]
    remote: Remote,
}

impl Invite {
    pub(super) async fn run(self, environment: &Environment) -> CommandResult {
        let trimmed = |prefixes: &[String]| {
            prefixes.iter().map(|at| at.trim_matches('/').to_owned()).collect()
        };
        let grant =
            Grant { pull: trimmed(&self.pull), push: trimmed(&self.push), shared: self.shared };
        grant.check().map_err(|error| Failure::usage(error.to_string()))?;
        let given = self.hub_ca.as_deref().map(Authorities::File);
        let ca = given.or_else(|| self.remote.authorities(environment)).map(read_ca).transpose()?;
        let mut hub = if self.hub.is_empty() { self.remote.urls(environment)? } else { self.hub };
        for url in &mut hub {
            *url = with_scheme(url).into_owned();
            Client::new(url, None)?;
        }
        let client = self.remote.client(environment).await?;
        let members = if hub.is_empty() { member_addresses(&client).await? } else { Vec::new() };
        let path = format!("api/edges/{}", utf8_percent_encode(&self.name, NON_ALPHANUMERIC));
        let InvitedEdge { token, tls } = client.call_route(Method::PUT, &path, &grant).await?;
        hub.extend(
            members
                .iter()
                .map(|address| format!("{}://{address}", if tls { "https" } else { "http" })),
        );
        let is_plain = hub.iter().any(|url| url.starts_with("http:"));
        let advice = format!(
            "run `kvs edge join` with this invitation on a machine that reaches {}{}; keep it secret",
            hub.join(" or "),
            if is_plain { ", which has no TLS" } else { "" },
        );
        let (token, token_file) =
            (self.edge_token_file.is_none().then_some(token), self.edge_token_file);
        let (name, ca_file, url_file) = (self.name, self.edge_ca_file, self.edge_url_file);
        let filled = Vec::new();
        let invitation =
            Invitation { name, hub, ca, ca_file, url_file, grant, filled, token, token_file };
        protect_redirected_output()?;
        output::bytes(invitation.to_text().as_bytes())?;
        output::notice(advice);
        Ok(())
    }
}

async fn member_addresses(client: &Client) -> Result<Vec<String>, Failure> {
    let addresses: Vec<String> =
        client.members().await?.members.into_iter().map(|member| member.address).collect();
    if addresses
        .iter()
        .any(|at| at.parse::<std::net::SocketAddr>().is_ok_and(|at| at.ip().is_unspecified()))
    {
        return Err(Failure::usage(
            "give the address at which the edge reaches this store, with --hub",
        ));
    }
    Ok(addresses)
}

fn read_ca(authorities: Authorities<'_>) -> Result<String, Failure> {
    let (source, read) = match authorities {
        Authorities::File(path) => (path.display().to_string(), text::read(path)),
        Authorities::Variable(pem) => ("KVS_SECRET_CA".to_owned(), Ok(pem)),
    };
    let failed = |reason: &str| {
        Failure::new(format!("cannot use {source} as the authority of the hub: {reason}"))
    };
    let pem = text::pem(read.map_err(|error| failed(&error.to_string()))?.as_bytes());
    if pem.contains("PRIVATE KEY") {
        return Err(failed("it has a private key, which edges must not get"));
    }
    if Certificate::from_pem_bundle(pem.as_bytes()).unwrap_or_default().is_empty() {
        return Err(failed("it has no certificate in PEM"));
    }
    Ok(pem)
}
