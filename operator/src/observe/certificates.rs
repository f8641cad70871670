//! Reads the public files of the certificates that nodes present to clients.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Error};
use kvs_operator_core::connection::{CA, Certificate, PublicFiles};

/// The files are empty where a Secret is missing.
pub(super) async fn read(
    secrets: &Api<Secret>,
    store_ca: &str,
    wanted: BTreeSet<Certificate>,
) -> Result<BTreeMap<Certificate, PublicFiles>, Error> {
    let mut all = BTreeMap::new();
    for certificate in wanted {
        let files = match &certificate {
            Certificate::Own => PublicFiles { ca: store_ca.to_owned(), chain: String::new() },
            Certificate::Given(name) => {
                let secret = secrets.get_opt(name).await?;
                let data = secret.and_then(|secret| secret.data).unwrap_or_default();
                let text =
                    |key: &str| data.get(key).map_or_default(|it| kvs_system::text::pem(&it.0));
                PublicFiles { ca: text(CA), chain: text("tls.crt") }
            }
        };
        all.insert(certificate, files);
    }
    Ok(all)
}
