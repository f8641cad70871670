//! Whether a subtree has values that the caller may not read, so that a recursive change can report that it is incomplete.
//!
//! This is an exception to the rule that such values look absent, so it tells only what the caller could also learn from
//! a refused move or change of metadata. The answer is one bit for a whole subtree: by page, or for a prefix that ends
//! within a segment, it would let a caller search for the names.

use kvs_core::access::Action;
use kvs_core::{Key, Kind, Prefix, Right, secret};

use super::acl::ListAccess;
use super::{View, head_of, record_of};
use crate::store::{Column, StoreError};

impl View<'_> {
    /// Whether there are such values at or below `prefix`. It is false for a caller who may neither write at a prefix that
    /// they can read nor delete a value there. If their scopes cover only parts of the prefix, it is true or `None`.
    pub fn has_hidden(&self, prefix: &Prefix) -> Result<Option<bool>, StoreError> {
        let scopes = self.caller.scopes();
        let has_scope = |right| match prefix {
            Prefix::Root => scopes.permits(right),
            Prefix::Under(key) => scopes.permits_on(right, key),
        };
        if self.caller.is_unrestricted() {
            return Ok(Some(false));
        }
        if !has_scope(Right::Read) {
            // The caller could ask for each of these parts. Nothing is revealed about the rest.
            let parts = scopes.prefixes(Right::Read).filter_map(|path| Key::client(path).ok());
            for part in parts.filter(|part| prefix.covers(part)) {
                if self.has_hidden(&Prefix::Under(part))? == Some(true) {
                    return Ok(Some(true));
                }
            }
            return Ok(None);
        }
        if has_scope(Right::ReadResources) {
            return Ok(Some(false));
        }
        let mut may_know = match prefix {
            Prefix::Root => false,
            Prefix::Under(key) => has_scope(Right::Write) && self.may_read_metadata(key)?,
        };
        let (start, end) = prefix.range_with_own(Kind::Value);
        let mut rows = self.read.scan(Column::Data, &start, &end);
        let (mut access, mut is_found) = (ListAccess::new(self), false);
        while !(is_found && may_know)
            && let Some((row_key, value)) = rows.next()?
        {
            let (key, head) = (record_of(row_key)?.key, head_of(row_key, value)?);
            if key.is_system() || head.absence(self.now).is_some() {
                continue;
            }
            if !access.may_read(&key, &head)? {
                is_found = true;
            } else if !may_know {
                let acl = self.acl_context(&key, Some(head))?;
                let resource = acl.to_write(&key, self.now);
                may_know = self.caller.decide(Action::Delete, &resource, self.now).is_allowed();
            }
        }
        Ok(Some(is_found && may_know))
    }

    /// Whether modes hide more than marked secrets. Any reader may learn that of a deployed prefix, whose records count the
    /// hidden keys anyway. An empty private folder counts too.
    pub fn hides_unmarked(&self, deployed: &Key) -> Result<bool, StoreError> {
        if self.caller.is_unrestricted()
            || self.caller.scopes().permits_on(Right::ReadResources, deployed)
        {
            return Ok(false);
        }
        let mut access = ListAccess::new(self);
        for kind in [Kind::Meta, Kind::Value] {
            let (start, end) = Prefix::Under(deployed.clone()).range_with_own(kind);
            let mut rows = self.read.scan(Column::Data, &start, &end);
            while let Some((row_key, value)) = rows.next()? {
                let (key, head) = (record_of(row_key)?.key, head_of(row_key, value)?);
                if secret::is_marked(key.as_str()) || head.absence(self.now).is_some() {
                    continue;
                }
                let is_readable = if kind == Kind::Meta {
                    self.may_read_metadata(&key)?
                } else {
                    access.may_read(&key, &head)?
                };
                if !is_readable {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
