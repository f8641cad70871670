//! The HTTP API of a node, with the rights of the cluster's owner.

use std::net::IpAddr;
use std::time::Duration;

use http::Method;
use kvs_client::{DutyOrder, DutyRequest, ErrorCode, Page, Problem, RelayAnswer, RelayRequest};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use thiserror::Error;
use uuid::Uuid;

use super::{NodeClient, NodeError, address, transport};

/// How long a response may take. Listing backups includes requests to S3.
const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Error)]
pub enum ApiError {
    /// The request or its response was lost. The node may have carried it out.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The node refused; nothing was done.
    #[error("{}", detail(.0))]
    Problem(Problem),
    #[error("invalid response of the node: {0}")]
    Malformed(#[from] serde_json::Error),
}

/// The specific message, without the general title.
fn detail(problem: &Problem) -> &str {
    if problem.detail.is_empty() { &problem.title } else { &problem.detail }
}

impl ApiError {
    pub fn is_auth_disabled(&self) -> bool {
        self.problem().is_some_and(|problem| problem.kind == AUTH_DISABLED)
    }

    /// `None` if the node did not respond.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Problem(problem) => Some(problem),
            Self::Node(_) | Self::Malformed(_) => None,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct NodeApi<'a> {
    nodes: &'a NodeClient,
    ip: IpAddr,
    node: Uuid,
}

impl NodeClient {
    /// The API of the node with this id.
    pub const fn api(&self, ip: IpAddr, node: Uuid) -> NodeApi<'_> {
        NodeApi { nodes: self, ip, node }
    }
}

impl NodeApi<'_> {
    pub const fn ip(&self) -> IpAddr {
        self.ip
    }

    pub const fn id(&self) -> Uuid {
        self.node
    }

    /// `None` if the resource does not exist.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, ApiError> {
        match self.call(Method::GET, path, None).await {
            Ok(body) => Ok(Some(serde_json::from_value(body)?)),
            Err(ApiError::Problem(problem)) if is_not_found(&problem) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The items of all pages.
    pub async fn list<T: DeserializeOwned>(&self, first: &str) -> Result<Vec<T>, ApiError> {
        let separator = if first.contains('?') { '&' } else { '?' };
        let (mut items, mut next) = (Vec::new(), Some(first.to_owned()));
        while let Some(path) = next.take() {
            let Some(page) = self.get::<Page<T>>(&path).await? else { break };
            items.extend(page.items);
            next = page.next.map(|cursor| format!("{first}{separator}after={}", encoded(&cursor)));
        }
        Ok(items)
    }

    /// Returns the created resource.
    pub async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: Option<&(impl Serialize + Sync)>,
    ) -> Result<T, ApiError> {
        let body = body.map(serde_json::to_value).transpose()?;
        Ok(serde_json::from_value(self.call(Method::POST, path, body).await?)?)
    }

    pub async fn patch(&self, path: &str, body: &(impl Serialize + Sync)) -> Result<(), ApiError> {
        let body = serde_json::to_value(body)?;
        self.call(Method::PATCH, path, Some(body)).await.map(drop)
    }

    pub async fn put(&self, path: &str) -> Result<(), ApiError> {
        self.call(Method::PUT, path, None).await.map(drop)
    }

    /// Succeeds if the resource does not exist.
    pub async fn delete(&self, path: &str) -> Result<(), ApiError> {
        match self.call(Method::DELETE, path, None).await {
            Err(ApiError::Problem(problem)) if is_not_found(&problem) => Ok(()),
            other => other.map(drop),
        }
    }

    /// Why the node cannot verify the tokens of ServiceAccounts, if it cannot.
    pub async fn service_account_problem(&self) -> Result<Option<String>, ApiError> {
        let order = Some(DutyOrder::CheckServiceAccounts);
        let request = DutyRequest { node: Some(self.node), order, seeds: Vec::new() };
        let (request, at) = (serde_json::to_vec(&request)?, address(self.ip));
        match transport::post_within(TIMEOUT, &self.nodes.tls, at, "duty", request, None).await {
            Ok(_duties) => Ok(None),
            Err(NodeError::Rejected(reply)) => match serde_json::from_str::<Value>(&reply) {
                Ok(error) if error["code"] == "tokens-uncheckable" => {
                    Ok(error["text"].as_str().map(str::to_owned))
                }
                _ => Err(NodeError::Rejected(reply).into()),
            },
            Err(error) => Err(error.into()),
        }
    }

    pub(super) async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<Value, ApiError> {
        let guard = (method != Method::GET).then_some(&self.nodes.guard);
        let (method, path) = (method.to_string(), path.to_owned());
        let request = RelayRequest { node: self.node, method, path, body };
        let request = serde_json::to_vec(&request)?;
        let (tls, at) = (&self.nodes.tls, address(self.ip));
        let answer = transport::post_within(TIMEOUT, tls, at, "relay", request, guard).await?;
        let RelayAnswer { status, body } = serde_json::from_slice(&answer)?;
        if (200..300).contains(&status) {
            return Ok(body);
        }
        Err(ApiError::Problem(serde_json::from_value(body)?))
    }
}

/// Names can have spaces, slashes and question marks.
pub(crate) fn encoded(text: &str) -> PercentEncode<'_> {
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b':');
    utf8_percent_encode(text, RESERVED)
}

/// Whether the resource does not exist, as opposed to authentication being disabled.
fn is_not_found(problem: &Problem) -> bool {
    problem.status == 404 && problem.kind != AUTH_DISABLED
}

/// Problem type of requests about accounts where authentication is disabled.
pub const AUTH_DISABLED: &str = ErrorCode::SwitchedOff.kind();
