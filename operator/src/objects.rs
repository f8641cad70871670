//! Reads and writes objects as JSON, and writes the status of custom resources.

use std::fmt::Debug;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams,
    Preconditions,
};
use kube::core::{
    DynamicResourceScope, GroupVersionKind, NamespaceResourceScope, Status, TypeMeta,
};
use kube::{Api, Client, Error, Resource, ResourceExt as _};
use kvs_operator_core::build::{ResourceBuilder, with_hash};
use kvs_operator_core::compare;
use kvs_operator_core::names::{HOME, MANAGER, Names};
use kvs_operator_core::unchanged::is_same_status;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::context::Context;
use crate::turns::Reconciled;

pub fn api(client: &Client, namespace: &str, version: &str, kind: &str) -> Api<DynamicObject> {
    api_as(client, namespace, version, kind)
}

/// Like [`api`], for whole objects or their metadata.
pub(crate) fn api_as<K>(client: &Client, namespace: &str, version: &str, kind: &str) -> Api<K>
where
    K: Resource<DynamicType = ApiResource, Scope = DynamicResourceScope>,
{
    let (group, version) = version.split_once('/').unwrap_or(("", version));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    if namespace.is_empty() {
        Api::all_with(client.clone(), &resource)
    } else {
        Api::namespaced_with(client.clone(), namespace, &resource)
    }
}

fn api_of(client: &Client, object: &Value) -> (Api<DynamicObject>, String) {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let (version, kind) = (text(&object["apiVersion"]), text(&object["kind"]));
    let metadata = &object["metadata"];
    let api = api(client, &text(&metadata["namespace"]), &version, &kind);
    (api, text(&metadata["name"]))
}

/// Finds an object by kind and name, whatever its labels are. A list needs no permission beyond those that
/// the operator has; `get` would.
pub async fn find_by_name(client: &Client, object: &Value) -> Result<Option<Value>, Error> {
    let (api, name) = api_of(client, object);
    let named = ListParams::default().fields(&format!("metadata.name={name}"));
    let found = api.list(&named).await?.items.pop();
    let mut found = found.and_then(|found| serde_json::to_value(found).ok());
    if let Some(found) = &mut found {
        (found["apiVersion"], found["kind"]) =
            (object["apiVersion"].clone(), object["kind"].clone());
    }
    Ok(found)
}

/// The object of this kind and name as it is now, with all fields.
async fn find_live<K>(client: &Client, object: &K) -> Result<Option<Value>, Error>
where
    K: Resource<DynamicType = ()> + Sync,
{
    let which = json!({
        "apiVersion": K::api_version(&()), "kind": K::kind(&()),
        "metadata": { "name": object.name_any(), "namespace": object.namespace() },
    });
    find_by_name(client, &which).await
}

/// Fails with a conflict if `owner` is deleted or being deleted. Call this after reading an object that lacks this owner, and
/// before adding it.
///
/// `kubectl delete --cascade=orphan` removes the owner from its objects, while the operator's copy of the owner can still look
/// alive. Adding it again would make Kubernetes delete the objects that were meant to stay.
pub async fn check_may_adopt<K>(client: &Client, owner: &K) -> Result<(), Error>
where
    K: Resource<DynamicType = ()> + Sync,
{
    let live = find_live(client, owner).await?.unwrap_or_default();
    let metadata = &live["metadata"];
    if metadata["uid"] == json!(owner.uid()) && metadata["deletionTimestamp"].is_null() {
        return Ok(());
    }
    let message = format!("{} {} has been deleted", K::kind(&()), owner.name_any());
    Err(Error::Api(Status::failure(&message, "Conflict").with_code(409).boxed()))
}

/// Applies an object unless it is up to date; returns the version that is.
pub async fn apply(
    client: &Client,
    object: Value,
    live: Option<&Value>,
) -> Result<Option<String>, Error> {
    let object = with_hash(object);
    match live.filter(|live| compare::is_up_to_date(&object, live)) {
        Some(live) => Ok(live["metadata"]["resourceVersion"].as_str().map(str::to_owned)),
        None => server_side_apply(client, &object).await,
    }
}

/// Applies labels and annotations to an object without an owner, such as a claim. Those that others added
/// stay. `home` is the uid of the namespace that a site belongs in.
pub async fn apply_metadata(
    client: &Client,
    builder: &ResourceBuilder<'_>,
    kind: &str,
    there: &ObjectMeta,
    home: Option<&str>,
) -> Result<(), Error> {
    let (name, uid) = (there.name.as_deref(), there.uid.as_deref());
    let mut metadata =
        builder.metadata_patch(kind, name.unwrap_or_default(), uid.unwrap_or_default());
    if let Some(home) = home {
        metadata["metadata"]["annotations"][HOME] = json!(home);
    }
    let live = json!({ "apiVersion": "v1", "kind": kind, "metadata": there });
    if compare::matches_without_hash(&metadata, &live) {
        return Ok(());
    }
    apply(client, metadata, Some(&live)).await.map(drop)
}

/// Applies an object if it still has this uid and version; returns whether that changed anything.
pub async fn apply_if_unchanged(
    client: &Client,
    object: Value,
    from: Option<&(String, String)>,
) -> Result<bool, Error> {
    let mut object = with_hash(object);
    if let Some((uid, version)) = from {
        object["metadata"]["uid"] = uid.clone().into();
        object["metadata"]["resourceVersion"] = version.clone().into();
    }
    let version = server_side_apply(client, &object).await?;
    Ok(version.is_none() || version.as_ref() != from.map(|(_, version)| version))
}

/// Returns the new version.
async fn server_side_apply(client: &Client, object: &Value) -> Result<Option<String>, Error> {
    let (api, name) = api_of(client, object);
    let params = PatchParams::apply(MANAGER).force();
    tracing::info!(kind = %object["kind"], name, "applying an object");
    api.patch(&name, &params, &Patch::Apply(object)).await.map(|now| now.resource_version())
}

/// Fails if the object exists.
pub async fn create(client: &Client, object: &Value) -> Result<(), Error> {
    let (api, name) = api_of(client, object);
    let typed = serde_json::from_value(object.clone()).map_err(Error::SerdeError)?;
    tracing::info!(kind = %object["kind"], name, "creating an object");
    let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
    api.create(&params, &typed).await.map(drop)
}

/// Lists a cluster's objects of a kind.
pub async fn list_owned(
    client: &Client,
    names: &Names,
    version: &str,
    kind: &str,
) -> Result<Vec<Value>, Error> {
    let api = api(client, &names.namespace, version, kind);
    let found = api.list(&ListParams::default().labels(&names.selector_text())).await?;
    let typed = |mut object: DynamicObject| {
        object.types = Some(TypeMeta { api_version: version.to_owned(), kind: kind.to_owned() });
        serde_json::to_value(object).ok()
    };
    Ok(found.items.into_iter().filter_map(typed).collect())
}

/// Deletes an object with this uid; succeeds if it is gone already.
pub async fn delete(client: &Client, object: &Value) -> Result<(), Error> {
    let (api, name) = api_of(client, object);
    let uid = object["metadata"]["uid"].as_str().map(str::to_owned);
    let only = DeleteParams::default().preconditions(Preconditions { uid, resource_version: None });
    tracing::info!(kind = %object["kind"], name, "deleting an object");
    ignore_not_found(api.delete(&name, &only).await.map(drop))
}

/// Treats 404 as success.
pub fn ignore_not_found(result: Result<(), Error>) -> Result<(), Error> {
    match result {
        Err(Error::Api(status)) if status.code == 404 => Ok(()),
        other => other,
    }
}

/// Writes the status if the object has not changed since it was read, as later decisions depend on it.
pub async fn write_status<K, S>(ctx: &Context, object: &K, status: &S) -> Result<K, Error>
where
    S: Clone + Serialize + DeserializeOwned,
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned
        + Sync,
{
    let namespace = object.namespace().unwrap_or_default();
    let api: Api<K> = Api::namespaced(ctx.client.clone(), &namespace);
    let status = ctx.api_support.supported_status(&K::kind(&()), status.clone());
    let patch = json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": { "uid": object.uid(), "resourceVersion": object.resource_version() },
        "status": status,
    });
    let params = PatchParams::apply(MANAGER).force();
    api.patch_status(&object.name_any(), &params, &Patch::Apply(&patch)).await
}

/// The same, unless the status is [unchanged](kvs_operator_core::unchanged). Returns whether it was written.
pub(crate) async fn update_status<K, S>(
    ctx: &Context,
    object: &K,
    before: Option<&S>,
    status: S,
) -> Result<bool, Error>
where
    K: Reconciled,
    S: Clone + Serialize + DeserializeOwned,
{
    let status = ctx.api_support.supported_status(&K::kind(&()), status);
    if before.is_some_and(|before| is_same_status(before, &status)) {
        return Ok(false);
    }
    write_status(ctx, object, &status).await.map(|_written| true)
}

/// Whether an object has changed since it was read; it is reconciled again anyway.
pub fn is_conflict(error: &Error) -> bool {
    matches!(error, Error::Api(status) if status.code == 409 || status.code == 404)
}
