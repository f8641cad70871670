//! How clients reach a cluster: the address and the CAs that the status, the Secrets of `KvsUser`s and a `ConfigMap` publish.
//!
//! The Service routes to every pod, so a connection has to suit the pods that exist and those that will replace them. In
//! return, a rollout takes nothing away from a pod until clients have had [time](DELIVERY) to receive the connection.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kvs_types::UnixMillis;
use kvs_types::release::is_before;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::crd::{KvsCluster, Tls, TlsMode};
use crate::names::{Names, SINCE};
use crate::observed::{ObservedState, Ordinal};

/// Key of the address, in Secrets and in the `ConfigMap`.
pub const URL: &str = "url";
/// Key of the CA certificates, as in cert-manager's Secrets.
pub const CA: &str = "ca.crt";

/// How long a new connection takes to reach the files of a pod: one minute for the operator to rewrite the Secret of a
/// `KvsUser`, and two for the kubelet.
pub const DELIVERY: Duration = Duration::from_mins(3);

/// Which certificate a node presents.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Certificate {
    /// One from the store's CA.
    #[default]
    Own,
    /// The one in the Secret with this name.
    Given(String),
}

/// What a pod's template asks of its port for clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientPort {
    pub certificate: Certificate,
    /// Whether other machines may use plain HTTP.
    pub allows_plain: bool,
}

impl ClientPort {
    pub fn of(tls: &Tls) -> Self {
        Self {
            certificate: tls.secret_name.clone().map_or_default(Certificate::Given),
            allows_plain: tls.allow_plain_http.unwrap_or(tls.mode == TlsMode::Off),
        }
    }

    /// Whether this port serves every client that `other` serves.
    pub fn covers(&self, other: &Self) -> bool {
        self.certificate == other.certificate && (self.allows_plain || !other.allows_plain)
    }
}

/// Whether nodes of this version serve either plain HTTP or a given certificate, and have no CA for clients.
pub fn has_one_scheme(version: &str) -> bool {
    is_before(version, "0.6")
}

/// What the node in a pod serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Served<'a> {
    /// `None` if it serves no TLS.
    pub certificate: Option<&'a Certificate>,
    plain: bool,
}

/// What each pod serves. A node that does not answer counts with its last version, so that a restart changes nothing.
pub fn served<'a>(
    cluster: &KvsCluster,
    observed: &'a ObservedState,
) -> BTreeMap<Ordinal, Served<'a>> {
    let version = |ordinal: Ordinal| {
        let mut before = cluster.status.iter().flat_map(|status| &status.members);
        let before = before.find(|member| member.ordinal.unsigned_abs() == ordinal);
        let now = observed.members.get(&ordinal).and_then(|member| member.version.as_deref());
        now.or_else(|| before?.version.as_deref())
    };
    let of_pod = |ordinal: Ordinal, port: &'a ClientPort| {
        let certificate = Some(&port.certificate);
        if !version(ordinal).is_some_and(has_one_scheme) {
            return Served { certificate, plain: port.allows_plain };
        }
        let plain = port.certificate == Certificate::Own;
        Served { certificate: certificate.filter(|_| !plain), plain }
    };
    observed.pods.iter().map(|(at, pod)| (*at, of_pod(*at, &pod.client_port))).collect()
}

/// Whether clients are told to use TLS. They get plain HTTP only while every pod accepts it.
pub fn uses_tls(cluster: &KvsCluster, observed: &ObservedState) -> bool {
    let pods = served(cluster, observed);
    let is_wanted = cluster.spec.tls.mode != TlsMode::Off;
    is_wanted && pods.values().all(|pod| pod.certificate.is_some())
        || pods.values().any(|pod| !pod.plain)
}

/// [`uses_tls`] according to the status, for those who cannot ask the nodes.
pub fn reports_tls(cluster: &KvsCluster) -> bool {
    let endpoint = cluster.status.as_ref().and_then(|status| status.endpoint.as_ref());
    endpoint.map_or(cluster.spec.tls.mode != TlsMode::Off, |url| url.starts_with("https:"))
}

/// The certificates that pods present, or are about to.
pub fn certificates(cluster: &KvsCluster, observed: &ObservedState) -> BTreeSet<Certificate> {
    let of_pods = served(cluster, observed).into_values().filter_map(|pod| pod.certificate);
    of_pods.cloned().chain([ClientPort::of(&cluster.spec.tls).certificate]).collect()
}

/// The public files of a [`Certificate`] in PEM. Either may be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicFiles {
    /// The CAs that vouch for it.
    pub ca: String,
    /// A given certificate, followed by its issuers.
    pub chain: String,
}

impl PublicFiles {
    /// Whether the chain has a certificate.
    pub fn has_chain(&self) -> bool {
        certificate_blocks(&self.chain).next().is_some()
    }
}

/// The address of a cluster, and the CAs that its clients must trust.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Connection {
    pub url: String,
    /// `None` with plain HTTP, and where clients have to know the CA by themselves.
    pub ca: Option<String>,
}

impl Connection {
    /// `files` are those of all [`certificates`].
    pub fn new(
        cluster: &KvsCluster,
        observed: &ObservedState,
        files: &BTreeMap<Certificate, PublicFiles>,
    ) -> Self {
        let uses_tls = uses_tls(cluster, observed);
        // A file of CAs replaces those of a client's system, so clients get none unless they need it.
        let has_ca = uses_tls && files.values().any(|files| !files.ca.is_empty());
        Self { url: Names::of(cluster).endpoint(uses_tls), ca: has_ca.then(|| bundle(files)) }
    }

    /// Since when this `ConfigMap` has published the connection; `None` if it has another.
    pub fn published_since(&self, map: &Value) -> Option<UnixMillis> {
        let data = &map["data"];
        let is_same = data[URL] == self.url && data[CA].as_str() == self.ca.as_deref();
        let since = map["metadata"]["annotations"][SINCE].as_str().filter(|_| is_same)?;
        since.parse().ok().map(UnixMillis)
    }
}

/// The CAs of all certificates, each once. A certificate that comes without its CA has to vouch for itself.
fn bundle(files: &BTreeMap<Certificate, PublicFiles>) -> String {
    let texts = files.values().map(|it| if it.ca.is_empty() { &it.chain } else { &it.ca });
    let mut seen = BTreeSet::new();
    let blocks = texts.flat_map(|text| certificate_blocks(text));
    blocks.filter(|block| seen.insert(*block)).flat_map(|block| [block, "\n"]).collect()
}

/// Leaves out everything else, since some tools put the private key into the same file.
fn certificate_blocks(pem: &str) -> impl Iterator<Item = &str> {
    const END: &str = "-----END CERTIFICATE-----";
    let parts = pem.split_inclusive(END).filter(|part| part.ends_with(END));
    parts.filter_map(|part| part.get(part.rfind("-----BEGIN CERTIFICATE-----")?..))
}
