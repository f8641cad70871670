//! What the status reports about accounts and quotas. The plan knows nothing of them, so they block no step.

use kvs_types::UnixMillis;

use super::conditions::ConditionStatus::{False, True};
use super::conditions::{draft, with_time};
use super::ready;
use crate::crd::{KvsCluster, KvsClusterStatus};
use crate::teams::{self, Outcomes};

const ORPHANED: &str = "UsersOrphaned";
/// Maximum number of users that the message describes.
const MAX_DESCRIBED: usize = 5;

#[derive(Clone, Debug, Default)]
pub struct AccessReport {
    pub teams: Outcomes,
    /// Describes each user that keeps access without a `KvsUser`. `None` if that could not be checked.
    pub orphans: Option<Vec<String>>,
}

impl AccessReport {
    /// Problems of the pods take precedence.
    pub fn add_to(&self, status: &mut KvsClusterStatus, cluster: &KvsCluster, now: UnixMillis) {
        let before = cluster.status.clone().unwrap_or_default();
        status.declared = teams::declared(cluster, &self.teams);
        let mut conditions = status.conditions.iter_mut();
        if let Some(why) = teams::unmet(cluster, &self.teams)
            && let Some(ready) =
                conditions.find(|it| it.type_ == ready::KIND && it.status == "True")
        {
            *ready = with_time(
                draft(ready::KIND, False, why.reason, &why.message),
                cluster,
                &before,
                now,
            );
            status.message.get_or_insert(why.message);
        }
        let message = match &self.orphans {
            None => before
                .conditions
                .iter()
                .find(|it| it.type_ == ORPHANED)
                .map(|it| it.message.clone()),
            Some(all) if all.len() > MAX_DESCRIBED => Some(format!(
                "{}; and {} more",
                all[..MAX_DESCRIBED].join("; "),
                all.len() - MAX_DESCRIBED
            )),
            Some(all) => (!all.is_empty()).then(|| all.join("; ")),
        };
        if let Some(message) = message {
            status.conditions.push(with_time(
                draft(ORPHANED, True, ORPHANED, &message),
                cluster,
                &before,
                now,
            ));
            status.message.get_or_insert(message);
        }
    }
}
