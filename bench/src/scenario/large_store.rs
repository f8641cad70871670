//! Reads, lists and puts with ten times the keys of the other scenarios, and the memory for them.

use anyhow::Result;

use super::{CONNECTIONS, MANY_KEYS, bench::Bench, lists};
use crate::{
    cli::Options,
    load::workload,
    machine::{peak_resident_bytes, resident_bytes},
    number::count,
    results::{Section, Unit},
    server::Product,
    target::{GROUP, Layout},
};

pub(super) async fn measure(options: &Options, products: &[Product]) -> Result<Section> {
    let keys = options.keys.unwrap_or(MANY_KEYS).next_multiple_of(GROUP);
    let method = format!(
        "Batches or transactions load {} keys into a single server, {GROUP} below each prefix. \
         Clients then read, list and overwrite these keys, with the same requests as in a smaller \
         store. The configured memory of KVS is the sum of `block_cache`, `write_buffer` and \
         `queue_size`. It does not include the program, the digest tree, or the indexes and \
         filters of keys.",
        count(keys)
    );
    let mut bench = Bench::start(options, products, Section::new("A large store", method)).await?;
    (bench.layout, bench.keys_in_titles) = (Layout::Grouped, Some(keys));
    bench.fill(0..keys).await?;
    add_memory(&mut bench, "Resident memory after loading", resident_bytes)?;
    // Reads come first, while all servers have the same data.
    bench.compare(workload(keys, 100), CONNECTIONS).await?;
    lists::compare(&mut bench, keys).await?;
    bench.compare(workload(keys, 0), CONNECTIONS).await?;
    add_memory(&mut bench, "Highest resident memory since the start", peak_resident_bytes)?;
    for node in bench.servers.iter().filter(|server| !server.product.is_other_store()) {
        let configured = node.configured_memory().await?;
        bench.section.add(node.product, "Configured memory", Unit::Bytes, configured);
    }
    Ok(bench.section)
}

fn add_memory(bench: &mut Bench<'_>, name: &str, read: fn(u32) -> Result<f64>) -> Result<()> {
    for server in &bench.servers {
        bench.section.add(server.product, name, Unit::Bytes, read(server.process())?);
    }
    Ok(())
}
