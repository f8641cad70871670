//! Folders and addresses for the nodes of a cluster.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use kvs_testing::loopback;

use super::{Home, kvs};

/// The port for clients, at every address.
pub(crate) const PORT: u16 = 8080;
/// The default peer port that belongs to [`PORT`].
pub(crate) const PEER_PORT: u16 = 9080;

/// Less memory and shorter intervals than by default.
const SETTINGS: &str = "\
write_buffer: 4MiB
gossip_interval: 100ms
sync_interval: 1s
catchup_interval: 100ms
seed_timeout: 1s
";

/// A temporary folder and a /24 network that no other test uses.
#[derive(Debug)]
pub(crate) struct Site {
    folder: tempfile::TempDir,
    network: [u8; 3],
}

impl Site {
    /// On loopback addresses.
    pub(crate) fn new() -> Self {
        Self::of(loopback::network())
    }

    pub(crate) fn of(network: [u8; 3]) -> Self {
        Self { folder: tempfile::tempdir().unwrap(), network }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn ip(&self, number: u8) -> IpAddr {
        let [first, second, third] = self.network;
        Ipv4Addr::new(first, second, third, number).into()
    }

    pub(crate) fn cluster_file(&self, name: &str) -> PathBuf {
        let path = self.path(name);
        let status = kvs().args(["cluster", "new", "--out"]).arg(&path).output().unwrap().status;
        assert!(status.success());
        path
    }

    /// A home without seeds and cluster file, unless `settings` (lines of YAML) name them.
    pub(crate) fn home(&self, number: u8, settings: &str) -> Home {
        let settings = format!("node_id: node{number}\n{SETTINGS}{settings}");
        let home = Home::at(&self.path(&format!("node{number}")), &settings);
        home.at_address(SocketAddr::new(self.ip(number), PORT))
    }

    /// The home of one of `count` nodes that share the cluster file `cluster.kvs`. All of them are its
    /// seeds, itself included.
    pub(crate) fn member(&self, number: u8, count: u8, settings: &str) -> Home {
        let seeds: Vec<String> =
            (1..=count).map(|seed| format!("\"{}:{PORT}\"", self.ip(seed))).collect();
        let seeds = seeds.join(", ");
        let lines = format!("cluster_file: ../cluster.kvs\nseed_nodes: [{seeds}]\n{settings}");
        self.home(number, &lines)
    }

    /// The homes of a new cluster, and its cluster file.
    pub(crate) fn cluster<const N: usize>(&self, settings: &str) -> [Home; N] {
        self.cluster_file("cluster.kvs");
        self.members(settings)
    }

    /// The homes of a new cluster whose seeds are the first two, so that these found it without the third.
    pub(crate) fn pair_and_newcomer(&self, settings: &str) -> [Home; 3] {
        self.cluster_file("cluster.kvs");
        [1, 2, 3].map(|number| self.member(number, 2, settings))
    }

    pub(crate) fn members<const N: usize>(&self, settings: &str) -> [Home; N] {
        let count = u8::try_from(N).unwrap();
        std::array::from_fn(|index| self.member(u8::try_from(index + 1).unwrap(), count, settings))
    }
}
