//! The first accounts of a cluster: every node derives the same from one cluster file.

use uuid::{Builder, Uuid};

use super::{
    AccountRecord, AccountRecordError, Group, GroupMembership, KeyId, Name, SigningKey, User,
    encode,
};
use crate::clock::{Timestamp, UnixMillis};
use crate::id::{GroupId, NodeId, UserId, VersionId};
use crate::key::RecordId;
use crate::name::ROOT_USER;
use crate::scope::ScopeSet;
use crate::value::{ContentType, Value};
use crate::version::{Body, Origin, Version};
use crate::version_vector::VersionVector;

/// Its members may do everything.
pub const ROOT_GROUP: &str = "admin";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RootIds {
    pub user: UserId,
    pub group: GroupId,
}

impl RootIds {
    pub fn of(cluster: Uuid) -> Self {
        Self {
            user: UserId::new(derive(cluster, "user root")),
            group: GroupId::new(derive(cluster, "group admin")),
        }
    }
}

/// The user `root`, the group `admin` with every scope, the membership and the public part of the
/// first signing key. They are identical on every node and have the least timestamp, so that every
/// later change wins over a node that starts late. If `root` was deleted, the revoked id keeps it
/// so.
///
/// Never fails in practice: see [`super::AccountPath::key`].
pub fn root_records(
    cluster: Uuid,
    kid: KeyId,
    public: &[u8],
) -> Result<Vec<(RecordId, Version)>, AccountRecordError> {
    let RootIds { user, group } = RootIds::of(cluster);
    let created_at = UnixMillis(0);
    let name = Name::known(ROOT_USER);
    let scopes = ScopeSet::EMPTY;
    let root = User { id: user, name, scopes, disabled: false, created_at };
    let name = Name::known(ROOT_GROUP);
    let scopes = ScopeSet::everything();
    let admin = Group { id: group, name, scopes, created_at };
    let key = SigningKey { kid, public: public.to_vec(), sealed: None, created_at };
    let records = [
        AccountRecord::User(root),
        AccountRecord::Group(admin),
        AccountRecord::Membership(GroupMembership { group, user }),
        AccountRecord::SigningKey(key),
    ];
    records.iter().map(|record| version(cluster, record)).collect()
}

fn version(
    cluster: Uuid,
    record: &AccountRecord,
) -> Result<(RecordId, Version), AccountRecordError> {
    let (key, body) = encode(record)?;
    let version = Version {
        timestamp: Timestamp::MIN.next(),
        origin: Origin { node: NodeId::new(derive(cluster, "node")), first_started: UnixMillis(0) },
        uuid: VersionId::new(derive(cluster, key.as_str())),
        created_at: UnixMillis(0),
        owner: None,
        expires_at: None,
        replaced: VersionVector::default(),
        fields: None,
        lineage: None,
        body: Body::Value(Value::plain(ContentType::JSON, body.into())),
    };
    Ok((RecordId::value(key), version))
}

/// A UUID (version 8) derived from the cluster's id, for one purpose.
fn derive(cluster: Uuid, label: &str) -> Uuid {
    let mut hasher = blake3::Hasher::new_derive_key("kvs accounts 1: first records");
    hasher.update(cluster.as_bytes()).update(label.as_bytes());
    let mut bytes = [0; 16];
    hasher.finalize_xof().fill(&mut bytes);
    Builder::from_custom_bytes(bytes).into_uuid()
}
