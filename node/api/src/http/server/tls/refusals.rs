//! Logs why client certificates are refused. The client only gets an alert, which says much less.

use std::collections::HashMap;
use std::io;
use std::mem::{Discriminant, discriminant};
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

use kvs_client::transport::{CertificateFault, TlsFault};
use kvs_system::log_throttle::LogThrottle;

/// Anyone can cause a refusal, so each kind is logged once a minute.
#[derive(Debug, Default)]
pub(in crate::http::server) struct Refusals(
    Mutex<HashMap<Discriminant<CertificateFault>, LogThrottle<()>>>,
);

impl Refusals {
    /// Ignores handshakes that have failed for other reasons.
    pub(in crate::http::server) fn log(&self, error: &io::Error, client: IpAddr) {
        let Some(TlsFault::Certificate(fault)) = TlsFault::of(error) else { return };
        let Some(withheld) = self.admit(&fault) else { return };
        let remedy = match fault {
            CertificateFault::UnknownAuthority => {
                "add its authority to tls.client_ca_file, or have one in that file issue it"
                    .to_owned()
            }
            _ => fault.remedy("clientAuth"),
        };
        tracing::warn!(%client, withheld, "refused a client certificate that {fault}; {remedy}");
    }

    fn admit(&self, fault: &CertificateFault) -> Option<u64> {
        let mut kinds = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kinds.entry(discriminant(fault)).or_default().admit(())
    }
}
