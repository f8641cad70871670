//! The metadata of new keys.
//!
//! | | a new key gets |
//! | --- | --- |
//! | mode | the permissions that both the old key and the new place grant |
//! | owner, group | those of the old key; but a copy belongs to its maker, and to the group of the new place if that has one |
//! | `ttl`, `acks`, `sites` | those that are set at or below the transferred key, else those of the new place; of two `acks` or `sites`, the greater |
//!
//! It gets metadata of its own only if it would not inherit that, and never if that would change other keys. The metadata of
//! old keys stays, since it protects their history.

use std::sync::Arc;

use kvs_core::access::{Action, GoverningMetadata, Reason};
use kvs_core::decide::{Condition, Expiry};
use kvs_core::fields::{self, Edited, Field};
use kvs_core::{
    Body, Command, GroupId, Head, Key, Kind, Meta, Mode, Privacy, RecordId, UserId, Version,
};
use kvs_storage::records::{AclContext, Page};

use super::{Pass, Transfer, is_at_or_below, renamed};
use crate::operations::values::new_version_id;
use crate::operations::write::{Checked, repeat};
use crate::operations::{Error, key_access};

/// An old key and its new name, with what governs them.
struct Pair<'a> {
    key: &'a Key,
    target: &'a Key,
    old: AclContext,
    new: AclContext,
    /// Whether the caller may give the new key to another user.
    may_chown: bool,
}

impl Transfer<'_> {
    /// Checks or transfers a page of metadata. Returns where the next page begins.
    pub(super) async fn transfer_metadata(
        &mut self,
        after: Option<Key>,
        pass: Pass,
    ) -> Result<Option<Key>, Error> {
        let reading = self.read_page(Kind::Meta, after, |view, keys| {
            let mut items = Vec::new();
            for key in keys.items {
                if view.may_read_metadata(&key)? {
                    items.push((view.current(&key)?.ok().map(|version| version.head()), key));
                }
            }
            Ok(Page { items, next: keys.next })
        });
        let page = reading.await?;
        for (value, key) in &page.items {
            let target = self.target(key)?;
            if let Some(value) = value {
                self.protect_value(key, &target, value, pass).await?;
            } else if self.protect_folder(key, &target, pass).await? {
                self.notes.push(format!(
                    "{target} keeps its metadata, since it has other keys; the metadata of {key} was set on each new key instead"
                ));
            }
        }
        Ok(page.next)
    }

    /// Checks or sets the metadata that the copy of a key without a value needs. Returns whether the caller is to learn
    /// that the metadata was left out, since it would change other keys.
    async fn protect_folder(&self, key: &Key, target: &Key, pass: Pass) -> Result<bool, Error> {
        let plan = || async {
            let pair = self.pair(key, target).await?;
            let Some(meta) = self.wanted(&pair, None).await? else { return Ok((None, false)) };
            let has_value = pair.new.to_write(target, self.context.database().now()).has_value;
            if has_value || self.has_values_below(target).await? {
                return Ok((None, pass == Pass::Write && pair.old.own.is_some()));
            }
            Ok((self.prepare_metadata(&pair, meta, pass).await?, false))
        };
        Ok(repeat(self.context, target, plan).await?.1)
    }

    /// Checks or sets the metadata that the copy of a value needs. Returns the first writer of the copy.
    pub(super) async fn protect_value(
        &self,
        key: &Key,
        target: &Key,
        value: &Head,
        pass: Pass,
    ) -> Result<Option<UserId>, Error> {
        let plan = || async {
            let pair = self.pair(key, target).await?;
            let author = self.first_writer(&pair, value.owner);
            let Some(meta) = self.wanted(&pair, Some(value)).await? else {
                return Ok((None, author));
            };
            if self.has_values_below(target).await? {
                return Err(Error::Content(format!(
                    "{target} needs the permissions and defaults of {key}, which would also apply to the keys that are \
                     below it already; set them there first, or choose another key"
                )));
            }
            Ok((self.prepare_metadata(&pair, meta, pass).await?, author))
        };
        Ok(repeat(self.context, target, plan).await?.1)
    }

    async fn pair<'k>(&self, key: &'k Key, target: &'k Key) -> Result<Pair<'k>, Error> {
        let context = self.context;
        let now = self.context.database().now();
        let old = key_access::acl(context, key).await?;
        let new = key_access::acl(context, target).await?;
        let decision = context.caller.decide(Action::ChangeOwner, &new.to_write(target, now), now);
        Ok(Pair { key, target, old, new, may_chown: decision.is_allowed() })
    }

    /// A moved key keeps its owner, as does a copy that is made without a user.
    fn keeps_owner(&self, pair: &Pair<'_>) -> bool {
        self.is_move() || pair.may_chown && self.context.caller.user().is_none()
    }

    /// The first writer of a new record, by that of the old one.
    fn first_writer(&self, pair: &Pair<'_>, old: Option<UserId>) -> Option<UserId> {
        if self.keeps_owner(pair) && pair.may_chown { old } else { self.context.caller.user() }
    }

    /// The metadata that the new key needs; `None` if what governs it will do. `value` is the value that it gets.
    async fn wanted(&self, pair: &Pair<'_>, value: Option<&Head>) -> Result<Option<Meta>, Error> {
        let (source, current) = (governing(&pair.old), governing(&pair.new));
        if source.is_none() && value.is_none() {
            return Ok(None);
        }
        let mut was = meta_of(source);
        // The privacy of a copy from another store does not go with its value, so a mode takes its place.
        let privacy = value.and_then(|value| Privacy::of_owner(value.owner?));
        if privacy.is_some_and(|privacy| pair.old.to_read(pair.target).is_bound_by(privacy)) {
            was.limit_mode(Mode::PRIVATE);
        }
        let is = meta_of(current);
        let place = self.place(pair).await?;
        let is_carried = source.is_some_and(|source| is_at_or_below(&source.key, &self.from));
        let carried = if is_carried { was.clone() } else { Meta::default() };
        let kept_owner = self.kept_owner(pair, &was, &place, value);
        let mut wanted = Meta {
            owner: kept_owner.or(place.owner),
            group: if self.keeps_owner(pair) {
                was.group
            } else {
                place.group.or(was.group.filter(|group| self.may_assign(pair, *group)))
            },
            mode: Some(
                place.mode.map_or(was.effective_mode(), |mode| mode.and(was.effective_mode())),
            ),
            ttl: carried.ttl.or(place.ttl),
            acks: carried.acks.into_iter().chain(place.acks).max_by_key(|acks| acks.of(MOST_NODES)),
            sites: carried.sites.max(place.sites),
        };
        // Without any metadata, a key without an owner has no mode at all.
        let has_mode = source.is_none() || current.is_some();
        if has_mode && wanted == (Meta { mode: Some(is.effective_mode()), ..is }) {
            return Ok(None);
        }
        // What the key would only have inherited is left out if the caller may not set it.
        let own = meta_of(pair.new.own.as_deref());
        if kept_owner.is_none() && !pair.may_chown {
            wanted.owner = own.owner;
        }
        if !self.keeps_owner(pair) {
            wanted.group = wanted.group.filter(|group| self.may_assign(pair, *group)).or(own.group);
        }
        Ok(Some(wanted))
    }

    /// The owner that metadata must name, so that the key stays theirs. A caller's own key goes to the owner of the new place.
    fn kept_owner(
        &self,
        pair: &Pair<'_>,
        was: &Meta,
        place: &Meta,
        value: Option<&Head>,
    ) -> Option<UserId> {
        let first_writer = value.and_then(|value| value.owner);
        let owner = was.owner.or(first_writer).filter(|_| self.keeps_owner(pair))?;
        let is_callers = Some(owner) == self.context.caller.user();
        if was.owner.is_some() {
            return (!is_callers || pair.may_chown).then_some(owner);
        }
        let replaced = pair.new.to_write(pair.target, self.context.database().now());
        let next = if replaced.has_value {
            replaced.first_writer
        } else {
            self.first_writer(pair, first_writer)
        };
        let stays = next == Some(owner) && (is_callers || place.owner.is_none());
        (!stays && (!is_callers || pair.may_chown)).then_some(owner)
    }

    /// What the new place asks of a key. Its mode is `None` if no metadata governs it.
    ///
    /// A key with metadata of its own did not inherit from the old folders above it. So it does not inherit the fields that
    /// their copies have from them either.
    async fn place(&self, pair: &Pair<'_>) -> Result<Meta, Error> {
        // From the nearest upwards, each with the metadata that it may be a copy of.
        let mut chain: Vec<(Meta, Option<Meta>)> = Vec::new();
        let mut next = governing(&pair.new).cloned();
        while let Some(GoverningMetadata { key, meta, .. }) = next.take() {
            let mut original = None;
            if pair.old.own.is_some() && key != *pair.target && is_at_or_below(&key, &self.to) {
                let old =
                    key_access::acl(self.context, &renamed(&key, &self.to, &self.from)?).await?;
                original = governing(&old).map(|original| original.meta.clone());
                next = key_access::acl(self.context, &key).await?.above.map(Arc::unwrap_or_clone);
            }
            chain.push((meta, original));
        }
        Ok(Meta {
            owner: not_copied(&chain, |meta| meta.owner).flatten(),
            group: not_copied(&chain, |meta| meta.group).flatten(),
            mode: not_copied(&chain, Meta::effective_mode),
            ttl: not_copied(&chain, |meta| meta.ttl).flatten(),
            acks: not_copied(&chain, |meta| meta.acks).flatten(),
            sites: not_copied(&chain, |meta| meta.sites).flatten(),
        })
    }

    fn may_assign(&self, pair: &Pair<'_>, group: GroupId) -> bool {
        let now = self.context.database().now();
        let action = Action::ChangeMetadata { group: Some(group), above_others: false };
        let decision =
            self.context.caller.decide(action, &pair.new.to_write(pair.target, now), now);
        !matches!(decision.reason(), Reason::ForeignGroup(_))
    }

    async fn has_values_below(&self, key: &Key) -> Result<bool, Error> {
        let key = key.clone();
        Ok(self.context.view(move |view| view.has_values_below(&key)).await?)
    }

    /// Checks that the caller may set the metadata of the new key. In [`Pass::Write`], returns the write that does so
    /// unless the metadata has changed since `pair` was read.
    async fn prepare_metadata(
        &self,
        pair: &Pair<'_>,
        meta: Meta,
        pass: Pass,
    ) -> Result<Option<Checked>, Error> {
        let (context, Pair { key, target, .. }) = (self.context, pair);
        let own = meta_of(pair.new.own.as_deref());
        if !context.caller.is_unrestricted() {
            key_access::check_metadata(context, target, &pair.new, &own, &meta).await?;
        }
        if !self.replaces && own.ttl.is_some() && own.ttl != meta.ttl {
            return Err(Error::TargetExists(format!(
                "{target} has another default ttl than {key}"
            )));
        }
        if pass == Pass::Check {
            return Ok(None);
        }
        let record = RecordId::meta((*target).clone());
        let current = context.database().version(&record).await?;
        let before = Body::Meta(own);
        let body = Body::Meta(meta);
        // The stored mode may grant more than the one that applies, if it is inherited.
        let is_unchanged = |version: &Version| {
            version.absence(context.database().now()).is_none()
                && (version.body == before || fields::is_inherited(version, Field::Mode))
        };
        let (condition, stored) =
            current.filter(is_unchanged).map_or((Condition::Absent, Body::Tombstone), |version| {
                (Condition::Is(vec![version.uuid]), version.body)
            });
        let edited = Edited::between(&record, &stored, &body);
        let author = self.first_writer(pair, governing(&pair.old).and_then(|old| old.first_writer));
        let uuid = new_version_id();
        let command = Command::Put { body, expiry: Expiry::Never, condition, uuid, author };
        context.session.note_rules();
        Ok(Some(Checked::rule(record, command.editing(edited))))
    }
}

/// For comparing numbers with `majority` and `all`.
const MOST_NODES: usize = 255;

fn governing(context: &AclContext) -> Option<&GoverningMetadata> {
    context.own.as_deref().or(context.above.as_deref())
}

fn meta_of(found: Option<&GoverningMetadata>) -> Meta {
    found.map_or_default(|found| found.meta.clone())
}

/// A field of the nearest metadata that does not have it from its original.
fn not_copied<T: PartialEq>(chain: &[(Meta, Option<Meta>)], field: fn(&Meta) -> T) -> Option<T> {
    let mut fields =
        chain.iter().map(|(meta, original)| (field(meta), original.as_ref().map(field)));
    fields.find(|(own, original)| Some(own) != original.as_ref()).map(|(own, _)| own)
}
