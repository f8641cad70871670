//! The Secret with a user's token.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ObjectMeta, Patch, PatchParams, PostParams};
use kube::{Api, Client, Error, ResourceExt as _};
use kvs_operator_core::build::hash;
use kvs_operator_core::connection::{CA, Connection, URL};
use kvs_operator_core::crd::{InheritedMetadata, KvsUser};
use kvs_operator_core::names::MANAGER;
use kvs_operator_core::user::{SecretState as State, TOKEN_HASH, TOKEN_ID};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::observe::ClusterHandle;

/// The keys of the Secret. Each is a file for pods that mount it, and a variable for those with `envFrom`. The variables are
/// not `KVS_TOKEN` and so on: clients prefer these to the files, and only the files follow a change.
const KEYS: [[&str; 2]; 3] =
    [["token", "KVS_SECRET_TOKEN"], [URL, "KVS_SECRET_URL"], [CA, "KVS_SECRET_CA"]];
/// Label with the name of the cluster.
const INSTANCE: &str = "app.kubernetes.io/instance";

/// How applications reach a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ClusterEndpoint {
    url: String,
    /// The CAs that clients must trust, if they are known.
    ca: Option<String>,
    /// Metadata of all objects of the cluster. The Secret gets it together with its next token.
    inherited: InheritedMetadata,
}

impl ClusterEndpoint {
    pub(super) fn of(found: &ClusterHandle) -> Self {
        let Connection { url, ca } = found.snapshot.connection.clone();
        Self { url, ca, inherited: found.cluster.spec.inherited_metadata.clone() }
    }
}

/// The Secret of a `KvsUser`, as it is.
#[derive(Clone, Debug)]
pub(super) struct TokenSecret {
    pub(super) state: State,
    pub(super) token: Option<Uuid>,
    /// `None` unless it exists and may be changed.
    metadata: Option<ObjectMeta>,
}

const NONE: TokenSecret = TokenSecret { state: State::Absent, token: None, metadata: None };

/// The id and the text of a token.
type Issued<'a> = (Uuid, &'a str);

pub(super) async fn read(
    client: &Client,
    user: &KvsUser,
    endpoint: &ClusterEndpoint,
) -> Result<TokenSecret, Error> {
    let Some(token) = &user.spec.token else { return Ok(NONE) };
    let found = api(client, user).get_opt(&token.secret_name).await?;
    Ok(found.map_or(NONE, |found| token_secret(user, &found, endpoint)))
}

/// Gives the Secret the labels and annotations of the spec. This is apart from renewals, which must go on if a policy refuses it.
pub(super) async fn update_metadata(
    client: &Client,
    user: &KvsUser,
    secret: &TokenSecret,
) -> Result<(), Error> {
    let Some(metadata) = secret.metadata.as_ref().filter(|_| secret.state == State::Intact) else {
        return Ok(());
    };
    let Some(patch) = user.spec.token.as_ref().and_then(|token| token.metadata_patch(metadata))
    else {
        return Ok(());
    };
    let name = metadata.name.as_deref().unwrap_or_default();
    api(client, user).patch(name, &PatchParams::default(), &Patch::Merge(patch)).await.map(drop)
}

fn token_secret(user: &KvsUser, found: &Secret, endpoint: &ClusterEndpoint) -> TokenSecret {
    let uid = user.uid().unwrap_or_default();
    let is_owned = found.owner_references().iter().any(|owner| owner.uid == uid);
    if !is_owned && !is_left_behind(user, found) {
        return TokenSecret { state: State::Foreign, ..NONE };
    }
    let text = |name: &str| {
        let bytes = found.data.as_ref()?.get(name)?;
        Some(String::from_utf8_lossy(&bytes.0).into_owned())
    };
    let note = |name: &str| found.annotations().get(name);
    let token = text("token").unwrap_or_default();
    let whole = note(TOKEN_HASH) == Some(&digest(&token, endpoint))
        && entries(&token, endpoint).all(|(name, wanted)| text(name).as_deref() == wanted);
    TokenSecret {
        state: if whole && is_owned { State::Intact } else { State::Modified },
        token: note(TOKEN_ID).and_then(|id| id.parse().ok()),
        metadata: Some(found.metadata.clone()),
    }
}

/// Whether a Secret has a token that the operator issued for this cluster, and no other owner than an earlier
/// `KvsUser` of this name. Backup tools restore Secrets like that.
fn is_left_behind(user: &KvsUser, found: &Secret) -> bool {
    let mut owners = found.owner_references().iter();
    found.annotations().contains_key(TOKEN_ID)
        && found.labels().get(INSTANCE) == Some(&user.spec.cluster)
        && owners.all(|owner| owner.kind == "KvsUser" && owner.name == user.name_any())
}

/// All keys with their values. One without a value must be absent.
fn entries<'a>(
    token: &'a str,
    endpoint: &'a ClusterEndpoint,
) -> impl Iterator<Item = (&'static str, Option<&'a str>)> {
    let values = [Some(token), Some(endpoint.url.as_str()), endpoint.ca.as_deref()];
    KEYS.into_iter().zip(values).flat_map(|(names, value)| names.map(|name| (name, value)))
}

fn digest(token: &str, endpoint: &ClusterEndpoint) -> String {
    let known = [Some(token), Some(&endpoint.url), endpoint.ca.as_deref()];
    hash(&json!(known.into_iter().flatten().collect::<Vec<_>>()))
}

/// Creates the Secret, or replaces the token in the one that was read if it has not changed since. Without a token, it only
/// checks that the API server would accept one.
pub(super) async fn write(
    client: &Client,
    user: &KvsUser,
    token_secret: &TokenSecret,
    made: Option<Issued<'_>>,
    endpoint: &ClusterEndpoint,
) -> Result<(), Error> {
    let Some(wanted) = &user.spec.token else { return Ok(()) };
    let dry_run = made.is_none();
    let mut secret = object(user, &wanted.secret_name, made.unwrap_or_default(), endpoint)?;
    let Some(live) = &token_secret.metadata else {
        wanted.add_metadata(&mut secret.metadata);
        let params = PostParams { dry_run, ..PostParams::default() };
        return api(client, user).create(&params, &secret).await.map(drop);
    };
    // They take precedence over the inherited ones.
    secret.labels_mut().retain(|name, _| !wanted.labels.contains_key(name));
    secret.annotations_mut().retain(|name, _| !wanted.annotations.contains_key(name));
    secret.metadata.uid.clone_from(&live.uid);
    secret.metadata.resource_version.clone_from(&live.resource_version);
    let (params, patch) =
        (PatchParams { dry_run, ..PatchParams::default() }, patch(&secret, endpoint)?);
    api(client, user).patch(&wanted.secret_name, &params, &Patch::Merge(patch)).await.map(drop)
}

/// As a merge patch, which removes an absent CA certificate explicitly.
fn patch(secret: &Secret, endpoint: &ClusterEndpoint) -> Result<Value, Error> {
    let mut patch = serde_json::to_value(secret).map_err(Error::SerdeError)?;
    for (name, _) in entries("", endpoint).filter(|(_, value)| value.is_none()) {
        patch["data"][name] = Value::Null;
    }
    Ok(patch)
}

fn object(
    user: &KvsUser,
    name: &str,
    (id, token): Issued<'_>,
    endpoint: &ClusterEndpoint,
) -> Result<Secret, Error> {
    let owner: Value = json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1",
        "kind": "KvsUser",
        "name": user.name_any(),
        "uid": user.uid(),
        "controller": true,
    });
    let owner = serde_json::from_value(owner).map_err(Error::SerdeError)?;
    let text = |text: &str| ByteString(text.as_bytes().to_vec());
    let with = |more: &BTreeMap<String, String>, all: [(&str, String); 2]| {
        let own = all.map(|(name, text)| (name.to_owned(), text));
        Some(more.clone().into_iter().chain(own).collect())
    };
    let mut secret = Secret::default();
    secret.metadata.name = Some(name.to_owned());
    secret.metadata.owner_references = Some(vec![owner]);
    let labels = [
        ("app.kubernetes.io/managed-by", MANAGER.to_owned()),
        (INSTANCE, user.spec.cluster.clone()),
    ];
    secret.metadata.labels = with(&endpoint.inherited.labels, labels);
    let notes = [(TOKEN_ID, id.to_string()), (TOKEN_HASH, digest(token, endpoint))];
    secret.metadata.annotations = with(&endpoint.inherited.annotations, notes);
    let data = entries(token, endpoint);
    secret.data =
        Some(data.filter_map(|(name, value)| Some((name.to_owned(), text(value?)))).collect());
    Ok(secret)
}

fn api(client: &Client, user: &KvsUser) -> Api<Secret> {
    Api::namespaced(client.clone(), &user.namespace().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(url: &str, ca: Option<&str>) -> ClusterEndpoint {
        let labels = [("team".to_owned(), "data".to_owned())].into();
        let inherited = InheritedMetadata { labels, ..InheritedMetadata::default() };
        ClusterEndpoint { url: url.to_owned(), ca: ca.map(str::to_owned), inherited }
    }

    fn here() -> ClusterEndpoint {
        endpoint("https://db.shop.svc:8080", Some("an authority"))
    }

    fn user() -> KvsUser {
        serde_json::from_value(json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsUser",
            "metadata": { "name": "cart", "namespace": "shop", "uid": "u1" },
            "spec": { "cluster": "db", "token": { "secretName": "cart-token" } },
        }))
        .unwrap()
    }

    fn made() -> Issued<'static> {
        (Uuid::from_u128(5), "secret")
    }

    #[test]
    fn modified_secret_is_detected() {
        let user = user();
        let secret = object(&user, "cart-token", made(), &here()).unwrap();
        let is = token_secret(&user, &secret, &here());
        assert_eq!((is.state, is.token), (State::Intact, Some(Uuid::from_u128(5))));
        assert_eq!(secret.labels()["team"], "data");
        for other in [
            endpoint("https://db.shop.svc:8080", None),
            endpoint("http://db", Some("an authority")),
        ] {
            assert_eq!(token_secret(&user, &secret, &other).state, State::Modified);
            let secret = object(&user, "cart-token", made(), &other).unwrap();
            assert_eq!(token_secret(&user, &secret, &other).state, State::Intact);
        }
        for &name in KEYS.as_flattened() {
            let mut changed = secret.clone();
            let data = changed.data.as_mut().unwrap();
            data.insert(name.into(), ByteString(b"x".to_vec()));
            assert_eq!(token_secret(&user, &changed, &here()).state, State::Modified, "{name}");
            changed.data.as_mut().unwrap().remove(name);
            assert_eq!(token_secret(&user, &changed, &here()).state, State::Modified, "{name}");
        }
    }

    #[test]
    fn obsolete_ca_is_removed_from_the_secret() {
        for (at, goes) in [(here(), false), (endpoint("http://db.shop.svc:8080", None), true)] {
            let secret = object(&user(), "cart-token", made(), &at).unwrap();
            let patch = patch(&secret, &at).unwrap();
            for name in [CA, "KVS_SECRET_CA"] {
                assert_eq!(patch["data"].get(name).is_some_and(Value::is_null), goes);
            }
        }
    }

    #[test]
    fn own_secret_is_taken_back_and_others_are_not() {
        let user = user();
        let state = |secret: &Secret| token_secret(&user, secret, &here()).state;
        let mut secret = object(&user, "cart-token", made(), &here()).unwrap();
        secret.owner_references_mut()[0].uid = "u2".into();
        assert_eq!(state(&secret), State::Modified);
        secret.owner_references_mut()[0].name = "clerk".into();
        assert_eq!(state(&secret), State::Foreign);
        secret.metadata.owner_references = None;
        assert_eq!(state(&secret), State::Modified);
        let mut elsewhere = secret.clone();
        elsewhere.labels_mut().insert(INSTANCE.into(), "other".into());
        assert_eq!(state(&elsewhere), State::Foreign);
        secret.annotations_mut().remove(TOKEN_ID);
        assert_eq!(state(&secret), State::Foreign);
    }
}
