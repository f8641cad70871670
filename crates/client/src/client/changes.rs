//! Which changes to follow, and long polling for them.

use reqwest::Url;

use super::watch::copying::Preferences;
use super::{Client, add_parameter, encode, trim_prefix};
use crate::{ClientError, PolledChanges};

/// The most prefixes that a node accepts in one request.
const MAX_PREFIXES: usize = 100;
/// Their length together. Encoded, they then fit into the 8 KiB that proxies allow for a URL.
const MAX_PREFIX_BYTES: usize = 2_000;

/// Selects the changes of [`Client::watch_with`] and [`Client::poll_changes`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangesQuery {
    /// At least one, without a leading or final slash.
    pub(super) prefixes: Vec<String>,
    pub(super) values: bool,
    pub(super) after: Option<String>,
    /// Set for the stream of a live copy.
    pub(super) copying: Option<Preferences>,
}

impl ChangesQuery {
    /// Instead of a cursor: only later changes. This is the default of a watch.
    pub const NOW: &str = "now";
    /// Instead of a cursor: all keys that exist, and then later changes. This is the default of polling.
    pub const START: &str = "start";

    /// The changes at and below any number of prefixes. None, or an empty one, is the root.
    pub fn new(prefixes: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut prefixes: Vec<String> =
            prefixes.into_iter().map(|prefix| trim_prefix(prefix.as_ref()).to_owned()).collect();
        if prefixes.is_empty() {
            prefixes.push(String::new());
        }
        Self { prefixes, values: false, after: None, copying: None }
    }

    /// Sets whether each `put` has its value.
    #[must_use]
    pub fn with_values(self, values: bool) -> Self {
        Self { values, ..self }
    }

    /// Starts after a cursor, at [`Self::NOW`] or at [`Self::START`].
    #[must_use]
    pub fn after(self, cursor: Option<&str>) -> Self {
        Self { after: cursor.map(str::to_owned), ..self }
    }

    /// Whether a change that the node has sent was requested. The request may have had fewer and shorter prefixes.
    pub(super) fn includes(&self, key: &str) -> bool {
        let is_within = |prefix: &String| {
            let rest = key.strip_prefix(prefix.as_str());
            rest.is_some_and(|rest| prefix.is_empty() || rest.is_empty() || rest.starts_with('/'))
        };
        self.prefixes.len() == 1 || self.prefixes.iter().any(is_within)
    }

    /// The URL without `after`. Its path has the segments that all prefixes share.
    pub(super) fn url(&self, client: &Client) -> Result<Url, ClientError> {
        for prefix in self.prefixes.iter().filter(|prefix| !prefix.is_empty()) {
            encode(prefix)?;
        }
        let paths = self.requested_paths();
        let first = &paths[0];
        let shared = |path: &Vec<&str>| path.iter().zip(first).take_while(|(a, b)| a == b).count();
        let depth = paths.iter().map(shared).min().unwrap_or(0);
        let mut url = client.below_url(&first[..depth].join("/"), "_changes")?;
        for path in paths.iter().filter(|path| path.len() > depth) {
            add_parameter(&mut url, "prefix", Some(path[depth..].join("/")));
        }
        add_parameter(&mut url, "values", self.values.then_some(true));
        Ok(url)
    }

    /// The prefixes as a request has them.
    pub(super) fn shortened(&self) -> Vec<String> {
        self.requested_paths().iter().map(|path| path.join("/")).collect()
    }

    /// The segments of the prefixes that are not below another one. The longest are shortened until all fit into a request.
    fn requested_paths(&self) -> Vec<Vec<&str>> {
        let mut paths: Vec<Vec<&str>> =
            self.prefixes.iter().map(|prefix| prefix.split_terminator('/').collect()).collect();
        paths.sort_unstable();
        loop {
            // A path is directly before those below it.
            paths.dedup_by(|path, outer| path.starts_with(outer));
            let bytes: usize = paths.iter().flatten().map(|segment| segment.len() + 1).sum();
            if paths.len() <= MAX_PREFIXES && bytes <= MAX_PREFIX_BYTES {
                return paths;
            }
            let longest = paths.iter().map(Vec::len).max().unwrap_or(0);
            for path in &mut paths {
                path.truncate(longest.saturating_sub(1));
            }
        }
    }
}

impl Client {
    /// Reads at most `limit` changes. If there are none, the node waits for one for up to `wait_seconds`, which must be less
    /// than the timeout of the HTTP client: one minute by default. The session covers the changes that are returned.
    ///
    /// # Errors
    /// [`ClientError::Problem`] with the status 409 if you have to discard what you have read, and begin again at
    /// [`ChangesQuery::START`].
    pub async fn poll_changes(
        &self,
        query: &ChangesQuery,
        limit: Option<u32>,
        wait_seconds: u32,
    ) -> Result<PolledChanges, ClientError> {
        let mut url = query.url(self)?;
        add_parameter(&mut url, "after", query.after.as_ref());
        add_parameter(&mut url, "limit", limit);
        add_parameter(&mut url, "wait", (wait_seconds > 0).then(|| format!("{wait_seconds}s")));
        let mut page: PolledChanges = self.get_json(url).await?;
        page.items.retain(|item| query.includes(&item.key));
        Ok(page)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(query: &ChangesQuery) -> String {
        let client = Client::new("http://db1", None).expect("an address");
        query.url(&client).expect("valid keys").as_str().replace("http://db1/kv", "")
    }

    #[test]
    fn prefixes_are_relative_to_the_segments_that_they_share() {
        for (prefixes, expected) in [
            (&[][..], "/_changes"),
            (&["/a/b"], "/a/b/_changes"),
            (&["a/b/"], "/a/b/_changes"),
            (&["a/b", "", "c"], "/_changes"),
            (&["a/b", "a", "a"], "/a/_changes"),
            (&["a/b", "a-b", "a"], "/_changes?prefix=a&prefix=a-b"),
            (&["a/b/c&d", "a/e"], "/a/_changes?prefix=b%2Fc%26d&prefix=e"),
        ] {
            assert_eq!(target(&ChangesQuery::new(prefixes)), expected, "{prefixes:?}");
        }
    }

    #[test]
    fn prefixes_that_do_not_fit_into_a_request_are_shortened_and_filtered_here() {
        let many = (0..MAX_PREFIXES).map(|number| format!("a/{number}"));
        let query = ChangesQuery::new(many.chain(["b".to_owned()]));
        assert_eq!(target(&query), "/_changes?prefix=a&prefix=b");
        let keys = ["a/7", "a/7/x", "b/x", "a", "a/7x"];
        assert_eq!(keys.map(|key| query.includes(key)), [true, true, true, false, false]);
        let long = ["x", "y"].map(|letter| format!("a/{}", letter.repeat(1_000)));
        assert_eq!(target(&ChangesQuery::new(long)), "/a/_changes");
    }
}
