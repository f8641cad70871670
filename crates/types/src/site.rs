//! The name of a site: a Kubernetes cluster or a group of machines whose nodes reach each other directly.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The name becomes part of the names of nodes and users, and of labels.
const MAX_LENGTH: usize = 32;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct SiteName(String);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "must have 1 to {MAX_LENGTH} lowercase letters, digits or hyphens, and no hyphen at either end"
)]
pub struct SiteNameError;

impl SiteName {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for SiteName {
    type Error = SiteNameError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let is_valid = (1..=MAX_LENGTH).contains(&text.len())
            && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
            && text.trim_matches('-') == text;
        if is_valid { Ok(Self(text)) } else { Err(SiteNameError) }
    }
}

impl FromStr for SiteName {
    type Err = SiteNameError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.to_owned().try_into()
    }
}

impl fmt::Display for SiteName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_a_short_dns_label() {
        for name in ["a", "eu-west-1", "1", &"a".repeat(MAX_LENGTH)] {
            assert_eq!(name.parse::<SiteName>().unwrap().as_str(), name);
        }
        for wrong in ["", "FRA", "-a", "a-", "a.b", "a b", "köln", &"a".repeat(MAX_LENGTH + 1)] {
            assert_eq!(wrong.parse::<SiteName>(), Err(SiteNameError), "{wrong:?}");
        }
    }
}
