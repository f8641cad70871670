//! What a hub grants to an edge, and the file with which the edge joins.

use std::fmt;
use std::path::PathBuf;

use kvs_types::{Key, KeyError};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use utoipa::ToSchema;

use crate::fleet::Route;
use crate::{is_default, overlap};

/// Each needs up to three of the 64 scopes of a user.
pub const MAX_PREFIXES: usize = 20;
/// The size of an invitation, which may have a bundle of certificates.
pub const MAX_BYTES: usize = 1 << 20;
/// Stands for the name of each edge, in enrolment files and updates.
pub const NAME_PLACEHOLDER: &str = "{name}";

/// The prefixes that an edge mirrors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = EdgePrefixes)]
pub struct Grant {
    /// Prefixes that the hub owns.
    pub pull: Vec<String>,
    /// Prefixes that the edge owns.
    pub push: Vec<String>,
    /// Whether any number of machines use the invitation. They cannot push.
    pub shared: bool,
}

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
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
    /// Instead of `token`: the secret of an enrolment file, with which each device registers a `secret` of its own.
    /// An enrolled device has a ticket here, which admits no other device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enrolment: Option<String>,
    /// Gets a new token if the hub refuses the last one. It does not depend on the hub's signing keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// Grows with each invitation and update of the edge.
    #[serde(default, skip_serializing_if = "is_default")]
    pub revision: u64,
    /// Whether no person has chosen the prefixes for this file. An existing edge then gets them from the hub, with its checks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub defers_prefixes: bool,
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
    #[error(
        "all devices would push {0}, and each key has one owner; put {{name}} into that prefix"
    )]
    SamePush(String),
    #[error(
        "{0:?} cannot be the name of a device: it needs 1 to 63 letters, digits, dots, dashes or underscores, and begins with a letter or digit"
    )]
    DeviceName(String),
    #[error("{0:?} has braces, and the only placeholder is {{name}}")]
    Placeholder(String),
    #[error("{0} cannot be removed, since the mirrored prefix is {1}")]
    PartlyRemoved(String, String),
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

    /// As [`Self::check`], for the prefixes of an enrolment.
    pub fn check_template(&self) -> Result<(), InvitationError> {
        check_placeholders(self.prefixes())?;
        match self.push.iter().find(|prefix| !prefix.contains(NAME_PLACEHOLDER)) {
            Some(prefix) => Err(InvitationError::SamePush(prefix.clone())),
            None => self.named("NAME").check(),
        }
    }

    /// Replaces [`NAME_PLACEHOLDER`].
    #[must_use]
    pub fn named(&self, name: &str) -> Self {
        let named = |prefixes: &[String]| {
            prefixes.iter().map(|prefix| prefix.replace(NAME_PLACEHOLDER, name)).collect()
        };
        Self { pull: named(&self.pull), push: named(&self.push), shared: self.shared }
    }

    /// The prefixes of a device that enrols. It chooses its name, which must not reach into other folders.
    pub fn for_device(&self, name: &str) -> Result<Self, InvitationError> {
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || ".-_".contains(letter);
        let begins_well = name.starts_with(|letter: char| letter.is_ascii_alphanumeric());
        if name.len() > 63 || !begins_well || !name.chars().all(is_allowed) {
            return Err(InvitationError::DeviceName(name.to_owned()));
        }
        let grant = self.named(name);
        grant.check().map(|()| grant)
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
        let Self { token, token_file, enrolment, .. } = &invitation;
        if token.iter().chain(enrolment).count() + token_file.iter().count() != 1 {
            return Err(InvitationError::Token);
        }
        invitation.grant.named("NAME").check()?;
        Ok(invitation)
    }

    /// Whether this is an enrolment file that no device has put its name into.
    pub fn is_unnamed(&self) -> bool {
        self.enrolment.is_some() && self.name == NAME_PLACEHOLDER
    }

    /// The part of the secret that all enrolment files of a hub share.
    pub fn salt(&self) -> Option<&str> {
        self.enrolment.as_ref()?.split('.').next()
    }

    pub fn for_device(self, name: &str) -> Result<Self, InvitationError> {
        Ok(Self { name: name.to_owned(), grant: self.grant.for_device(name)?, ..self })
    }

    /// Files at the edge take precedence over the route.
    #[must_use]
    pub fn with_route(mut self, route: &Route) -> Self {
        if self.url_file.is_none() && !route.hub.is_empty() {
            self.hub.clone_from(&route.hub);
        }
        if let (None, Some(ca)) = (&self.ca_file, &route.ca) {
            self.ca = (!ca.is_empty()).then(|| ca.clone());
        }
        self
    }

    /// An invitation of release 0.2 has no secret, so its edge registers one that it derives from its first token.
    pub fn login_secret(&self) -> Option<String> {
        let derived = |token: &String| derive_secret(token.as_bytes());
        self.secret.clone().or_else(|| self.token.as_ref().map(derived))
    }

    /// Equal for all invitations with these prefixes.
    pub fn stamp(&self) -> u32 {
        crate::stamp(&self.grant)
    }

    pub fn to_text(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }
}

pub(crate) fn check_placeholders<'a>(
    mut prefixes: impl Iterator<Item = &'a String>,
) -> Result<(), InvitationError> {
    let mistyped =
        prefixes.find(|prefix| prefix.replace(NAME_PLACEHOLDER, "").contains(['{', '}']));
    mistyped.map_or(Ok(()), |prefix| Err(InvitationError::Placeholder(prefix.clone())))
}

pub fn derive_secret(material: &[u8]) -> String {
    blake3::Hash::from(blake3::derive_key("kvs 2026-12-31 edge secret", material)).to_string()
}

/// What a hub stores of a secret.
pub fn hash_secret(secret: &str) -> String {
    blake3::hash(secret.as_bytes()).to_hex()[..32].to_owned()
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
        #[test]
        fn a_changed_invitation_reads_back_or_is_refused_without_its_token(at in 0..TEXT.len(), new in ".{0,3}") {
            match Invitation::parse(&format!("{}{new}{}", &TEXT[..at], &TEXT[at + 1..])) {
                Ok(read) => prop_assert_eq!(Invitation::parse(&read.to_text()), Ok(read)),
                Err(error) => prop_assert!(!error.to_string().contains("secret")),
            }
        }
    }
}
