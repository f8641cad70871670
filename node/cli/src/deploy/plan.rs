//! What makes a prefix equal to its stage. There is no I/O here.

use kvs_client::{
    BatchItem, Deployment, DeploymentKind, DeploymentRequest, MAX_ATOMIC_BYTES, MAX_ATOMIC_KEYS,
    TreeItem, Value,
};
use kvs_config::Duration;
use kvs_types::Mode;
use kvs_types::json::compact;
use kvs_types::metadata::{Class, Permission};
use serde_json::value::RawValue;

use super::groups::Group;
use super::state::{KeyMode, State};
use super::target::{Retention, Stage};
use crate::difference::{is_same, looks_secret};

#[derive(Debug)]
pub(super) struct Plan<'a> {
    pub(super) stage: &'a Stage,
    pub(super) state: &'a State,
    /// In the order of their keys.
    pub(super) changes: Vec<Change<'a>>,
    pub(super) schemas: Vec<SchemaChange<'a>>,
    pub(super) modes: Vec<ModeChange<'a>>,
    pub(super) retention: Option<RetentionChange>,
    /// Whether keys that look new may exist, but be hidden from the caller.
    pub(super) is_partial: bool,
}

#[derive(Debug)]
pub(super) struct Change<'a> {
    pub(super) key: &'a str,
    pub(super) before: Option<&'a TreeItem>,
    pub(super) after: Option<&'a Value>,
}

#[derive(Debug)]
pub(super) struct SchemaChange<'a> {
    pub(super) pattern: &'a str,
    pub(super) before: Option<&'a RawValue>,
    pub(super) after: &'a RawValue,
}

#[derive(Debug)]
pub(super) struct ModeChange<'a> {
    pub(super) key: &'a str,
    pub(super) before: KeyMode,
    pub(super) after: Mode,
    /// The group that is set together with the narrowed mode.
    pub(super) group: Option<Group<'a>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RetentionChange {
    pub(super) before: Option<Duration>,
    pub(super) after: Duration,
    /// Whether nobody has asked for it, so that the deployment also succeeds without it.
    pub(super) is_default: bool,
}

impl<'a> Plan<'a> {
    pub(super) fn new(stage: &'a Stage, retention: Retention, state: &'a State) -> Self {
        let mut plan = Self {
            stage,
            state,
            changes: changes(stage, state),
            schemas: schema_changes(stage, state),
            modes: mode_changes(stage, state),
            retention: None,
            is_partial: state.has_hidden,
        };
        plan.retention = plan.retention_change(retention);
        plan
    }

    pub(super) fn prefix(&self) -> &'a str {
        &self.stage.prefix
    }

    pub(super) fn is_empty(&self) -> bool {
        self.is_written() && self.modes.is_empty() && self.retention.is_none()
    }

    /// Whether a direct write was taken over into the files. Without a new deployment, its drift would be reported for good.
    pub(super) const fn adopts_drift(&self) -> bool {
        self.changes.is_empty() && self.state.has_drifted
    }

    /// Whether nothing is left of what precedes a check.
    pub(super) fn is_written(&self) -> bool {
        self.changes.is_empty()
            && !self.state.has_drifted
            && self.schemas.is_empty()
            && self.modes.iter().all(|change| change.narrowed().is_none())
            && self.retention.is_none_or(RetentionChange::shortens)
    }

    /// The deployment that has written these values, if its check has not ended or has failed without an undo.
    pub(super) fn unchecked(&self) -> Option<&'a Deployment> {
        self.state.unchecked().filter(|_| self.is_written())
    }

    /// The announcement or barrier after which an earlier run has ended. Nodes may then lack the modes.
    pub(super) fn unfinished_narrowing(&self) -> Option<&'a Deployment> {
        let narrows = |it: &&Deployment| {
            matches!(it.kind(), DeploymentKind::Announcement | DeploymentKind::Barrier)
        };
        self.state.current.as_ref().filter(narrows).filter(|_| !self.stage.modes.is_empty())
    }

    pub(super) fn narrows(&self) -> bool {
        self.modes.iter().any(ModeChange::removes_access)
    }

    pub(super) fn widens(&self) -> bool {
        self.modes.iter().any(|change| change.widened().is_some())
    }

    /// Whether the values wait until all other nodes have narrower modes.
    pub(super) fn needs_barrier(&self) -> bool {
        self.state.nodes.len() > 1 && self.modes.iter().any(|change| change.narrowed().is_some())
    }

    /// A fingerprint that stays the same while an apply of this plan sets what protects its values.
    pub(super) fn protected_fingerprint(&self) -> String {
        let (mut retentions, mut modes) = (self.state.retentions.clone(), self.state.modes.clone());
        retentions.extend(
            self.retention
                .filter(|it| !it.shortens())
                .map(|it| (self.prefix().to_owned(), it.after)),
        );
        modes.extend(self.modes.iter().map(|change| (change.key.to_owned(), change.meanwhile())));
        self.state.hash_with(None, &retentions, &modes)
    }

    /// Whether the deployment writes the schemas together with the values.
    pub(super) fn carries_schemas(&self) -> bool {
        let texts =
            self.schemas.iter().flat_map(|change| change.before.into_iter().chain([change.after]));
        let bytes: usize = texts.map(|text| text.get().len()).sum();
        self.schemas.len() <= MAX_ATOMIC_KEYS && bytes <= MAX_ATOMIC_BYTES
    }

    /// A request of this kind, with the changes of the plan if it is an apply.
    pub(super) fn request(&self, id: String, kind: DeploymentKind) -> DeploymentRequest {
        let mut request = DeploymentRequest {
            id,
            previous: self.state.current.as_ref().map(|current| current.id.clone()),
            kind: Some(kind),
            writer: self.state.writer.clone(),
            ..DeploymentRequest::default()
        };
        if kind == DeploymentKind::Apply {
            request.items = self.items();
            request.stage.clone_from(&self.stage.name);
            if self.carries_schemas() {
                request.schemas = self
                    .schemas
                    .iter()
                    .map(|it| (it.pattern.to_owned(), it.after.to_owned()))
                    .collect();
            }
        }
        request
    }

    /// Whether a mode of the manifest, or the one that it replaces, hides the key from other users, or one of its layers is a
    /// file such as `secrets.yaml`, whose name the key need not have. A key that may be hidden from the caller counts too.
    pub(super) fn is_private(&self, key: &str) -> bool {
        let sources = self.stage.values.get(key).into_iter().flat_map(|entry| &entry.sources);
        let mut names = sources.filter_map(|source| source.file.path.rsplit('/').next());
        names.any(looks_secret)
            || self.is_partial && !self.state.values.contains_key(key)
            || self.stage.mode_of(key).is_some_and(|(above, after)| {
                let before = self.state.modes.get(above).map_or(after, |before| before.mode);
                !before.and(after).allows(Class::Others, Permission::Read)
            })
    }

    /// The writes, each on the condition that its key is as it was planned.
    pub(super) fn items(&self) -> Vec<BatchItem> {
        self.changes.iter().map(Change::item).collect()
    }

    fn retention_change(&self, wanted: Retention) -> Option<RetentionChange> {
        let before = self.state.retentions.get(self.prefix()).copied();
        let longest = self.state.retentions.values().max().copied();
        match wanted {
            // The default alone is no reason for a deployment.
            Retention::Default if longest.is_none() && !self.is_written() => {
                Some(RetentionChange { before, after: Retention::DEFAULT, is_default: true })
            }
            Retention::Period(after)
                if before.map_or(longest < Some(after), |own| own != after) =>
            {
                Some(RetentionChange { before, after, is_default: false })
            }
            _ => None,
        }
    }
}

impl Change<'_> {
    fn item(&self) -> BatchItem {
        let (key, if_match) =
            (self.key.to_owned(), self.before.map(|item| format!("\"{}\"", item.uuid)));
        let Some(value) = self.after.cloned() else { return BatchItem::Delete { key, if_match } };
        let if_none_match = if_match.is_none().then(|| "*".to_owned());
        BatchItem::Put { key, value, ttl: None, if_match, if_none_match }
    }
}

impl ModeChange<'_> {
    pub(super) fn changes_mode(&self) -> bool {
        self.before.is_inherited || self.before.mode != self.after
    }

    /// The mode that grants what the present one does, once the key has its group. The members of a first group were others.
    pub(super) fn present(&self) -> Mode {
        let (mode, bits) = (self.before.mode, u64::from(self.before.mode.bits()));
        let as_others = Mode::from_bits(bits & 0xF0F | (bits & 0x00F) << 4).unwrap_or(mode);
        if self.group.is_some() && self.before.group.is_none() { as_others } else { mode }
    }

    /// Whether one group takes the place of another. That is one step, so that users who are in both keep their access.
    pub(super) fn replaces_group(&self) -> bool {
        self.before.group.zip(self.group).is_some_and(|(old, new)| new.id != Some(old))
    }

    /// What the key has while the values are written. Its mode grants only what both modes grant.
    fn meanwhile(&self) -> KeyMode {
        let group = self.group.map_or(self.before.own_group(), |group| group.id);
        KeyMode { mode: self.present().and(self.after), is_inherited: false, group }
    }

    /// The mode that is set before the values.
    pub(super) fn narrowed(&self) -> Option<Mode> {
        let both = self.meanwhile().mode;
        (self.before.is_inherited || self.group.is_some() || both != self.before.mode)
            .then_some(both)
    }

    pub(super) fn removes_permissions(&self) -> bool {
        self.meanwhile().mode != self.present()
    }

    fn removes_access(&self) -> bool {
        self.removes_permissions() || self.replaces_group()
    }

    /// Whether users can read the key afterwards who cannot now.
    pub(super) fn adds_readers(&self) -> bool {
        use Class::{Group, Others, Owner};
        let gains = |(before, after)| {
            self.after.allows(after, Permission::Read)
                && !self.present().allows(before, Permission::Read)
        };
        gains((Others, Others))
            || gains((Owner, Owner))
            || (self.group.is_some() || self.before.own_group().is_some()) && gains((Group, Group))
            || self.replaces_group() && (gains((Others, Group)) || gains((Group, Others)))
    }

    /// Whether the mode may be set already, and hide itself from a caller who does not administer the key.
    pub(super) fn may_be_hidden(&self, state: &State) -> bool {
        state.current.is_some()
            && self.before.is_inherited
            && !self.after.allows(Class::Others, Permission::Read)
            && !state.has_values_at(self.key)
    }

    /// The mode that is set once no stage can be undone any more.
    pub(super) fn widened(&self) -> Option<Mode> {
        (self.meanwhile().mode != self.after).then_some(self.after)
    }
}

impl RetentionChange {
    /// Whether it deletes older versions.
    pub(super) fn shortens(self) -> bool {
        self.before > Some(self.after)
    }
}

fn changes<'a>(stage: &'a Stage, state: &'a State) -> Vec<Change<'a>> {
    let puts = stage.values.iter().filter_map(|(key, wanted)| {
        let before = state.values.get(key);
        // A value that expires would leave the prefix without its key.
        let is_kept = before
            .is_some_and(|item| item.expires.is_none() && is_same(&item.value, &wanted.value));
        (!is_kept).then_some(Change { key, before, after: Some(&wanted.value) })
    });
    let others = state.values.iter().filter(|(key, _)| !stage.values.contains_key(*key));
    let deletes = others.map(|(key, item)| Change { key, before: Some(item), after: None });
    let mut changes: Vec<_> = puts.chain(deletes).collect();
    changes.sort_by_key(|change| change.key);
    changes
}

fn schema_changes<'a>(stage: &'a Stage, state: &'a State) -> Vec<SchemaChange<'a>> {
    let all = stage.schemas.iter().map(|(pattern, after)| SchemaChange {
        pattern,
        before: state.schemas.get(pattern).map(AsRef::as_ref),
        after,
    });
    all.filter(|change| {
        change.before.is_none_or(|before| compact(before.get()) != compact(change.after.get()))
    })
    .collect()
}

fn mode_changes<'a>(stage: &'a Stage, state: &'a State) -> Vec<ModeChange<'a>> {
    let all = stage.modes.iter().map(|(key, after)| {
        let before = state.modes.get(key).copied().unwrap_or(KeyMode::DEFAULT);
        let group =
            Group::wanted(stage, state, key).filter(|group| group.differs_from(before.own_group()));
        ModeChange { key, before, after: after.0, group }
    });
    all.filter(|change| change.changes_mode() || change.group.is_some()).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use uuid::Uuid;

    use super::super::target::FileValue;
    use super::*;

    fn content() -> impl Strategy<Value = BTreeMap<String, Value>> {
        let value = (0..3_u8).prop_map(|number| Value::json(&number).unwrap());
        prop::collection::btree_map("shop(/[ab]{1,2}){0,2}", value, 0..8)
    }

    fn stage(content: &BTreeMap<String, Value>) -> Stage {
        let value = |(key, value): (&String, &Value)| {
            (
                key.clone(),
                FileValue { file: key.clone(), value: value.clone(), sources: Vec::new() },
            )
        };
        Stage {
            prefix: "shop".into(),
            values: content.iter().map(value).collect(),
            ..Stage::default()
        }
    }

    fn state(content: &BTreeMap<String, Value>) -> State {
        let item = |(key, value): (&String, &Value)| {
            let (key, value) = (key.clone(), value.clone());
            (key.clone(), TreeItem { key, uuid: Uuid::nil(), timestamp: 1, expires: None, value })
        };
        State { values: content.iter().map(item).collect(), ..State::default() }
    }

    proptest! {
        #[test]
        fn each_item_is_needed_and_all_of_them_make_the_prefix_equal(mut stored in content(), wanted in content()) {
            for item in Plan::new(&stage(&wanted), Retention::Default, &state(&stored)).items() {
                match item {
                    BatchItem::Put { key, value, if_match, if_none_match, .. } => {
                        let before = stored.insert(key, value.clone());
                        prop_assert_eq!((if_match.is_some(), if_none_match.is_none()), (before.is_some(), before.is_some()));
                        prop_assert_ne!(before, Some(value));
                    }
                    other => prop_assert!(stored.remove(other.key()).is_some()),
                }
            }
            prop_assert_eq!(&stored, &wanted);
            prop_assert!(Plan::new(&stage(&wanted), Retention::Default, &state(&stored)).is_empty());
        }

        #[test]
        fn no_permission_is_granted_before_the_end(before in 0..0x1000_u64, after in 0..0x1000_u64, is_inherited: bool) {
            let [mode, after] = [before, after].map(|bits| Mode::from_bits(bits).unwrap());
            let change = ModeChange { key: "a", before: KeyMode { mode, is_inherited, group: None }, after, group: None };
            let meanwhile = change.narrowed().unwrap_or(mode);
            prop_assert_eq!(meanwhile, mode.and(after));
            prop_assert_eq!(change.widened().unwrap_or(meanwhile), after);
        }

        /// The users are in no group, in the old one, in the new one, or in both.
        #[test]
        fn every_new_reader_of_a_group_is_announced(before in 0..0x1000_u64, after in 0..0x1000_u64, old in prop::option::of(0..2_u128), is_inherited: bool) {
            let [mode, after] = [before, after].map(|bits| Mode::from_bits(bits).unwrap());
            let (old, new) = (old.map(Uuid::from_u128), Some(Uuid::from_u128(1)));
            let before = KeyMode { mode, is_inherited, group: old };
            let change = ModeChange { key: "a", before, after, group: Some(Group { name: "new", id: new }) };
            let meanwhile = change.narrowed().unwrap();
            prop_assert_eq!(change.widened().unwrap_or(meanwhile), after);
            for groups in [&[][..], &[old], &[new], &[old, new]] {
                let reads = |mode: Mode, group: Option<Uuid>| {
                    mode.allows(if group.is_some() && groups.contains(&group) { Class::Group } else { Class::Others }, Permission::Read)
                };
                let [first, second, last] = [reads(mode, old), reads(meanwhile, new), reads(after, new)];
                prop_assert!(!second || last, "only a reader of the end gets the new values");
                prop_assert!(first || !second || change.replaces_group(), "only a replacement grants early");
                prop_assert!(first || !last || change.adds_readers());
                prop_assert!(!first || second || change.removes_access());
            }
        }
    }

    #[test]
    fn a_period_above_the_prefix_replaces_the_default_and_a_shorter_one() {
        let stage = stage(&BTreeMap::from([("shop/a".to_owned(), Value::json(&1).unwrap())]));
        let period = |days| Retention::Period(Duration::days(days));
        for (wanted, existing, expected) in [
            (Retention::Default, None, Some(30)),
            (Retention::Default, Some(("", 7)), None),
            (Retention::Unchanged, None, None),
            (period(7), Some(("", 7)), None),
            (period(8), Some(("", 7)), Some(8)),
            (period(6), Some(("shop", 7)), Some(6)),
        ] {
            let retentions =
                existing.map(|(prefix, days)| (prefix.to_owned(), Duration::days(days)));
            let state = State { retentions: retentions.into_iter().collect(), ..State::default() };
            let change = Plan::new(&stage, wanted, &state).retention;
            assert_eq!(
                change.map(|change| change.after),
                expected.map(Duration::days),
                "{wanted:?} {existing:?}"
            );
        }
    }
}
