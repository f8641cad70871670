//! The keys that edges pull, as the benchmark has written them.

use std::collections::BTreeMap;

use anyhow::Result;
use bytes::Bytes;
use hyper::Method;
use kvs_edge::{
    digest::{Digest, Fingerprints, ScanLimit},
    message::{Content, Entry, Range},
};
use kvs_load::{workload::key_name, write_each};
use rand::{
    SeedableRng,
    distr::{Alphanumeric, SampleString},
    rngs::SmallRng,
};
use serde_json::{Value, json};

use crate::{
    load::{SEED, VALUE_SIZE},
    server::Server,
};

pub const CATALOG: &str = "bench/catalog";

pub type Values = BTreeMap<String, Bytes>;

#[derive(Debug)]
pub struct Catalog {
    pub values: Values,
    keys: u64,
    deployments: u32,
    rng: SmallRng,
}

/// What an edge compares in one request.
#[derive(Debug)]
pub struct Page {
    pub(super) range: Range,
    pub(super) own: Fingerprints,
    pub(super) digest: Digest,
}

impl Catalog {
    pub async fn create(hub: &Server, keys: u64) -> Result<Self> {
        let rng = SmallRng::seed_from_u64(SEED);
        let mut catalog = Self { values: Values::new(), keys, deployments: 0, rng };
        catalog.change(hub, keys).await?;
        Ok(catalog)
    }

    /// Writes new values to `count` evenly spread keys, and returns them.
    pub async fn change(&mut self, hub: &Server, count: u64) -> Result<Values> {
        let changed = self.next_values(count);
        let mut values = changed.values().cloned();
        let value = || values.next().expect("each key has one");
        write_each(&mut hub.endpoint().connect().await?, changed.keys().cloned(), value).await?;
        Ok(changed)
    }

    /// As [`Self::change`], but as one deployment.
    pub async fn deploy(&mut self, hub: &Server, count: u64) -> Result<Values> {
        let (changed, mut items) = (self.next_values(count), Vec::new());
        for (key, value) in &changed {
            let data: Value = serde_json::from_slice(value)?;
            items.push(json!({"op": "put", "key": key, "value": data}));
        }
        let previous = (self.deployments > 0).then(|| format!("d-{}", self.deployments));
        self.deployments += 1;
        let id = format!("d-{}", self.deployments);
        let body = json!({"id": id, "previous": previous, "items": items}).to_string();
        let path = format!("/kv/{CATALOG}/_deployments");
        hub.connect_as_root().await?.succeed(Method::POST, &path, body.into()).await?;
        Ok(changed)
    }

    /// How many edges have confirmed the last deployment.
    pub async fn confirmations(hub: &Server) -> Result<usize> {
        let delivery = hub.request(Method::GET, &format!("/kv/{CATALOG}/_delivery")).await?;
        let delivery: Value = serde_json::from_slice(&delivery)?;
        let edges = delivery["edges"].as_array().into_iter().flatten();
        Ok(edges.filter(|edge| edge["delivered"] == true).count())
    }

    fn next_values(&mut self, count: u64) -> Values {
        let keys = (0..count).map(|number| key_name(CATALOG, number * self.keys / count));
        let mut text = || Alphanumeric.sample_string(&mut self.rng, VALUE_SIZE - 2);
        let changed: Values = keys.map(|key| (key, format!("\"{}\"", text()).into())).collect();
        self.values.extend(changed.clone());
        changed
    }

    /// The pages of an edge that has the present values.
    pub fn pages(&self) -> Vec<Page> {
        let hashes: Vec<_> = self.values.iter().filter_map(fingerprint).collect();
        let mut after = None;
        let page = |part: &[(String, u64)]| {
            let last = part.last().filter(|last| Some(*last) != hashes.last());
            let last = last.map(|(key, _)| key.clone());
            let after = std::mem::replace(&mut after, last.clone());
            Page::new(Range { after, last, ..Range::whole(CATALOG) }, part)
        };
        hashes.chunks(ScanLimit::EDGE.records).map(page).collect()
    }
}

impl Page {
    pub(super) fn new(range: Range, hashes: &[(String, u64)]) -> Self {
        let own = Fingerprints { hashes: hashes.iter().cloned().collect(), cut_at: None };
        Self { range, digest: own.digest(), own }
    }
}

fn fingerprint((key, value): (&String, &Bytes)) -> Option<(String, u64)> {
    let content = Some(Content { data: value.clone(), ..Content::default() });
    let entry = Entry { key: key.clone(), content, ..Entry::default() };
    entry.hash().map(|hash| (entry.key, hash))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_cover_the_whole_prefix_without_a_gap() {
        let keys = 2 * ScanLimit::EDGE.records as u64;
        let values = (0..keys).map(|number| (key_name(CATALOG, number), Bytes::new())).collect();
        let rng = SmallRng::seed_from_u64(SEED);
        let pages = Catalog { values, keys, deployments: 0, rng }.pages();
        let bounds: Vec<_> = pages.into_iter().map(|at| (at.range.after, at.range.last)).collect();
        let middle = Some(key_name(CATALOG, keys / 2 - 1));
        assert_eq!(bounds, [(None, middle.clone()), (middle, None)]);
    }
}
