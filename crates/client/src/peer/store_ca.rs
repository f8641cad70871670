//! The certificate authority that the clients of a store trust. Anyone who has the cluster file can derive it.
//!
//! It has nothing in common with the authority between nodes, so no certificate of one is valid for the other.

use std::fmt;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use p256::ecdsa::signature::Signer as _;
use p256::ecdsa::{DerSignature, SigningKey};
use pem::{EncodeConfig, LineEnding, Pem};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SignatureAlgorithm,
    date_time_ymd,
};
use rustls::pki_types::PrivatePkcs8KeyDer;

use super::Signed;
use crate::cluster_file::hex;
use crate::{ClusterFile, STORE_CA_ORGANIZATION};

/// How long the certificate of a node is valid before and after its issue. That tolerates clocks which are a year off,
/// and stays within the 825 days that Apple's systems accept.
const VALIDITY: Duration = Duration::from_hours(400 * 24);

/// A certificate authority for the client port. Its certificate depends only on its seed, byte for byte.
pub struct StoreCa {
    pem: String,
    issuer: Issuer<'static, Key>,
}

impl fmt::Debug for StoreCa {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreCa").finish_non_exhaustive()
    }
}

impl ClusterFile {
    /// The authority that signs the certificates which nodes present to clients.
    ///
    /// # Errors
    ///
    /// Its certificate cannot be created.
    pub fn ca(&self) -> Result<StoreCa, rcgen::Error> {
        let seeds = self.ca_seeds();
        let mut signing = StoreCa::derive(&seeds[0])?;
        for other in &seeds[1..] {
            signing.pem += &StoreCa::derive(other)?.pem;
        }
        Ok(signing)
    }

    /// See [`StoreCa::pem`].
    ///
    /// # Errors
    ///
    /// A certificate cannot be created.
    pub fn ca_pem(&self) -> Result<String, rcgen::Error> {
        Ok(self.ca()?.pem)
    }
}

/// The SHA-256 hash of the text of [`StoreCa::pem`], as `sha256sum` prints it.
pub fn ca_fingerprint(pem: &str) -> String {
    hex(digest(&SHA256, pem.as_bytes()).as_ref())
}

impl StoreCa {
    fn derive(seed: &[u8; 32]) -> Result<Self, rcgen::Error> {
        let key = Key::new(seed)?;
        let mut params = CertificateParams::default();
        // Some verifiers try only the first authority of a name, so each has its own.
        let name = format!("KVS {}", hex(&params.key_identifier(&key)[..8]));
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, STORE_CA_ORGANIZATION);
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_before = date_time_ymd(1970, 1, 1);
        params.not_after = date_time_ymd(4096, 1, 1);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let certificate = Pem::new("CERTIFICATE", params.self_signed(&key)?.der().to_vec());
        let pem =
            pem::encode_config(&certificate, EncodeConfig::new().set_line_ending(LineEnding::LF));
        Ok(Self { pem, issuer: Issuer::new(params, key) })
    }

    /// The certificates that clients must trust: that of this authority, and during a replacement that of the other.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// Creates a key pair, and a server's certificate for it with these host names and addresses. `now` is the time
    /// since 1970.
    ///
    /// # Errors
    ///
    /// A name is not ASCII, or the certificate cannot be created.
    pub fn issue(&self, names: Vec<String>, now: Duration) -> Result<Signed, rcgen::Error> {
        let mut params = CertificateParams::new(names)?;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, "KVS node");
        params.not_before = date_time_ymd(1970, 1, 1) + now.saturating_sub(VALIDITY);
        params.not_after = date_time_ymd(1970, 1, 1) + now + VALIDITY;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        // Strict verifiers, such as that of Python, demand the identifiers of both keys.
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let certificate = params.signed_by(&key, &self.issuer)?.der().clone();
        Ok(Signed { certificate, key: PrivatePkcs8KeyDer::from(key.serialize_der()).into() })
    }
}

/// All nodes must derive the same certificate, so signatures must be deterministic (RFC 6979). Those of AWS-LC are only with
/// Ed25519, which browsers refuse.
struct Key {
    private: SigningKey,
    public: Vec<u8>,
}

impl Key {
    fn new(seed: &[u8; 32]) -> Result<Self, rcgen::Error> {
        let private = SigningKey::from_slice(seed)
            .map_err(|_out_of_range| rcgen::Error::CouldNotParseKeyPair)?;
        let public = private.verifying_key().to_sec1_point(false).as_bytes().to_vec();
        Ok(Self { private, public })
    }
}

impl PublicKeyData for Key {
    fn der_bytes(&self) -> &[u8] {
        &self.public
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

impl rcgen::SigningKey for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        let signature: DerSignature = self.private.sign(message);
        Ok(signature.as_bytes().to_vec())
    }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::pem::PemObject as _;
    use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
    use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};

    use super::*;
    use crate::peer::{Authority, algorithms};

    const NOW: Duration = Duration::from_hours(500_000);
    const YEAR: Duration = Duration::from_hours(365 * 24);

    fn file() -> ClusterFile {
        ClusterFile::new([1; 16], [2; 32], [3; 32])
    }

    fn issue(file: &ClusterFile) -> CertificateDer<'static> {
        let names = vec!["db.example.org".to_owned(), "10.0.0.1".to_owned()];
        file.ca().unwrap().issue(names, NOW).unwrap().certificate
    }

    fn trusted(file: &ClusterFile) -> Vec<CertificateDer<'static>> {
        let pem = file.ca_pem().unwrap();
        CertificateDer::pem_slice_iter(pem.as_bytes()).map(Result::unwrap).collect()
    }

    fn is_valid(
        certificate: &CertificateDer<'_>,
        trusted: &[CertificateDer<'_>],
        usage: KeyUsage,
        time: Duration,
    ) -> bool {
        let anchors: Vec<_> =
            trusted.iter().map(|ca| anchor_from_trusted_cert(ca).unwrap()).collect();
        let (certificate, time) =
            (EndEntityCert::try_from(certificate).unwrap(), UnixTime::since_unix_epoch(time));
        certificate
            .verify_for_usage(algorithms().all, &anchors, &[], time, usage, None, None)
            .is_ok()
    }

    #[test]
    fn the_certificate_of_the_authority_is_part_of_the_format() {
        // People have noted its fingerprint, and nodes of different releases must agree on it.
        assert_eq!(
            ca_fingerprint(&file().ca_pem().unwrap()),
            "bf12a2515ed35a6939f9056b1a6098b05afd07cc8b16f5768e3e3f42cf9a8b63"
        );
    }

    #[test]
    fn a_certificate_is_valid_for_its_names_with_a_clock_that_is_a_year_off() {
        let (certificate, trusted) = (issue(&file()), trusted(&file()));
        for time in [NOW.saturating_sub(YEAR), NOW, NOW + YEAR] {
            assert!(is_valid(&certificate, &trusted, KeyUsage::server_auth(), time));
        }
        let parsed = EndEntityCert::try_from(&certificate).unwrap();
        let is_for = |name: &str| {
            parsed.verify_is_valid_for_subject_name(&ServerName::try_from(name).unwrap()).is_ok()
        };
        assert_eq!(["db.example.org", "10.0.0.1", "other"].map(is_for), [true, true, false]);
    }

    #[test]
    fn a_certificate_is_of_no_use_for_a_client_a_peer_or_another_store() {
        let certificate = issue(&file());
        assert!(!is_valid(&certificate, &trusted(&file()), KeyUsage::client_auth(), NOW));
        let of_peers = Authority::derive(&file().tls_seed(0).unwrap()).unwrap().certificate();
        let of_other = trusted(&ClusterFile::new([1; 16], [2; 32], [4; 32]));
        for trusted in [vec![of_peers], of_other] {
            assert!(!is_valid(&certificate, &trusted, KeyUsage::server_auth(), NOW));
        }
    }

    #[test]
    fn the_authority_outlasts_a_rotation_of_the_secret() {
        let mut rotated = file();
        rotated.add_secret([9; 32]).unwrap();
        rotated.promote(1).unwrap();
        rotated.drop_secret(1).unwrap();
        assert_eq!(rotated.ca_pem().unwrap(), file().ca_pem().unwrap());
    }

    #[test]
    fn each_step_of_a_replacement_is_trusted_by_the_clients_of_the_step_before() {
        let mut added = file();
        added.add_ca([9; 32]).unwrap();
        let mut promoted = added.clone();
        promoted.promote_ca(1).unwrap();
        let mut dropped = promoted.clone();
        dropped.drop_ca(1).unwrap();
        let accepts = |client: &ClusterFile, node: &ClusterFile| {
            let node = ClusterFile::parse(&node.to_text()).unwrap();
            is_valid(&issue(&node), &trusted(client), KeyUsage::server_auth(), NOW)
        };
        assert!(accepts(&file(), &added) && accepts(&added, &promoted));
        assert!(accepts(&promoted, &dropped) && !accepts(&dropped, &file()));
    }
}
