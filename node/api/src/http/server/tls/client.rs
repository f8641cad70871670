//! Maps client certificates to users. The TLS handshake has verified their signature and validity.

use std::sync::Arc;

use kvs_config::ClientName;
use kvs_core::account::Name;
use kvs_core::token::{Period, UnixSeconds};
use kvs_storage::caller::{Certificate, ExternalIdentity};
use rustls::pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

/// The issuer in [`ExternalIdentity`].
const ISSUER: &str = "client certificate";

/// The context of hashes, so that no token has the same one.
const HASH_CONTEXT: &str = "kvs client certificate";

/// Finds the user of a certificate. `field` is where their name is.
pub(super) fn map(certificate: &CertificateDer<'_>, field: ClientName) -> Certificate {
    parse(certificate, field).unwrap_or(Certificate::Unmapped)
}

fn parse(certificate: &CertificateDer<'_>, field: ClientName) -> Option<Certificate> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let user: Name = only(&names(&parsed, field)?)?.parse().ok()?;
    let second = |time: i64| u64::try_from(time).map(UnixSeconds).ok();
    let validity = parsed.validity();
    // A certificate is valid through its last second.
    let end = UnixSeconds(second(validity.not_after.timestamp())?.0.saturating_add(1));
    let period = Period { start: second(validity.not_before.timestamp()), end };
    let external = ExternalIdentity { by: ISSUER.to_owned(), user, groups: Vec::new(), period };
    let hash = blake3::derive_key(&format!("{HASH_CONTEXT} {field}"), certificate);
    Some(Certificate::Mapped { external: Arc::new(external), hash })
}

/// All names in a field.
fn names<'a>(certificate: &'a X509Certificate<'a>, field: ClientName) -> Option<Vec<&'a str>> {
    if field == ClientName::CommonName {
        let names = certificate.subject().iter_common_name();
        return names.map(|name| name.as_str().ok()).collect();
    }
    let alternatives = certificate.subject_alternative_name().ok()??;
    let name = |general: &GeneralName<'a>| match (general, field) {
        (GeneralName::RFC822Name(name), ClientName::Email)
        | (GeneralName::DNSName(name), ClientName::Dns) => Some(*name),
        _ => None,
    };
    Some(alternatives.value.general_names.iter().filter_map(name).collect())
}

/// With several names, a client could choose its user.
fn only<'a>(names: &[&'a str]) -> Option<&'a str> {
    match names {
        [name] => Some(name),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair, SanType};

    use super::*;

    fn certificate(common: &[&str], others: Vec<SanType>) -> CertificateDer<'static> {
        let mut params = CertificateParams::default();
        params.distinguished_name = rcgen::DistinguishedName::new();
        for name in common {
            params.distinguished_name.push(DnType::CommonName, *name);
        }
        params.subject_alt_names = others;
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
    }

    fn check(certificate: &CertificateDer<'_>, from: ClientName, wanted: Option<&str>) {
        let found = match map(certificate, from) {
            Certificate::Mapped { external, .. } => Some(external.user.to_string()),
            Certificate::Unmapped => None,
        };
        assert_eq!(found.as_deref(), wanted, "{from:?}");
    }

    #[test]
    fn a_certificate_maps_to_the_one_name_in_the_configured_field() {
        let email = |name: &str| SanType::Rfc822Name(name.try_into().unwrap());
        let dns = |name: &str| SanType::DnsName(name.try_into().unwrap());
        let one = certificate(&["ann"], vec![email("ann@example.org"), dns("ann.example.org")]);
        check(&one, ClientName::CommonName, Some("ann"));
        check(&one, ClientName::Email, Some("ann@example.org"));
        check(&one, ClientName::Dns, Some("ann.example.org"));
        let none = certificate(&[], vec![]);
        let two = certificate(&["ann"], vec![email("a@b"), email("c@d"), dns("a"), dns("b")]);
        for from in [ClientName::Email, ClientName::Dns] {
            check(&none, from, None);
            check(&two, from, None);
        }
        check(&none, ClientName::CommonName, None);
        for name in ["", "a  b", "a\tb", "\u{430}nn", "-", &"a".repeat(513)] {
            check(&certificate(&[name], vec![]), ClientName::CommonName, None);
        }
        let longest = "a".repeat(512);
        check(&certificate(&[&longest], vec![]), ClientName::CommonName, Some(&longest));
    }

    #[test]
    fn a_malformed_certificate_is_unmapped() {
        let nothing = CertificateDer::from(vec![0x30, 0x82]);
        assert_eq!(map(&nothing, ClientName::CommonName), Certificate::Unmapped);
    }

    #[test]
    fn the_hash_of_a_certificate_depends_on_the_field() {
        let email = SanType::Rfc822Name("ann@example.org".try_into().unwrap());
        let one = certificate(&["ann"], vec![email]);
        let hash = |from| match map(&one, from) {
            Certificate::Mapped { hash, .. } => hash,
            Certificate::Unmapped => panic!("unmapped"),
        };
        assert_eq!(hash(ClientName::CommonName), hash(ClientName::CommonName));
        assert_ne!(hash(ClientName::CommonName), hash(ClientName::Email));
    }
}
