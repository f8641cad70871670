//! What quotas cost while they are not reached.

use anyhow::{Context, Result};
use kvs_load::workload::key_name;
use serde_json::json;

use super::{BUSY, CONNECTIONS, Team, set_quota};
use crate::{
    cli::Options,
    number::count,
    results::Section,
    scenario::rounds::{Case, compare},
    server::{Product, Server},
};

const QUOTAS: u64 = 100;

/// A workload has this many keys below each of its prefixes.
const KEYS_PER_QUOTA: u64 = 1_000;

pub async fn measure(options: &Options) -> Result<Section> {
    let keys = options.keys.unwrap_or(u64::MAX).min(QUOTAS * KEYS_PER_QUOTA);
    let method = format!(
        "A team overwrites {} keys on two nodes in turn. On the second, each key is below one of \
         {QUOTAS} quotas for bytes and keys, none of which is reached. A request there should take at \
         most 1.05 times the processor time.",
        count(keys)
    );
    let mut section = Section::new("Writes below quotas", method);
    let nodes = Server::start_each(&[Product::Kvs; 2], options).await?;
    let quota = json!({ "max_bytes": 1_u64 << 40, "max_keys": 10 * KEYS_PER_QUOTA });
    let mut cases = Vec::new();
    for (node, quotas) in nodes.chunks(1).zip([0, QUOTAS]) {
        let team = Team::create(&node[0], BUSY).await?;
        for number in 0..quotas {
            let key = key_name(BUSY, number * KEYS_PER_QUOTA);
            let (prefix, _) = key.rsplit_once('/').context("a key has no prefix")?;
            set_quota(team.node, prefix, &quota).await?;
        }
        team.fill(keys).await?;
        cases.push(Case::new(format!("{quotas} quotas"), node, team.load(options, keys, 0)));
    }
    let title = format!("Durable PUT, {CONNECTIONS} connections");
    compare(options, &mut section, title, &cases).await?;
    Ok(section)
}
