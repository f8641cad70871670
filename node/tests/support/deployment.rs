//! The fewest nodes among which one has a certain role, and another could take it over.

mod node;

use std::any::Any;
use std::time::Duration;
use std::{fs, thread};

use kvs_system::time::monotonic;

pub(crate) use self::node::{Content, Node, items};
use super::{Home, Site, TwoSites};

/// The prefix that edges pull, and the one that they push.
const PULLED: &str = "catalog";
const PUSHED: &str = "state";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Lone,
    /// One of three.
    Member,
    ListeningGateway,
    DialingGateway,
    /// A member that the other site never meets.
    BehindGateway,
    /// The node of a hub that an edge uses.
    Hub,
    /// The node of an edge that runs the mirror.
    Edge,
}

impl Role {
    pub(crate) const ALL: [(&str, Self); 7] = [
        ("lone", Self::Lone),
        ("member", Self::Member),
        ("listening-gateway", Self::ListeningGateway),
        ("dialing-gateway", Self::DialingGateway),
        ("behind-gateway", Self::BehindGateway),
        ("hub", Self::Hub),
        ("edge", Self::Edge),
    ];
}

/// Changes the home of each node before its first start, in the order of [`Deployment::nodes`].
type Equip<'a> = &'a mut dyn FnMut(Home) -> Home;

/// The running nodes of a test. Checks return errors instead of panicking, so the deployment prints the logs of its
/// nodes whenever it is dropped, unless it has [passed](Self::pass).
#[derive(Debug, Default)]
pub(crate) struct Deployment {
    pub(crate) nodes: Vec<Node>,
    /// All acknowledged writes.
    pub(crate) content: Content,
    /// Folders and proxies, which must outlive the nodes.
    resources: Vec<Box<dyn Any>>,
}

impl Deployment {
    /// Starts the nodes, and waits until writes of each have reached all others.
    pub(crate) async fn start(role: Role, equip: Equip<'_>) -> Result<Self, String> {
        let mut new = Self::default();
        match role {
            Role::Lone => new.add_cluster::<1>("node", None, equip),
            Role::Member => new.add_cluster::<3>("node", None, equip),
            Role::ListeningGateway => new.add_sites::<2, 1>(equip),
            Role::DialingGateway => new.add_sites::<1, 2>(equip),
            Role::BehindGateway => new.add_sites::<2, 2>(equip),
            Role::Hub => new.add_hub_and_edge::<2, 1>(equip).await?,
            Role::Edge => new.add_hub_and_edge::<1, 2>(equip).await?,
        }
        new.until_ready().await?;
        new.exchange(&new.all()).await?;
        Ok(new)
    }

    fn add_cluster<const N: usize>(
        &mut self,
        name: &str,
        invitation: Option<&str>,
        equip: Equip<'_>,
    ) {
        let site = Site::new();
        let homes = site.cluster::<N>(if N == 1 { "seed_nodes: []\n" } else { "" });
        self.add(name, &homes, invitation, equip);
        self.resources.push(Box::new(site));
    }

    fn add_sites<const FRA: usize, const IAD: usize>(&mut self, equip: Equip<'_>) {
        let sites = TwoSites::<FRA, IAD>::new("");
        self.add("fra", &sites.fra, None, equip);
        self.add("iad", &sites.iad, None, equip);
        self.resources.push(Box::new(sites));
    }

    async fn add_hub_and_edge<const HUB: usize, const EDGE: usize>(
        &mut self,
        equip: Equip<'_>,
    ) -> Result<(), String> {
        self.add_cluster::<HUB>("hub", None, equip);
        self.until_ready().await?;
        let hubs: Vec<_> =
            self.nodes.iter().map(|node| format!("--hub={}", node.home.address())).collect();
        let invite = format!("edge invite shop --pull {PULLED} --push {PUSHED} {}", hubs.join(" "));
        let invitation = self.nodes[0].home.run(invite.split(' '));
        self.add_cluster::<EDGE>("edge", Some(&invitation), equip);
        Ok(())
    }

    /// Each node has its cluster file and invitation in its data folder, where the commands for joining put them.
    fn add(&mut self, name: &str, homes: &[Home], invitation: Option<&str>, equip: Equip<'_>) {
        for (home, number) in homes.iter().zip(1..) {
            let name = format!("{name}{number}");
            fs::copy(home.folder().with_file_name("cluster.kvs"), home.data().join("cluster.kvs"))
                .unwrap();
            // Many deployments share the machine, so their intervals are longer than in other tests.
            let settings = format!(
                "node_id: {name}\nauth_enabled: true\ngossip_interval: 300ms\nsync_interval: 3s\nseed_timeout: 1m\n"
            );
            let mut home = home.without_setting("cluster_file").with_settings(&settings);
            if let Some(invitation) = invitation {
                fs::write(home.data().join("edge.json"), invitation).unwrap();
                home = home.with_settings("edge_file: data/edge.json\n");
            }
            self.nodes.push(Node::start(name, equip(home), invitation.map_or(PULLED, |_| PUSHED)));
        }
    }

    /// The indexes of all nodes.
    pub(crate) fn all(&self) -> Vec<usize> {
        (0..self.nodes.len()).collect()
    }

    /// Waits until all nodes are ready, and edges have their first copy.
    pub(crate) async fn until_ready(&self) -> Result<(), String> {
        for node in &self.nodes {
            eventually(async || node.get("readyz").await).await?;
            eventually(async || node.get("kv/_ls").await).await?;
        }
        Ok(())
    }

    /// The index of the node that has the role now.
    pub(crate) async fn holder(&self, role: Role) -> Result<usize, String> {
        let id = match role {
            Role::Lone | Role::Member => return Ok(0),
            Role::ListeningGateway | Role::DialingGateway | Role::BehindGateway => {
                // The second node is always at the site that has two.
                let status = self.nodes[1].get("cluster").await?;
                let links: Vec<_> =
                    items(&status["links"]).iter().filter(|link| link["up"] == true).collect();
                let [link] = links[..] else { return Err(format!("{} links are up", links.len())) };
                if role == Role::BehindGateway {
                    return Ok(usize::from(link["gateway"] == self.nodes[0].id().await?));
                }
                link["gateway"].clone()
            }
            Role::Hub | Role::Edge => {
                let copied = if role == Role::Hub { PUSHED } else { PULLED };
                self.nodes[1].get(&format!("kv/{copied}/_recent?limit=1")).await?["items"][0]["origin"].clone()
            }
        };
        for (at, node) in self.nodes.iter().enumerate() {
            if node.id().await? == id {
                return Ok(at);
            }
        }
        Err(format!("no node has the id {id}"))
    }

    /// Has a node create a key, overwrite one, and delete the one that it created before.
    pub(crate) async fn write_at(&mut self, at: usize) -> Result<Content, String> {
        let (node, number) = (&self.nodes[at], self.content.len());
        let own = format!("{}/{}", node.prefix, node.name);
        let created =
            self.content.iter().filter(|(key, value)| key.starts_with(&own) && value.is_some());
        let mut writes: Content = created.map(|(key, _)| (key.clone(), None)).collect();
        writes.extend([format!("{own}/{number}"), own].map(|key| (key, Some(number.to_string()))));
        // The outcome of a failed write is unknown.
        self.content.retain(|key, _| !writes.contains_key(key));
        node.write(&writes).await?;
        self.content.extend(writes.clone());
        Ok(writes)
    }

    /// Each of these nodes must accept writes at once, and get those of the others. They write in turn, since writes in
    /// one direction can reveal a fault to the nodes that would stay hidden in the other.
    pub(crate) async fn exchange(&mut self, among: &[usize]) -> Result<(), String> {
        for writer in among {
            let writes = self.write_at(*writer).await?;
            for reader in among.iter().filter(|reader| *reader != writer) {
                eventually(async || self.nodes[*reader].has(&writes).await).await?;
            }
        }
        Ok(())
    }

    /// Waits until all nodes have all acknowledged writes.
    pub(crate) async fn until_complete(&self) -> Result<(), String> {
        for node in &self.nodes {
            eventually(async || node.has(&self.content).await).await?;
        }
        Ok(())
    }

    /// Ends its nodes without printing their logs.
    pub(crate) fn pass(mut self) {
        self.nodes.clear();
    }

    /// Ends its nodes, and returns their logs. Their headings have the name of the thread, which is that of a test or a cell.
    pub(crate) fn take_logs(&mut self) -> String {
        let label = thread::current().name().unwrap_or_default().to_owned();
        self.nodes.drain(..).flat_map(|mut node| node.take_logs(&label)).collect()
    }
}

impl Drop for Deployment {
    fn drop(&mut self) {
        // In one piece, since other deployments may fail at the same time.
        print!("{}", self.take_logs());
    }
}

/// The manual gives an idle edge 70 seconds to notice that a node of its hub is frozen.
const DEADLINE: Duration = Duration::from_secs(90);

/// Like [`super::wait::until`], but returns the last error after the deadline. It asks less often, because many
/// deployments run at once.
pub(crate) async fn eventually<T>(
    mut attempt: impl AsyncFnMut() -> Result<T, String>,
) -> Result<T, String> {
    let began = monotonic();
    loop {
        let result = attempt().await;
        if result.is_ok() || began.elapsed() > DEADLINE {
            return result;
        }
        tokio::time::sleep(Duration::from_millis(30) + began.elapsed() / 8).await;
    }
}
