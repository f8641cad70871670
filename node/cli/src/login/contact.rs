//! The first contact with a store: it finds a node that answers, and learns the store's CA. No token is sent yet.

use kvs_client::peer::ca_fingerprint;
use kvs_client::transport::{CertificateFault, Tls, TlsFault, Trust};
use kvs_client::{Client, ErrorCode, SignInIssuer};

use super::TIMEOUT;
use crate::{Failure, question, remote};

/// How to reach a store.
pub(super) struct Contact {
    /// Separated by commas.
    pub(super) urls: String,
    /// In PEM. `None` for the authorities of the system.
    pub(super) ca: Option<String>,
}

/// Why no node has answered.
enum Obstacle {
    NeedsTls,
    /// With the address of the node.
    UnknownCa(String),
    Other,
}

impl Contact {
    pub(super) fn tls(&self) -> Result<Tls, Failure> {
        Ok(self.ca.as_deref().map(Trust::from_pem).transpose()?.unwrap_or_default().into())
    }

    /// Trusts only the CA with this fingerprint, which any of the nodes has.
    pub(super) async fn pin(&mut self, fingerprint: &str) -> Result<(), Failure> {
        self.use_tls();
        let mut failure = Failure::usage("there is no address");
        for url in self.urls.split(',') {
            match fetch_ca(url).await {
                Ok(Some(pem)) if ca_fingerprint(&pem).eq_ignore_ascii_case(fingerprint) => {
                    self.ca = Some(pem);
                    return Ok(());
                }
                Ok(Some(_)) => {
                    failure = Failure::new(format!(
                        "the CA of {url} has another fingerprint: it is another store, its CA was replaced, or \
                         somebody intercepts the connection; nothing was saved"
                    ));
                }
                Ok(None) => {
                    failure = Failure::new(format!(
                        "{url} does not use a CA of the store; omit --ca-fingerprint"
                    ));
                }
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// A client without credentials, and the providers of its node.
    pub(super) async fn open(&mut self) -> Result<(Client, Vec<SignInIssuer>), Failure> {
        loop {
            match self.first_to_answer().await {
                Ok(answer) => return Ok(answer),
                Err((Obstacle::NeedsTls, _)) if self.urls.contains("http://") => self.use_tls(),
                // A CA that is known already is never replaced by a question, which people answer too readily.
                Err((Obstacle::UnknownCa(url), failure)) if self.ca.is_none() => {
                    self.ca = Some(ask_to_trust(&url).await?.ok_or(failure)?);
                }
                Err((_, failure)) => return Err(failure),
            }
        }
    }

    fn use_tls(&mut self) {
        self.urls = self.urls.replace("http://", "https://");
    }

    async fn first_to_answer(&self) -> Result<(Client, Vec<SignInIssuer>), (Obstacle, Failure)> {
        let other = |failure| (Obstacle::Other, failure);
        let (tls, mut last) =
            (self.tls().map_err(other)?, other(Failure::usage("there is no address")));
        for url in self.urls.split(',') {
            let client = remote::connect(url, None, &tls, TIMEOUT).map_err(other)?;
            let error = match client.sign_ins().await {
                Ok(offer) => return Ok((client, offer.issuers)),
                Err(error) => error,
            };
            let unknown_ca = TlsFault::Certificate(CertificateFault::UnknownAuthority);
            if error.code() == Some(ErrorCode::TlsRequired) {
                last = (Obstacle::NeedsTls, error.into());
            } else if error.tls_fault() == Some(unknown_ca) {
                last = (Obstacle::UnknownCa(url.to_owned()), error.into());
            } else if matches!(last.0, Obstacle::Other) {
                last = other(error.into());
            }
        }
        Err(last)
    }
}

/// The CA of the store, if the user trusts it. `None` if the certificate at this address is from another one.
async fn ask_to_trust(url: &str) -> Result<Option<String>, Failure> {
    let Ok(Some(pem)) = fetch_ca(url).await else { return Ok(None) };
    let Ok(trust) = Trust::from_pem(&pem) else { return Ok(None) };
    let client = remote::connect(url, None, &trust.into(), TIMEOUT)?;
    if client.sign_ins().await.is_err() {
        return Ok(None);
    }
    let text = format!(
        "its CA has the fingerprint\n  {}\nDoes `kvs ca --fingerprint` print the same on a node of the store?",
        ca_fingerprint(&pem)
    );
    match question::ask(&client, &text).await {
        Some(true) => Ok(Some(pem)),
        Some(false) => Err(Failure::new("the CA is not trusted; nothing was saved")),
        None => Err(Failure::usage(format!(
            "{url} has a CA of its own; pass --ca-fingerprint with the output of `kvs ca --fingerprint` on one of its \
             nodes, or --ca with the file that `kvs ca` prints there"
        ))),
    }
}

/// Anybody on the way can forge the result, so only its fingerprint can make it trusted.
async fn fetch_ca(url: &str) -> Result<Option<String>, Failure> {
    let http = reqwest::Client::builder()
        .tls_danger_accept_invalid_certs(true)
        .redirect(reqwest::redirect::Policy::none())
        .timeout(TIMEOUT);
    Ok(Client::with_http(url, None, http.build()?)?.ca().await?)
}
