//! Lists of keys, changes and versions: one page, or all items as a stream that fetches pages as needed.

#![expect(clippy::needless_pass_by_value, reason = "streams were released with owned options")]

use futures_util::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use reqwest::Url;
use serde::de::DeserializeOwned;

use super::{Client, add_parameter};
use crate::{Change, ClientError, Conflict, ListItem, NestedTree, Page, Revision, TreeItem};

/// Selects a page of a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PageOptions {
    /// The maximum number of items. Default: that of the node.
    pub limit: Option<u32>,
    /// The `next` of the previous page. Default: the first page.
    pub after: Option<String>,
}

/// Options of `_ls`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListOptions {
    /// The page to read.
    pub page: PageOptions,
    /// Includes version, times, size and type of each item.
    pub metadata: bool,
}

/// Options of `_tree`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TreeOptions {
    /// The page to read.
    pub page: PageOptions,
    /// The maximum number of segments below the prefix. Default: all.
    pub depth: Option<u32>,
}

/// Options of `_changes`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangesOptions {
    /// The page to read.
    pub page: PageOptions,
    /// Lists only changes from this time on: Unix milliseconds or RFC 3339.
    pub since: Option<String>,
    /// Lists only changes before this time: Unix milliseconds or RFC 3339.
    pub until: Option<String>,
}

impl PageOptions {
    fn apply(&self, url: &mut Url) {
        add_parameter(url, "limit", self.limit);
        add_parameter(url, "after", self.after.as_ref());
    }
}

/// The items of all pages. The stream ends at the first error.
type Items<T> = BoxStream<'static, Result<T, ClientError>>;

impl Client {
    /// Reads a page of the direct children of a prefix, in order. An empty prefix is the root.
    pub async fn ls(
        &self,
        prefix: &str,
        options: &ListOptions,
    ) -> Result<Page<ListItem>, ClientError> {
        self.get_json(self.ls_url(prefix, options)?).await
    }

    fn ls_url(&self, prefix: &str, options: &ListOptions) -> Result<Url, ClientError> {
        let mut url = self.page_url(prefix, "_ls", &options.page)?;
        add_parameter(&mut url, "metadata", options.metadata.then_some(true));
        Ok(url)
    }

    /// Lists all direct children of a prefix, in order.
    pub fn ls_all(&self, prefix: &str, options: ListOptions) -> Items<ListItem> {
        self.pages(self.ls_url(prefix, &options))
    }

    /// Lists the keys at all levels below a prefix, in order and without their values.
    pub fn ls_recursive(&self, prefix: &str, options: ListOptions) -> Items<ListItem> {
        self.pages(self.ls_url(prefix, &options).map(|url| with_parameter(&url, "recurse", "true")))
    }

    /// Whether there are values at or below a prefix that the caller may not read, and that lists therefore omit. The node
    /// reveals that only to callers who may change keys there. `None` if the caller's scopes cover only a part of the prefix,
    /// and that part has none.
    pub async fn has_hidden(&self, prefix: &str) -> Result<Option<bool>, ClientError> {
        #[derive(serde::Deserialize)]
        struct Response {
            hidden: Option<bool>,
        }
        let mut url = self.below_url(prefix, "_ls")?;
        add_parameter(&mut url, "limit", Some(1));
        add_parameter(&mut url, "hidden", Some(true));
        let Response { hidden } = self.get_json(url).await?;
        Ok(hidden)
    }

    /// Reads a page of all values below a prefix, in the order of their keys.
    pub async fn tree(
        &self,
        prefix: &str,
        options: &TreeOptions,
    ) -> Result<Page<TreeItem>, ClientError> {
        self.get_json(self.tree_url(prefix, options, "json")?).await
    }

    /// Reads all values below a prefix, in the order of their keys.
    pub fn tree_all(&self, prefix: &str, options: TreeOptions) -> Items<TreeItem> {
        self.pages(self.tree_url(prefix, &options, "json"))
    }

    /// Reads the value of a key, if it has one, and all values below it, in the order of their keys.
    pub fn subtree_all(&self, key: &str, options: TreeOptions) -> Items<TreeItem> {
        self.pages(self.subtree_url(key, &options, "json"))
    }

    /// As [`Client::subtree_all`], with all values as [`Value::Bytes`](crate::Value::Bytes), also JSON. So white space around it
    /// is kept.
    pub fn subtree_bytes(&self, key: &str, options: TreeOptions) -> Items<TreeItem> {
        self.pages(self.subtree_url(key, &options, "bytes"))
    }

    fn subtree_url(
        &self,
        key: &str,
        options: &TreeOptions,
        format: &str,
    ) -> Result<Url, ClientError> {
        let mut url = self.tree_url(key, options, format)?;
        // The root has no value.
        add_parameter(&mut url, "self", (!key.is_empty()).then_some(true));
        Ok(url)
    }

    /// Reads all values below a prefix as one object, nested by segment.
    pub async fn tree_nested(
        &self,
        prefix: &str,
        options: &TreeOptions,
    ) -> Result<NestedTree, ClientError> {
        self.get_json(self.tree_url(prefix, options, "nested")?).await
    }

    fn tree_url(
        &self,
        prefix: &str,
        options: &TreeOptions,
        format: &str,
    ) -> Result<Url, ClientError> {
        let mut url = self.page_url(prefix, "_tree", &options.page)?;
        add_parameter(&mut url, "depth", options.depth);
        add_parameter(&mut url, "format", Some(format));
        Ok(url)
    }

    /// Reads a page of the changes below a prefix: by time with `since` or `until`, otherwise in the order in which this node
    /// committed them.
    pub async fn changes(
        &self,
        prefix: &str,
        options: &ChangesOptions,
    ) -> Result<Page<Change>, ClientError> {
        self.get_json(self.changes_url(prefix, options)?).await
    }

    /// Lists all changes below a prefix until now.
    pub fn changes_all(&self, prefix: &str, options: ChangesOptions) -> Items<Change> {
        self.pages(self.changes_url(prefix, &options))
    }

    fn changes_url(&self, prefix: &str, options: &ChangesOptions) -> Result<Url, ClientError> {
        let mut url = self.page_url(prefix, "_changes", &options.page)?;
        add_parameter(&mut url, "since", options.since.as_ref());
        add_parameter(&mut url, "until", options.until.as_ref());
        Ok(url)
    }

    /// Reads a page of conflicts at and below a prefix, the latest first.
    pub async fn conflicts(
        &self,
        prefix: &str,
        options: &PageOptions,
    ) -> Result<Page<Conflict>, ClientError> {
        self.get_json(self.page_url(prefix, "_conflicts", options)?).await
    }

    /// Lists all conflicts at and below a prefix, the latest first.
    pub fn conflicts_all(&self, prefix: &str, options: PageOptions) -> Items<Conflict> {
        self.pages(self.page_url(prefix, "_conflicts", &options))
    }

    /// Reads a page of the versions of a key that the node has, newest first.
    pub async fn history(
        &self,
        key: &str,
        options: &PageOptions,
    ) -> Result<Page<Revision>, ClientError> {
        let mut url = self.sub_url(key, "_history")?;
        options.apply(&mut url);
        self.get_json(url).await
    }

    pub(super) fn page_url(
        &self,
        prefix: &str,
        name: &str,
        page: &PageOptions,
    ) -> Result<Url, ClientError> {
        let mut url = self.below_url(prefix, name)?;
        page.apply(&mut url);
        Ok(url)
    }

    /// Fetches pages from `first` on, until one has no `next`. A page can be empty and have a `next`, since a node examines only
    /// a limited number of keys for each request.
    fn pages<T: DeserializeOwned + Send + 'static>(
        &self,
        first: Result<Url, ClientError>,
    ) -> Items<T> {
        let pages = stream::try_unfold((self.clone(), Some(first)), async |(client, url)| {
            let Some(url) = url.transpose()? else { return Ok::<_, ClientError>(None) };
            let page: Page<T> = client.get_json(url.clone()).await?;
            let next = page.next.map(|after| Ok(with_parameter(&url, "after", &after)));
            Ok(Some((page.items, (client, next))))
        });
        pages.map_ok(|items| stream::iter(items.into_iter().map(Ok))).try_flatten().boxed()
    }
}

/// Sets a query parameter, which the URL may have already.
fn with_parameter(url: &Url, name: &str, value: &str) -> Url {
    let mut changed = url.clone();
    let others = url.query_pairs().filter(|(other, _)| other != name);
    changed.query_pairs_mut().clear().extend_pairs(others).append_pair(name, value);
    changed
}
