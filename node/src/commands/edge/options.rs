//! What the commands at a hub share: their prefixes, addresses and authorities, and the files that they print.

use std::path::Path;

use kvs_cli::cluster::file::protect_redirected_output;
use kvs_cli::remote::{Authorities, Remote};
use kvs_cli::{CommandResult, Failure, output};
use kvs_client::{Client, with_scheme};
use kvs_edge::fleet::Route;
use kvs_edge::invitation::Invitation;
use kvs_system::config::Environment;
use kvs_system::text;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::{Certificate, Url};

pub(super) fn path(kind: &str, name: &str) -> String {
    format!("api/{kind}/{}", utf8_percent_encode(name, NON_ALPHANUMERIC))
}

pub(super) fn prefixes(given: &[String]) -> Vec<String> {
    given.iter().map(|prefix| prefix.trim_matches('/').to_owned()).collect()
}

pub(super) fn addresses(given: &[String]) -> Result<Vec<String>, Failure> {
    let urls = given.iter().map(|url| with_scheme(url).into_owned());
    urls.map(|url| Ok(Client::new(&url, None).map(|_| url)?)).collect()
}

/// The route for the addresses of `--hub`, and for the authorities that the user has chosen, if any.
///
/// An address with the port of a member leads to the node itself, so it gets the store's own CA. Any other port is taken
/// for that of a proxy, which has a certificate of its own.
pub(super) async fn route(
    given: &[String],
    ca: Option<String>,
    client: &Client,
) -> Result<Route, Failure> {
    let hub = addresses(given)?;
    if !hub.iter().any(|url| url.starts_with("https:")) {
        return Ok(Route { hub, ca });
    }
    // The right to manage edges does not include that to list members, if the list is not public.
    let members = client.members().await.map_or_default(|all| all.members);
    let is_of_member = |url: &String| {
        let port = Url::parse(url).ok().and_then(|url| url.port_or_known_default());
        port.is_some_and(|port| members.iter().any(|at| at.address.ends_with(&format!(":{port}"))))
    };
    let own = if hub.iter().all(is_of_member) { client.ca().await? } else { None };
    Ok(Route { hub, ca: ca.or(own) })
}

/// Those of the file, or else those with which this command verifies the hub.
pub(super) fn authorities(
    file: Option<&Path>,
    remote: &Remote,
    environment: &Environment,
) -> Result<Option<String>, Failure> {
    file.map(Authorities::File).or_else(|| remote.authorities(environment)).map(read_ca).transpose()
}

pub(super) fn read_ca(authorities: Authorities<'_>) -> Result<String, Failure> {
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
        return Err(failed("it has no certificate in PEM, or one that is incomplete"));
    }
    Ok(pem)
}

pub(super) fn print_invitation(invitation: &Invitation) -> CommandResult {
    protect_redirected_output()?;
    output::bytes(invitation.to_text().as_bytes())?;
    let is_plain = invitation.hub.iter().any(|url| url.starts_with("http:"));
    output::notice(format_args!(
        "run `kvs edge join` with this {} on a machine that reaches {}{}; keep it secret",
        if invitation.enrolment.is_some() { "file" } else { "invitation" },
        invitation.hub.join(" or "),
        if is_plain { ", which has no TLS" } else { "" },
    ));
    Ok(())
}
