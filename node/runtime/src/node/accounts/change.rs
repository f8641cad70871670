//! Creates, changes and deletes users and groups for a caller, who can only grant and revoke scopes that they have.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::account::{
    AccountPath, AccountRecord, Ancestor, Directory, Group, GroupMembership, Name, Revoked, User,
    decode, encode, may_change,
};
use kvs_core::audit::Subject;
use kvs_core::decide::{Condition, Expiry, Rejection};
use kvs_core::fields::{Edited, Field};
use kvs_core::{
    Body, Command, ContentType, GroupId, RecordId, ScopeSet, UnixMillis, UserId, Value, VersionId,
};
use kvs_storage::caller::Caller;
use kvs_storage::writer::{Write, WriteError};
use uuid::Uuid;

use super::AccountError;
use crate::database::Attempts;
use crate::node::Node;

/// Changes of a user; `None` keeps a field.
#[derive(Clone, Debug, Default)]
pub struct UserChange {
    /// The scopes of the user apart from groups.
    pub scopes: Option<ScopeSet>,
    /// Whether the user's tokens are refused.
    pub disabled: Option<bool>,
}

/// Whether a user joins a group or leaves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    Add,
    Remove,
}

/// Changes accounts on behalf of a caller.
#[derive(Debug)]
pub struct AccountAdmin<'a> {
    pub(super) node: &'a Arc<Node>,
    pub(super) scopes: ScopeSet,
    pub(super) user: Option<UserId>,
    pub(super) groups: Vec<GroupId>,
    /// The caller's token, if this cluster has issued it.
    pub(super) token: Option<kvs_core::TokenId>,
    /// The ancestors of that token.
    pub(super) via: Vec<Ancestor>,
    /// The caller as the audit log names them.
    subject: Subject,
}

impl<'a> AccountAdmin<'a> {
    /// The route must have checked that `caller` may make changes of this kind.
    pub fn for_caller(node: &'a Arc<Node>, caller: &Caller) -> Self {
        let groups = caller.authenticated().map_or_default(|user| user.rights.groups.clone());
        let own = caller.authenticated().filter(|user| user.external.is_none());
        Self {
            node,
            token: own.map(|user| user.claims.jti),
            via: own.map_or_default(|user| user.claims.via.clone()),
            scopes: caller.scopes(),
            user: caller.user(),
            groups,
            subject: caller.subject(),
        }
    }

    /// For changes that the node makes itself.
    pub(crate) fn for_node(node: &'a Arc<Node>) -> Self {
        let scopes = ScopeSet::everything();
        Self {
            node,
            scopes,
            user: None,
            token: None,
            via: Vec::new(),
            groups: Vec::new(),
            subject: Subject::Node,
        }
    }

    /// For changes that the node makes for a user who has not sent a token.
    pub(super) fn for_user(node: &'a Arc<Node>, user: UserId) -> Self {
        Self { user: Some(user), subject: Subject::User(user), ..Self::for_node(node) }
    }
}

impl AccountAdmin<'_> {
    /// Creates a user.
    ///
    /// # Errors
    ///
    /// The name is in use, or the caller lacks a scope that the user would have.
    pub async fn create_user(&self, name: Name, scopes: ScopeSet) -> Result<User, AccountError> {
        may_change(&self.scopes, &ScopeSet::EMPTY, &scopes)?;
        let id = UserId::new(Uuid::new_v4());
        let created_at = self.node.database().now();
        let user = User { id, name: name.clone(), scopes, disabled: false, created_at };
        self.create(AccountRecord::User(user.clone()), "user", name).await?;
        Ok(user)
    }

    /// Creates a group.
    ///
    /// # Errors
    ///
    /// The name is in use, or the caller lacks a scope that its members would have.
    pub async fn create_group(&self, name: Name, scopes: ScopeSet) -> Result<Group, AccountError> {
        may_change(&self.scopes, &ScopeSet::EMPTY, &scopes)?;
        let id = GroupId::new(Uuid::new_v4());
        let created_at = self.node.database().now();
        let group = Group { id, name: name.clone(), scopes, created_at };
        self.create(AccountRecord::Group(group.clone()), "group", name).await?;
        Ok(group)
    }

    pub(super) async fn create(
        &self,
        record: AccountRecord,
        what: &'static str,
        name: Name,
    ) -> Result<(), AccountError> {
        let now = self.node.database().now();
        // The record of a deleted user may have come back, which does not restore the user.
        let condition = match self.record(&record.path()).await? {
            Some((version, AccountRecord::User(former))) if self.is_deleted(&former) => {
                Condition::Is(vec![version])
            }
            _ => Condition::Absent,
        };
        let write = put(&record, condition, now)?;
        let is_written = self.try_write(&self.node.database().attempts(), vec![write]).await?;
        if is_written { Ok(()) } else { Err(AccountError::Exists { what, name }) }
    }

    /// Changes a user.
    ///
    /// # Errors
    ///
    /// The user does not exist, or has or would have a scope that the caller lacks.
    pub async fn update_user(&self, name: &Name, change: UserChange) -> Result<User, AccountError> {
        let mut attempts = self.node.database().attempts();
        loop {
            let (version, user) = self.user_record(name).await?;
            let mut changed = user.clone();
            changed.scopes = change.scopes.clone().unwrap_or(changed.scopes);
            changed.disabled = change.disabled.unwrap_or(changed.disabled);
            may_change(&self.scopes, &self.reach_of(&user), &self.reach_of(&changed))?;
            let given = [
                change.scopes.as_ref().map(|_| Field::Scopes),
                change.disabled.map(|_| Field::Disabled),
            ];
            let fields = given.into_iter().flatten().collect();
            if self
                .edit(&mut attempts, &AccountRecord::User(changed.clone()), version, fields)
                .await?
            {
                return Ok(changed);
            }
        }
    }

    /// Changes the scopes of a group; `None` keeps them.
    ///
    /// # Errors
    ///
    /// The group does not exist, or has or would have a scope that the caller lacks.
    pub async fn update_group(
        &self,
        name: &Name,
        scopes: Option<ScopeSet>,
    ) -> Result<Group, AccountError> {
        let mut attempts = self.node.database().attempts();
        loop {
            let (version, group) = self.group_record(name).await?;
            let mut changed = group.clone();
            changed.scopes = scopes.clone().unwrap_or(changed.scopes);
            may_change(&self.scopes, &group.scopes, &changed.scopes)?;
            // Even a further scope would keep the lead of that team from changing the members.
            self.check_modes_of(group.id).await?;
            let fields = scopes.iter().map(|_| Field::Scopes).collect();
            if self
                .edit(&mut attempts, &AccountRecord::Group(changed.clone()), version, fields)
                .await?
            {
                return Ok(changed);
            }
        }
    }

    /// Deletes a user permanently. Their ID is revoked, and with it all of their tokens. The revocation keeps their name and
    /// scopes, so that what they have created can still be revoked.
    ///
    /// # Errors
    ///
    /// The user does not exist, or has a scope that the caller lacks.
    pub async fn delete_user(&self, name: &Name) -> Result<(), AccountError> {
        let (version, user) = self.user_record(name).await?;
        let scopes = self.reach_of(&user);
        may_change(&self.scopes, &scopes, &ScopeSet::EMPTY)?;
        let revocation = AccountRecord::DeletedUser(User { scopes, ..user.clone() });
        let mut writes = vec![
            put(&revocation, Condition::Always, self.node.database().now())?,
            delete_account(&AccountPath::User(name.clone()), version)?,
        ];
        for group in self.node.database().authenticator().directory().groups_of(user.id) {
            writes.push(delete(&AccountPath::Membership(group.id, user.id))?);
        }
        // If the record was changed meanwhile, the revocation deletes the user all the same.
        self.try_write(&self.node.database().attempts(), writes).await.map(drop)
    }

    /// Deletes a group and its memberships.
    ///
    /// # Errors
    ///
    /// The group does not exist, or has a scope that the caller lacks.
    pub async fn delete_group(&self, name: &Name) -> Result<(), AccountError> {
        let mut attempts = self.node.database().attempts();
        loop {
            let (version, group) = self.group_record(name).await?;
            may_change(&self.scopes, &group.scopes, &ScopeSet::EMPTY)?;
            self.check_modes_of(group.id).await?;
            let mut writes = vec![delete_account(&AccountPath::Group(name.clone()), version)?];
            for user in self.node.database().authenticator().directory().members_of(group.id) {
                writes.push(delete(&AccountPath::Membership(group.id, user))?);
            }
            if self.try_write(&attempts, writes).await? {
                return Ok(());
            }
            attempts.retry(vec![RecordId::value(AccountPath::Group(name.clone()).key()?)]).await?;
        }
    }

    /// Adds a user to a group, or removes them from it.
    ///
    /// # Errors
    ///
    /// One of them does not exist, or the user has or would have a scope that the caller lacks.
    pub async fn change_membership(
        &self,
        group_name: &Name,
        user_name: &Name,
        change: MembershipChange,
    ) -> Result<(), AccountError> {
        let (user, group) = {
            let directory = self.node.database().authenticator().directory();
            (
                find_user(&directory, user_name, self.node.database().now())?.clone(),
                find_group(&directory, group_name)?.clone(),
            )
        };
        // Includes the scopes of the group in either case, since a removal revokes them.
        may_change(&self.scopes, &self.reach_of(&user), &group.scopes)?;
        self.check_modes_of(group.id).await?;
        let (group_id, user_id) = (group.id, user.id);
        let write = {
            let directory = self.node.database().authenticator().directory();
            if change == MembershipChange::Add {
                let record =
                    AccountRecord::Membership(GroupMembership { group: group_id, user: user_id });
                put(&record, Condition::Always, self.node.database().now())?
            } else if directory.members_of(group_id).any(|member| member == user_id) {
                delete(&AccountPath::Membership(group_id, user_id))?
            } else {
                let (user, group) = (user_name.clone(), group_name.clone());
                return Err(AccountError::NotMember { user, group });
            }
        };
        self.write(vec![write]).await
    }

    async fn user_record(&self, name: &Name) -> Result<(VersionId, User), AccountError> {
        match self.record(&AccountPath::User(name.clone())).await? {
            Some((version, AccountRecord::User(user))) if !self.is_deleted(&user) => {
                Ok((version, user))
            }
            _ => Err(AccountError::Unknown { what: "user", name: name.to_string() }),
        }
    }

    fn is_deleted(&self, user: &User) -> bool {
        self.node
            .database()
            .authenticator()
            .directory()
            .is_revoked(&Revoked::User(user.id), self.node.database().now())
    }

    async fn group_record(&self, name: &Name) -> Result<(VersionId, Group), AccountError> {
        match self.record(&AccountPath::Group(name.clone())).await? {
            Some((version, AccountRecord::Group(group))) => Ok((version, group)),
            _ => Err(AccountError::Unknown { what: "group", name: name.to_string() }),
        }
    }

    async fn record(
        &self,
        place: &AccountPath,
    ) -> Result<Option<(VersionId, AccountRecord)>, AccountError> {
        let key = place.key()?;
        let version = self.node.database().version(&RecordId::value(key.clone())).await?;
        let live = version.filter(|version| version.absence(self.node.database().now()).is_none());
        let Some(version) = live else { return Ok(None) };
        let Body::Value(value) = &version.body else { return Ok(None) };
        let Ok(body) = value.bytes() else { return Err(WriteError::Damaged.into()) };
        Ok(Some((version.uuid, decode(&key, &body)?)))
    }

    /// Writes fields of this version of a record. Returns false if another one was written meanwhile, and the next attempt
    /// can begin.
    async fn edit(
        &self,
        attempts: &mut Attempts<'_>,
        record: &AccountRecord,
        version: VersionId,
        fields: Vec<Field>,
    ) -> Result<bool, AccountError> {
        let Write { record, command } =
            put(record, Condition::Is(vec![version]), self.node.database().now())?;
        let write = Write { record: record.clone(), command: command.editing(Edited::of(fields)) };
        let is_written = self.try_write(attempts, vec![write]).await?;
        if !is_written {
            attempts.retry(vec![record]).await?;
        }
        Ok(is_written)
    }

    /// Returns false if the condition of a write does not hold.
    async fn try_write(
        &self,
        attempts: &Attempts<'_>,
        writes: Vec<Write>,
    ) -> Result<bool, AccountError> {
        for result in attempts.write(self.subject, writes).await? {
            match result {
                // Deleting an absent record succeeds.
                Ok(_) | Err(WriteError::Rejected(Rejection::Absent(_))) => {}
                Err(WriteError::Rejected(_)) => return Ok(false),
                Err(refused @ (WriteError::Damaged | WriteError::Full)) => {
                    return Err(refused.into());
                }
            }
        }
        Ok(true)
    }

    /// Writes records, each on its own.
    pub(super) async fn write(&self, writes: Vec<Write>) -> Result<(), AccountError> {
        let is_written = self.try_write(&self.node.database().attempts(), writes).await?;
        if is_written { Ok(()) } else { Err(AccountError::Contended) }
    }
}

pub(super) fn put(
    record: &AccountRecord,
    condition: Condition,
    now: UnixMillis,
) -> Result<Write, AccountError> {
    let (key, body) = encode(record)?;
    let body = Body::Value(Value::plain(ContentType::JSON, body.into()));
    let left = |at: UnixMillis| Duration::from_millis(at.0.saturating_sub(now.0));
    let expiry = record.expires_at().map_or(Expiry::Never, |at| Expiry::After(left(at)));
    let uuid = VersionId::new(Uuid::new_v4());
    let command = Command::Put { body, expiry, condition, uuid, author: None };
    Ok(Write { record: RecordId::value(key), command })
}

pub(super) fn delete(place: &AccountPath) -> Result<Write, AccountError> {
    let command = Command::delete(VersionId::new(Uuid::new_v4()));
    Ok(Write { record: RecordId::value(place.key()?), command })
}

/// Deletes the user or group of this version, and none that gets the same name meanwhile, here or on another node.
fn delete_account(place: &AccountPath, version: VersionId) -> Result<Write, AccountError> {
    let condition = Condition::Is(vec![version]);
    let uuid = VersionId::new(Uuid::new_v4());
    let command = Command::Delete { condition, uuid }.editing(Edited::of(vec![Field::Id]));
    Ok(Write { record: RecordId::value(place.key()?), command })
}

pub fn find_user<'d>(
    directory: &'d Directory,
    name: &Name,
    now: UnixMillis,
) -> Result<&'d User, AccountError> {
    let unknown = || AccountError::Unknown { what: "user", name: name.to_string() };
    directory.user(name, now).ok_or_else(unknown)
}

pub fn find_group<'d>(directory: &'d Directory, name: &Name) -> Result<&'d Group, AccountError> {
    let unknown = || AccountError::Unknown { what: "group", name: name.to_string() };
    directory.group(name).ok_or_else(unknown)
}
