//! Reads of all keys below a prefix, with their values.

use std::slice;

use anyhow::{Result, ensure};
use kvs_load::{number::float, workload::ValuePool, write_each};
use rand::{SeedableRng, rngs::SmallRng};
use serde_json::Value;

use super::{
    FEW_KEYS,
    rounds::{Case, compare},
};
use crate::{
    cli::Options,
    load::{SEED, VALUE_SIZE, key_name, workload},
    number::count,
    results::Section,
    server::{Product, Server},
    target::{ConsulConnection, Endpoint, KvsConnection, Protocol},
};

/// Keys in a list.
const LENGTH: u64 = 100;

const CONNECTIONS: usize = 16;

pub(super) async fn measure(options: &Options, products: &[Product]) -> Result<Section> {
    let prefixes = options.keys.unwrap_or(FEW_KEYS) / LENGTH;
    let method = format!(
        "Each request reads the {LENGTH} keys below one of {} prefixes, with their values. KVS and \
         Consul get the same request, `GET /v1/kv/PREFIX/?recurse`. KVS is also measured with its \
         own `GET /kv/PREFIX/_tree`.",
        count(prefixes)
    );
    let mut section = Section::new("Lists", method);
    let servers = Server::start_each(products, options).await?;
    let mut cases = Vec::new();
    for server in &servers {
        fill(server.endpoint(), prefixes).await?;
        let (name, servers) = (server.product.name(), slice::from_ref(server));
        // The keys of the workload are the prefixes.
        let load = options.load(servers, workload(prefixes, 100), CONNECTIONS);
        let case = |name, suffix| Case::new(name, servers, load.clone()).with_suffix(suffix);
        cases.push(case(name.to_owned(), "/?recurse").through_consul_api());
        if !server.product.is_other_store() {
            cases.push(case(format!("{name}, `_tree`"), "/_tree"));
        }
    }
    for Case { name, load, .. } in &cases {
        let listed = length_of_a_list(load.target).await?;
        ensure!(listed == LENGTH, "{name} lists {listed} keys instead of {LENGTH}");
    }
    let title = format!("Lists of {LENGTH}, {CONNECTIONS} connections");
    compare(options, &mut section, title, &cases).await?;
    // The load generator takes each response for one key.
    for round in section.comparisons[0].measurements.iter_mut().flat_map(|one| &mut one.rounds) {
        round.figures.keys_per_second *= float(LENGTH);
    }
    Ok(section)
}

async fn fill(endpoint: Endpoint, prefixes: u64) -> Result<()> {
    let (values, mut rng) = (ValuePool::new(VALUE_SIZE, SEED), SmallRng::seed_from_u64(SEED));
    let key = |number| format!("{}/{:02}", key_name(number / LENGTH), number % LENGTH);
    let keys = (0..prefixes * LENGTH).map(key);
    Ok(write_each(&mut endpoint.connect().await?, keys, || values.draw(&mut rng)).await?)
}

/// The load does not look into responses, and a server that returned only a page would look fast.
async fn length_of_a_list(endpoint: Endpoint) -> Result<u64> {
    let (response, pointer) = if endpoint.protocol == Protocol::Consul {
        (ConsulConnection::connect(endpoint).await?.read(&key_name(0)).await?, "")
    } else {
        (KvsConnection::connect(endpoint).await?.read(&key_name(0)).await?, "/items")
    };
    let body: Value = serde_json::from_slice(response.body())?;
    Ok(body.pointer(pointer).and_then(Value::as_array).map_or(0, Vec::len) as u64)
}
