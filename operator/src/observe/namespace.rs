//! Finds out whether a site or an edge was copied from another namespace.

use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{Api, Client, Error, ResourceExt as _};
use kvs_operator_core::build::ResourceBuilder;
use kvs_operator_core::names::HOME;
use kvs_operator_core::observed::SiteNamespace;

use super::ConfigMaps;

/// Both the claims and the live `ConfigMap` record the namespace, because a copy may lack either.
pub(super) async fn find(
    client: &Client,
    builder: &ResourceBuilder<'_>,
    config_maps: &ConfigMaps,
    claims: &[ObjectMeta],
) -> Result<Option<SiteNamespace>, Error> {
    if builder.cluster.spec.site.is_none() && builder.cluster.spec.hub.is_none() {
        return Ok(None);
    }
    let namespace = Api::<Namespace>::all(client.clone()).get(&builder.names.namespace).await?;
    let (uid, live) = (namespace.uid().unwrap_or_default(), config_maps.live(&builder.names));
    let on_claims = claims.iter().filter_map(|claim| claim.annotations.as_ref()?.get(HOME));
    Ok(Some(SiteNamespace::new(builder.cluster, &uid, live.home.iter().chain(on_claims))))
}
