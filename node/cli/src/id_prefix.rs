//! Ids of versions, tokens and nodes on the command line: a whole uuid or its first characters.

use std::str::FromStr;

use futures_util::TryStreamExt as _;
use kvs_client::{Client, Conflict, PageOptions};
use uuid::Uuid;

use crate::format::shell_word;
use crate::remote::Remote;
use crate::{Failure, history};

const MIN_LENGTH: usize = 4;

#[derive(Clone, Debug)]
pub(crate) struct IdPrefix(String);

impl FromStr for IdPrefix {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(uuid) = text.parse::<Uuid>() {
            return Ok(Self(uuid.to_string()));
        }
        let is_valid = |c: char| c.is_ascii_hexdigit() || c == '-';
        if text.len() < MIN_LENGTH || !text.chars().all(is_valid) {
            return Err(format!("an id is a uuid, or at least its first {MIN_LENGTH} characters"));
        }
        Ok(Self(text.to_lowercase()))
    }
}

impl IdPrefix {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// The id, if it is complete.
    pub(crate) fn uuid(&self) -> Option<Uuid> {
        self.0.parse().ok()
    }

    /// The only one of `ids` that begins with this.
    pub(crate) fn find(&self, ids: impl IntoIterator<Item = Uuid>) -> Result<Uuid, String> {
        let mut found = ids.into_iter().filter(|id| id.to_string().starts_with(&self.0));
        match (found.next(), found.next()) {
            (Some(id), None) => Ok(id),
            (None, _) => Err(format!("no id begins with {}", self.0)),
            (Some(_), Some(_)) => {
                Err(format!("several ids begin with {}; give more characters", self.0))
            }
        }
    }

    /// The version of `key` with this id. A complete id is not looked up.
    pub(crate) async fn version(
        &self,
        client: &Client,
        remote: &Remote,
        key: &str,
    ) -> Result<Uuid, Failure> {
        if let Some(uuid) = self.uuid() {
            return Ok(uuid);
        }
        let revisions = history::revisions(client, key).await;
        let lost: Vec<Conflict> =
            client.conflicts_all(key, PageOptions::default()).try_collect().await?;
        let lost = lost.iter().filter(|conflict| conflict.key == key);
        let mut ids: Vec<Uuid> = lost.map(|conflict| conflict.lost.uuid).collect();
        match revisions {
            Ok(revisions) => ids.extend(revisions.iter().map(|revision| revision.uuid)),
            // Nodes without a history list conflicts, too.
            Err(error) if error.status() == Some(404) && !ids.is_empty() => {}
            Err(error) => return Err(error.into()),
        }
        ids.sort();
        ids.dedup();
        self.find(ids).map_err(|reason| {
            let target = shell_word(key) + &remote.to_options();
            Failure::new(format!("{reason}; see: kvs history {target}, and kvs conflicts {target}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_finds_the_only_id_that_begins_with_it() {
        let ids = [0x1234_5678_u128 << 96, 0x1234_9999 << 96].map(Uuid::from_u128);
        let find = |text: &str| text.parse::<IdPrefix>().unwrap().find(ids);
        assert_eq!(find("12345"), Ok(ids[0]));
        assert_eq!(find("12349999-0"), Ok(ids[1]));
        assert!(find("1234").unwrap_err().starts_with("several ids"));
        assert!(find("ABCD").unwrap_err().starts_with("no id"));
        for text in ["", "123", "xyzw", "home/room"] {
            assert!(text.parse::<IdPrefix>().is_err(), "{text}");
        }
    }
}
