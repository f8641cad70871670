//! Finds deployments by their prefix and the beginning of their id.

use kvs_client::full::Deployment;
use kvs_client::{Client, ClientError, ErrorCode, PageOptions};

use super::state::managed_prefixes;
use super::writer::Writer;
use crate::fault::Fault;

/// As for other ids, these are at least four characters after `d-`.
const MIN_LENGTH: usize = 6;
const MAX_LENGTH: usize = 64;

/// Whether a deployment can have this id.
pub(crate) fn is_id(text: &str) -> bool {
    (1..=MAX_LENGTH).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// Up to `limit` deployments at, below and above the prefix that are wanted, newest first.
pub(super) async fn list(
    client: &Client,
    prefix: &str,
    limit: usize,
    is_wanted: impl Fn(&Deployment) -> bool,
) -> Result<Vec<Deployment>, ClientError> {
    let (mut found, mut options) = (Vec::new(), PageOptions::default());
    loop {
        let page = client.full().deployments(prefix, &options).await?;
        found.extend(page.items.into_iter().filter(&is_wanted));
        options.after = page.next;
        if options.after.is_none() || found.len() >= limit {
            found.truncate(limit);
            return Ok(found);
        }
    }
}

impl Writer<'_> {
    /// The only deployment of the prefix whose id is `id`, or begins with it.
    pub(crate) async fn search(&self, prefix: &str, id: &str) -> Result<Option<Deployment>, Fault> {
        match self.client.full().delivery(prefix, Some(id), false).await {
            Err(error) if error.code() == Some(ErrorCode::DeploymentAbsent) => {}
            exact => return Ok(exact?.deployment),
        }
        let begins = |found: &Deployment| {
            found.prefix == prefix && id.len() >= MIN_LENGTH && found.id.starts_with(id)
        };
        let mut found = list(self.client, prefix, 2, begins).await?;
        if found.len() > 1 {
            return Err(Fault::new(format!(
                "several deployments begin with {id}; give more characters"
            )));
        }
        Ok(found.pop())
    }

    /// The deployment with this id, or else the current one.
    pub(crate) async fn find(&self, prefix: &str, id: Option<&str>) -> Result<Deployment, Fault> {
        let found = match id {
            Some(id) => self.search(prefix, id).await?,
            None => self.client.full().delivery(prefix, None, false).await?.deployment,
        };
        if let Some(deployment) = found {
            return Ok(deployment);
        }
        let mut others = managed_prefixes(self.client, prefix).await?;
        others.retain(|other| other != prefix);
        let missing =
            id.map_or_else(|| "current deployment".to_owned(), |id| format!("deployment {id}"));
        let hint = others
            .first()
            .map(|other| format!("; give the whole prefix of a deployment, such as {other}"));
        let hint = hint.unwrap_or_else(|| format!("; see: {}", self.command("list", prefix)));
        Err(Fault::new(format!("{prefix} has no {missing}{hint}")))
    }
}
