//! Lets a Kubernetes API server check tokens, with its TokenReview API.

use kvs_core::account::Name;
use kvs_core::token::TokenError;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::Semaphore;

use super::claims::IgnoredGroups;
use super::fetch::{FetchError, Fetcher, TIMEOUT, address};
use super::issuer::ACCOUNT;

/// Limit for simultaneous requests. Further ones wait.
const MAX_REQUESTS: usize = 8;

pub(super) struct TokenReview {
    url: String,
    fetcher: Fetcher,
    requests: Semaphore,
    ignored: IgnoredGroups,
}

#[derive(Debug, Deserialize)]
struct Response {
    #[serde(default)]
    status: Status,
}

#[derive(Debug, Default, Deserialize)]
struct Status {
    #[serde(default)]
    authenticated: bool,
    #[serde(default)]
    user: User,
    #[serde(default)]
    audiences: Vec<String>,
}

#[derive(Debug, Default, Deserialize)]
struct User {
    #[serde(default)]
    username: String,
    #[serde(default)]
    groups: Vec<String>,
}

impl TokenReview {
    pub(super) fn new(server: &str, fetcher: Fetcher, ignored: IgnoredGroups) -> Self {
        let url = format!("{server}/apis/authentication.k8s.io/v1/tokenreviews");
        Self { url, fetcher, requests: Semaphore::new(MAX_REQUESTS), ignored }
    }

    /// Returns the ServiceAccount of a token, and its groups.
    pub(super) async fn request(
        &self,
        token: &str,
        audience: &str,
    ) -> Result<Result<(Name, Vec<Name>), TokenError>, FetchError> {
        let body = json!({
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenReview",
            "spec": { "token": token, "audiences": [audience] },
        });
        let permit = tokio::time::timeout(TIMEOUT, self.requests.acquire()).await;
        let Ok(_permit) = permit else {
            let reason = format!("{MAX_REQUESTS} requests are open, and none was answered in time");
            return Err(FetchError::Failed { url: self.url.clone(), reason });
        };
        let url = address(&self.url)?;
        let Response { status } = self.fetcher.post(&url, &body, "a TokenReview").await?;
        Ok(user_of(status, audience, &self.ignored))
    }
}

fn user_of(
    status: Status,
    audience: &str,
    ignored: &IgnoredGroups,
) -> Result<(Name, Vec<Name>), TokenError> {
    if !status.authenticated {
        return Err(TokenError::Disowned);
    }
    // A server that does not support audiences returns none. Then the token may be for another service.
    if !status.audiences.iter().any(|found| found == audience) {
        let (found, expected) = (status.audiences.join(", "), audience.to_owned());
        return Err(TokenError::Audience { found, expected });
    }
    let User { username, groups } = status.user;
    // The server also authenticates people, whose names may belong to others here.
    if !username.starts_with(ACCOUNT) {
        return Err(TokenError::Unmapped(username));
    }
    let user = username.parse().map_err(|_no_name| TokenError::Unmapped(username))?;
    let group = |text: &String| {
        let group = text.parse::<Name>();
        group.inspect_err(|error| ignored.log(text, &error.to_string())).ok()
    };
    Ok((user, groups.iter().filter_map(group).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_authenticated_service_accounts_with_the_right_audience_are_accepted() {
        let ignored = IgnoredGroups::new("https://kubernetes.example");
        let of = |json: serde_json::Value| {
            let Response { status } = serde_json::from_value(json).unwrap();
            user_of(status, "kvs", &ignored)
        };
        let user = json!({ "username": "system:serviceaccount:a:b", "groups": ["x", "a\tb"] });
        let yes =
            json!({ "status": { "authenticated": true, "user": user, "audiences": ["kvs"] } });
        let (name, groups) = of(yes).unwrap();
        assert_eq!((name.as_str(), groups.len()), ("system:serviceaccount:a:b", 1));
        assert_eq!(ignored.logged(), ["a\tb"]);
        for no in [
            json!({}),
            json!({ "status": {} }),
            json!({ "status": { "authenticated": false, "user": user, "audiences": ["kvs"] } }),
        ] {
            assert_eq!(of(no), Err(TokenError::Disowned));
        }
        for audiences in [json!([]), json!(["other"])] {
            let status = json!({ "authenticated": true, "user": user, "audiences": audiences });
            assert!(matches!(of(json!({ "status": status })), Err(TokenError::Audience { .. })));
        }
        for name in ["", "root", "system:node:a"] {
            let user = json!({ "username": name });
            let status = json!({ "authenticated": true, "user": user, "audiences": ["kvs"] });
            let unmapped = TokenError::Unmapped(name.to_owned());
            assert_eq!(of(json!({ "status": status })), Err(unmapped));
        }
    }
}
