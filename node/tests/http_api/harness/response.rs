//! A response, and assertions about it.

use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use serde_json::Value;

/// A response with its body.
#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Response {
    /// Asserts the status.
    #[track_caller]
    pub(crate) fn expect(self, status: u16) -> Self {
        assert_eq!(self.status.as_u16(), status, "{}", self.text());
        self
    }

    /// Asserts that it is a problem with this status, type and detail.
    #[track_caller]
    pub(crate) fn assert_problem(&self, status: u16, kind: &str, detail: &str) {
        assert_eq!(self.status.as_u16(), status, "{}", self.text());
        assert_eq!(self.header("content-type"), "application/problem+json");
        let problem = self.json();
        assert_eq!(problem["type"], format!("urn:kvs:problem:{kind}"), "{problem}");
        assert_eq!(problem["status"], status);
        let found = problem["detail"].as_str().unwrap();
        assert!(found.contains(detail), "{found:?} lacks {detail:?}");
    }

    /// Asserts that it is a problem with this status and type.
    #[track_caller]
    pub(crate) fn assert_kind(&self, status: u16, kind: &str) {
        assert_eq!((self.status.as_u16(), self.kind().as_str()), (status, kind), "{}", self.text());
    }

    /// Returns the last part of the problem type; empty if it is not a problem.
    pub(crate) fn kind(&self) -> String {
        let json: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let kind = json["type"].as_str().unwrap_or_default();
        kind.trim_start_matches("urn:kvs:problem:").to_owned()
    }

    /// Asserts that it is a problem, and returns the last part of its type.
    #[track_caller]
    pub(crate) fn problem(&self) -> String {
        assert_eq!(self.header("content-type"), "application/problem+json", "{self:?}");
        self.kind()
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }

    /// Returns a header; empty if it is absent.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    /// Returns the version in the body.
    #[track_caller]
    pub(crate) fn uuid(&self) -> String {
        self.json()["uuid"].as_str().unwrap().to_owned()
    }
}
