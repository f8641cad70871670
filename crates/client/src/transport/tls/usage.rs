//! Reads the extended key usage of a certificate (RFC 5280, section 4.2.1.12), which webpki does not reveal.

/// The tag of the extensions in a certificate.
const EXTENSIONS: u8 = 0xA3;
/// The object identifier 2.5.29.37.
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1D, 0x25];
/// The object identifier 1.3.6.1.5.5.7.3.1.
const SERVER_AUTH: &[u8] = &[0x2B, 6, 1, 5, 5, 7, 3, 1];

/// Whether a certificate that webpki has parsed has no such extension, or one that includes servers.
pub(super) fn allows_servers(certificate: &[u8]) -> bool {
    let Some(signed) = first(certificate).and_then(first) else { return false };
    let extensions = elements(signed).find(|(tag, _)| *tag == EXTENSIONS);
    let extensions = extensions.and_then(|(_, list)| first(list)).unwrap_or_default();
    let mut found = elements(extensions).filter(|(_, one)| first(one) == Some(EXTENDED_KEY_USAGE));
    found.all(|(_, extension)| {
        let usages = elements(extension).last().and_then(|(_, value)| first(value));
        elements(usages.unwrap_or_default()).any(|(_, usage)| usage == SERVER_AUTH)
    })
}

fn first(der: &[u8]) -> Option<&[u8]> {
    elements(der).next().map(|(_, content)| content)
}

/// The tags and contents of consecutive elements in DER. As in webpki, a length has at most two bytes.
fn elements(mut der: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let (tag, length, rest) = match der {
            [tag, length @ ..=0x7F, rest @ ..] | [tag, 0x81, length, rest @ ..] => {
                (*tag, u16::from(*length), rest)
            }
            [tag, 0x82, high, low, rest @ ..] => (*tag, u16::from_be_bytes([*high, *low]), rest),
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length.into())?;
        der = rest;
        Some((tag, content))
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, CodeSigning, ServerAuth};
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    proptest! {
        #[test]
        fn the_usage_is_found_in_certificates_of_any_size(
            names in prop::collection::vec("[a-z]{1,60}", 0..20),
            usages in prop::sample::subsequence(vec![ClientAuth, ServerAuth, CodeSigning], 0..=3),
            cut in any::<prop::sample::Index>(),
        ) {
            let is_allowed = usages.is_empty() || usages.contains(&ServerAuth);
            let mut params = CertificateParams::new(names)?;
            params.extended_key_usages = usages;
            let certificate = params.self_signed(&KeyPair::generate()?)?;
            let der = certificate.der();
            prop_assert_eq!(allows_servers(der), is_allowed);
            prop_assert!(!allows_servers(&der[..cut.index(der.len())]));
        }
    }
}
