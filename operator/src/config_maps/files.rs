//! `source: files`: deploys an object as `kvs apply` deploys a folder.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kube::ResourceExt as _;
use kube::runtime::events::EventType;
use kvs_cli::deploy::unattended::{Outcome, Permitted, Request};
use kvs_client::Client;
use kvs_operator_core::build::hash;
use kvs_operator_core::config_map::{self, Copied, Deployed};
use kvs_operator_core::crd::{KvsConfigMap, ObjectKind};
use kvs_operator_core::ready::ReadyCondition;
use kvs_system::task::spawn_blocking;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::connections::Source;
use super::deployment::Earlier;
use super::worker::{self, Job};
use super::{RETRYING, SyncError, Synced, deployment, reversals};
use crate::context::Context;

/// The bytes of a message. An event can have no more.
const MAX_MESSAGE: usize = 1_000;

#[derive(Default)]
pub(super) struct Applier {
    /// Objects are polled every few seconds, which is not worth a process. The key is the uid of the `KvsConfigMap`.
    outcomes: Mutex<HashMap<Option<String>, Remembered>>,
}

struct Remembered {
    /// The hash of all that the outcome follows from, except for schemas, modes and quotas.
    basis: String,
    until: Instant,
    outcome: Outcome,
}

impl Applier {
    /// An outcome that has changed nothing is used again for the time `kept`.
    pub(super) async fn sync(
        &self,
        ctx: &Context,
        (map, object): (&KvsConfigMap, &Value),
        source: &Source,
        other_writer: Option<ReadyCondition>,
        kept: Duration,
    ) -> Result<Synced, SyncError> {
        let (client, prefix) = (source.client().with_optional_session(), &map.spec.prefix);
        let mut delivery = deployment::delivery(&client, prefix).await?;
        let other_writer =
            other_writer.or_else(|| deployment::other_owner(source.site.as_ref(), map, &delivery));
        let earlier = Earlier::of(source.site.as_ref(), map, Some(&delivery));
        let request = request(&earlier.successor(), other_writer.is_none());
        let version = &object["metadata"]["resourceVersion"];
        let basis = hash(&json!([
            map.metadata.generation,
            request,
            version,
            delivery.current,
            delivery.drifted,
            delivery.holds().map(|hold| &hold.id).collect::<Vec<_>>()
        ]));
        let known = self
            .outcomes()
            .get(&map.uid())
            .filter(|it| it.basis == basis)
            .map(|it| it.outcome.clone());
        let outcome = if let Some(known) = known {
            known
        } else {
            let (outcome, node) = Box::pin(Self::run(ctx, (map, object), source, request)).await?;
            match &outcome {
                Outcome::Equal { deployment, changed, .. }
                    if *changed || *deployment != delivery.current =>
                {
                    let after = node.delivery(prefix, deployment.as_deref(), false).await?;
                    reversals::record_reverted(ctx, map, &node, [&delivery, &after]).await;
                    delivery = after;
                }
                Outcome::Failed(_) => {}
                _ => {
                    let (until, outcome) = (Instant::now() + kept, outcome.clone());
                    self.outcomes().insert(map.uid(), Remembered { basis, until, outcome });
                }
            }
            outcome
        };
        let refusal = match outcome {
            Outcome::Equal { keys, changed, notices, .. } => {
                // Some are given only for new keys, so the status would lose them at once.
                if changed && !notices.is_empty() {
                    ctx.record_event(
                        map,
                        EventType::Warning,
                        "Notice",
                        message(&notices.join("\n")),
                    )
                    .await;
                }
                let copied = Copied { keys, changed };
                let deployed =
                    Deployed { deployment: deployment::status(&delivery), not_atomic: None };
                let mut ready = copied.ready(map);
                if ready.ready {
                    ready.message = message(&notices.join("\n"));
                }
                return Ok(Synced { ready, copied, deployed });
            }

            Outcome::NotPermitted(keys) => {
                let earlier = Earlier::of(source.site.as_ref(), map, Some(&delivery));
                let taken = || earlier.explain(config_map::keys_taken(map, &Vec::from_iter(&keys)));
                other_writer.unwrap_or_else(taken)
            }
            Outcome::Refused { reasons, holds } => reversals::held(map, &holds)
                .unwrap_or_else(|| ReadyCondition::not_ready("Refused", message(&reasons))),
            Outcome::Failed(text) => ReadyCondition::not_ready(RETRYING, message(&text)),
        };
        Err(refusal.into())
    }

    /// Also returns a client of the node that the worker has used.
    async fn run(
        ctx: &Context,
        (map, object): (&KvsConfigMap, &Value),
        source: &Source,
        request: Request,
    ) -> Result<(Outcome, Client), SyncError> {
        let (access, client) =
            Box::pin(source.recent_node.find(ctx, map, source.token.as_deref())).await?;
        let turn = ctx.turns.take(worker::COMMAND, worker::CONCURRENCY).await;
        let files = config_map::files(map, &config_map::data_of(map.spec.kind, object))?;
        let client = client.with_session_of(&source.client()).with_optional_session();
        let job = Job { access, session: client.session(), request };
        ctx.guard.check()?;
        let running = spawn_blocking(move || {
            let _turn = turn;
            job.run(&files)
                .unwrap_or_else(|error| Outcome::Failed(format!("cannot apply the files: {error}")))
        });
        Ok((running.await.unwrap_or_else(|error| Outcome::Failed(error.to_string())), client))
    }

    fn outcomes(&self) -> MutexGuard<'_, HashMap<Option<String>, Remembered>> {
        let mut outcomes = self.outcomes.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        outcomes.retain(|_, outcome| now < outcome.until);
        outcomes
    }
}

fn request(map: &KvsConfigMap, is_writer: bool) -> Request {
    let options = map.spec.apply.clone().unwrap_or_default();
    let permitted = match (is_writer, config_map::owns_keys(map)) {
        (false, _) => Permitted::Nothing,
        (true, false) => Permitted::NewKeys,
        (true, true) => Permitted::Everything,
    };
    Request {
        prefix: map.spec.prefix.clone(),
        stage: options.stage,
        message: deployment::message(map),
        permitted,
        allows_mass_delete: options.allow_mass_delete,
        allows_wider_access: options.allow_wider_access,
        writer: Some(deployment::writer(map)),
        is_secret: map.spec.kind == ObjectKind::Secret,
    }
}

/// A text of `kvs apply` as one line of a status.
fn message(text: &str) -> String {
    let mut line = text.replace('\n', "; ");
    if line.len() > MAX_MESSAGE {
        line.truncate(line.floor_char_boundary(MAX_MESSAGE));
        line.push('…');
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_one_line_that_fits_an_event() {
        assert_eq!(
            message("a is invalid\nNothing was changed."),
            "a is invalid; Nothing was changed."
        );
        assert_eq!(message(&"é".repeat(MAX_MESSAGE)), "é".repeat(MAX_MESSAGE / 2) + "…");
    }
}
