//! The [readers](kvs_edge::readers) that the keys of this store pass on to their copies, at an edge and at a hub.

use kvs_core::access::group_tag;
use kvs_core::{GroupTag, Head, Key, Privacy};
use kvs_edge::message::{Entry, Range};
use kvs_edge::stamp;
use kvs_edge::status::Direction;
use kvs_storage::records::mirrored::Role;

use crate::database::ReadError;
use crate::node::Node;

impl Node {
    /// Gives the entry of an original its readers. `head` is that of its version.
    pub async fn with_readers(
        &self,
        entry: Entry,
        key: &Key,
        head: Option<Head>,
    ) -> Result<Entry, ReadError> {
        let privacy = self.privacy(key, head).await?;
        let group = privacy.and_then(|privacy| self.group_name(privacy.group));
        Ok(Entry { readers: Some(privacy.into()), group, ..entry })
    }

    /// What the keys of a range are in this store, which has the originals of the prefixes in the `own` direction.
    pub fn role_in(&self, range: &Range, own: Direction) -> Role {
        match range.direction {
            None => Role::Values,
            Some(direction) if direction != own => Role::Copies,
            Some(_) => {
                let directory = self.database.authenticator().directory();
                Role::Originals(directory.groups().map(|it| (it.id, group_tag(&it.name))).collect())
            }
        }
    }

    /// Changes with the readers of these prefixes themselves, and is 0 while none is private. No list of a prefix's changes
    /// has the metadata above it.
    pub async fn privacy_stamp(&self, prefixes: &[Key]) -> Result<u32, ReadError> {
        let mut private = Vec::new();
        for prefix in prefixes {
            private.extend(self.privacy(prefix, None).await?.map(|it| (prefix.as_str(), it)));
        }
        Ok(if private.is_empty() { 0 } else { stamp(&private) })
    }

    pub(super) async fn privacy(
        &self,
        key: &Key,
        head: Option<Head>,
    ) -> Result<Option<Privacy>, ReadError> {
        let acl = self.database.acl_context(key, head).await?;
        Ok(acl.to_read(key).privacy(|id| {
            let directory = self.database.authenticator().directory();
            directory.group_by_id(id).map(|group| group_tag(&group.name))
        }))
    }

    /// `None` if this store has no such group.
    pub fn group_name(&self, tag: GroupTag) -> Option<String> {
        let directory = self.database.authenticator().directory();
        let group = directory.groups().find(|group| group_tag(&group.name) == tag);
        group.map(|group| group.name.to_string())
    }
}
