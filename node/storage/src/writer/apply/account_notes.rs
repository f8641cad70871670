//! Stores [notes](AccountNote) about changed accounts beside their entries in the audit log.

use kvs_core::account::{self, AccountPath, AccountRecord};
use kvs_core::audit::AccountNote;
use kvs_core::record_kind::RecordKind;
use kvs_core::{Body, Key, Kind, RecordId, Version};
use uuid::Uuid;

use super::staging::Current;
use super::{DescribeTerms, Group};
use crate::audit_log::{json, layout};
use crate::store::Column;

impl Group<'_> {
    /// Adds the note for the next entry of the log, if `version` changes an account.
    pub(super) fn note_account(
        &mut self,
        record: &RecordId,
        current: Option<&Current>,
        version: &Version,
        describe_terms: DescribeTerms,
    ) {
        let Some(audit) = &self.audit else { return };
        let key = &record.key;
        if record.kind != Kind::Value || !key.is_system() {
            return;
        }
        if matches!(RecordKind::of_key(key), RecordKind::Edge | RecordKind::Enrolment)
            && let Some(change) =
                describe_terms(current.and_then(Current::version).as_ref(), version)
        {
            let note = AccountNote::of_terms(key, change);
            self.batch.put(Column::Audit, &layout::note(audit.size()), &json(&note));
        }
        if AccountPath::parse(key).is_none() {
            return;
        }
        let before = current.and_then(Current::version).and_then(|old| account_in(key, &old));
        let after = account_in(key, version);
        if let Some(note) = AccountNote::of(key, before.as_ref(), after.as_ref()) {
            self.batch.put(Column::Audit, &layout::note(audit.size()), &json(&note));
        }
        let remaining = after.as_ref().and_then(id_and_name).map(|(id, _)| id);
        if let Some((id, name)) = before.as_ref().and_then(id_and_name)
            && remaining != Some(id)
        {
            self.batch.put(Column::Audit, &layout::former_name(id), name.as_bytes());
        }
    }
}

fn account_in(key: &Key, version: &Version) -> Option<AccountRecord> {
    let Body::Value(value) = &version.body else { return None };
    account::decode(key, &value.bytes().ok()?).ok()
}

fn id_and_name(record: &AccountRecord) -> Option<(Uuid, &str)> {
    match record {
        AccountRecord::User(user) => Some((user.id.uuid(), user.name.as_str())),
        AccountRecord::Group(group) => Some((group.id.uuid(), group.name.as_str())),
        _ => None,
    }
}
