//! Finds deployments by their prefix, and by the beginning of their id or commit.

use kvs_client::{
    CheckResult, Client, ClientError, Deployment, DeploymentKind, ErrorClass, ErrorCode,
    PageOptions,
};

use super::git;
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
        let page = client.deployments(prefix, &options).await?;
        found.extend(page.items.into_iter().filter(&is_wanted));
        options.after = page.next;
        if options.after.is_none() || found.len() >= limit {
            found.truncate(limit);
            return Ok(found);
        }
    }
}

/// The newest deployment that has written files to the prefix, even if it was undone.
pub(super) async fn last_apply(
    client: &Client,
    prefix: &str,
) -> Result<Option<Deployment>, ClientError> {
    let is_apply = |it: &Deployment| it.prefix == prefix && it.kind() == DeploymentKind::Apply;
    Ok(list(client, prefix, 1, is_apply).await?.pop())
}

impl Writer<'_> {
    /// The deployment that has applied the commit which begins with `text`.
    pub(crate) async fn search_commit(
        &self,
        prefix: &str,
        text: &str,
    ) -> Result<Option<Deployment>, Fault> {
        if !git::is_hash(git::without_mark(text)) {
            return Ok(None);
        }
        let found = match list(self.client, prefix, usize::MAX, |it| it.prefix == prefix).await {
            // Digits are also a time, to which a node without deployments can return.
            Err(error) if error.class() == ErrorClass::Refused => return Ok(None),
            found => found?,
        };
        of_commit(found, &text.to_lowercase()).map_err(|reason| {
            Fault::new(format!(
                "{reason}; give the id of a deployment from: {}",
                self.command("list", prefix)
            ))
        })
    }

    /// The current deployment, or else the last one before it that an undo has something to do for.
    pub(super) async fn last_change(&self, current: &Deployment) -> Result<Deployment, Fault> {
        // An undo also ends a check, and the rollout that has left it open advises one.
        let matters = |it: &&Deployment| {
            it.created + it.changed + it.deleted > 0
                || !it.schemas().is_empty()
                || CheckResult::of_state(it.state).is_open()
        };
        if matters(&current) {
            return Ok(current.clone());
        }
        let prefix = &current.prefix;
        let all = list(self.client, prefix, usize::MAX, |it| it.prefix == *prefix).await?;
        // The list also has deployments that have lost against concurrent ones.
        let chain = std::iter::successors(Some(current), |later| {
            all.iter().find(|it| Some(&it.id) == later.previous.as_ref())
        });
        chain.take(all.len()).find(matters).cloned().ok_or_else(|| {
            let list = self.command("list", prefix);
            Fault::new(format!(
                "no recent deployment of {prefix} has changed anything; see: {list}"
            ))
        })
    }

    /// The only deployment of the prefix whose id is `id`, or begins with it.
    pub(crate) async fn search(&self, prefix: &str, id: &str) -> Result<Option<Deployment>, Fault> {
        match self.client.delivery(prefix, Some(id), false).await {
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
            None => self.client.delivery(prefix, None, false).await?.deployment,
        };
        if let Some(deployment) = found {
            return Ok(deployment);
        }
        let mut others = managed_prefixes(self.client, prefix).await?;
        others.retain(|other| other != prefix);
        if id.is_none() && others.is_empty() && prefix.starts_with("d-") && is_id(prefix) {
            return Err(Fault::new(format!(
                "the prefix {prefix} has no current deployment; if that is an id, put its prefix before it; see: kvs \
                 deployment list{}",
                self.reporter.options
            )));
        }
        let missing =
            id.map_or_else(|| "current deployment".to_owned(), |id| format!("deployment {id}"));
        let hint = others
            .first()
            .map(|other| format!("; give the whole prefix of a deployment, such as {other}"));
        let hint = hint.unwrap_or_else(|| format!("; see: {}", self.command("list", prefix)));
        Err(Fault::new(format!("{prefix} has no {missing}{hint}")))
    }
}

/// `deployments` are sorted newest first. Only an apply counts, since other kinds inherit their commit.
fn of_commit(mut deployments: Vec<Deployment>, text: &str) -> Result<Option<Deployment>, String> {
    let start = git::without_mark(text);
    deployments.retain(|it| {
        matches!(it.kind(), DeploymentKind::Apply | DeploymentKind::Commit)
            && it.commit.as_deref().map(git::without_mark).is_some_and(|hash| {
                // `--commit` may have recorded a shorter form than the one that is asked for.
                hash.starts_with(start) || git::is_hash(hash) && start.starts_with(hash)
            })
    });
    let commit = |it: &Deployment| it.commit.clone().unwrap_or_default();
    let Some(newest) = deployments.first().map(commit) else { return Ok(None) };
    if deployments.iter().any(|it| !git::is_same(&commit(it), &newest)) {
        return Err(format!("several commits begin with {start}"));
    }
    deployments.retain(|it| commit(it).ends_with(git::DIRTY) == text.ends_with(git::DIRTY));
    match deployments.as_slice() {
        [] => Err(format!("the commit {start} was applied only as {}", git::short(&newest))),
        [first, others @ ..] if others.iter().all(|it| it.hash == first.hash) => {
            Ok(Some(first.clone()))
        }
        _ => Err(format!("the commit {start} was applied several times, with different values")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_commit_names_a_deployment_only_if_its_values_are_certain() {
        let deployments = [
            ("inherits", "aaaaaaa1", "other", Some("x")),
            ("again", "aaaaaaa1", "a", None),
            ("edited", "aaaaaaa1-dirty", "other", None),
            ("first", "aaaaaaa1", "a", None),
            ("similar", "aaaaaaa2", "b", None),
            ("dirty", "bbbbbbb1-dirty", "c", None),
            ("one", "ccccccc1", "d", None),
            ("two", "ccccccc1", "e", None),
        ]
        .map(|(id, commit, hash, restores)| {
            json!({
                "id": id, "commit": commit, "hash": hash, "restores": restores, "prefix": "a", "timestamp": 1,
                "node": Uuid::nil(), "message": "", "state": "applied", "current": false, "created": 1, "changed": 0,
                "deleted": 0,
            })
        });
        for (text, expected) in [
            ("aaaaaaa1", "again"),
            ("aaaaaaa1fff", "again"),
            ("aaaaaaa1-dirty", "edited"),
            ("ddddddd", ""),
            ("aaaaaaa", "several commits begin with aaaaaaa"),
            ("bbbbbbb", "the commit bbbbbbb was applied only as bbbbbbb-dirty"),
            ("ccccccc", "the commit ccccccc was applied several times, with different values"),
        ] {
            let found = of_commit(serde_json::from_value(json!(deployments)).unwrap(), text);
            let found = found.map(|found| found.map_or_default(|it| it.id));
            assert_eq!(found.unwrap_or_else(|reason| reason), expected);
        }
    }
}
