//! What a `KvsConfigMap` does about the rollbacks and direct writes of people: it obeys a hold, and reports what it reverts.

use kube::runtime::events::EventType;
use kvs_cli::deploy::holds;
use kvs_client::{BatchItem, Client, Delivery, Deployment, Reversal, ReversalRequest};
use kvs_operator_core::crd::KvsConfigMap;
use kvs_operator_core::ready::ReadyCondition;

use super::SyncError;
use crate::context::Context;

/// The keys that an event names.
const NAMED: usize = 5;

/// The condition while one of these holds refuses the object.
pub(super) fn held(map: &KvsConfigMap, holds: &[Reversal]) -> Option<ReadyCondition> {
    let hold = holds.iter().find(|it| it.held)?;
    Some(ReadyCondition::not_ready("Held", holds::refusal(&map.spec.prefix, hold)))
}

/// Fails if a hold refuses one of the items. The node would refuse their deployment too, but not their single writes.
///
/// Returns whether there are no items, so that only an empty deployment can end a hold whose values the object has lost.
pub(super) async fn check(
    client: &Client,
    map: &KvsConfigMap,
    delivery: &Delivery,
    items: &[BatchItem],
) -> Result<bool, SyncError> {
    if delivery.holds().next().is_none() {
        return Ok(false);
    }
    let ask = async |items: &[BatchItem]| {
        client.check_reversals(&map.spec.prefix, &ReversalRequest { items: items.to_vec() }).await
    };
    if items.is_empty() {
        return Ok(!ask(&[]).await?.ended.is_empty());
    }
    let is_concerned = |item: &&BatchItem| delivery.holds().any(|hold| holds::concerns(hold, item));
    let concerned: Vec<_> = items.iter().filter(is_concerned).cloned().collect();
    let at_once =
        delivery.accepts.map_or(1, |node| node.batch_items.clamp(1, kvs_client::MAX_ATOMIC_KEYS));
    for part in concerned.chunks(at_once) {
        if let Some(condition) = held(map, &ask(part).await?.reversed) {
            return Err(condition.into());
        }
    }
    Ok(false)
}

/// Records an event if the deployment between two states of the prefix has reverted a rollback or a direct write.
pub(super) async fn record_reverted(
    ctx: &Context,
    map: &KvsConfigMap,
    client: &Client,
    [before, after]: [&Delivery; 2],
) {
    let Some(written) = after
        .deployment
        .as_ref()
        .filter(|it| after.current != before.current && it.config_map().is_some())
    else {
        return;
    };
    // The files may have taken a direct write over, so only the keys that were written count.
    let mut overwritten = Vec::new();
    if !before.drifted_keys.is_empty()
        && let Ok(details) = client.deployment(&written.prefix, Some(&written.id)).await
    {
        overwritten.extend(details.changes.into_iter().map(|change| change.key));
        overwritten.retain(|key| before.drifted_keys.contains(key));
    }
    if let Some(note) = note(before, written, &overwritten) {
        ctx.record_event(map, EventType::Warning, "Reverted", note).await;
    }
}

fn note(before: &Delivery, written: &Deployment, overwritten: &[String]) -> Option<String> {
    let ids = written.intent.as_ref().map_or_default(|intent| intent.reverses.as_slice());
    let reversed = before.reversals.iter().find(|it| ids.contains(&it.id)).map(holds::describe);
    let direct = (!overwritten.is_empty()).then(|| {
        let more = if overwritten.len() > NAMED { " and others" } else { "" };
        format!("direct writes to {}{more}", overwritten[..overwritten.len().min(NAMED)].join(", "))
    });
    let reverted: Vec<_> = reversed.into_iter().chain(direct).collect();
    (!reverted.is_empty()).then(|| {
        format!(
            "{} has reverted {}; to keep a change, make it in the source",
            written.id,
            reverted.join(", and ")
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use uuid::Uuid;
    use wiremock::matchers::path;
    use wiremock::{Mock, MockServer, ResponseTemplate};

    use super::*;

    fn hold() -> Value {
        json!({
            "id": "d-2", "kind": "rollback", "timestamp": 0, "author": Uuid::nil(), "author_name": "ann", "held": true,
            "keys": ["a/b"],
        })
    }

    fn delivery() -> Delivery {
        serde_json::from_value(json!({ "nodes": [], "edges": [], "now": 1, "reversals": [hold()] }))
            .unwrap()
    }

    #[tokio::test]
    async fn a_hold_refuses_entries_before_any_is_written_and_ends_without_a_change() {
        let spec = serde_json::from_value(json!({ "cluster": "db", "prefix": "a" })).unwrap();
        let map = KvsConfigMap::new("web", spec);
        let (refusing, ending) = (
            json!({ "reversed": [hold()], "ended": [] }),
            json!({ "reversed": [], "ended": ["d-2"] }),
        );
        for (keys, report, expected) in [
            (&["a/b", "a/c"][..], &refusing, Err("Held")),
            (&["a/c"], &refusing, Ok(false)),
            (&["a/b"], &ending, Ok(false)),
            (&[], &ending, Ok(true)),
        ] {
            let node = MockServer::start().await;
            let response = ResponseTemplate::new(200).set_body_json(report);
            Mock::given(path("/kv/a/_reversals")).respond_with(response).mount(&node).await;
            let items: Vec<_> = keys.iter().copied().map(BatchItem::delete).collect();
            let client = Client::new(&node.uri(), None).unwrap();
            let result = check(&client, &map, &delivery(), &items).await.map_err(|error| {
                let SyncError::NotReady(ready) = error else { panic!("{error}") };
                assert!(
                    ready.message.contains("by ann at 1970")
                        && ready.message.ends_with("lift a d-2")
                );
                ready.reason
            });
            assert_eq!(result, expected, "{keys:?}");
        }
    }

    #[test]
    fn an_event_names_the_rollback_and_the_direct_writes_that_were_reverted() {
        let written = |reverses: &[&str]| {
            serde_json::from_value::<Deployment>(json!({
                "id": "d-3", "prefix": "a", "timestamp": 1, "node": Uuid::nil(), "message": "", "state": "applied",
                "current": true, "hash": "", "created": 0, "changed": 1, "deleted": 0,
                "intent": { "kind": "apply", "check": "none", "schemas": [], "reverses": reverses },
            }))
            .unwrap()
        };
        assert_eq!(note(&delivery(), &written(&[]), &[]), None);
        let both = note(&delivery(), &written(&["d-2"]), &["a/c".to_owned()]).unwrap();
        assert!(
            both.starts_with("d-3 has reverted the rollback d-2 by ann")
                && both.contains("writes to a/c;"),
            "{both}"
        );
    }
}
