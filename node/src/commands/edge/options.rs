//! What the commands at a hub share: their prefixes, addresses and authorities, and the files that they print.

use std::path::Path;

use kvs_cli::cluster::file::protect_redirected_output;
use kvs_cli::remote::{Authorities, Remote};
use kvs_cli::{CommandResult, Failure, output};
use kvs_client::{Client, with_scheme};
use kvs_edge::invitation::Invitation;
use kvs_system::config::Environment;
use kvs_system::text;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Certificate;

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
