//! Load on the measured servers.

use std::{net::ToSocketAddrs, ops::Range, time::Duration};

use anyhow::{Context, Result, bail, ensure};
pub use kvs_load::Figures;
use kvs_load::{
    Target,
    schedule::{Pace, Window},
    workload::{KeyChoice, Workload},
};

use crate::{
    cli::LoadArgs,
    console::{note, print_result},
    number::count,
    target::{Endpoint, Protocol},
};

mod usage;

pub use usage::{Usage, run_with_usage};

/// Prefix of all keys.
pub const PREFIX: &str = "bench";

/// Size of values in bytes, in all scenarios.
pub const VALUE_SIZE: usize = 256;

/// Seed for keys and values of all scenarios.
pub const SEED: u64 = 20_240_229;

/// A load on one server or cluster.
pub type Load = kvs_load::Load<Endpoint>;

/// Name of the key with this number.
pub fn key_name(number: u64) -> String {
    kvs_load::workload::key_name(PREFIX, number)
}

/// Name of the `number`th of some keys that are spread over all `keys`.
pub fn scattered_key(number: u64, keys: u64) -> String {
    /// A prime above every number of keys.
    const STEP: u64 = 4_294_967_291;
    key_name(number.wrapping_mul(STEP) % keys)
}

/// Single requests for random keys, of which `reads` percent are reads.
pub fn workload(keys: u64, reads: u8) -> Workload {
    let (prefix, choice) = (PREFIX.to_owned(), KeyChoice::Uniform);
    Workload { prefix, keys, value_size: VALUE_SIZE, reads, choice, batch: 1, seed: SEED }
}

/// Writes the keys with these numbers.
pub async fn fill(endpoint: Endpoint, keys: Range<u64>) -> Result<()> {
    note(&format!("  filling {} to {} keys", endpoint.protocol.name(), count(keys.end)));
    Ok(kvs_load::fill(endpoint, &workload(keys.end, 0), keys).await?)
}

/// Runs a load. A failed request is an error, since a server that rejects requests would look fast.
pub async fn run(load: &kvs_load::Load<impl Target>) -> Result<Figures> {
    let figures = kvs_load::run(load).await?;
    let name = load.target.name();
    if let Some(first) = &figures.first_error {
        bail!("{} requests to {name} failed, the first: {first}", figures.errors);
    }
    ensure!(figures.requests_per_second > 0.0, "{name} answered no request");
    Ok(figures)
}

/// The command `load`.
pub async fn of_running_server(arguments: LoadArgs) -> Result<()> {
    let LoadArgs { keys, value_size, reads, batch, seed, connections, threads, .. } = arguments;
    let token = arguments.token.map(|token| &*token.leak());
    let target = Endpoint { token, ..endpoint(&arguments.url)? };
    let choice = arguments.zipf.map_or(KeyChoice::Uniform, KeyChoice::Zipf);
    let workload = Workload { value_size, choice, batch, seed, ..workload(keys, reads) };
    target.prepare().await?;
    if arguments.fill {
        kvs_load::fill(target, &workload, 0..keys).await?;
    }
    let pace = arguments.rate.map_or(Pace::Closed, |rate| Pace::Open(f64::from(rate)));
    let length = Duration::from_secs(arguments.seconds);
    let window = Window { warmup: length / 10, length };
    let load = Load { target, others: Vec::new(), workload, connections, pace, window, threads };
    print_result(&serde_json::to_string_pretty(&run(&load).await?)?);
    Ok(())
}

/// Parses a URL with a protocol and an address, which must be on this machine.
fn endpoint(url: &str) -> Result<Endpoint> {
    let invalid = || {
        format!(
            "{url} is not a URL such as http://127.0.0.1:8080, with http, etcd, etcd+http, consul, \
             redis or nats"
        )
    };
    let (scheme, rest) = url.split_once("://").with_context(invalid)?;
    let protocol = match scheme {
        "http" => Protocol::Kvs,
        "etcd" => Protocol::EtcdGrpc,
        "etcd+http" => Protocol::EtcdGateway,
        "consul" => Protocol::Consul,
        "redis" => Protocol::Redis,
        "nats" => Protocol::Nats,
        _ => bail!(invalid()),
    };
    let addresses = rest.trim_end_matches('/').to_socket_addrs();
    let address = addresses.ok().and_then(|mut all| all.next()).with_context(invalid)?;
    ensure!(
        address.ip().is_loopback(),
        "{address} is not on this machine; only local servers can be loaded"
    );
    Ok(Endpoint::new(protocol, address))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::stub;

    #[test]
    fn a_server_is_named_by_its_scheme() {
        let of = |url| endpoint(url).map(|endpoint| endpoint.protocol).ok();
        assert_eq!(of("http://127.0.0.1:8080"), Some(Protocol::Kvs));
        assert_eq!(of("etcd+http://127.0.0.1:2379/"), Some(Protocol::EtcdGateway));
        assert_eq!(of("nats://[::1]:4222"), Some(Protocol::Nats));
    }

    #[test]
    fn only_local_servers_can_be_loaded() {
        let error = endpoint("http://192.0.2.1:80").expect_err("it is elsewhere");
        assert!(error.to_string().starts_with("192.0.2.1:80 is not on this machine"), "{error}");
    }

    #[test]
    fn the_error_for_an_invalid_url_lists_the_protocols() {
        for url in ["127.0.0.1:80", "ftp://127.0.0.1:80", "http://127.0.0.1", "http://"] {
            let error = endpoint(url).expect_err("it names no server");
            assert!(error.to_string().contains("etcd+http"), "{error}");
        }
    }

    fn load_on(stub: &stub::Stub, workload: Workload) -> Load {
        Load {
            target: endpoint(&format!("http://{}", stub.address)).expect("it is local"),
            others: Vec::new(),
            workload,
            connections: 2,
            pace: Pace::Closed,
            window: Window { warmup: Duration::ZERO, length: Duration::from_millis(500) },
            threads: 1,
        }
    }

    #[tokio::test]
    async fn a_load_whose_requests_fail_is_an_error() {
        let stub = stub::start().await;
        let error = run(&load_on(&stub, workload(10, 100))).await.expect_err("no key was written");
        assert!(error.to_string().contains("failed, the first: answered 404"), "{error}");
    }

    #[tokio::test]
    async fn only_the_given_processes_count_toward_the_usage() {
        let stub = stub::start().await;
        let load = load_on(&stub, workload(10, 0));
        let usage_of = async |processes: &[u32]| {
            run_with_usage(&load, processes).await.expect("the stub accepts writes").1
        };
        // The stub runs in this process.
        let own = usage_of(&[std::process::id()]).await;
        assert!(own.microseconds_per_request > 1.0 && own.resident_bytes > 65_536.0, "{own:?}");
        let none = usage_of(&[]).await;
        assert!(none.microseconds_per_request <= 0.0 && none.resident_bytes <= 0.0, "{none:?}");
    }
}
