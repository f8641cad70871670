//! What a hub grants to an edge, and the file with which the edge joins.

use std::fmt;
use std::path::PathBuf;

use kvs_types::{Key, KeyError};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use utoipa::ToSchema;

use crate::overlap;

/// Each needs up to three of the 64 scopes of a user.
pub const MAX_PREFIXES: usize = 20;
/// The size of an invitation, which may have a bundle of certificates.
pub const MAX_BYTES: usize = 1 << 20;

/// The prefixes that an edge mirrors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = EdgeGrant)]
pub struct Grant {
    /// Prefixes that the hub owns.
    pub pull: Vec<String>,
    /// Prefixes that the edge owns.
    pub push: Vec<String>,
    /// Whether any number of machines use the invitation. They cannot push.
    pub shared: bool,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// The edge's user at the hub.
    pub name: String,
    /// Addresses of the hub's nodes, or of their load balancer.
    pub hub: Vec<String>,
    /// The authorities to trust instead of those of the system, in PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// A file at the edge that something else renews. While it has content, that replaces `ca`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// The same for `hub`, with addresses that are separated by commas or white space.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url_file: Option<PathBuf>,
    #[serde(flatten)]
    pub grant: Grant,
    /// The pushed prefixes in which the hub has keys. Until those are copied, the edge cannot tell that a key is absent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub filled: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// Instead of `token`: a file with one that something else renews, such as Kubernetes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
}

#[derive(Debug, PartialEq, Eq, Error)]
pub enum InvitationError {
    #[error("it is not the output of `kvs edge invite`, or is incomplete (line {0})")]
    Malformed(usize),
    #[error("it has more than {MAX_BYTES} bytes")]
    TooLarge,
    #[error("it has no address of a hub")]
    NoHub,
    #[error("it needs either `token` or `token_file`")]
    Token,
    #[error("an edge needs 1 to {MAX_PREFIXES} prefixes to pull or push")]
    Count,
    #[error("{0:?} cannot be mirrored: {1}")]
    Prefix(String, KeyError),
    #[error("{0:?} cannot be mirrored: a prefix is not a pattern with *")]
    Pattern(String),
    #[error("the prefixes {0} and {1} overlap; each key has one owner")]
    Overlap(String, String),
    #[error("machines that share an invitation cannot push, since each key has one owner")]
    SharedPush,
}

impl Grant {
    pub fn prefixes(&self) -> impl Iterator<Item = &String> {
        self.pull.iter().chain(&self.push)
    }

    pub fn check(&self) -> Result<(), InvitationError> {
        if !(1..=MAX_PREFIXES).contains(&self.prefixes().count()) {
            return Err(InvitationError::Count);
        }
        for (at, prefix) in self.prefixes().enumerate() {
            Key::client(prefix).map_err(|error| InvitationError::Prefix(prefix.clone(), error))?;
            if prefix.contains('*') {
                return Err(InvitationError::Pattern(prefix.clone()));
            }
            if let Some(other) = self.prefixes().take(at).find(|other| overlap(prefix, other)) {
                return Err(InvitationError::Overlap(other.clone(), prefix.clone()));
            }
        }
        if self.shared && !self.push.is_empty() { Err(InvitationError::SharedPush) } else { Ok(()) }
    }

    /// The scopes of the edge's user.
    pub fn scopes(&self) -> impl Iterator<Item = String> {
        let changes = |prefix| [format!("write:{prefix}"), format!("delete:{prefix}")];
        let reads = self.prefixes().map(|prefix| format!("read:{prefix}"));
        reads.chain(self.push.iter().flat_map(changes))
    }
}

impl Invitation {
    /// Errors never quote the text, which has a token.
    pub fn parse(text: &str) -> Result<Self, InvitationError> {
        if text.len() > MAX_BYTES {
            return Err(InvitationError::TooLarge);
        }
        let invitation: Self =
            serde_json::from_str(text).map_err(|error| InvitationError::Malformed(error.line()))?;
        if invitation.hub.is_empty() {
            return Err(InvitationError::NoHub);
        }
        if invitation.token.is_some() == invitation.token_file.is_some() {
            return Err(InvitationError::Token);
        }
        invitation.grant.check()?;
        Ok(invitation)
    }

    pub fn to_text(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }
}

impl fmt::Debug for Invitation {
    /// Omits the token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Invitation").field("name", &self.name).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const TEXT: &str =
        r#"{"name":"a","hub":["http://h"],"pull":["c"],"push":["s/1"],"token":"secret"}"#;

    #[test]
    fn a_wrong_invitation_is_refused_with_its_cause() {
        for (part, wrong, cause) in [
            (r#"["c"]"#, r#"["s"]"#, "s and s/1 overlap"),
            (r#"["c"]"#, r#"["c","c"]"#, "c and c overlap"),
            (r#"["c"]"#, r#"["_system"]"#, "cannot be mirrored"),
            (r#"["c"]"#, r#"["c/*"]"#, "not a pattern"),
            (r#"["c"]"#, r#"["c"],"shared":true"#, "cannot push"),
            (r#"["c"],"push":["s/1"]"#, "[]", "1 to 20 prefixes"),
            (r#"["http://h"]"#, "[]", "no address"),
            (r#""secret""#, "null", "either `token`"),
            ("}", "", "incomplete"),
        ] {
            let error = Invitation::parse(&TEXT.replace(part, wrong)).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_changed_invitation_reads_back_or_is_refused_without_its_token(at in 0..TEXT.len(), new in ".{0,3}") {
            match Invitation::parse(&format!("{}{new}{}", &TEXT[..at], &TEXT[at + 1..])) {
                Ok(read) => prop_assert_eq!(Invitation::parse(&read.to_text()), Ok(read)),
                Err(error) => prop_assert!(!error.to_string().contains("secret")),
            }
        }
    }
}
