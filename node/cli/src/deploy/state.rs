//! What a node has at a prefix, and what the caller may do there.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::TryStreamExt as _;
use kvs_client::{
    CheckResult, Client, ClientError, Deployment, DeploymentLimits, DeploymentWriter, ErrorCode,
    NodeDelivery, PageOptions, Quota, Reversal, ReversalReport, TreeItem, TreeOptions,
};
use kvs_config::Duration;
use kvs_types::{Key, Mode, Right, ScopeSet, secret};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::groups::{self, Lookup};
use super::target::{Stage, name_below};

pub(crate) type Values = BTreeMap<String, TreeItem>;

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct State {
    /// The time of the node in Unix milliseconds, by which tokens expire.
    pub(super) read_at: u64,
    pub(super) current: Option<Deployment>,
    pub(super) values: Values,
    /// Whether the values differ from those of the current deployment, or have none.
    pub(super) has_drifted: bool,
    /// The keys that are known to differ from it.
    pub(super) drifted_keys: BTreeSet<String>,
    /// The limits of the node.
    pub(super) accepts: Option<DeploymentLimits>,
    /// Whether the prefix has, or may have, keys that `values` lacks.
    pub(super) has_hidden: bool,
    /// Whether the node has confirmed that modes hide nothing but marked secrets. A caller who may only read learns no more.
    pub(super) is_open: bool,
    /// The number of secrets that were left out of `values`.
    pub(super) skipped: usize,
    /// The prefixes above and below it that have a current deployment.
    pub(super) nested: Vec<String>,
    pub(super) nodes: Vec<NodeDelivery>,
    pub(super) has_edges: bool,
    /// See [`Delivery::lacking_acks`](kvs_client::Delivery::lacking_acks).
    pub(super) lacking_acks: BTreeMap<String, Option<String>>,
    pub(super) quotas: Vec<Quota>,
    /// All schemas that can apply to its keys, by pattern.
    pub(super) schemas: BTreeMap<String, Box<RawValue>>,
    /// The retention periods of the prefix and of those above it.
    pub(super) retentions: BTreeMap<String, Duration>,
    /// The modes of the keys that the stage has a mode for.
    pub(super) modes: BTreeMap<String, KeyMode>,
    /// The groups that the stage names, by their keys.
    pub(super) groups: BTreeMap<String, Lookup>,
    /// See [`Delivery::reversals`](kvs_client::Delivery::reversals).
    pub(super) reversals: Vec<Reversal>,
    /// What the values of the stage mean for those.
    pub(super) report: ReversalReport,
    /// The program that deploys.
    pub(super) writer: Option<DeploymentWriter>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct KeyMode {
    pub(super) mode: Mode,
    pub(super) is_inherited: bool,
    pub(super) group: Option<Uuid>,
}

/// The metadata that applies to a key.
#[derive(Debug)]
pub(super) struct Governing {
    /// The key that has it.
    pub(super) key: String,
    pub(super) mode: Mode,
    pub(super) group: Option<Uuid>,
}

impl KeyMode {
    pub(super) const DEFAULT: Self = Self { mode: Mode::DEFAULT, is_inherited: true, group: None };

    /// An inherited group is dropped when the key gets a mode.
    pub(super) fn own_group(self) -> Option<Uuid> {
        self.group.filter(|_| !self.is_inherited)
    }
}

impl State {
    pub(super) async fn read(
        client: &Client,
        stage: &Stage,
        writer: Option<&DeploymentWriter>,
    ) -> Result<Self, ClientError> {
        let prefix = &stage.prefix;
        // This comes first. A deployment after it makes the node refuse ours, whatever the values show of it.
        let delivery = client.delivery(prefix, None, true).await?;
        let mut nested = managed_prefixes(client, prefix).await?;
        nested.retain(|other| other != prefix);
        let mut modes = BTreeMap::new();
        for key in stage.modes.keys() {
            modes.insert(key.clone(), mode(client, key).await?);
        }
        let current = delivery.deployment;
        let values = values(client, prefix).await?;
        let quotas = client.quotas(prefix).await?;
        Ok(Self {
            read_at: delivery.now,
            // Without a deployment, nothing would keep one of a wider prefix from deleting the values.
            has_drifted: delivery.drifted == Some(true) || current.is_none() && !values.is_empty(),
            drifted_keys: delivery.drifted_keys.into_iter().collect(),
            accepts: delivery.accepts,
            current,
            values,
            has_hidden: client.has_hidden(prefix).await? != Some(false),
            is_open: delivery.hides_keys == Some(false),
            skipped: 0,
            nested,
            nodes: delivery.nodes,
            lacking_acks: delivery.lacking_acks,
            quotas,
            has_edges: !delivery.edges.is_empty(),
            schemas: schemas(client, prefix).await?,
            retentions: retentions(client, prefix).await?,
            modes,
            groups: groups::look_up(client, stage).await?,
            reversals: delivery.reversals,
            report: ReversalReport::default(),
            writer: writer.cloned(),
        })
    }

    pub(super) fn skip_secrets(&mut self) {
        self.skipped = self.values.extract_if(.., |key, _| secret::is_marked(key)).count();
        // Whether the files agree with such a write is unknown.
        self.has_drifted &= self.drifted_keys.is_empty()
            || !self.drifted_keys.iter().all(|key| secret::is_marked(key));
    }

    /// The current deployment, if its check has not ended or has failed without an undo.
    pub(super) fn unchecked(&self) -> Option<&Deployment> {
        self.current.as_ref().filter(|it| CheckResult::of_state(it.state).is_open())
    }

    /// The id of the deployment that first wrote the present values.
    pub(super) fn origin(&self) -> Option<&str> {
        self.current.as_ref()?.origin()
    }

    /// Whether the caller sees a value at or below the key.
    pub(super) fn has_values_at(&self, key: &str) -> bool {
        self.values.keys().any(|other| name_below(key, other).is_some())
    }

    /// A hash of all that a plan is made from.
    pub(super) fn fingerprint(&self) -> String {
        self.hash_with(
            self.current.as_ref().map(|current| &current.id),
            &self.retentions,
            &self.modes,
        )
    }

    /// The same with another deployment and other settings. It has the ids of versions, and so reveals no values.
    pub(super) fn hash_with(
        &self,
        current: Option<&String>,
        retentions: &BTreeMap<String, Duration>,
        modes: &BTreeMap<String, KeyMode>,
    ) -> String {
        let versions = self.values.iter().map(|(key, item)| (key, item.uuid));
        let groups =
            self.groups.keys().map(|key| serde_json::json!(modes.get(key).map(|it| it.group)));
        let modes = modes.iter().map(|(key, of)| (key, of.mode.bits(), of.is_inherited));
        let schemas = self.schemas.iter().map(|(pattern, schema)| (pattern, schema.get()));
        let mut parts = serde_json::json!([
            current,
            versions.collect::<Vec<_>>(),
            schemas.collect::<Vec<_>>(),
            retentions,
            modes.collect::<Vec<_>>(),
        ]);
        // Without groups, the hash is that in the plan files of earlier releases.
        if let Some(parts) = parts.as_array_mut() {
            parts.extend(groups);
        }
        blake3::hash(parts.to_string().as_bytes()).to_hex().to_string()
    }
}

/// The values at and below a prefix, by their keys.
pub(crate) async fn values(client: &Client, prefix: &str) -> Result<Values, ClientError> {
    let items = client.subtree_all(prefix, TreeOptions::default());
    items.map_ok(|item| (item.key.clone(), item)).try_collect().await
}

/// The prefixes at, above and below this one that have a current deployment.
pub(super) async fn managed_prefixes(
    client: &Client,
    prefix: &str,
) -> Result<Vec<String>, ClientError> {
    let (mut prefixes, mut options) = (Vec::new(), PageOptions::default());
    loop {
        let page = client.current_deployments(prefix, &options).await?;
        prefixes.extend(page.items.into_iter().map(|deployment| deployment.prefix));
        options.after = page.next;
        if options.after.is_none() {
            prefixes.sort();
            return Ok(prefixes);
        }
    }
}

async fn schemas(
    client: &Client,
    prefix: &str,
) -> Result<BTreeMap<String, Box<RawValue>>, ClientError> {
    let mut schemas = BTreeMap::new();
    for item in client.schemas(prefix).await? {
        let schema = client.schema(&item.pattern).await?;
        schemas.insert(item.pattern, schema);
    }
    Ok(schemas)
}

async fn retentions(
    client: &Client,
    prefix: &str,
) -> Result<BTreeMap<String, Duration>, ClientError> {
    let all = client.retentions(prefix).await?.into_iter();
    let covering = all.filter(|retention| name_below(&retention.prefix, prefix).is_some());
    Ok(covering.filter_map(|found| Some((found.prefix, found.period.parse().ok()?))).collect())
}

async fn mode(client: &Client, key: &str) -> Result<KeyMode, ClientError> {
    Ok(governing(client, key).await?.map_or(KeyMode::DEFAULT, |found| KeyMode {
        mode: found.mode,
        is_inherited: found.key != key,
        group: found.group,
    }))
}

/// `None` if the defaults apply, or if the caller may not see the metadata.
pub(super) async fn governing(
    client: &Client,
    key: &str,
) -> Result<Option<Governing>, ClientError> {
    match client.metadata(key).await {
        Ok(metadata) => {
            let mode = Mode::from_bits(metadata.mode.bits.into()).unwrap_or(Mode::DEFAULT);
            Ok(metadata.governed_by.map(|key| Governing { key, mode, group: metadata.group }))
        }
        Err(error) if error.absence().is_some() => Ok(None),
        Err(error) => Err(error),
    }
}

/// The scopes of whoever runs the command.
#[derive(Debug)]
pub(super) struct Caller {
    pub(super) scopes: ScopeSet,
    /// When the token expires, in Unix milliseconds.
    pub(super) expires: Option<u64>,
}

impl Caller {
    pub(super) async fn read(client: &Client) -> Result<Self, ClientError> {
        let (scopes, expires) = match client.whoami().await {
            // A later release may have scopes that this one does not know.
            Ok(who) => {
                (who.scopes.iter().filter_map(|text| text.parse().ok()).collect(), who.expires)
            }
            Err(error) if error.code() == Some(ErrorCode::SwitchedOff) => {
                (ScopeSet::everything(), None)
            }
            Err(error) if error.code() == Some(ErrorCode::CredentialsMissing) => {
                (ScopeSet::EMPTY, None)
            }
            Err(error) => return Err(error),
        };
        Ok(Self { scopes, expires })
    }

    pub(super) fn may(&self, right: Right, key: &str) -> bool {
        Key::client(key).is_ok_and(|key| self.scopes.permits_on(right, &key))
    }
}
