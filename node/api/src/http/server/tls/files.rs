//! Reads the files of the TLS settings.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kvs_client::transport::{PemError, TlsFault};
use kvs_system::text;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ResolvesServerCertUsingSni, VerifierBuilderError, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};
use thiserror::Error;

const REVOCATIONS: &str = "a list of revoked certificates in PEM";

/// Why certificates and keys cannot be loaded.
#[derive(Debug, Error)]
pub enum TlsError {
    #[error("cannot read {what} from {path}: {reason}", path = .path.display())]
    File {
        /// What the file should contain.
        what: &'static str,
        path: PathBuf,
        reason: String,
    },
    /// The certificate and the key do not match, or are not supported.
    #[error("the certificate {certificate} and the key {key} cannot be used: {reason}", certificate = .certificate.display(), key = .key.display())]
    Unusable { certificate: PathBuf, key: PathBuf, reason: String },
}

/// Identifies the content of the files: modification time, inode and length of each.
pub(super) type FileState = [Option<(i64, i64, u64, u64)>; 4];

pub(super) fn state(files: &kvs_config::Tls) -> FileState {
    let kvs_config::Tls { cert_file, key_file, client_ca_file, client_crl_file, .. } = files;
    [cert_file, key_file, client_ca_file, client_crl_file].map(|path| {
        let metadata = fs::metadata(path.as_deref()?).ok()?;
        Some((metadata.mtime(), metadata.mtime_nsec(), metadata.ino(), metadata.len()))
    })
}

/// Loads the files. Without a certificate among them, the result has none either.
pub(super) fn read(files: &kvs_config::Tls) -> Result<ServerConfig, TlsError> {
    let builder = ServerConfig::builder_with_provider(default_provider().into())
        .with_safe_default_protocol_versions()
        .expect("the default provider supports the default versions");
    let builder = match &files.client_ca_file {
        None => builder.with_no_client_auth(),
        Some(ca) => builder.with_client_cert_verifier(verifier(ca, files)?),
    };
    let mut config = match (&files.cert_file, &files.key_file) {
        (Some(certificate), Some(key)) => {
            let built = builder.with_single_cert(certificates(certificate)?, private_key(key)?);
            built.map_err(|error| TlsError::Unusable {
                certificate: certificate.clone(),
                key: key.clone(),
                reason: explain(&error),
            })?
        }
        _ => builder.with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new())),
    };
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}

fn explain(error: &rustls::Error) -> String {
    match TlsFault::of(error) {
        Some(TlsFault::Certificate(fault)) => {
            format!("the certificate {fault}; {}", fault.remedy("serverAuth"))
        }
        _ if matches!(error, rustls::Error::InconsistentKeys(_)) => {
            "the key is not that of the first certificate; in a chain, put the node's own first"
                .to_owned()
        }
        _ => error.to_string(),
    }
}

/// Verifies client certificates. They are optional, since clients can use tokens instead.
fn verifier(ca: &Path, files: &kvs_config::Tls) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let invalid = |error: &dyn ToString| failed("authorities in PEM", ca, &error.to_string());
    let mut authorities = RootCertStore::empty();
    for certificate in certificates(ca)? {
        authorities.add(certificate).map_err(|error| invalid(&error))?;
    }
    let revoked = files.client_crl_file.as_deref().map(revocations).transpose()?;
    WebPkiClientVerifier::builder_with_provider(authorities.into(), default_provider().into())
        .with_crls(revoked.unwrap_or_default())
        // Not every authority publishes a revocation list.
        .allow_unknown_revocation_status()
        .only_check_end_entity_revocation()
        .allow_unauthenticated()
        .build()
        .map_err(|error| match (&error, &files.client_crl_file) {
            (VerifierBuilderError::InvalidCrl(_), Some(path)) => {
                let advice = "each list needs version 2, for which `openssl ca` needs `crlnumber`";
                failed(REVOCATIONS, path, &format!("{error}; {advice}"))
            }
            _ => invalid(&error),
        })
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    all("a certificate in PEM", path)
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let what = "a private key in PEM";
    match PemError::of_key(&read_pem(what, path)?) {
        Some(fault) => Err(failed(what, path, &format!("it {fault}"))),
        None => Ok(all(what, path)?.swap_remove(0)),
    }
}

fn revocations(path: &Path) -> Result<Vec<CertificateRevocationListDer<'static>>, TlsError> {
    all(REVOCATIONS, path).map(kvs_runtime::node::expiry::newest_first)
}

fn all<T: PemObject>(what: &'static str, path: &Path) -> Result<Vec<T>, TlsError> {
    let pem = read_pem(what, path)?;
    let read = T::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<T>, _>>();
    let found = read.map_err(|error| failed(what, path, &error))?;
    if found.is_empty() { Err(failed(what, path, &"there is none in it")) } else { Ok(found) }
}

fn read_pem(what: &'static str, path: &Path) -> Result<String, TlsError> {
    Ok(text::pem(&fs::read(path).map_err(|error| failed(what, path, &error))?))
}

fn failed(what: &'static str, path: &Path, reason: &impl ToString) -> TlsError {
    TlsError::File { what, path: path.to_owned(), reason: reason.to_string() }
}
