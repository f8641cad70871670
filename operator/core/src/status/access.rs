//! What the status reports about accounts and quotas. The plan knows nothing of them, so they block no step.

use kvs_types::UnixMillis;

use super::conditions::ConditionStatus::False;
use super::conditions::{draft, with_time};
use super::ready;
use crate::crd::{KvsCluster, KvsClusterStatus};
use crate::teams::{self, Outcomes};

#[derive(Clone, Debug, Default)]
pub struct AccessReport {
    pub teams: Outcomes,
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
    }
}
