//! What `kvs cluster join` has to know about a store. A running node reports it, also if clustering is switched off.

use kvs_core::SiteName;
use kvs_storage::local;
use kvs_storage::store::{Store, StoreError};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::replication::stored_members;

/// The response of `GET /cluster/store`.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct StoreSummary {
    /// The id of the cluster that the store belongs to.
    pub cluster: Option<Uuid>,
    /// The site at which the node is a member.
    #[schema(value_type = Option<String>)]
    pub site: Option<SiteName>,
    /// The number of other members, if the node is a member itself.
    pub other_members: Option<usize>,
    /// Whether the store has nothing that a client wrote.
    pub unused: bool,
}

impl StoreSummary {
    pub fn read(store: &dyn Store) -> Result<Self, StoreError> {
        let (identity, members) = (local::identity(store)?, stored_members(store)?);
        let is_member = identity.as_ref().is_some_and(|identity| members.is_joined(identity.node));
        let record = identity.as_ref().and_then(|identity| members.node(identity.node));
        Ok(Self {
            site: record.filter(|_| is_member).map(|record| record.site.clone()),
            cluster: identity.and_then(|identity| identity.cluster),
            other_members: is_member.then(|| members.joined().count() - 1),
            unused: local::cluster::is_unused(store)?,
        })
    }
}
