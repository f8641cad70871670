//! Reads of the past, rollbacks, retention periods and erasures.

use reqwest::{Method, Url};
use uuid::Uuid;

use super::{Client, add_parameter, with_json};
use crate::{
    ClientError, Erased, Page, PageOptions, RecentVersion, Retention, RetentionRequest,
    RollbackPage,
};

#[derive(Clone, Copy, Debug)]
pub(super) struct At {
    millis: u64,
    skips_unknown: bool,
}

/// What a rollback returns to.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RollbackTarget {
    /// A time in Unix milliseconds.
    Time(u64),
    /// The name of a backup in the node's backup storage.
    Backup(String),
}

/// Options of `_rollback`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "each is a parameter of the request")]
pub struct RollbackOptions {
    /// What to return to.
    pub target: RollbackTarget,
    /// The time is the timestamp of a version. This is required for times at which a wrong clock misdated writes.
    pub by_timestamp: bool,
    /// Only returns what would be done.
    pub preview: bool,
    /// Also rolls back owners, groups, modes and defaults.
    pub metadata: bool,
    /// Also rolls back metadata by which more users can read a key.
    pub allow_wider_access: bool,
    /// The `until` of the first response.
    pub until: Option<u64>,
    /// The `next` of the previous response.
    pub after: Option<String>,
}

impl RollbackOptions {
    /// Selects the first page of a preview.
    pub const fn preview(target: RollbackTarget) -> Self {
        Self {
            target,
            by_timestamp: false,
            preview: true,
            metadata: false,
            allow_wider_access: false,
            until: None,
            after: None,
        }
    }
}

impl Client {
    /// The same client, which reads values, lists and trees as they were at a time in Unix milliseconds. Reads fail with
    /// status 409 if the node cannot know a key, and all other requests are refused.
    #[must_use]
    pub fn at(&self, millis: u64) -> Self {
        Self { at: Some(At { millis, skips_unknown: false }), ..self.clone() }
    }

    /// As [`Client::at`] for lists and trees, which leave out the keys that the node cannot know. The preview of a
    /// rollback to that time names them.
    #[must_use]
    pub fn known_at(&self, millis: u64) -> Self {
        Self { at: Some(At { millis, skips_unknown: true }), ..self.clone() }
    }

    pub(super) fn add_time(&self, url: &mut Url) {
        if let Some(At { millis, skips_unknown }) = self.at {
            add_parameter(url, "at", Some(millis));
            add_parameter(url, "skip_unknown", skips_unknown.then_some(true));
        }
    }

    /// Reads a page of the versions at and below a prefix, newest first.
    pub async fn recent(
        &self,
        prefix: &str,
        page: &PageOptions,
    ) -> Result<Page<RecentVersion>, ClientError> {
        self.get_json(self.page_url(prefix, "_recent", page)?).await
    }

    /// Does one page of a rollback of the keys at and below a prefix, or of its preview.
    pub async fn rollback(
        &self,
        prefix: &str,
        options: &RollbackOptions,
    ) -> Result<RollbackPage, ClientError> {
        let mut url = self.below_url(prefix, "_rollback")?;
        match &options.target {
            RollbackTarget::Time(millis) => add_parameter(&mut url, "to", Some(millis)),
            RollbackTarget::Backup(name) => add_parameter(&mut url, "backup", Some(name)),
        }
        add_parameter(&mut url, "by_timestamp", options.by_timestamp.then_some(true));
        add_parameter(&mut url, "metadata", options.metadata.then_some(true));
        add_parameter(&mut url, "allow_wider_access", options.allow_wider_access.then_some(true));
        add_parameter(&mut url, "until", options.until);
        add_parameter(&mut url, "after", options.after.as_ref());
        self.call(self.request(if options.preview { Method::GET } else { Method::POST }, url)).await
    }

    /// Erases the earlier values of a key from its history and its conflicts, on all nodes. This cannot be undone.
    ///
    /// # Errors
    /// [`ClientError::Problem`] unless `keep` is the version of the key's current value, or `None` for a key without one.
    /// Nothing is erased then.
    pub async fn erase_history(
        &self,
        key: &str,
        keep: Option<Uuid>,
    ) -> Result<Erased, ClientError> {
        let mut url = self.sub_url(key, "_history")?;
        add_parameter(&mut url, "keep", keep);
        self.call(self.request(Method::DELETE, url)).await
    }

    /// Returns what [`Client::erase_history`] would do.
    pub async fn preview_erasure(&self, key: &str) -> Result<Erased, ClientError> {
        let mut url = self.sub_url(key, "_history")?;
        add_parameter(&mut url, "dry_run", Some(true));
        self.call(self.request(Method::DELETE, url)).await
    }

    /// Lists the retention periods above, at and below a prefix.
    pub async fn retentions(&self, prefix: &str) -> Result<Vec<Retention>, ClientError> {
        Ok(self.get_json::<Page<_>>(self.below_url(prefix, "_retention")?).await?.items)
    }

    /// Makes a prefix keep every version for a period, such as `7d`.
    pub async fn set_retention(&self, prefix: &str, period: &str) -> Result<(), ClientError> {
        let request = self.request(Method::PUT, self.below_url(prefix, "_retention")?);
        self.send(with_json(request, &RetentionRequest { period: period.to_owned() })?)
            .await
            .map(drop)
    }

    /// Ends the retention period of a prefix, which deletes the versions that only it has kept.
    pub async fn delete_retention(&self, prefix: &str) -> Result<(), ClientError> {
        self.send(self.request(Method::DELETE, self.below_url(prefix, "_retention")?))
            .await
            .map(drop)
    }
}
