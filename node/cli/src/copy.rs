//! `kvs cp` and `kvs mv`.

use clap::Args;
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use kvs_client::{
    Client, ClientError, Condition, Field, Metadata, MetadataPatch, ModeSetting, PutOptions,
    Stored, TreeItem, TreeOptions,
};
use kvs_system::config::Environment;
use uuid::Uuid;

use crate::format::{counted, ttl_until};
use crate::remote::Remote;
use crate::{CommandResult, Failure, get, output, terminal};

/// Copy a key, or with -r also all keys below it.
///
/// Copies mode, group and expiry too. Asks before it replaces a value.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs cp home/room/lamp home/hall/lamp
  kvs cp -r home backup/home
  kvs cp home/room/lamp backup/           to backup/lamp")]
pub struct Copy {
    #[command(flatten)]
    arguments: Arguments,
}

/// Move a key, or with -r also all keys below it.
///
/// Moves owner, mode, group and expiry too. Copies each key first, and then deletes the old one unless it changed
/// meanwhile. The history stays at the old key.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs mv home/room/lamp home/hall/lamp
  kvs mv -r home/room home/study")]
pub struct Move {
    #[command(flatten)]
    arguments: Arguments,
}

#[derive(Debug, Args)]
struct Arguments {
    /// Key to copy or move
    from: String,

    /// New key. If it ends with a slash, the last segment of the old key is appended
    to: String,

    /// Include all keys below
    #[arg(short, long, visible_short_alias = 'R')]
    recursive: bool,

    /// Replace existing values without asking
    #[arg(short, long, alias = "force", short_alias = 'f')]
    yes: bool,

    #[command(flatten)]
    remote: Remote,
}

impl Copy {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        Transfer::new(self.arguments, environment, false).await?.run().await
    }
}

impl Move {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        Transfer::new(self.arguments, environment, true).await?.run().await
    }
}

struct Transfer {
    client: Client,
    arguments: Arguments,
    deletes_old: bool,
    /// The user of the credentials, who becomes the owner of new keys. `None` for the admin socket.
    user: Option<Uuid>,
    transferred: u64,
}

impl Transfer {
    async fn new(
        mut arguments: Arguments,
        environment: &Environment,
        deletes_old: bool,
    ) -> Result<Self, Failure> {
        let from = arguments.from.trim_end_matches('/').to_owned();
        if let Some(folder) = arguments.to.strip_suffix('/') {
            let name = from.rsplit('/').next().unwrap_or_default();
            let is_root = folder.is_empty();
            arguments.to = if is_root { name.to_owned() } else { format!("{folder}/{name}") };
        }
        let to = &arguments.to;
        let is_below = to.strip_prefix(&from).is_some_and(|rest| rest.starts_with('/'));
        if *to == from || is_below && arguments.recursive {
            return Err(Failure::usage(format!("{to} is {from} itself or below it")));
        }
        arguments.from = from;
        let client = arguments.remote.client(environment)?;
        let user = client.whoami().await.ok().and_then(|whoami| whoami.id);
        Ok(Self { client, arguments, deletes_old, user, transferred: 0 })
    }

    async fn run(mut self) -> CommandResult {
        let Arguments { from, to, recursive, yes, .. } = &self.arguments;
        let (recursive, yes) = (*recursive, *yes);
        let mut items = if recursive {
            self.protect(from, to).await?;
            self.client.subtree_all(from, TreeOptions::default())
        } else {
            stream::iter([Ok(self.read_one().await?)]).boxed()
        };
        let mut existing = Vec::new();
        while let Some(item) = items.try_next().await? {
            if !self.transfer(&item, yes).await? {
                existing.push(item);
            }
        }
        if self.transferred == 0 && existing.is_empty() {
            let from = &self.arguments.from;
            return Err(Failure::new(format!("there is no key at or below {from}")));
        }
        if let [first, ..] = existing.as_slice() {
            let key = self.new_key(&first.key);
            terminal::confirm(
                false,
                &match existing.len() {
                    1 => format!("Replace the value of {key}?"),
                    count => format!("Replace the values of {count} keys, the first being {key}?"),
                },
            )?;
        }
        for item in existing {
            self.transfer(&item, true).await?;
        }
        self.report()
    }

    fn report(&self) -> CommandResult {
        let verb = if self.deletes_old { "moved" } else { "copied" };
        if self.arguments.remote.json {
            output::json(&serde_json::json!({ verb: self.transferred }))
        } else if output::is_terminal() && self.arguments.recursive {
            output::line(format_args!("{verb} {}", counted(self.transferred, "key")))
        } else {
            Ok(())
        }
    }

    async fn read_one(&self) -> Result<TreeItem, Failure> {
        let key = self.arguments.from.clone();
        let Stored { uuid, timestamp, value } = get::read(&self.client, &key).await?;
        let expires = self.client.metadata(&key).await?.expires;
        Ok(TreeItem { key, uuid, timestamp, expires, value })
    }

    fn new_key(&self, key: &str) -> String {
        let Arguments { from, to, .. } = &self.arguments;
        format!("{to}{}", key.strip_prefix(from.as_str()).unwrap_or_default())
    }

    /// Returns `false` if the new key has a value and `replace` is not set.
    async fn transfer(&mut self, item: &TreeItem, replace: bool) -> Result<bool, Failure> {
        let key = self.new_key(&item.key);
        let condition = if replace { Condition::Always } else { Condition::Absent };
        if !replace && self.client.head(&key).await?.is_some() {
            return Ok(false);
        }
        self.protect(&item.key, &key).await?;
        let options = PutOptions { ttl: item.expires.map(ttl_until), condition };
        match self.client.put_with(&key, item.value.clone(), &options).await {
            Err(error) if error.status() == Some(412) => return Ok(false),
            written => written.map_err(|error| Failure::for_key(&key, error))?,
        };
        if self.deletes_old {
            let unchanged = Condition::Matches(item.uuid);
            let deleted = self.client.delete_with(&item.key, unchanged).await;
            deleted.map_err(|error| {
                Failure::for_key(
                    &format!("copied {} to {key}, but did not delete it", item.key),
                    error,
                )
            })?;
        }
        self.transferred += 1;
        Ok(true)
    }

    /// Gives the new key only the permissions that both the old key and the new place grant. This comes before the
    /// value, so that others cannot read it in between.
    async fn protect(&self, from: &str, to: &str) -> CommandResult {
        let Some(old) = governing_metadata(&self.client, from).await? else { return Ok(()) };
        let new = governing_metadata(&self.client, to).await?;
        // A copy belongs to the user who makes it. A moved key keeps its owner, as does a copy made without a user.
        let keeps_owner = self.deletes_old || self.user.is_none();
        let is_owner = |owner: &Uuid| new.as_ref().and_then(|new| new.owner) == Some(*owner);
        let owner =
            old.owner.filter(|owner| keeps_owner && Some(*owner) != self.user && !is_owner(owner));
        let bits = old.mode.bits & new.as_ref().map_or(u16::MAX, |new| new.mode.bits);
        let is_protected = match &new {
            Some(new) => new.mode.bits == bits && (!keeps_owner || new.group == old.group),
            None => old.governed_by.is_none(),
        };
        if is_protected && owner.is_none() {
            return Ok(());
        }
        let group = old.group.map_or(Field::Clear, Field::Set);
        let patch = MetadataPatch {
            owner: owner.map_or(Field::Keep, Field::Set),
            group: if keeps_owner { group } else { Field::Keep },
            mode: Some(ModeSetting::Bits(bits)),
            ttl: Field::Keep,
        };
        let patched = self.client.patch_metadata(to, &patch).await;
        patched.map(drop).map_err(|error| {
            Failure::for_key(&format!("cannot give {to} the permissions of {from}"), error)
        })
    }
}

/// `None` if the key has neither a value nor metadata, and no key above has metadata.
async fn governing_metadata(client: &Client, key: &str) -> Result<Option<Metadata>, ClientError> {
    match client.metadata(key).await {
        Err(error) if error.absence().is_some() => Ok(None),
        metadata => metadata.map(Some),
    }
}
