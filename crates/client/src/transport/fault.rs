//! Why TLS has failed, and what a person can do about it.

use std::error::Error;

use rustls::{AlertDescription, CertificateError, InvalidMessage};

/// hyper's error for a response that is not HTTP, such as an alert of TLS. It has no type of its own.
const NOT_HTTP: &str = "invalid HTTP version parsed";

/// Why there is no connection with TLS.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TlsFault {
    /// This side has refused the certificate of the other one.
    #[error("the server's certificate {0}")]
    Certificate(CertificateFault),
    /// The server has refused the client certificate, so it has read no request.
    #[error("the server has refused the client certificate, which {0}")]
    Refused(CertificateFault),
    /// The server accepts only clients with a certificate.
    #[error("the server requires a client certificate")]
    CertificateRequired,
    /// The address begins with `https://`, but the response is not TLS.
    #[error("the server does not use TLS")]
    ServerWithoutTls,
    /// The address begins with `http://`, but the response is not HTTP.
    #[error("the server does not respond in plain HTTP, and may use TLS")]
    ServerWithTls,
}

/// What is wrong with a certificate. The text continues a sentence about it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CertificateFault {
    /// No chain leads to a trusted authority.
    #[error("is not signed by a trusted authority")]
    UnknownAuthority,
    /// It has `CA:TRUE`, as after `openssl req -x509`.
    #[error("is self-signed or marked as an authority (CA:TRUE)")]
    Authority,
    /// It is for other hosts.
    #[error("is not valid for {expected}, but only for {}", .presented.join(", "))]
    WrongName {
        /// The host of the address.
        expected: String,
        /// The hosts in the certificate.
        presented: Vec<String>,
    },
    /// It has at most a common name.
    #[error("names no host in subjectAltName, and its common name (CN) does not count")]
    NoName,
    /// Its period has ended. An alert also says this of a period that has not begun.
    #[error("has expired")]
    Expired,
    /// Its period has not begun.
    #[error("is not valid yet")]
    NotYetValid,
    /// It is in a revocation list.
    #[error("is revoked")]
    Revoked,
    /// It is for clients and is used by a server, or the reverse.
    #[error("has an extendedKeyUsage that excludes this use")]
    WrongUsage,
    /// It has no extensions, as after a plain `openssl x509 -req` before OpenSSL 3.2.
    #[error("has X.509 version 1, but version 3 is required")]
    Version1,
    /// Any other reason, in the words of rustls.
    #[error("is invalid ({0})")]
    Other(String),
}

impl TlsFault {
    /// Finds the fault among the causes of an error.
    pub fn of(error: &(dyn Error + 'static)) -> Option<Self> {
        super::causes(error).find_map(|cause| match cause.downcast_ref() {
            Some(rustls::Error::InvalidCertificate(error)) => Some(Self::Certificate(error.into())),
            Some(rustls::Error::AlertReceived(alert)) => Self::of_alert(*alert),
            Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
                Some(Self::ServerWithoutTls)
            }
            _ => (cause.to_string() == NOT_HTTP).then_some(Self::ServerWithTls),
        })
    }

    /// What to do, for a client that takes its trusted authorities from `setting`.
    pub fn remedy(&self, setting: &str) -> String {
        match self {
            Self::Certificate(CertificateFault::UnknownAuthority) => {
                format!(
                    "give the certificate of its authority in {setting} (on a node, `kvs ca` prints that \
                     of the store), or add the intermediate certificates to the server's certificate \
                     file if that lacks them"
                )
            }
            Self::Certificate(CertificateFault::Authority) => {
                format!("to trust it, give exactly that certificate in {setting}")
            }
            Self::Certificate(fault) => fault.remedy("serverAuth"),
            Self::Refused(CertificateFault::UnknownAuthority) => {
                "use one from an authority in the node's tls.client_ca_file".to_owned()
            }
            Self::Refused(CertificateFault::Other(_)) => {
                "the node's log has the reason and the remedy".to_owned()
            }
            Self::Refused(fault) => fault.remedy("clientAuth"),
            Self::CertificateRequired => "connect with one that it trusts".to_owned(),
            Self::ServerWithoutTls => "begin its address with http://".to_owned(),
            Self::ServerWithTls => "if it does, begin its address with https://".to_owned(),
        }
    }

    /// Whether the server has ended the handshake. With TLS 1.3, a client learns that only after it has sent its request.
    pub(crate) const fn is_refusal(&self) -> bool {
        matches!(self, Self::Refused(_) | Self::CertificateRequired)
    }

    fn of_alert(alert: AlertDescription) -> Option<Self> {
        use AlertDescription as Alert;
        Some(Self::Refused(match alert {
            Alert::CertificateRequired => return Some(Self::CertificateRequired),
            Alert::UnknownCA | Alert::DecryptError => CertificateFault::UnknownAuthority,
            Alert::CertificateExpired => CertificateFault::Expired,
            Alert::CertificateRevoked => CertificateFault::Revoked,
            Alert::UnsupportedCertificate => CertificateFault::WrongUsage,
            Alert::BadCertificate | Alert::CertificateUnknown => {
                CertificateFault::Other(format!("{alert:?}"))
            }
            _ => return None,
        }))
    }
}

impl CertificateFault {
    /// How to get a valid certificate for an extended key usage: `serverAuth` or `clientAuth`.
    pub fn remedy(&self, usage: &str) -> String {
        match self {
            Self::UnknownAuthority => "have a trusted authority issue it".to_owned(),
            Self::Authority => {
                "have a trusted authority issue it with basicConstraints=CA:FALSE".to_owned()
            }
            Self::WrongName { .. } => {
                "use a name that it has, or add this one to its subjectAltName".to_owned()
            }
            Self::NoName => {
                "issue it again with subjectAltName=DNS:NAME or subjectAltName=IP:ADDRESS"
                    .to_owned()
            }
            Self::Expired => "renew it, or correct the clock".to_owned(),
            Self::NotYetValid => {
                "check the clocks of both machines and of its authority".to_owned()
            }
            Self::Revoked | Self::Other(_) => "replace it".to_owned(),
            Self::WrongUsage => format!("issue it again with extendedKeyUsage={usage}"),
            Self::Version1 => format!(
                "issue it again with an extension, as with `openssl x509 -req -extfile FILE` \
                 and extendedKeyUsage={usage} in that file"
            ),
        }
    }
}

impl From<&CertificateError> for CertificateFault {
    fn from(error: &CertificateError) -> Self {
        use CertificateError as Is;
        match error {
            // A renewed authority often has the name of the old one, and then only the signature is wrong.
            Is::UnknownIssuer | Is::BadSignature => Self::UnknownAuthority,
            Is::NotValidForNameContext { presented, .. } if presented.is_empty() => Self::NoName,
            Is::NotValidForNameContext { expected, presented } => Self::WrongName {
                expected: expected.to_str().into_owned(),
                presented: presented.iter().map(|name| plain_name(name)).collect(),
            },
            Is::Expired | Is::ExpiredContext { .. } => Self::Expired,
            Is::NotValidYet | Is::NotValidYetContext { .. } => Self::NotYetValid,
            Is::Revoked => Self::Revoked,
            Is::InvalidPurpose | Is::InvalidPurposeContext { .. } => Self::WrongUsage,
            Is::Other(other) => match other.0.downcast_ref() {
                Some(webpki::Error::CaUsedAsEndEntity) => Self::Authority,
                Some(webpki::Error::UnsupportedCertVersion) => Self::Version1,
                _ => Self::Other(other.0.to_string()),
            },
            error => Self::Other(error.to_string()),
        }
    }
}

/// Turns `DnsName("db1")` or `IpAddress(10.0.0.1)` into the host.
fn plain_name(name: &str) -> String {
    let inner = name.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')'));
    inner.unwrap_or(name).trim_matches('"').escape_debug().to_string()
}
