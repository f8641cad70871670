//! The sites of a cluster of the last release, each with an edge, move to this release node by node, and return. Meanwhile,
//! users write at every site, and watchers and live copies follow them.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use kvs_client::{Client, Live, Settings};
use kvs_testing::sessions::{Sessions, Workload};

use crate::cluster::accounts::AUTH;
use crate::cluster::edges::{administrator, until_mirrored, until_value};
use crate::support::{DEADLINE, Home, KVS, Process, Site, TwoSites, json, last_release, wait};

const WORKLOAD: Workload =
    Workload { prefix: "load", pace: Duration::from_millis(40), writes_per_key: 5 };
/// Acknowledged writes between two restarts.
const WRITES: u64 = 20;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program of the last release in KVS_RELEASED"]
async fn three_nodes_and_their_edge_are_upgraded_under_load_and_return() {
    let site = Site::new();
    // The edge changes while its hub has nodes of both releases.
    Fleet::start(&[&site.cluster::<3>(AUTH)]).await.upgrade_and_return(&[0, 3, 1, 2]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program of the last release in KVS_RELEASED"]
async fn two_sites_and_their_edges_are_upgraded_under_load_and_return() {
    let sites = TwoSites::<2, 2>::new(AUTH);
    // One edge changes before its hub, and the other one after it.
    Fleet::start(&[&sites.fra, &sites.iad]).await.upgrade_and_return(&[5, 0, 1, 2, 3, 4]).await;
}

struct Fleet {
    /// The homes of all nodes, and then those of the edges.
    homes: Vec<Home>,
    /// For each site, the indexes of its nodes and of its edge.
    sites: Vec<(Vec<usize>, usize)>,
    processes: BTreeMap<usize, Process>,
    token: String,
    /// The token of a user who was disabled before the upgrade.
    refused_token: String,
    /// A live copy of `shop` for each home, which uses only its node.
    copies: Vec<Live>,
    sessions: Sessions,
    round: u64,
    _shops: Site,
}

impl Fleet {
    async fn start(members: &[&[Home]]) -> Self {
        let (shops, released) = (Site::new(), last_release());
        let (mut homes, mut sites) = (Vec::new(), Vec::new());
        for (site, edge) in members.iter().zip(members.concat().len()..) {
            sites.push((Vec::from_iter(homes.len()..homes.len() + site.len()), edge));
            homes.extend(site.iter().map(|home| home.with_program(&released)));
        }
        let mut processes: BTreeMap<_, _> = homes.iter().map(Home::start).enumerate().collect();
        for process in processes.values() {
            process.wait_until_ready().await;
        }
        let [token, refused_token] = ["ann", "ben"].map(|user| {
            run(&homes[0], &format!("user create {user} --scope read --scope write"));
            run(&homes[0], &format!("token create --user {user}"))
        });
        run(&homes[0], "user disable ben");
        for &(ref nodes, edge) in &sites {
            let hub = nodes.iter().map(|node| format!("--hub {}", processes[node].url()));
            let hub = hub.collect::<Vec<_>>().join(" ");
            let invite = format!("edge invite edge{edge} --pull shop --pull load {hub}");
            let invitation = run(&homes[nodes[0]], &format!("{invite} --push state/{edge}"));
            let home = shops.home(edge.try_into().unwrap(), "edge_file: invitation\n");
            std::fs::write(home.folder().join("invitation"), invitation).unwrap();
            processes.insert(edge, home.with_program(&released).start_ready().await);
            until_mirrored(&administrator(&home)).await;
            homes.push(home);
        }
        let mut fleet = Self {
            homes,
            sites,
            processes,
            token,
            refused_token,
            copies: Vec::new(),
            sessions: Sessions::new(WORKLOAD),
            round: 0,
            _shops: shops,
        };
        fleet.start_clients().await;
        fleet.exchange().await;
        fleet
    }

    async fn start_clients(&mut self) {
        for index in 0..self.homes.len() {
            let client = self.client(&[index]);
            self.copies.push(wait::until("a copy loads", async || client.live("shop").await).await);
        }
        for (nodes, _) in &self.sites {
            self.sessions.add_watcher(&self.client(nodes), None).await.unwrap();
        }
        for (nodes, _) in &self.sites {
            self.sessions.add_client(self.client(nodes), &nodes[0].to_string());
        }
    }

    /// A client that changes between these nodes. The edges need no token, and ignore it.
    fn client(&self, nodes: &[usize]) -> Client {
        let mut settings = Settings::default();
        settings.servers = nodes.iter().map(|node| self.processes[node].url()).collect();
        settings.token = Some(self.token.clone());
        Client::with_settings(settings).unwrap()
    }

    async fn upgrade_and_return(mut self, order: &[usize]) {
        for &index in order {
            self.restart(index, Path::new(KVS)).await;
        }
        self.deploy().await;
        for &index in order {
            self.restart(index, &last_release()).await;
        }
        self.finish().await;
    }

    async fn restart(&mut self, index: usize, program: &Path) {
        let text = self.round.to_string();
        for (_, edge) in &self.sites {
            self.processes[edge].put(&format!("state/{edge}/before"), &text).await;
        }
        self.processes.remove(&index).unwrap().stop().await;
        let process = self.homes[index].with_program(program).start();
        process.wait_until_ready().await;
        let version = process.client().health().await.unwrap().version;
        assert_eq!(version == env!("CARGO_PKG_VERSION"), program == Path::new(KVS), "{version}");
        self.processes.insert(index, process);
        for (nodes, edge) in &self.sites {
            until_value(&self.client(nodes), &format!("state/{edge}/before"), Some(&text)).await;
        }
        self.exchange().await;
    }

    /// Checks that the load goes on, that new values travel in every direction, and that access is as before.
    async fn exchange(&mut self) {
        self.sessions.wait_for_writes(self.sessions.written() + WRITES).await;
        self.round += 1;
        let text = self.round.to_string();
        for (nodes, edge) in &self.sites {
            self.client(nodes).put(&format!("shop/{edge}"), json(&text)).await.unwrap();
            self.processes[edge].put(&format!("state/{edge}/round"), &text).await;
        }
        for (_, edge) in &self.sites {
            self.until_copies_show(&edge.to_string(), self.round).await;
        }
        for node in self.sites.iter().flat_map(|(nodes, _)| nodes.clone()) {
            let client = self.client(&[node]);
            for (_, edge) in &self.sites {
                until_value(&client, &format!("state/{edge}/round"), Some(&text)).await;
            }
            let disabled = Client::new(&self.processes[&node].url(), Some(&self.refused_token));
            assert_eq!(disabled.unwrap().whoami().await.unwrap_err().status(), Some(401));
        }
    }

    async fn until_copies_show(&self, name: &str, value: u64) {
        for (index, copy) in self.copies.iter().enumerate() {
            let shows = async || copy.json(name).unwrap() == Some(value) && copy.error().is_none();
            wait::until(&format!("copy {index} shows {value} for {name}"), shows).await;
        }
    }

    /// Leaves records of a deployment in every store, which the last release must read after the return.
    async fn deploy(&self) {
        let folder = self.homes[0].folder().join("config");
        std::fs::create_dir(&folder).unwrap();
        std::fs::write(folder.join("limit.json"), "20").unwrap();
        let options = "--under shop/deployed --parse --yes --wait --timeout 1m";
        let output = self.homes[0].run(format!("apply {} {options}", folder.display()).split(' '));
        let (nodes, edges) = (self.homes.len() - self.sites.len(), self.sites.len());
        for confirmed in [format!("{nodes}/{nodes} nodes"), format!("{edges}/{edges} edges")] {
            assert!(output.contains(&confirmed), "{output}");
        }
        self.until_copies_show("deployed/limit", 20).await;
    }

    async fn finish(mut self) {
        self.until_copies_show("deployed/limit", 20).await;
        self.sessions.stop_clients().await;
        let mut loads = Vec::new();
        for index in 0..self.homes.len() {
            loads.push(self.client(&[index]).live(WORKLOAD.prefix).await.unwrap());
        }
        let are_equal = async || loads.iter().all(|load| values(load) == values(&loads[0]));
        wait::until("all nodes and edges have the same values", are_equal).await;
        let report = self.sessions.finish(DEADLINE).await;
        let keys = values(&loads[0]).len() as u64;
        println!("upgrade: {} writes to {keys} keys, {} failed", report.written, report.failed);
        assert!(keys * WORKLOAD.writes_per_key >= report.written, "{keys} keys: {report:?}");
        assert_eq!(report.failures, Vec::<String>::new());
        assert_eq!(report.check(), Ok(()));
    }
}

/// Runs a command with the program of the node.
fn run(home: &Home, line: &str) -> String {
    let server = format!("--server=unix:{}/admin.sock", home.data().display());
    let mut command = home.program();
    command.args(line.split(' ')).arg(server).env("HOME", home.folder());
    let output = command.output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn values(live: &Live) -> Vec<(String, Vec<u8>)> {
    live.snapshot().into_iter().map(|(key, item)| (key, item.value.as_bytes().to_vec())).collect()
}
