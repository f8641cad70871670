//! What an account gives access to beyond its own scopes. Whoever changes it must have that access too.

use kvs_core::account::User;
use kvs_core::metadata::{Class, Permission};
use kvs_core::scope::ScopeError;
use kvs_core::{Body, GroupId, Kind, Mode, Prefix, Right, ScopeSet, UserId};
use kvs_edge::invitation::{Grant, NAME_PLACEHOLDER};
use kvs_storage::caller::Caller;
use kvs_storage::records::View;
use kvs_storage::store::{Column, StoreError, rows};

use super::{AccountAdmin, AccountError};

impl AccountAdmin<'_> {
    /// The scopes of a user and of its groups. For an enrolment, also those that its devices get.
    pub(super) fn reach_of(&self, user: &User) -> ScopeSet {
        let database = self.node.database();
        let of_devices = database.edges().read().and_then(|known| {
            Some(
                widest_scopes(&known.enrolments.get(&user.id)?.terms.grant)
                    .unwrap_or_else(|_| ScopeSet::everything()),
            )
        });
        database
            .authenticator()
            .directory()
            .scopes_of(user)
            .union(&of_devices.unwrap_or(ScopeSet::EMPTY))
    }

    /// Checks that the caller may change a group that modes give access to. It must be a member, or be able to
    /// change or bypass these modes anyway.
    pub(super) async fn check_modes_of(&self, group: GroupId) -> Result<(), AccountError> {
        let database = self.node.database();
        let bypasses_all = [Right::ReadResources, Right::UpdateResources]
            .iter()
            .all(|right| self.scopes.permits(*right));
        if bypasses_all || self.groups.contains(&group) {
            return Ok(());
        }
        let (scopes, user) = (self.scopes.clone(), self.user);
        let missing = database
            .view(&Caller::local_admin(), move |view| missing_right(view, group, &scopes, user))
            .await?;
        // The scope is named without its key, which the caller may not be allowed to see.
        missing.map_or(Ok(()), |right| Err(AccountError::GroupOfModes(right)))
    }
}

fn missing_right(
    view: &View<'_>,
    group: GroupId,
    scopes: &ScopeSet,
    user: Option<UserId>,
) -> Result<Option<Right>, StoreError> {
    let (start, end) = Prefix::Root.range(Kind::Meta);
    let mut all = view.read.scan(Column::Data, &start, &end);
    while let Some((row_key, value)) = all.next()? {
        let (_, version) = rows::decode(row_key, value.to_vec())?;
        if let Body::Meta(meta) = &version.body
            && meta.group == Some(group)
        {
            let key = rows::record_of(row_key)?.key;
            let may_change_mode = scopes.permits_on(Right::UpdateResources, &key)
                || user.is_some() && meta.owner.or(version.owner) == user;
            let missing = bypassing_rights(meta.effective_mode())
                .find(|right| !scopes.permits_on(*right, &key));
            if missing.is_some() && !may_change_mode {
                return Ok(missing);
            }
        }
    }
    Ok(None)
}

/// The rights that replace the bits in which a mode treats its group differently from others.
fn bypassing_rights(mode: Mode) -> impl Iterator<Item = Right> {
    [Permission::Write, Permission::Create, Permission::Delete, Permission::Read]
        .into_iter()
        .filter(move |bit| mode.allows(Class::Group, *bit) != mode.allows(Class::Others, *bit))
        .map(
            |bit| {
                if bit == Permission::Read { Right::ReadResources } else { Right::UpdateResources }
            },
        )
}

/// The scopes that cover those of any device: each ends before the part of its prefix that has the name.
pub fn widest_scopes(template: &Grant) -> Result<ScopeSet, ScopeError> {
    let widen = |mut scope: String| {
        if let Some((before, _)) = scope.split_once(NAME_PLACEHOLDER) {
            scope.truncate(before.rfind('/').or_else(|| before.find(':')).unwrap_or(0));
        }
        scope
    };
    ScopeSet::parse(template.scopes().map(widen))
}
