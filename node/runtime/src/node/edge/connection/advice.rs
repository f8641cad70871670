//! What a person can do about a failed connection to the hub.

use std::path::{Path, PathBuf};

use kvs_client::transport::{CertificateFault, TlsFault};
use kvs_client::{ClientError, ErrorCode};
use kvs_core::causes::with_root_cause;
use kvs_edge::invitation::Invitation;
use kvs_edge::mirror::Fault;

/// Knows where the address and the authority of the hub are set.
pub(super) struct Adviser {
    url_file: Option<PathBuf>,
    ca_file: Option<PathBuf>,
    is_on_trial: bool,
}

impl Adviser {
    pub(super) fn new(invitation: &Invitation, is_on_trial: bool) -> Self {
        let Invitation { url_file, ca_file, .. } = invitation;
        Self { url_file: url_file.clone(), ca_file: ca_file.clone(), is_on_trial }
    }

    pub(super) fn fault(&self, error: &ClientError) -> Fault {
        Fault::Unavailable(match error.tls_fault() {
            Some(fault) => format!("{error}; {}", self.remedy(&fault)),
            None if error.code() == Some(ErrorCode::TlsRequired) => {
                let what = "its address with https://";
                let remedy = self.change(what, self.url_file.as_deref(), "--hub");
                format!(
                    "the hub refuses plain HTTP; {remedy}, or set `allow_plain_http` at the hub"
                )
            }
            None if error.proxy().is_some() => format!(
                "{}; check that proxy, which the edge uses unless NO_PROXY names the hub",
                with_root_cause(error)
            ),
            None => return super::fault(error),
        })
    }

    fn remedy(&self, fault: &TlsFault) -> String {
        let address = |what| self.change(what, self.url_file.as_deref(), "--hub");
        let authority = |what| self.change(what, self.ca_file.as_deref(), "--hub-ca");
        match fault {
            TlsFault::Certificate(CertificateFault::UnknownAuthority) => {
                authority("the authority of the hub's present certificate")
            }
            TlsFault::Certificate(CertificateFault::Authority) => {
                authority("the hub's present certificate")
            }
            TlsFault::Certificate(CertificateFault::WrongName { .. }) => {
                let other = address("an address that it has");
                format!("add this name to the hub's certificate, or {other}")
            }
            TlsFault::Certificate(CertificateFault::Expired | CertificateFault::NotYetValid) => {
                "check the clock of the edge, and renew the hub's certificate".to_owned()
            }
            TlsFault::ServerWithTls => {
                format!("if it does, {}", address("its address with https://"))
            }
            TlsFault::ServerWithoutTls => address("its address with http://"),
            TlsFault::CertificateRequired => {
                "an edge has none, so the proxy before the hub must not ask for one".to_owned()
            }
            fault => fault.remedy("--hub-ca"),
        }
    }

    fn change(&self, what: &str, file: Option<&Path>, option: &str) -> String {
        match file {
            Some(file) => format!("put {what} into {} at the edge", file.display()),
            None if self.is_on_trial => format!("give it {what}, with `kvs edge update {option}`"),
            None => {
                format!("give the edge a new invitation, with {what} in `kvs edge invite {option}`")
            }
        }
    }
}
