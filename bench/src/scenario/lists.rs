//! Reads of all keys below a prefix, with their values.

use std::slice;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::{
    FEW_KEYS,
    bench::Bench,
    rounds::{self, Case},
};
use crate::{
    cli::Options,
    load::{key_name, workload},
    number::count,
    results::Section,
    server::Product,
    target::{ConsulConnection, Endpoint, GROUP, GrpcConnection, KvsConnection, Layout, Protocol},
};

const CONNECTIONS: usize = 16;

pub(super) async fn measure(options: &Options, products: &[Product]) -> Result<Section> {
    let keys = options.keys.unwrap_or(FEW_KEYS).next_multiple_of(GROUP);
    let method = format!(
        "Each request reads the {GROUP} keys below one of {} prefixes, with their values. KVS and \
         Consul get the same request, `GET /v1/kv/PREFIX/?recurse`, and etcd gets a `Range` with \
         the prefix. KVS is also measured with its own `GET /kv/PREFIX/_tree`.",
        count(keys / GROUP)
    );
    let mut bench = Bench::start(options, products, Section::new("Lists", method)).await?;
    bench.layout = Layout::Grouped;
    bench.fill(0..keys).await?;
    compare(&mut bench, keys).await?;
    Ok(bench.section)
}

/// Compares the lists of servers that have this many keys in [`Layout::Grouped`].
pub(super) async fn compare(bench: &mut Bench<'_>, keys: u64) -> Result<()> {
    let mut cases = Vec::new();
    for server in &bench.servers {
        let (name, servers) = (server.product.name(), slice::from_ref(server));
        let mut load = bench.options.load(servers, workload(keys, 100), CONNECTIONS);
        load.target.layout = Layout::Lists;
        let case = |name: &str| Case::new(name, servers, load.clone());
        cases.push(match server.product {
            Product::Etcd => case(name),
            _ => case(name).with_suffix("/?recurse").through_consul_api(),
        });
        if !server.product.is_other_store() {
            cases.push(case(&format!("{name}, `_tree`")).with_suffix("/_tree"));
        }
    }
    for Case { name, load, .. } in &cases {
        let listed = length_of_a_list(load.target).await? as u64;
        ensure!(listed == GROUP, "{name} lists {listed} keys instead of {GROUP}");
    }
    let title = bench.title(&format!("Lists of {GROUP}"), CONNECTIONS);
    rounds::compare(bench.options, &mut bench.section, title, &cases).await
}

/// The load does not look into responses, and a server that returned only a page would look fast.
async fn length_of_a_list(endpoint: Endpoint) -> Result<usize> {
    let prefix = Layout::Lists.key(&key_name(0)).into_owned();
    let (response, pointer) = match endpoint.protocol {
        Protocol::EtcdGrpc => {
            return Ok(GrpcConnection::connect(endpoint).await?.read(&prefix).await?);
        }
        Protocol::Consul => (ConsulConnection::connect(endpoint).await?.read(&prefix).await?, ""),
        _ => (KvsConnection::connect(endpoint).await?.read(&prefix).await?, "/items"),
    };
    let body: Value = serde_json::from_slice(response.body())?;
    Ok(body.pointer(pointer).and_then(Value::as_array).map_or(0, Vec::len))
}
