//! Which [`Privacy`] a key passes on to its copies in other stores, and whom a private copy keeps out.

use std::collections::BTreeMap;

use super::{Principal, Resource};
use crate::account::Name;
use crate::id::{GroupId, UserId};
use crate::metadata::{Class, Permission};
use crate::privacy::{GroupTag, Privacy};

/// The tags of the groups of a store.
pub type GroupTags = BTreeMap<GroupId, GroupTag>;

/// Releases must agree on it.
pub fn group_tag(name: &Name) -> GroupTag {
    let hash = blake3::derive_key("kvs privacy 1: tag of a group", name.as_str().as_bytes());
    GroupTag(u64::from_be_bytes(std::array::from_fn(|at| hash[at])).max(1))
}

impl Resource<'_> {
    /// The privacy that copies of this key get. `None` if its mode lets others read it, and it is no private copy itself.
    pub fn privacy(&self, tag_of: impl FnOnce(GroupId) -> Option<GroupTag>) -> Option<Privacy> {
        let by_mode = self.governing().and_then(|(key, meta)| {
            let may_read = |class| meta.effective_mode().allows(class, Permission::Read);
            (!may_read(Class::Others)).then(|| {
                let group = meta.group.filter(|_| may_read(Class::Group)).and_then(tag_of);
                let depth =
                    if self.mode_depth == 0 { key.segments().count() } else { self.mode_depth };
                let depth = depth.try_into().unwrap_or(u8::MAX);
                Privacy { group: group.unwrap_or(GroupTag::NONE), depth }
            })
        });
        by_mode.into_iter().chain(self.privacy_of(self.first_writer)).reduce(Privacy::and)
    }

    /// Whether a privacy applies to this key. A mode that a client of this store has set replaces it, like any nearer
    /// mode, unless that mode is further up than the original's.
    pub fn is_bound_by(&self, privacy: Privacy) -> bool {
        self.mode_depth < usize::from(privacy.depth)
    }

    /// Whether the key, or its revision, is a private copy for a group that the principal is not in. If copies are shared,
    /// only those stay closed that their store was not meant to have any more.
    pub(super) fn keeps_out(&self, principal: &Principal<'_>, is_shared: bool) -> bool {
        let admits = |privacy: Privacy| match principal {
            _ if is_shared => privacy != Privacy::ADMINISTRATORS,
            Principal::Anonymous => false,
            Principal::User { group_tags, .. } => group_tags.contains(&privacy.group),
        };
        let owners = [self.first_writer, self.former_owner];
        !owners.into_iter().filter_map(|owner| self.privacy_of(owner)).all(admits)
    }

    fn privacy_of(&self, owner: Option<UserId>) -> Option<Privacy> {
        Privacy::of_owner(owner?).filter(|privacy| self.is_bound_by(*privacy))
    }
}
