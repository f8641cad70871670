//! Reads the invitation of an edge, and the files that it names for the hub's authority and addresses.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use kvs_config::Settings;
use kvs_edge::invitation::{Invitation, MAX_BYTES, derive_secret};
use kvs_system::text;
use reqwest::Url;

use crate::auth::jwt::Unverified;
use crate::database::node_name;
use crate::node::Node;

impl Node {
    /// Begins with a salt that all enrolment files of this hub share. A device derives its own secret from that and from its
    /// store, so it keeps its secret with a newer file, and a backup of it alone does not open the hub.
    pub fn enrolment_secret(&self, random: &str) -> String {
        format!("{}.{random}", self.with_digest_key(|key| derive_secret(key.bytes())))
    }

    /// Adds what the file of an invitation lacks: the name and the secret of a device that enrols, and the hub's last route.
    pub(super) fn complete_invitation(
        &self,
        mut invitation: Invitation,
    ) -> Result<Invitation, String> {
        if invitation.is_unnamed() {
            // A device keeps its name, whatever becomes of its host name.
            let enrolled = self.database.edges().own().filter(|own| own.state.contact.is_some());
            let name = enrolled.map_or_else(
                || device_name(self.database.settings()),
                |own| Ok(own.state.status.name),
            )?;
            invitation = invitation
                .for_device(&name)
                .map_err(|error| format!("{error}; join with `--name NAME`"))?;
        }
        if let Some(salt) = invitation.salt() {
            // It is the same on all nodes of the store and at each attempt, with no file of its own that could be lost.
            let material = self.with_digest_key(|key| {
                [key.bytes(), salt.as_bytes(), invitation.name.as_bytes()].concat()
            });
            invitation.secret = Some(derive_secret(&material));
        }
        if invitation.revision == 0 {
            // Release 0.2 writes none. Revisions follow the time, so the date of the token does as well.
            let lifetime = invitation
                .token
                .as_ref()
                .and_then(|token| Unverified::parse(token).ok()?.lifetime());
            invitation.revision = lifetime.map_or(0, |(issued, _)| issued.0);
        }
        Ok(self.database.edges().routes().apply(invitation))
    }
}

/// The name under which a node enrols by default.
pub fn device_name(settings: &Settings) -> Result<String, String> {
    if !settings.seed_nodes.is_empty() {
        return Err("all nodes of an edge need the same name; join with `--name NAME`".to_owned());
    }
    Ok(node_name(settings).split('.').next().unwrap_or_default().to_owned())
}

/// Reads an invitation in any encoding that editors and shells write.
pub fn read_invitation(from: impl Read) -> io::Result<Invitation> {
    let mut bytes = Vec::new();
    from.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    Invitation::parse(&text::decode(&bytes)?).map_err(io::Error::other)
}

/// The error names the file.
pub fn load_invitation(path: &Path) -> Result<Invitation, String> {
    let failed = |error| format!("cannot use the invitation {}: {error}", path.display());
    File::open(path).and_then(read_invitation).map_err(failed)
}

/// Replaces `ca` and `hub` by the present content of `ca_file` and `url_file`. A change of these files is then a new
/// invitation, which the edge follows like any other.
pub fn with_named_files(mut invitation: Invitation) -> Result<Invitation, String> {
    if let Some(pem) = read_named(invitation.ca_file.as_deref(), authorities)? {
        invitation.ca = Some(pem);
    }
    if let Some(path) = &invitation.url_file {
        // The addresses of the invitation are no substitute: they may be from before the hub had TLS, and would get the token.
        let urls = read_named(Some(path), addresses)?;
        invitation.hub = urls.ok_or_else(|| unusable(path, "it is missing or empty"))?;
    }
    Ok(invitation)
}

/// `None` for a missing or empty file: the Secret of a hub has no authority until TLS is turned on.
fn read_named<T>(
    path: Option<&Path>,
    parse: fn(&str) -> Result<T, &'static str>,
) -> Result<Option<T>, String> {
    let Some(path) = path else { return Ok(None) };
    let failed = |reason: &str| unusable(path, reason);
    match text::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed(&error.to_string())),
        Ok(text) if text.trim().is_empty() => Ok(None),
        Ok(text) => parse(&text).map(Some).map_err(failed),
    }
}

fn unusable(path: &Path, reason: &str) -> String {
    format!("cannot use {}, which the invitation names: {reason}", path.display())
}

fn authorities(pem: &str) -> Result<String, &'static str> {
    // It is read every second, so a bundle is only decoded for a connection.
    let is_complete = pem.contains("-----END CERTIFICATE-----");
    is_complete.then(|| text::pem(pem.as_bytes())).ok_or("it has no certificate in PEM")
}

/// The error does not quote the text, which may be that of a token.
fn addresses(text: &str) -> Result<Vec<String>, &'static str> {
    let urls = text.split(|letter: char| letter == ',' || letter.is_whitespace());
    let urls: Vec<&str> = urls.filter(|url| !url.is_empty()).collect();
    if urls.is_empty() || !urls.iter().all(|url| is_address(url)) {
        return Err("it must have only addresses that begin with http:// or https://");
    }
    Ok(urls.into_iter().map(str::to_owned).collect())
}

pub(super) fn is_address(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
}
