//! `source: configMap`: writes each entry of an object to a key, in one deployment wherever that is possible.

use kvs_cli::deploy::new_id;
use kvs_client::{
    BatchItem, BatchOutcome, Client, ClientError, Delivery, DeploymentKind, DeploymentRequest,
    ErrorCode,
};
use kvs_formats::import::sops;
use kvs_operator_core::config_map::{self, Copied, Deployed, KeyChanges, Values};
use kvs_operator_core::crd::KvsConfigMap;
use kvs_operator_core::ready::ReadyCondition;
use serde_json::Value;

use super::connections::Source;
use super::deployment::Earlier;
use super::{SyncError, Synced, deployment, reversals, unavailable, values};
use crate::context::Context;
use crate::lease_guard::LeaseGuard;

/// Refusals of a deployment that need not apply to its single writes. Too many items count as wrong content.
const OBSTACLES: [ErrorCode; 4] = [
    ErrorCode::TooLarge,
    ErrorCode::ContentWrong,
    ErrorCode::PrefixManaged,
    ErrorCode::UpgradeNeeded,
];
/// The items of one dry run.
const CHECKED: usize = 100;

pub(super) async fn sync(
    ctx: &Context,
    map: &KvsConfigMap,
    source: &Source,
    object: &Value,
    other_writer: Option<ReadyCondition>,
) -> Result<Synced, SyncError> {
    // Writes are decided by what the node has now, with the last ones of the operator.
    let (client, prefix) = (source.client().with_optional_session(), &map.spec.prefix);
    // This comes first, so that the node refuses our deployment if the keys miss another one.
    let mut delivery = deployment::delivery(&client, prefix).await?;
    let other_writer =
        other_writer.or_else(|| deployment::other_owner(source.site.as_ref(), map, &delivery));
    let is_writer = other_writer.is_none();
    let keys = source.copies.read(&client, map).await?;
    let data = config_map::data_of(map.spec.kind, object);
    let earlier = Earlier::of(source.site.as_ref(), map, is_writer.then_some(&delivery));
    let map = &*earlier.successor();
    let changes = config_map::key_changes_beside(other_writer, map, &data, &keys.values)
        .map_err(|refusal| earlier.explain(refusal))?;
    refuse_ciphertext(&map.spec.prefix, &changes, &keys.values)?;
    let items = items(changes)?;
    let (copied, mut not_atomic) = (Copied { keys: data.len(), changed: !items.is_empty() }, None);
    let ends_holds = reversals::check(&client, map, &delivery, &items).await?;
    if copied.changed || ends_holds && is_writer && config_map::owns_keys(map) {
        let before = delivery;
        not_atomic =
            Writer { client: &client, guard: &ctx.guard, map }.write(items, &before).await?;
        delivery = deployment::delivery(&client, prefix).await?;
        reversals::record_reverted(ctx, map, &client, [&before, &delivery]).await;
    }
    let deployed = Deployed { deployment: deployment::status(&delivery), not_atomic };
    Ok(Synced { ready: copied.ready(map), copied, deployed })
}

/// Flux and Argo CD pass on a file of SOPS as it is if they have no key. A whole file may be meant for a program that decrypts
/// it, but not in place of plain text.
fn refuse_ciphertext(
    prefix: &str,
    changes: &KeyChanges,
    present: &Values,
) -> Result<(), ReadyCondition> {
    let is_encrypted = |bytes: &[u8]| str::from_utf8(bytes).is_ok_and(sops::is_ciphertext);
    let is_mistake = |key: &str, value: &[u8]| {
        let before = key.strip_prefix(prefix).and_then(|name| present.get(name.get(1..)?));
        value.starts_with(sops::ENCRYPTED.as_bytes())
            || is_encrypted(value) && before.is_some_and(|before| !is_encrypted(before))
    };
    let Some((key, _)) = changes.put.iter().find(|(key, value)| is_mistake(key, value)) else {
        return Ok(());
    };
    let cause =
        format!("the entry for {key} is encrypted with SOPS; let Flux or Argo CD decrypt it");
    Err(ReadyCondition::not_ready("Refused", cause))
}

/// New values come first, so that a renamed key never lacks its value between single writes.
fn items(KeyChanges { put, delete }: KeyChanges) -> Result<Vec<BatchItem>, ClientError> {
    let puts =
        put.into_iter().map(|(key, content)| Ok(BatchItem::put(key, values::value(content)?)));
    puts.chain(delete.into_iter().map(|key| Ok(BatchItem::delete(key)))).collect()
}

struct Writer<'a> {
    client: &'a Client,
    guard: &'a LeaseGuard,
    map: &'a KvsConfigMap,
}

impl Writer<'_> {
    /// Returns the reason if the items were written one by one.
    async fn write(
        &self,
        items: Vec<BatchItem>,
        Delivery { current, accepts, .. }: &Delivery,
    ) -> Result<Option<String>, SyncError> {
        let request = DeploymentRequest {
            id: new_id('d'),
            previous: current.clone(),
            writer: Some(deployment::writer(self.map)),
            message: deployment::message(self.map),
            kind: Some(DeploymentKind::Apply),
            items,
            ..DeploymentRequest::default()
        };
        self.guard.check()?;
        match self.client.deploy(&self.map.spec.prefix, &request).await {
            Ok(_) => Ok(None),
            Err(error) if is_obstacle(&error) => {
                self.check(
                    &request.items,
                    accepts.map_or(CHECKED, |node| node.batch_items.clamp(1, CHECKED)),
                )
                .await?;
                self.write_singly(
                    request.items,
                    format!("the node refuses it as a deployment: {error}"),
                )
                .await
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Finds an invalid entry before any is written.
    async fn check(&self, items: &[BatchItem], at_once: usize) -> Result<(), SyncError> {
        for part in items.chunks(at_once) {
            let results = match self.client.check_batch(part.to_vec()).await {
                Err(error) if is_obstacle(&error) => continue,
                results => results?,
            };
            for (item, result) in part.iter().zip(results) {
                if let BatchOutcome::Failed { problem } = result.outcome
                    && problem.status != 404
                {
                    return Err(
                        unavailable(item.key(), &ClientError::Problem(problem.into())).into()
                    );
                }
            }
        }
        Ok(())
    }

    async fn write_singly(
        &self,
        items: Vec<BatchItem>,
        reason: String,
    ) -> Result<Option<String>, SyncError> {
        for item in items {
            self.guard.check()?;
            let written = match item {
                BatchItem::Put { key, value, .. } => self.client.put(&key, value).await.map(drop),
                delete => self.client.delete(delete.key()).await,
            };
            if let Some(error) = written.err().filter(|error| !values::is_absent(error)) {
                let failed = unavailable(&self.map.spec.cluster, &error);
                let message = format!(
                    "{}; a part of the change may be written, since {reason}",
                    failed.message
                );
                return Err(ReadyCondition { message, ..failed }.into());
            }
        }
        Ok(Some(reason))
    }
}

fn is_obstacle(error: &ClientError) -> bool {
    error.code().is_some_and(|code| OBSTACLES.contains(&code))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tokio::time::Instant;
    use uuid::Uuid;
    use wiremock::matchers::{method, path};
    use wiremock::{Mock, MockServer, ResponseTemplate};

    use super::*;

    fn problem(code: ErrorCode) -> ResponseTemplate {
        let body =
            json!({ "type": code.kind(), "title": "", "detail": "no", "status": code.status() });
        ResponseTemplate::new(code.status())
            .set_body_raw(body.to_string(), "application/problem+json")
    }

    #[test]
    fn ciphertext_is_refused_unless_a_program_could_mean_to_decrypt_it() {
        let (value, file) =
            ("ENC[AES256_GCM,data:Yg==]", "A=1\nsops_mac=ENC[AES256_GCM,data:Yg==]");
        for (before, after, is_refused) in [
            (None, value, true),
            (Some("A=1"), file, true),
            (None, file, false),
            (Some(file), file, false),
            (Some(value), "plum7", false),
        ] {
            let present = before.map(|text| ("b".to_owned(), text.into())).into_iter().collect();
            let put = [("a/b".to_owned(), after.into())].into();
            let changes = KeyChanges { put, delete: Vec::new() };
            assert_eq!(refuse_ciphertext("a", &changes, &present).is_err(), is_refused, "{after}");
        }
    }

    #[tokio::test]
    async fn keys_are_written_singly_only_if_they_cannot_be_a_deployment() {
        let map = KvsConfigMap::new(
            "web",
            serde_json::from_value(json!({ "cluster": "db", "prefix": "a" })).unwrap(),
        );
        let ok = |body: Value| ResponseTemplate::new(200).set_body_json(body);
        let delivery =
            serde_json::from_value(json!({ "nodes": [], "edges": [], "now": 1 })).unwrap();
        for (refusal, is_single) in [
            (ErrorCode::SchemaViolated, false),
            (ErrorCode::DeploymentOvertaken, false),
            (ErrorCode::PrefixManaged, true),
            (ErrorCode::UpgradeNeeded, true),
        ] {
            let (node, guard) = (MockServer::start().await, LeaseGuard::default());
            Mock::given(path("/kv/a/_deployments"))
                .respond_with(problem(refusal))
                .mount(&node)
                .await;
            Mock::given(path("/kv/_batch"))
                .respond_with(ok(json!({ "items": [] })))
                .mount(&node)
                .await;
            let written = ok(json!({ "uuid": Uuid::nil(), "timestamp": 1 }));
            Mock::given(method("PUT"))
                .respond_with(written)
                .expect(u64::from(is_single))
                .mount(&node)
                .await;
            let client = &Client::new(&node.uri(), None).unwrap();
            let items = items(KeyChanges {
                put: vec![("a/b".to_owned(), b"1".to_vec())],
                delete: Vec::new(),
            })
            .unwrap();
            guard.renew(Instant::now());
            let result = Writer { client, guard: &guard, map: &map }.write(items, &delivery).await;
            assert_eq!(
                result.ok().map(|reason| reason.is_some()),
                is_single.then_some(true),
                "{refusal:?}"
            );
        }
    }
}
