//! Deployments and their delivery.

use reqwest::{Method, Url};
use serde::de::DeserializeOwned;

use super::{Client, add_parameter, with_json};
use crate::{
    ClientError, Delivery, Deployment, DeploymentDetails, DeploymentPatch, DeploymentPreview,
    DeploymentRequest, DeploymentState, Page, PageOptions, Reversal, ReversalReport,
    ReversalRequest,
};

impl Client {
    /// Writes all changes of a deployment and its record, or nothing.
    ///
    /// # Errors
    /// If the response is lost, the client does not repeat the request. You can repeat it on the same node, with a client
    /// for only that address. Its id then ensures that it is written once.
    pub async fn deploy(
        &self,
        prefix: &str,
        request: &DeploymentRequest,
    ) -> Result<Deployment, ClientError> {
        self.post_deployment(prefix, request, false).await
    }

    /// Like [`Self::deploy`], but writes nothing.
    pub async fn preview_deployment(
        &self,
        prefix: &str,
        request: &DeploymentRequest,
    ) -> Result<DeploymentPreview, ClientError> {
        self.post_deployment(prefix, request, true).await
    }

    /// Reads a page of the deployments to prefixes at, below and above this one, newest first.
    pub async fn deployments(
        &self,
        prefix: &str,
        page: &PageOptions,
    ) -> Result<Page<Deployment>, ClientError> {
        self.get_json(self.page_url(prefix, "_deployments", page)?).await
    }

    /// Like [`Self::deployments`], with only the current deployment of each prefix.
    pub async fn current_deployments(
        &self,
        prefix: &str,
        page: &PageOptions,
    ) -> Result<Page<Deployment>, ClientError> {
        let mut url = self.page_url(prefix, "_deployments", page)?;
        add_parameter(&mut url, "current", Some(true));
        self.get_json(url).await
    }

    /// Reads a deployment of exactly this prefix with its changes. The default is the current one.
    pub async fn deployment(
        &self,
        prefix: &str,
        id: Option<&str>,
    ) -> Result<DeploymentDetails, ClientError> {
        self.get_json(self.deployment_url(prefix, "_deployment", id)?).await
    }

    /// Records the result of the check of a deployment.
    pub async fn set_deployment_state(
        &self,
        prefix: &str,
        id: &str,
        state: DeploymentState,
    ) -> Result<Deployment, ClientError> {
        let url = self.deployment_url(prefix, "_deployment", Some(id))?;
        self.call(with_json(self.request(Method::PATCH, url), &DeploymentPatch { state })?).await
    }

    /// Ends the management of a prefix by deployments, and returns the one that was current. Its keys and its list of
    /// deployments stay.
    pub async fn release_prefix(&self, prefix: &str) -> Result<Deployment, ClientError> {
        let url = self.deployment_url(prefix, "_deployment", None)?;
        self.call(self.request(Method::DELETE, url)).await
    }

    /// Finds out which nodes and edges have a deployment, by default the current one. With `verify`, the node also reads
    /// all keys of the prefix, and compares them with the current deployment.
    pub async fn delivery(
        &self,
        prefix: &str,
        id: Option<&str>,
        verify: bool,
    ) -> Result<Delivery, ClientError> {
        let mut url = self.deployment_url(prefix, "_delivery", id)?;
        add_parameter(&mut url, "verify", verify.then_some(true));
        self.get_json(url).await
    }

    /// Finds out which rollbacks and undos a planned deployment would reverse. This writes nothing, and needs only the
    /// permission to read.
    pub async fn check_reversals(
        &self,
        prefix: &str,
        request: &ReversalRequest,
    ) -> Result<ReversalReport, ClientError> {
        let url = self.below_url(prefix, "_reversals")?;
        self.call(with_json(self.request(Method::POST, url), request)?).await
    }

    /// Ends the hold of the rollback or undo with this id, or else all holds of the prefix. Returns those that it has ended.
    pub async fn lift_holds(
        &self,
        prefix: &str,
        id: Option<&str>,
    ) -> Result<Vec<Reversal>, ClientError> {
        let url = self.deployment_url(prefix, "_holds", id)?;
        let lifted: Page<_> = self.call(self.request(Method::DELETE, url)).await?;
        Ok(lifted.items)
    }

    async fn post_deployment<T: DeserializeOwned>(
        &self,
        prefix: &str,
        request: &DeploymentRequest,
        is_dry_run: bool,
    ) -> Result<T, ClientError> {
        let mut url = self.deployment_url(prefix, "_deployments", None)?;
        add_parameter(&mut url, "dry_run", is_dry_run.then_some(true));
        self.call(with_json(self.request(Method::POST, url), request)?).await
    }

    fn deployment_url(
        &self,
        prefix: &str,
        action: &str,
        id: Option<&str>,
    ) -> Result<Url, ClientError> {
        let mut url = self.below_url(prefix, action)?;
        add_parameter(&mut url, "id", id);
        Ok(url)
    }
}
