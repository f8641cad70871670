//! A network that a test can partition: a Linux network namespace for each node, connected by a bridge.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::process::{Command, Output};

use kvs_testing::loopback;

use super::{Home, Process, Site};

/// Homes in three network namespaces.
pub(crate) struct PartitionedSite {
    pub(crate) homes: [Home; 3],
    _site: Site,
    pub(crate) network: Network,
}

impl PartitionedSite {
    pub(crate) fn new(settings: &str) -> Self {
        let network = Network::new(3);
        let site = Site::of(network.prefix);
        let mut homes = site.cluster::<3>(settings);
        for (home, number) in homes.iter_mut().zip(1..) {
            *home = home.in_namespace(&network.namespace(number));
        }
        Self { homes, _site: site, network }
    }

    pub(crate) fn start(&self) -> [Process; 3] {
        self.homes.each_ref().map(Home::start)
    }
}

/// Namespaces with one address each. Dropping it removes them, even while processes run in them.
#[derive(Debug)]
pub(crate) struct Network {
    name: String,
    /// The /24 network of its IPv4 addresses.
    pub(crate) prefix: [u8; 3],
    count: u8,
    /// Whether it has IPv6 addresses only, and no IPv4 addresses.
    is_v6: bool,
}

impl Network {
    /// For `count` nodes. Panics without root, iproute2 or iptables.
    pub(crate) fn new(count: u8) -> Self {
        Self::of_family(count, false)
    }

    pub(crate) fn of_ipv6(count: u8) -> Self {
        Self::of_family(count, true)
    }

    fn of_family(count: u8, is_v6: bool) -> Self {
        assert!(rustix::process::geteuid().is_root(), "network namespaces need root");
        // The routes of two bridges with the same network would hide each other.
        let [_, second, third] = loopback::network();
        let network = Self {
            // A test that was killed leaves its bridge behind, so the name must not follow from the seed.
            name: format!("kvs{:06x}", rand::random::<u32>() >> 8),
            prefix: [10, second, third],
            count,
            is_v6,
        };
        let bridge = &network.name;
        ip(&["link", "add", bridge, "type", "bridge"]);
        network.add_address(254, &[], bridge);
        ip(&["link", "set", bridge, "up"]);
        (1..=count).for_each(|number| network.add_namespace(number));
        network
    }

    pub(crate) fn namespace(&self, number: u8) -> String {
        format!("{}-{number}", self.name)
    }

    pub(crate) fn address(&self, number: u8) -> IpAddr {
        let [first, second, third] = self.prefix;
        if self.is_v6 {
            let subnet = u16::from_be_bytes([second, third]);
            return Ipv6Addr::new(0xfd00, subnet, 0, 0, 0, 0, 0, number.into()).into();
        }
        Ipv4Addr::new(first, second, third, number).into()
    }

    /// `nodad`: without duplicate address detection, an IPv6 address can be used at once.
    fn add_address(&self, number: u8, namespace: &[&str], device: &str) {
        let (length, more): (_, &[&str]) = if self.is_v6 { (64, &["nodad"]) } else { (24, &[]) };
        let address = format!("{}/{length}", self.address(number));
        ip(&[namespace, &["addr", "add", &address, "dev", device], more].concat());
    }

    fn add_namespace(&self, number: u8) {
        let (inside, outside) = (self.namespace(number), format!("{}v{number}", self.name));
        ip(&["netns", "add", &inside]);
        ip(&["link", "add", &outside, "type", "veth", "peer", "name", "eth0", "netns", &inside]);
        ip(&["link", "set", &outside, "master", &self.name, "up"]);
        let within = |arguments: &[&str]| ip(&[&["-n", &inside], arguments].concat());
        self.add_address(number, &["-n", &inside], "eth0");
        within(&["link", "set", "eth0", "up"]);
        within(&["link", "set", "lo", "up"]);
    }

    /// Takes the addresses of all nodes away for a while, as before a DHCP server has started.
    pub(crate) async fn without_addresses<T>(&self, during: impl Future<Output = T>) -> T {
        for number in 1..=self.count {
            ip(&["-n", &self.namespace(number), "addr", "flush", "dev", "eth0"]);
        }
        let result = during.await;
        for number in 1..=self.count {
            self.add_address(number, &["-n", &self.namespace(number)], "eth0");
        }
        result
    }

    /// Drops packets in one direction.
    pub(crate) fn cut_one_way(&self, from: u8, to: u8) {
        self.drop_incoming(to, &["-s", &self.address(from).to_string()]);
    }

    /// Drops the packets to a node that match these arguments of iptables.
    pub(crate) fn drop_incoming(&self, to: u8, matching: &[&str]) {
        let inside = self.namespace(to);
        let append = ["ip", "netns", "exec", &inside, "iptables", "-A", "INPUT"];
        run(&[&append[..], matching, &["-j", "DROP"]].concat());
    }

    /// Limits the traffic to a node, for example to `1mbit`, with a queue of half a second.
    pub(crate) fn slow_down(&self, to: u8, rate: &str) {
        let device = format!("{}v{to}", self.name);
        let limit = ["tbf", "rate", rate, "burst", "16k", "latency", "500ms"];
        run(&[&["tc", "qdisc", "add", "dev", &device, "root"][..], &limit].concat());
    }

    pub(crate) fn cut(&self, one: u8, other: u8) {
        self.cut_one_way(one, other);
        self.cut_one_way(other, one);
    }

    pub(crate) fn isolate(&self, number: u8) {
        (1..=self.count).filter(|other| *other != number).for_each(|other| self.cut(number, other));
    }

    pub(crate) fn heal(&self) {
        for number in 1..=self.count {
            run(&["ip", "netns", "exec", &self.namespace(number), "iptables", "-F", "INPUT"]);
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Fails for what was never created.
        for number in 1..=self.count {
            let _ = output(&["ip", "netns", "del", &self.namespace(number)]);
        }
        let _ = output(&["ip", "link", "del", &self.name]);
    }
}

fn ip(arguments: &[&str]) {
    run(&[&["ip"], arguments].concat());
}

fn run(command: &[&str]) {
    let output = output(command).unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

fn output(command: &[&str]) -> std::io::Result<Output> {
    Command::new(command[0]).args(&command[1..]).output()
}
