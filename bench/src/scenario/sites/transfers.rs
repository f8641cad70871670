//! Large transfers over the link between two sites.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use kvs_load::{
    number::{float, float_len},
    write_each,
};
use rand::{
    SeedableRng,
    distr::{Alphanumeric, SampleString},
    rngs::SmallRng,
};
use tokio::{task::JoinSet, time::Instant};

use super::{BYTES_PER_SECOND, Round};
use crate::{
    cli::Options,
    cluster::{Sites, processes},
    load::{PREFIX, SEED, VALUE_SIZE},
    machine::busy_time_of_all,
    results::Unit,
    server::{Server, TIMEOUT, retry},
    target::TargetError,
};

/// Bytes of values in a transfer, unless `--keys` is given.
const BYTES: u64 = 50 << 20;

/// Number of connections that write batches at the same time.
const WRITERS: usize = 8;

/// The sentences that describe a transfer.
pub(super) fn method(options: &Options) -> String {
    format!(
        "A transfer has {} of values, which are random letters and digits. {WRITERS} clients write \
         them in batches to one node. Bulk writes last from the first write until all nodes have \
         the same data. Their share of the link is the bytes of the values per second, without \
         keys and before compression, divided by the rate of the link.",
        Unit::Bytes.format(float(total_bytes(options)))
    )
}

impl Round<'_> {
    /// Fills the first site, and then starts the first node of the second.
    pub(super) async fn initial_sync(&mut self, sites: &mut Sites, size: usize) -> Result<()> {
        let values = values(self.options, size, SEED);
        write(&sites.first[0], "initial", &values).await?;
        sites.wait_until_equal().await?;
        let dialled = retry("the second site dials", TIMEOUT, async || {
            ensure!(sites.proxy.bytes() > 0, "no byte has crossed the link");
            Ok(Instant::now())
        });
        let (node, began) = tokio::try_join!(sites.new_node(), dialled)?;
        let name = format!("Initial sync, values of {size} B");
        self.add_transfer(&name, &values, began, sites.proxy.bytes());
        sites.second.push(node);
        Ok(())
    }

    /// Starts the missing nodes of the second site, and then writes at the first.
    pub(super) async fn bulk_writes(&mut self, sites: &mut Sites, size: usize) -> Result<()> {
        sites.complete().await?;
        let values = values(self.options, size, SEED + 1);
        let nodes = processes(sites.first.iter().chain(&sites.second));
        let (began, bytes, busy) = (Instant::now(), sites.proxy.bytes(), busy_time_of_all(&nodes)?);
        // The proxy has made the first node the gateway, so the writes of any other are forwarded.
        write(sites.first.last().context("the site has no node")?, "bulk", &values).await?;
        sites.wait_until_equal().await?;
        let name = format!("Bulk writes, values of {size} B");
        self.add_transfer(&name, &values, began, sites.proxy.bytes() - bytes);
        let busy = busy_time_of_all(&nodes)?.saturating_sub(busy);
        let per_key = 1e6 * busy.as_secs_f64() / float_len(values.len());
        let name = format!("{name}: processor time of all nodes per key");
        self.section.add(self.build, name, Unit::Microseconds, per_key);
        Ok(())
    }

    fn add_transfer(&mut self, name: &str, values: &[Bytes], began: Instant, link_bytes: u64) {
        let seconds = began.elapsed().as_secs_f64();
        let rate = float_len(values.iter().map(Bytes::len).sum()) / seconds;
        for (what, unit, figure) in [
            ("time", Unit::Seconds, seconds),
            ("share of the link", Unit::Percent, 100.0 * rate / f64::from(BYTES_PER_SECOND)),
            ("bytes on the link", Unit::Bytes, float(link_bytes)),
        ] {
            self.section.add(self.build, format!("{name}: {what}"), unit, figure);
        }
    }
}

/// `--keys` counts values of the usual size.
fn total_bytes(options: &Options) -> u64 {
    options.keys.map_or(BYTES, |keys| keys * VALUE_SIZE as u64)
}

/// Each value is different, since repeated ones would be compressed away.
fn values(options: &Options, size: usize, seed: u64) -> Vec<Bytes> {
    let mut rng = SmallRng::seed_from_u64(seed);
    let value = |_| format!("\"{}\"", Alphanumeric.sample_string(&mut rng, size - 2)).into();
    (0..total_bytes(options) / size as u64).map(value).collect()
}

async fn write(node: &Server, folder: &'static str, values: &[Bytes]) -> Result<()> {
    let mut writers = JoinSet::new();
    for (writer, part) in values.chunks(values.len().div_ceil(WRITERS)).enumerate() {
        let mut connection = node.endpoint().connect().await?;
        let key = move |number| format!("{PREFIX}/{folder}/{writer}{number:07}");
        let (keys, mut values) = ((0..part.len()).map(key), Vec::from(part).into_iter());
        let value = move || values.next().expect("there is a value for each key");
        writers.spawn(async move { write_each(&mut connection, keys, value).await });
    }
    Ok(writers.join_all().await.into_iter().collect::<Result<(), TargetError>>()?)
}
