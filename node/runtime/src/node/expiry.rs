//! Reads when the certificates and tokens of a node expire. What cannot be read is left out: the code that uses it
//! reports that.

use std::collections::BTreeSet;
use std::path::Path;

use kvs_config::{PeerTls, Settings, Tls};
use kvs_core::UnixMillis;
use kvs_edge::invitation::Invitation;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::time::ASN1Time;

use crate::auth::jwt::Unverified;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiry {
    pub kind: Credential,
    /// The setting that leads to it.
    pub setting: &'static str,
    /// The subject of a certificate, the issuer of a revocation list, or the user of a token.
    pub name: String,
    pub start: UnixMillis,
    pub end: UnixMillis,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Credential {
    /// The node's own certificate, or one of its chain.
    Certificate,
    Authority,
    RevocationList,
    EdgeToken,
}

pub fn of_tls(files: &Tls) -> Vec<Expiry> {
    let chain =
        certificates(Credential::Certificate, "tls.cert_file", &read(files.cert_file.as_deref()));
    let authorities = authorities("tls.client_ca_file", &read(files.client_ca_file.as_deref()));
    [chain, authorities, revocation_lists(&read(files.client_crl_file.as_deref()))].concat()
}

pub fn of_peer_tls(files: &PeerTls) -> Vec<Expiry> {
    let chain = certificates(
        Credential::Certificate,
        "peer_tls.cert_file",
        &read(files.cert_file.as_deref()),
    );
    [chain, authorities("peer_tls.ca_file", &read(files.ca_file.as_deref()))].concat()
}

pub fn of_issuers(Settings { oidc, kubernetes, .. }: &Settings) -> Vec<Expiry> {
    let oidc = oidc.iter().map(|issuer| ("oidc", issuer.ca_file.as_deref()));
    let api_server = kubernetes.audience.is_some().then_some(kubernetes.ca_file.as_path());
    let files = oidc.chain([("kubernetes.ca_file", api_server)]);
    files.filter_map(|(setting, file)| authority_of_server(setting, &read(file))).collect()
}

/// `token` is the one in use, unless the invitation names a file for it.
pub fn of_edge(invitation: &Invitation, token: Option<String>) -> Vec<Expiry> {
    let setting = "edge_file";
    let token = token.or_else(|| kvs_system::text::read(invitation.token_file.as_ref()?).ok());
    let token = token.and_then(|token| {
        let (start, end) = Unverified::parse(token.trim()).ok()?.lifetime()?;
        Some(Expiry {
            kind: Credential::EdgeToken,
            setting,
            name: invitation.name.clone(),
            start,
            end,
        })
    });
    let hub = invitation.ca.as_ref().and_then(|pem| authority_of_server(setting, pem.as_bytes()));
    token.into_iter().chain(hub).collect()
}

/// A server needs only one authority of a bundle, and public bundles always have some that expire.
fn authority_of_server(setting: &'static str, pem: &[u8]) -> Option<Expiry> {
    authorities(setting, pem).into_iter().max_by_key(|authority| authority.end)
}

fn authorities(setting: &'static str, pem: &[u8]) -> Vec<Expiry> {
    certificates(Credential::Authority, setting, pem)
}

fn certificates(kind: Credential, setting: &'static str, pem: &[u8]) -> Vec<Expiry> {
    let all = CertificateDer::pem_slice_iter(pem).map_while(Result::ok).filter_map(|der| {
        let (_, parsed) = x509_parser::parse_x509_certificate(&der).ok()?;
        let (start, end) =
            (millis(parsed.validity().not_before), millis(parsed.validity().not_after));
        Some(Expiry { kind, setting, name: parsed.subject().to_string(), start, end })
    });
    if kind == Credential::Authority { without_renewed(all.collect()) } else { all.collect() }
}

/// TLS consults only the first list of an authority.
pub fn newest_first(
    mut lists: Vec<CertificateRevocationListDer<'_>>,
) -> Vec<CertificateRevocationListDer<'_>> {
    lists.sort_by_cached_key(|der| {
        let (_, list) = x509_parser::parse_x509_crl(der).ok()?;
        Some((list.last_update().timestamp(), list.crl_number().cloned()))
    });
    lists.reverse();
    lists
}

/// Of the lists of an issuer, the newest is in force, even if an older one lasts longer.
fn revocation_lists(pem: &[u8]) -> Vec<Expiry> {
    let (kind, setting) = (Credential::RevocationList, "tls.client_crl_file");
    let lists = CertificateRevocationListDer::pem_slice_iter(pem).map_while(Result::ok);
    let mut issuers = BTreeSet::new();
    let in_force = newest_first(lists.collect()).into_iter().filter_map(|der| {
        let (_, list) = x509_parser::parse_x509_crl(&der).ok()?;
        let (start, end) = (millis(list.last_update()), millis(list.next_update()?));
        let name = list.issuer().to_string();
        issuers.insert(name.clone()).then_some(Expiry { kind, setting, name, start, end })
    });
    in_force.collect()
}

/// During a rotation, a bundle has both the old and the new certificate of an authority.
fn without_renewed(mut all: Vec<Expiry>) -> Vec<Expiry> {
    all.sort_by(|one, other| one.name.cmp(&other.name).then(other.end.cmp(&one.end)));
    all.dedup_by(|older, newer| older.name == newer.name);
    all
}

fn read(file: Option<&Path>) -> Vec<u8> {
    let bytes = file.and_then(|file| std::fs::read(file).ok());
    kvs_system::text::pem(&bytes.unwrap_or_default()).into_bytes()
}

fn millis(time: ASN1Time) -> UnixMillis {
    UnixMillis(u64::try_from(time.timestamp()).unwrap_or(0).saturating_mul(1_000))
}
