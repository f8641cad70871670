//! The memory of a server without data and without clients.

use anyhow::Result;
use tokio::time::sleep;

use crate::{
    cli::Options,
    machine::resident_bytes,
    results::{Section, Unit},
    server::{Product, Server},
};

pub(super) async fn measure(options: &Options, products: &[Product]) -> Result<Section> {
    let method = format!(
        "Each round starts new servers, and leaves them without requests for at least {} s. They \
         contain only what the benchmark needs to begin: a user in KVS, a bucket in NATS, and one \
         key in the other stores.",
        options.seconds
    );
    let mut section = Section::new("An empty, idle server", method);
    for _ in 0..options.rounds {
        let servers = Server::start_each(products, options).await?;
        sleep(options.window().length).await;
        for server in &servers {
            let memory = resident_bytes(server.process())?;
            section.add(server.product, "Resident memory", Unit::Bytes, memory);
        }
    }
    Ok(section)
}
