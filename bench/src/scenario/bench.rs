//! Single servers that run side by side, of which only one at a time is under load.

use std::{ops::Range, slice};

use anyhow::Result;
use kvs_load::workload::Workload;

use super::rounds::{Case, compare};
use crate::{
    cli::Options,
    load,
    number::count,
    results::Section,
    server::{Product, Server},
    target::{Endpoint, Layout, Protocol},
};

pub(super) struct Bench<'a> {
    pub(super) options: &'a Options,
    pub(super) servers: Vec<Server>,
    pub(super) section: Section,
    /// The layout of the keys that it fills in and compares with.
    pub(super) layout: Layout,
    /// The number of keys, if the titles of tables have to state it.
    pub(super) keys_in_titles: Option<u64>,
}

impl<'a> Bench<'a> {
    pub(super) async fn start(
        options: &'a Options,
        products: &[Product],
        section: Section,
    ) -> Result<Self> {
        let servers = Server::start_each(products, options).await?;
        Ok(Self { options, servers, section, layout: Layout::Plain, keys_in_titles: None })
    }

    /// Writes these keys to each server in batches, and waits until it is idle.
    pub(super) async fn fill(&self, keys: Range<u64>) -> Result<()> {
        for server in &self.servers {
            load::fill(Endpoint { layout: self.layout, ..server.endpoint() }, keys.clone()).await?;
            server.wait_until_idle().await?;
        }
        Ok(())
    }

    pub(super) async fn compare(&mut self, workload: Workload, connections: usize) -> Result<()> {
        let has_consul = self.servers.iter().any(|server| server.product == Product::Consul);
        let mut cases = Vec::new();
        for server in &self.servers {
            let (name, servers) = (server.product.name(), slice::from_ref(server));
            let mut load = self.options.load(servers, workload.clone(), connections);
            load.target.layout = self.layout;
            cases.push(Case::new(name, servers, load.clone()));
            if has_consul && server.product.protocol() == Protocol::Kvs {
                let case = Case::new(format!("{name}, Consul API"), servers, load);
                cases.push(case.through_consul_api());
            }
        }
        let title = self.title(&requests(&workload), connections);
        compare(self.options, &mut self.section, title, &cases).await
    }

    pub(super) fn title(&self, requests: &str, connections: usize) -> String {
        let plural = if connections == 1 { "" } else { "s" };
        let keys = self.keys_in_titles.map(|keys| format!(", {} keys", count(keys)));
        format!("{requests}, {connections} connection{plural}{}", keys.unwrap_or_default())
    }
}

fn requests(workload: &Workload) -> String {
    match (workload.reads, workload.batch) {
        (0, 1) => "Durable PUT".to_owned(),
        (0, batch) => format!("Batches of {batch}"),
        _ => "GET".to_owned(),
    }
}
