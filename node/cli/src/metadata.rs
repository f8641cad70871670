//! `kvs stat`, `kvs chmod`, `kvs chown` and `kvs explain`: owners and permissions of keys.

use std::collections::{HashMap, HashSet};

use clap::Args;
use futures_util::TryStreamExt as _;
use kvs_client::{Client, ClientError, Field, Metadata, MetadataPatch, ModeSetting, TreeOptions};
use kvs_system::config::Environment;
use kvs_types::Mode;
use uuid::Uuid;

use crate::remote::Remote;
use crate::{CommandResult, Failure, format, hidden, output};

/// Show the owner, permissions, version and times of a key.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs stat home/room/lamp")]
pub struct Stat {
    /// Key, such as home/room/lamp
    key: String,

    #[command(flatten)]
    remote: Remote,
}

/// Set the permissions of a key.
///
/// A mode has twelve letters: cdwr (create, delete, write, read) for the owner, for the group and for all others,
/// with - in place of a permission that is denied. You can also give the same bits in hexadecimal, such as 0xF31. Unix modes
/// such as 700 or u+rw are refused. A mode applies to the key and all keys below it, except those that have their own
/// metadata. The default is cdwr--wr---r.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs chmod cdwr-------- home/diary     only the owner has access
  kvs chmod cdwr--wr---r home/room      the group can write, others can read
  kvs chmod -R cdwr-------- home        also replace the modes of keys below")]
pub struct Chmod {
    /// Mode, such as cdwr--wr---r or 0xF31
    #[arg(allow_hyphen_values = true, value_parser = parse_mode)]
    mode: Mode,

    #[command(flatten)]
    target: Target,
}

/// Set the owner and the group of a key.
///
/// Give each as a name or a uuid, or as - to remove it. Looking up a user's name requires `admin:users:read`. Changing
/// the owner, or choosing a group that you are not in, requires `admin:resources:update`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs chown alice home/room               the owner
  kvs chown :family home/room             the group
  kvs chown alice:family -R home/room     both, also of keys below
  kvs chown corp:ann home/room            an owner with a colon in its name
  kvs chown -:- home/room                 neither")]
pub struct Chown {
    /// OWNER, OWNER:GROUP or :GROUP
    #[arg(allow_hyphen_values = true, value_parser = Ownership::parse)]
    owner: Ownership,

    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Args)]
struct Target {
    /// Key, such as home/room
    key: String,

    /// Also change all keys below it; the exit code is 1 if a mode hides some of them from you
    #[arg(short = 'R', long)]
    recursive: bool,

    #[command(flatten)]
    remote: Remote,
}

/// Explain why a user may or may not access a key.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs explain read home/room/socks
  kvs explain delete home/room --user alice")]
pub struct Explain {
    /// Action to check: read, create, write, delete, shorten, restore, metadata or owner
    action: String,

    /// Key, such as home/room/socks
    #[arg(value_parser = crate::get::listed_key)]
    key: String,

    /// User to check; requires admin:users:read [default: you]
    #[arg(long)]
    user: Option<String>,

    #[command(flatten)]
    remote: Remote,
}

impl Stat {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.client(environment).await?;
        let key = self.key.trim_end_matches('/');
        let metadata = client.metadata(key).await?;
        if self.remote.json {
            return output::json(&metadata);
        }
        let names = account_names(&client).await;
        let name = |id: Option<Uuid>| {
            id.and_then(|id| names.get(&id).cloned()).unwrap_or_else(|| format::or_dash(id))
        };
        let time = |millis| format!("{} ({})", format::relative_time(millis), format::utc(millis));
        let Metadata { owner, group, mode, ttl, acks, sites, governed_by, .. } = metadata;
        let Metadata { created, updated, expires, uuid, .. } = metadata;
        let inherited = governed_by
            .filter(|governing| governing != key)
            .map(|governing| format!(" (of {})", format::key(&governing)));
        let rows = [
            ("owner", Some(name(owner))),
            ("group", Some(name(group))),
            ("mode", Some(format!("{}{}", mode.text, inherited.unwrap_or_default()))),
            ("lifetime", ttl.map(|ttl| format!("{ttl} for new values"))),
            ("acks", acks.map(|acks| format!("{acks} for new writes"))),
            ("sites", sites.map(|sites| format!("{sites} for new writes"))),
            ("created", created.map(time)),
            ("written", updated.map(time)),
            ("expires", expires.map(time)),
            ("version", uuid.map(|uuid| uuid.to_string())),
        ];
        let mut rows = rows.into_iter().filter_map(|(label, text)| Some((label, text?)));
        rows.try_for_each(|(label, text)| output::line(format_args!("{label:8}  {text}")))
    }
}

/// The names of all users and groups that the caller may list.
async fn account_names(client: &Client) -> HashMap<Uuid, String> {
    let users = client.users().await.unwrap_or_default();
    let groups = client.groups().await.unwrap_or_default();
    let users = users.into_iter().map(|user| (user.id, user.name));
    users.chain(groups.into_iter().map(|group| (group.id, group.name))).collect()
}

/// Requires `0x` before a number, since digits alone are a Unix mode, which has another meaning.
fn parse_mode(text: &str) -> Result<Mode, String> {
    let bits = text.strip_prefix("0x").map(|digits| u64::from_str_radix(digits, 16));
    match bits {
        Some(Ok(bits)) => Mode::from_bits(bits).map_err(|error| error.to_string()),
        _ if text.contains('/') => Err("the mode comes before the key".to_owned()),
        Some(Err(_)) | None => text.parse::<Mode>().map_err(|error| error.to_string()),
    }
}

impl Chmod {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let mode = Some(ModeSetting::Bits(self.mode.bits()));
        self.target.patch(environment, MetadataPatch { mode, ..MetadataPatch::default() }).await
    }
}

impl Chown {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.target.remote.client(environment).await?;
        let (owner, group) = self.owner.resolve(&client, &self.target.key).await?;
        let patch = MetadataPatch { owner, group, ..MetadataPatch::default() };
        self.target.patch(environment, patch).await
    }
}

impl Target {
    async fn patch(self, environment: &Environment, patch: MetadataPatch) -> CommandResult {
        let client = self.remote.client(environment).await?;
        if !self.recursive {
            return self.patch_key(&client, &self.key, &patch).await;
        }
        // Keys that only this change hides inherit it, and keys that it reveals are listed below.
        let had_hidden = hidden::exist(&client, &self.key).await? == Some(true);
        self.patch_key(&client, &self.key, &patch).await?;
        let mut visited = HashSet::from([self.key.clone()]);
        let mut below = client.tree_all(&self.key, TreeOptions::default());
        while let Some(item) = below.try_next().await? {
            self.patch_parents(&client, &item.key, &mut visited, &patch).await?;
            if visited.insert(item.key.clone()) {
                self.patch_key(&client, &item.key, &patch).await?;
            }
        }
        if had_hidden && !self.is_all_readable(&client).await {
            let done = "changed, except for what they inherit";
            return Err(Failure::new(hidden::describe(&self.key, done)));
        }
        Ok(())
    }

    /// A node does not reveal hidden keys below a key that is itself hidden.
    async fn is_all_readable(&self, client: &Client) -> bool {
        matches!(client.has_hidden(&self.key).await, Ok(Some(false)))
            && client.metadata(&self.key).await.is_ok()
    }

    /// Changes keys without a value between the target and `key` that have metadata of their own.
    async fn patch_parents(
        &self,
        client: &Client,
        key: &str,
        visited: &mut HashSet<String>,
        patch: &MetadataPatch,
    ) -> CommandResult {
        let parents = key.match_indices('/').map(|(end, _)| &key[..end]);
        for parent in parents.filter(|parent| parent.len() > self.key.len()) {
            if visited.insert(parent.to_owned())
                && client.metadata(parent).await?.governed_by.as_deref() == Some(parent)
            {
                self.patch_key(client, parent, patch).await?;
            }
        }
        Ok(())
    }

    async fn patch_key(&self, client: &Client, key: &str, patch: &MetadataPatch) -> CommandResult {
        let metadata = client.patch_metadata(key, patch).await;
        let metadata = metadata.map_err(|error| Failure::for_key(key, error))?;
        let (owner, group) = (format::or_dash(metadata.owner), format::or_dash(metadata.group));
        output::even_if_closed(if self.remote.json {
            output::json(&metadata)
        } else {
            output::line(format_args!("{}  {owner}:{group}  {key}", metadata.mode.text))
        })
    }
}

/// `OWNER:GROUP` as names or ids. Names may contain colons too, such as those that an issuer prefixes.
#[derive(Clone, Debug)]
struct Ownership(String);

impl Ownership {
    fn parse(text: &str) -> Result<Self, String> {
        if text.chars().all(|c| c == ':') {
            return Err("give OWNER, OWNER:GROUP or :GROUP".into());
        }
        Ok(Self(text.to_owned()))
    }

    /// Looks up the ids of the owner and the group, for every way to split the text. Exactly one must exist.
    async fn resolve(
        self,
        client: &Client,
        key: &str,
    ) -> Result<(Field<Uuid>, Field<Uuid>), Failure> {
        let (mut found, mut errors) = (Vec::new(), Vec::new());
        for (owner, group) in self.splits() {
            match look_up(client, key, owner, group).await {
                Ok(ids) => found.push(ids),
                Err(error) => errors.push(error),
            }
        }
        let text = &self.0;
        match (found.pop(), errors.into_iter().next()) {
            (Some(ids), _) if found.is_empty() => Ok(ids),
            (None, Some(error)) if error.status() == Some(404) && text.contains(':') => {
                Err(Failure::new(format!("{error}; nor is there a user {text}")))
            }
            (None, Some(error)) => Err(error.into()),
            _ => Err(Failure::new(format!(
                "{text} is ambiguous: give the ids of the owner and the group"
            ))),
        }
    }

    fn splits(&self) -> Vec<(Field<&str>, Field<&str>)> {
        let text = self.0.as_str();
        if let Some(group) = text.strip_prefix(':') {
            return vec![(Field::Keep, field(group))];
        }
        let splits =
            text.match_indices(':').map(|(at, _)| (field(&text[..at]), field(&text[at + 1..])));
        splits.chain([(field(text), Field::Keep)]).collect()
    }
}

fn field(text: &str) -> Field<&str> {
    match text {
        "" => Field::Keep,
        "-" => Field::Clear,
        text => Field::Set(text),
    }
}

async fn look_up(
    client: &Client,
    key: &str,
    owner: Field<&str>,
    group: Field<&str>,
) -> Result<(Field<Uuid>, Field<Uuid>), ClientError> {
    let owner = match owner {
        Field::Keep => Field::Keep,
        Field::Clear => Field::Clear,
        Field::Set(name) => Field::Set(match name.parse() {
            Ok(id) => id,
            Err(_not_uuid) => client.user(name).await?.id,
        }),
    };
    let group = match group {
        Field::Keep => Field::Keep,
        Field::Clear => Field::Clear,
        Field::Set(name) => Field::Set(match name.parse() {
            Ok(id) => id,
            Err(_not_uuid) => client.group_id(name, key).await?,
        }),
    };
    Ok((owner, group))
}

impl Explain {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.remote.client(environment).await?;
        let decision = client.explain(&self.key, &self.action, self.user.as_deref()).await?;
        if self.remote.json {
            return output::json(&decision);
        }
        let word = match (decision.allowed, decision.undecided) {
            (true, _) => "allowed",
            (false, true) => "undecided",
            (false, false) => "denied",
        };
        output::line(format_args!("{word}: {}", decision.reason))
    }
}
