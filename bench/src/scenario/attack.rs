//! A client with a valid token, alone and while another one at its address sends invalid tokens.

use std::slice;

use anyhow::{Context, Result, ensure};
use kvs_load::{number::float, schedule::Pace};

use super::{CONNECTIONS, FEW_KEYS};
use crate::{
    cli::Options,
    load::{self, Load, workload},
    number::grouped,
    results::{Section, Unit},
    server::{Product, Server},
    target::Endpoint,
};

/// Invalid tokens per second.
const RATE: f64 = 10_000.0;

pub(super) async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    let method = format!(
        "A client reads over {CONNECTIONS} connections, first alone and then while another client \
         at the same address sends {} tokens with a wrong signature per second.",
        grouped(RATE)
    );
    let mut section = Section::new("Reads during an attack with invalid tokens", method);
    let keys = options.keys.unwrap_or(FEW_KEYS);
    for &build in builds {
        let node = Server::start(build, options).await?;
        load::fill(node.endpoint(), 0..keys).await?;
        let valid = options.load(slice::from_ref(&node), workload(keys, 100), CONNECTIONS);
        let token = valid.target.token.map(|token| &*with_other_signature(token).leak());
        let target = Endpoint { token, ..valid.target };
        let invalid = Load { target, pace: Pace::Open(RATE), ..valid.clone() };
        for _ in 0..options.rounds {
            let alone = load::run(&valid).await?;
            let attack = async { Ok(kvs_load::run(&invalid).await?) };
            let (attacked, attack) = tokio::try_join!(load::run(&valid), attack)?;
            ensure!(attack.reads.is_none(), "the node accepted an invalid token");
            for (name, figures) in [("Reads alone", alone), ("Reads under attack", attacked)] {
                section.add(build, name, Unit::PerSecond, figures.keys_per_second);
                section.add_latency(build, name, figures.reads.context("nothing was read")?);
            }
            let rejected = float(attack.errors) / float(options.seconds);
            section.add(build, "Rejected tokens", Unit::PerSecond, rejected);
        }
    }
    Ok(section)
}

fn with_other_signature(token: &str) -> String {
    let (signed, signature) = token.rsplit_once('.').unwrap_or((token, ""));
    let other = if signature.starts_with('A') { 'B' } else { 'A' };
    format!("{signed}.{other}{}", signature.get(1..).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_signature_differs() {
        assert_eq!(with_other_signature("a.b.cd"), "a.b.Ad");
        assert_eq!(with_other_signature("a.b.Ad"), "a.b.Bd");
    }
}
