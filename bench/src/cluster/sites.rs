//! A cluster of two sites, with a proxy between them.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Result, bail};
use kvs_load::proxy::{Line, Proxy};

use super::wait_until_equal;
use crate::{
    cli::Options,
    server::{Product, Server, free_port},
};

/// The second site dials the first.
#[derive(Debug)]
pub struct Sites {
    pub first: Vec<Server>,
    pub second: Vec<Server>,
    pub proxy: Proxy,
    second_options: Options,
}

impl Sites {
    /// Starts the nodes of the first site. The second has none yet.
    pub async fn start(
        build: Product,
        options: &Options,
        nodes: usize,
        line: Line,
    ) -> Result<Self> {
        let with =
            |lines| Options { set: [&options.set[..], &[lines]].concat(), ..options.clone() };
        let (mut first, mut ports) = (Vec::<Server>::new(), Vec::new());
        for _ in 0..nodes {
            let port = free_port()?;
            let options = with(format!("site: first\nlink_port: {port}"));
            first.push(match first.first() {
                None => Server::start(build, &options).await?,
                Some(seed) => seed.add_node(&options).await?,
            });
            ports.push(SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        }
        let proxy = Proxy::start(ports, line)?;
        let second_options = with(format!(
            "site: second\nlink_port: 0\nlinks: ['{}']\ncluster_file: {}",
            proxy.address(),
            first[0].cluster_file().display()
        ));
        Ok(Self { first, second: Vec::new(), proxy, second_options })
    }

    /// Starts a node of the second site, and waits until it is ready.
    pub async fn new_node(&self) -> Result<Server> {
        match self.second.first() {
            None => self.first[0].add_site(&self.second_options).await,
            Some(seed) => seed.add_node(&self.second_options).await,
        }
    }

    /// Gives the second site as many nodes as the first.
    pub async fn complete(&mut self) -> Result<()> {
        while self.second.len() < self.first.len() {
            self.second.push(self.new_node().await?);
        }
        self.wait_until_equal().await
    }

    pub async fn wait_until_equal(&self) -> Result<()> {
        wait_until_equal(self.first.iter().chain(&self.second)).await.map(drop)
    }

    /// Kills the node of a site that has the link.
    pub async fn kill_gateway(site: &mut Vec<Server>) -> Result<()> {
        for index in 0..site.len() {
            if site[index].status().await?.is_gateway() {
                site.remove(index);
                return Ok(());
            }
        }
        bail!("the site has no gateway")
    }
}
