//! A CA and its certificates, created with openssl.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;

use super::{Cluster, Testbed};
use crate::failure::Failure;
use crate::{kubernetes, machine};

/// Options for new keys.
const NEW: [&str; 9] = [
    "req",
    "-x509",
    "-newkey",
    "ec",
    "-pkeyopt",
    "ec_paramgen_curve:P-256",
    "-nodes",
    "-days",
    "3",
];

/// A private CA.
pub(crate) struct Authority {
    folder: PathBuf,
}

impl Authority {
    /// Creates a CA, with its certificate in a `ConfigMap` under `ca.crt`.
    pub(crate) async fn new(
        testbed: &Testbed,
        namespace: &str,
        map: &str,
    ) -> Result<Self, Failure> {
        let folder = testbed.folder(namespace)?;
        let authority = Self { folder };
        authority.make("ca", &["-subj", "/CN=e2e"]).await?;
        let object = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": map },
            "data": { "ca.crt": authority.read("ca.crt")? },
        });
        kubernetes::apply_object(&testbed.client, namespace, &object).await?;
        Ok(authority)
    }

    /// Creates a Secret with a certificate for these names, like cert-manager.
    pub(crate) async fn issue(
        &self,
        testbed: &Testbed,
        namespace: &str,
        secret: &str,
        names: &[String],
    ) -> Result<(), Failure> {
        let names: Vec<String> = names.iter().map(|name| format!("DNS:{name}")).collect();
        let names = format!("subjectAltName={}", names.join(","));
        let (ca, key) = (self.path("ca.crt"), self.path("ca.key"));
        let by = ["-CA", &text(&ca), "-CAkey", &text(&key), "-subj", "/CN=e2e-leaf"];
        let leaf = ["-addext", "basicConstraints=critical,CA:FALSE", "-addext", &names];
        self.make(secret, &[&by[..], &leaf[..]].concat()).await?;
        let object = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": secret },
            "type": "kubernetes.io/tls",
            "stringData": {
                "tls.crt": self.read(&format!("{secret}.crt"))?,
                "tls.key": self.read(&format!("{secret}.key"))?,
            },
        });
        Ok(kubernetes::apply_object(&testbed.client, namespace, &object).await?)
    }

    /// Gives a cluster the Secret `NAME-tls` from a new CA, with `ca.crt` as cert-manager adds it. Returns that certificate.
    pub(crate) async fn replace_for(cluster: &Cluster) -> Result<String, Failure> {
        let Cluster { testbed, namespace, name, .. } = cluster;
        let (authority, secret) =
            (Self::new(testbed, namespace, "authority").await?, format!("{name}-tls"));
        authority.issue(testbed, namespace, &secret, &[format!("{name}.{namespace}.svc")]).await?;
        let pem = authority.certificate()?;
        let patch = json!({ "stringData": { "ca.crt": pem } }).to_string();
        testbed
            .kubectl(&["-n", namespace, "patch", "secret", &secret, "--type=merge", "-p", &patch])
            .await?;
        Ok(pem)
    }

    /// Does the same for a cluster that has a certificate from its store's CA, and waits until its pods have restarted.
    pub(crate) async fn switch_to_new(cluster: &Cluster) -> Result<String, Failure> {
        let (pem, replicas) =
            (Self::replace_for(cluster).await?, cluster.get().await?.spec.replicas);
        let tls = json!({ "mode": "Secret", "secretName": format!("{}-tls", cluster.name) });
        cluster.change_spec(json!({ "tls": tls })).await?;
        let settled = cluster.wait_until_settled(replicas, Duration::from_mins(3));
        cluster.without_delay_for_clients(settled).await?;
        Ok(pem)
    }

    /// The CA's own certificate.
    pub(crate) fn certificate(&self) -> Result<String, Failure> {
        self.read("ca.crt")
    }

    async fn make(&self, name: &str, more: &[&str]) -> Result<(), Failure> {
        let (certificate, key) =
            (self.path(&format!("{name}.crt")), self.path(&format!("{name}.key")));
        let out = ["-out", &text(&certificate), "-keyout", &text(&key)];
        machine::run(Path::new("openssl"), &[&NEW[..], &out[..], more].concat()).await.map(drop)
    }

    fn path(&self, file: &str) -> PathBuf {
        self.folder.join(file)
    }

    fn read(&self, file: &str) -> Result<String, Failure> {
        Ok(fs::read_to_string(self.path(file))?)
    }
}

fn text(path: &Path) -> String {
    path.display().to_string()
}
