//! Compares the claims in the store with the `KvsUser`s that exist.

use kube::Api;
use kube::api::ListParams;
use kube::runtime::events::EventType;
use kvs_operator_core::crd::{KvsUser, Mode};
use kvs_operator_core::user::claims::{self, Sites};

use super::Reconciler;
use crate::observe::Snapshot;
use crate::users::{UserStepError, account, records};

/// Enough to withdraw a claim, end the access, and report the result.
const MAX_ROUNDS: usize = 4;

impl Reconciler<'_> {
    /// Returns the access that remains without a `KvsUser`; `None` if that is unknown.
    pub(super) async fn sweep_claims(&self, snapshot: &Snapshot) -> Option<Vec<String>> {
        let spec = &self.cluster.spec;
        if !spec.config.has_auth() {
            return Some(Vec::new());
        }
        if spec.mode != Mode::Running {
            return None;
        }
        for _ in 0..MAX_ROUNDS {
            match self.sweep_once(snapshot).await {
                Ok(None) => {}
                Ok(left) => return left,
                Err(error) => {
                    tracing::warn!(cluster = self.builder.names.cluster, %error, "the claims of KvsUsers were not checked");
                    break;
                }
            }
        }
        None
    }

    /// Returns `None` after a change, and if no node serves.
    async fn sweep_once(&self, snapshot: &Snapshot) -> Result<Option<Vec<String>>, UserStepError> {
        let Some((node, _)) = account::serving(snapshot).next() else { return Ok(None) };
        let (sites, names) = (Sites::of(self.cluster, &snapshot.observed), &self.builder.names);
        let mut all = records::by_user(account::groups(&node).await?);
        if !all.values().flatten().any(|(record, _)| sites.is_in_charge(record)) {
            return Ok(Some(Vec::new()));
        }
        // A `KvsUser` that cannot be read fails the list, and so does not count as missing.
        let users = Api::<KvsUser>::namespaced(self.ctx.client.clone(), &names.namespace);
        let mut users = users.list(&ListParams::default()).await?.items;
        users.retain(|user| user.spec.cluster == names.cluster);
        all.retain(|id, records| claims::is_unsettled(*id, records, &sites, &users));
        let accounts = if all.is_empty() { Vec::new() } else { account::all(&node).await? };
        let (mut left, mut has_changed) = (Vec::new(), false);
        for mut account in accounts {
            account.records = all.remove(&account.id).unwrap_or_default();
            if account.records.is_empty() {
                continue;
            }
            let (name, changes) = (&account.name, claims::sweep(&account, &sites, &users));
            if changes.is_empty() {
                continue;
            }
            if let Err(error) = records::apply(snapshot, &node, &account, &changes).await {
                left.push(format!("the user {name} may have access without a KvsUser, which cannot be ended: {error}"));
            } else {
                has_changed = true;
                self.ctx.metrics.count_step("User");
                let note = format!("{name}: {}", claims::describe(&changes));
                self.ctx.record_event(self.cluster, EventType::Normal, "User", note).await;
            }
        }
        for (deleted_user, records) in all {
            for record in records.keys().filter(|record| sites.is_in_charge(record)) {
                account::delete_group(&node, &record.group(deleted_user)).await?;
            }
        }
        Ok((!has_changed).then_some(left))
    }
}
