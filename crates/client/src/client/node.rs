//! Health, cluster, backups and audit log of a node.
//!
//! With authentication, changes require an administrative scope. Without, nodes accept changes of the cluster only from their
//! own machine.

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, Response, StatusCode, Url};

use super::{Client, add_parameter, failure, with_json};
use crate::{
    AcknowledgeRequest, AcknowledgedRewrite, AuditHead, AuditPage, BUILD_PROFILE_HEADER,
    BackupStarted, BackupStatus, Backups, ClientError, ClusterStatus, Drained, ForgetRequest,
    ForgetSiteRequest, Health, Members, Merged, ModeRequest, NodeMode, SiteDeparture,
};

/// The entries of the audit log to read.
#[derive(Clone, Debug, Default)]
pub struct AuditOptions {
    /// The id or name of the member whose log is read. Default: the node that answers.
    pub node: Option<String>,
    /// The first entry. Default: the oldest.
    pub from: Option<u64>,
    /// The maximum number of entries.
    pub limit: Option<usize>,
    /// Reads only entries about this key.
    pub key: Option<String>,
    /// Includes a proof for each entry that it is in the log.
    pub proofs: bool,
}

impl Client {
    /// Reads the health of the node. It has more fields for callers that can read the cluster.
    pub async fn health(&self) -> Result<Health, ClientError> {
        self.get_json(self.route("health")).await
    }

    /// Checks that the process runs, whatever its state.
    pub async fn livez(&self) -> Result<(), ClientError> {
        self.send(self.request(Method::GET, self.route("livez"))).await.map(drop)
    }

    /// Returns the name of the node's build, such as `debug`. `None` for a release build.
    pub async fn build_profile(&self) -> Result<Option<String>, ClientError> {
        let response = self.send(self.request(Method::GET, self.route("livez"))).await?;
        let profile = response.headers().get(BUILD_PROFILE_HEADER);
        Ok(profile.and_then(|name| name.to_str().ok()).map(str::to_owned))
    }

    /// Returns the node's setting `store_name`.
    #[doc(hidden)]
    pub async fn store_name(&self) -> Result<Option<String>, ClientError> {
        let store: serde_json::Value = self.get_json(self.route("console/store.json")).await?;
        Ok(store["store_name"].as_str().map(str::to_owned))
    }

    /// Returns the store's own CA in PEM. `None` if the node presents another certificate, or is older than 0.6.
    pub async fn ca(&self) -> Result<Option<String>, ClientError> {
        let response = match self.send(self.request(Method::GET, self.route("ca.crt"))).await {
            Err(error) if error.status() == Some(404) => return Ok(None),
            response => response?,
        };
        let url = response.url().clone();
        response.text().await.map(Some).map_err(|error| ClientError::transport(url, error))
    }

    /// Returns whether the node is ready for requests.
    pub async fn readyz(&self) -> Result<bool, ClientError> {
        let response = self.send_any(self.request(Method::GET, self.route("readyz"))).await?;
        match response.status() {
            StatusCode::SERVICE_UNAVAILABLE => Ok(false),
            status if status.is_success() => Ok(true),
            _ => Err(failure(response).await),
        }
    }

    /// Lists the members of the cluster, as this node knows them.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if the members are not public.
    pub async fn members(&self) -> Result<Members, ClientError> {
        self.get_json(self.route("members/")).await
    }

    /// Reads the status of the cluster, as seen by the node.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if the node has no cluster, or waits for its cluster file.
    pub async fn cluster(&self) -> Result<ClusterStatus, ClientError> {
        self.get_json(self.route("cluster")).await
    }

    /// Starts a comparison with all peers. Returns the status at its start.
    ///
    /// # Errors
    /// As [`Client::cluster`].
    pub async fn sync(&self) -> Result<ClusterStatus, ClientError> {
        self.call(self.request(Method::POST, self.route("cluster/sync"))).await
    }

    /// Makes the node read-only or writable, also after a restart.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if its configuration has `read_only`, which takes precedence.
    pub async fn set_mode(&self, mode: NodeMode) -> Result<Health, ClientError> {
        let request = self.request(Method::POST, self.route("cluster/mode"));
        self.call(with_json(request, &ModeRequest { mode })?).await
    }

    /// Starts to remove the node from its cluster permanently. [`Client::cluster`] returns the progress.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if it is the only member.
    pub async fn leave(&self) -> Result<ClusterStatus, ClientError> {
        self.call(self.request(Method::POST, self.route("cluster/leave"))).await
    }

    /// Makes the node give up its store and join as a new one. Returns its status before.
    ///
    /// # Errors
    /// [`ClientError::Problem`] unless it has left its cluster, or reaches a store that was founded apart.
    pub async fn rejoin(&self) -> Result<ClusterStatus, ClientError> {
        self.call(self.request(Method::POST, self.route("cluster/rejoin"))).await
    }

    /// Merges versions of another store, which are encoded as `kvs cluster merge` does it.
    ///
    /// # Errors
    /// [`ClientError::Problem`] unless the caller has all scopes, and the node is in sync with all members.
    pub async fn merge(&self, versions: Vec<u8>, dry_run: bool) -> Result<Merged, ClientError> {
        let mut url = self.route("cluster/merge");
        add_parameter(&mut url, "dry_run", dry_run.then_some(true));
        let request = self.request(Method::POST, url);
        self.call(request.header(CONTENT_TYPE, "application/octet-stream").body(versions)).await
    }

    /// Restarts the node with its present configuration. Returns before the node has stopped.
    pub async fn restart(&self) -> Result<Health, ClientError> {
        self.call(self.request(Method::POST, self.route("cluster/restart"))).await
    }

    /// Removes another member, given by id or name. Writes that only it has are lost to the cluster.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if there is no such member, or it is reachable.
    pub async fn forget(&self, node: &str) -> Result<ClusterStatus, ClientError> {
        let request = self.request(Method::POST, self.route("cluster/forget"));
        self.call(with_json(request, &ForgetRequest { node: node.to_owned() })?).await
    }

    /// Makes all members of the node's site leave the cluster permanently. Returns once they have left, or after some
    /// seconds. They go on leaving then, and another call returns the progress.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if the site cannot hand its data over, or other sites depend on it.
    pub async fn leave_site(&self) -> Result<SiteDeparture, ClientError> {
        self.call(self.request(Method::POST, self.route("cluster/site/leave"))).await
    }

    /// Makes all reachable members of the node's site keep their stores as backups, and copy the data of another site.
    /// Returns the status of the node before.
    ///
    /// # Errors
    /// [`ClientError::Problem`] unless another site refuses the store of this one, and no link works.
    pub async fn rejoin_site(&self) -> Result<ClusterStatus, ClientError> {
        self.call(self.request(Method::POST, self.route("cluster/site/rejoin"))).await
    }

    /// Removes all members of another site. Writes that only they have are lost to the cluster.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if there is no such site, or it is reachable.
    pub async fn forget_site(&self, site: &str) -> Result<ClusterStatus, ClientError> {
        let request = self.request(Method::POST, self.route("cluster/site/forget"));
        self.call(with_json(request, &ForgetSiteRequest { site: site.to_owned() })?).await
    }

    /// Upgrades the data format of the cluster, if there is a newer one.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if not all members are known to support it.
    pub async fn upgrade(&self) -> Result<ClusterStatus, ClientError> {
        self.call(self.request(Method::POST, self.route("cluster/upgrade"))).await
    }

    /// Drains the node: it asks clients to use other nodes, and replicates its last writes to another member.
    pub async fn drain(&self) -> Result<Drained, ClientError> {
        self.call(self.request(Method::POST, self.route("cluster/drain"))).await
    }

    /// Lists the backups in the target of the node.
    pub async fn backups(&self) -> Result<Backups, ClientError> {
        self.get_json(self.route("api/backups")).await
    }

    /// Starts a backup. [`Client::backup_status`] returns its progress.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if a backup is running, or the node is not ready.
    pub async fn create_backup(&self) -> Result<BackupStarted, ClientError> {
        self.call(self.request(Method::POST, self.route("api/backups"))).await
    }

    /// Reads the archive of a backup, part by part.
    pub async fn download_backup(
        &self,
        name: &str,
    ) -> Result<BoxStream<'static, Result<Bytes, ClientError>>, ClientError> {
        let response = self.send(self.request(Method::GET, self.backup_url(name))).await?;
        let next = |(mut response, base): (Response, Url)| async move {
            match response.chunk().await {
                Ok(chunk) => Ok(chunk.map(|chunk| (chunk, (response, base)))),
                Err(error) => Err(ClientError::transport(base, error)),
            }
        };
        Ok(Box::pin(stream::try_unfold((response, self.base.clone()), next)))
    }

    /// Deletes a backup.
    pub async fn delete_backup(&self, name: &str) -> Result<(), ClientError> {
        self.send(self.request(Method::DELETE, self.backup_url(name))).await.map(drop)
    }

    fn backup_url(&self, name: &str) -> Url {
        let mut url = self.route("api/backups");
        if let Ok(mut path) = url.path_segments_mut() {
            path.push(name);
        }
        url
    }

    /// Returns the progress of the current backup and the results of the last ones.
    pub async fn backup_status(&self) -> Result<BackupStatus, ClientError> {
        self.get_json(self.route("api/backup/status")).await
    }

    /// Reads entries of one member's tamper-evident audit log. The page lists the other members.
    pub async fn audit(&self, options: &AuditOptions) -> Result<AuditPage, ClientError> {
        let AuditOptions { node, from, limit, key, proofs } = options;
        let mut url = self.route("api/audit");
        add_parameter(&mut url, "node", node.as_ref());
        add_parameter(&mut url, "from", *from);
        add_parameter(&mut url, "limit", *limit);
        add_parameter(&mut url, "key", key.as_ref());
        add_parameter(&mut url, "proofs", proofs.then_some(true));
        self.get_json(url).await
    }

    /// Reads the signed head of the audit log, with a proof that it extends the log of size `since`.
    pub async fn audit_head(&self, since: Option<u64>) -> Result<AuditHead, ClientError> {
        let mut url = self.route("api/audit/head");
        add_parameter(&mut url, "since", since);
        self.get_json(url).await
    }

    /// Accepts the rewritten audit log of the member with this id or name as it is now, on behalf of all nodes.
    ///
    /// # Errors
    /// [`ClientError::Problem`] unless this node reports that log as rewritten, and reaches the member.
    pub async fn acknowledge_rewrite(&self, node: &str) -> Result<(), ClientError> {
        let request = self.request(Method::POST, self.route("api/audit/acknowledgements"));
        let body = AcknowledgeRequest { node: node.to_owned() };
        self.send(with_json(request, &body)?).await.map(drop)
    }

    /// Lists the node's evidence of the rewrites that were acknowledged.
    pub async fn acknowledged_rewrites(&self) -> Result<Vec<AcknowledgedRewrite>, ClientError> {
        Ok(self.get_json::<crate::Page<_>>(self.route("api/audit/acknowledgements")).await?.items)
    }
}
