//! Commands with several servers, and what clients learn of a node that is cut off.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Output};

use kvs_client::WatchUpdate;
use tempfile::TempDir;
use tokio::time::timeout;

use crate::support::{
    DEADLINE, Home, PartitionedSite, Process, Site, TestClock, all_connected, all_converged, kvs,
    wait,
};

/// Prints all keys below `app` in one line.
const TEMPLATE: &str = "{% for key in keys('app') %}{{ key }}={{ get(key) }} {% endfor %}end\n";

/// A user with a home of their own, whose commands get these servers.
pub(super) struct User {
    home: TempDir,
    servers: String,
}

impl User {
    pub(super) fn of(nodes: &[&Process]) -> Self {
        Self::with_servers(&nodes.iter().map(|node| node.url()).collect::<Vec<_>>())
    }

    pub(super) fn with_servers(urls: &[String]) -> Self {
        Self { home: tempfile::tempdir().unwrap(), servers: urls.join(",") }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = kvs();
        command.args(arguments).current_dir(self.home.path()).env("HOME", self.home.path());
        command.env("KVS_SERVER", &self.servers).env("NO_PROXY", "*");
        command
    }

    pub(super) fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().unwrap()
    }

    /// The output of a command that must succeed.
    pub(super) fn output(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    fn start(&self, arguments: &[&str]) -> Running {
        let path = |end: &str| self.home.path().join(format!("{}.{end}", arguments[0]));
        let (out, err) = (path("out"), path("err"));
        let mut command = self.command(arguments);
        command.stdout(File::create(&out).unwrap()).stderr(File::create(&err).unwrap());
        Running { child: command.spawn().unwrap(), out, err }
    }

    fn render(&self) -> Running {
        self.render_with(TEMPLATE, &[])
    }

    pub(super) fn render_with(&self, template: &str, options: &[&str]) -> Running {
        fs::write(self.home.path().join("app.j2"), template).unwrap();
        self.start(&[&["render", "app.j2"], options].concat())
    }

    /// Starts `kvs watch`, and waits until it prints a write to this node.
    async fn watch(&self, node: &Process) -> Running {
        let watch = self.start(&["watch", "app", "--values"]);
        wait::until("the watch has begun", async || {
            node.put("app", "0").await;
            !watch.output().is_empty()
        })
        .await;
        watch
    }
}

/// A command that runs until it is dropped.
pub(super) struct Running {
    child: Child,
    out: PathBuf,
    err: PathBuf,
}

impl Running {
    pub(super) fn output(&self) -> String {
        fs::read_to_string(&self.out).unwrap()
    }

    pub(super) fn messages(&self) -> String {
        fs::read_to_string(&self.err).unwrap()
    }

    pub(super) async fn prints(&self, text: &str) {
        wait::until(&format!("it prints {text}"), async || self.output().contains(text)).await;
    }

    pub(super) async fn reports(&self, text: &str) {
        wait::until(&format!("it reports {text}"), async || self.messages().contains(text)).await;
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // This fails if it has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            println!("=== a command:\n{}{}", self.output(), self.messages());
        }
    }
}

/// The headers `Kvs-Cut-Off` and `X-Consul-LastContact`.
async fn contact_headers(node: &Process) -> (Option<u64>, u64) {
    let response = reqwest::get(format!("{}/v1/kv/app?stale", node.url())).await.unwrap();
    let number = |name: &str| response.headers().get(name)?.to_str().ok()?.parse::<u64>().ok();
    (number("kvs-cut-off"), number("x-consul-lastcontact").unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_moves_on_from_a_node_that_stops_or_leaves() {
    let site = Site::new();
    let homes = site.cluster::<3>("");
    let [first, second, third] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    let user = User::of(&[&first, &second, &third]);
    let watch = user.watch(&first).await;
    first.stop().await;
    third.put("app/a", "1").await;
    watch.prints("app/a  1").await;

    // The same command a second time must not remove the next node.
    let name = second.status().await.unwrap().name;
    user.output(&["cluster", "remove", &name, "--yes"]);
    user.run(&["cluster", "remove", &name, "--yes"]);
    third.put("app/b", "2").await;
    watch.prints("app/b  2").await;
    assert_eq!(user.output(&["get", "app/b"]), "2");
    assert_eq!(watch.output().matches("app/a").count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_move_on_from_a_frozen_node_to_one_that_shows_that_it_is_cut_off() {
    let site = Site::new();
    let [first, second] = site.cluster::<2>("").map(|home| home.start());
    all_connected(&[&first, &second]).await;
    first.put("app/a", "1").await;
    let user = User::of(&[&first, &second]);
    let (watch, render) = (user.watch(&first).await, user.render());
    render.prints("app/a=1 end").await;
    all_converged(&[&first, &second]).await;
    assert_eq!(contact_headers(&second).await, (None, 0));
    let client = second.client();
    let mut stream = client.watch("other", None).await.unwrap();
    let mut next_update = async || {
        let update = timeout(DEADLINE, stream.next_update()).await;
        update.unwrap().unwrap().unwrap()
    };

    let while_frozen = async {
        second.put("app/a", "2").await;
        assert!(matches!(next_update().await, WatchUpdate::CutOff(_)));
        assert_eq!(user.output(&["get", "app/a"]), "2");
        assert!(user.output(&["member", "list"]).contains("node2"));
        watch.prints("app/a  2").await;
        render.prints("app/a=2 end").await;
        render.reports("has reached no other member or has had a full or failed disk").await;
        let (seconds, millis) = contact_headers(&second).await;
        assert!(seconds >= Some(2) && millis >= 2_000, "{seconds:?} {millis}");
        client.get("app/a").await.unwrap();
        assert!(client.cut_off().is_some());
        // As the only address, it is still served from.
        assert_eq!(User::of(&[&second]).output(&["env", "app"]), "A=2");
    };
    first.frozen(Box::pin(while_frozen)).await;
    assert_eq!(next_update().await, WatchUpdate::InContact);
    render.reports("reaches other members").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_goes_back_to_an_older_state_on_a_node_that_lacks_writes() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    first.put("app/changed", "1").await;
    first.put("app/deleted", "1").await;
    all_converged(&[&first, &second]).await;
    let user = User::of(&[&first, &second]);
    second.stop().await;
    // The follower knows of this delete only by its session.
    user.output(&["rm", "app/deleted"]);
    let render = user.render();
    render.prints("app/changed=1 end").await;
    user.output(&["put", "app/changed", "2"]);
    user.output(&["put", "app/created", "2"]);
    render.prints("app/changed=2 app/created=2 end").await;
    let before = render.output();

    first.kill();
    let second = homes[1].start_ready().await;
    second.put("app/later", "3").await;
    render.prints("app/later").await;
    assert_eq!(render.output(), format!("{before}app/changed=2 app/created=2 app/later=3 end\n"));
    render.reports("keeping the newer state of each key").await;
    std::thread::scope(|scope| {
        for arguments in [["get", "app/changed"], ["env", "app"]] {
            let user = &user;
            scope.spawn(move || {
                let output = user.run(&arguments);
                let error = String::from_utf8_lossy(&output.stderr);
                assert!(!output.status.success() && error.contains("session"), "{output:?}");
            });
        }
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_reset_a_watch_shows_no_older_state_and_a_file_has_the_content_of_the_store() {
    let site = Site::new();
    let home = site.home(1, "clustering_enabled: false\n");
    let node = home.start_ready().await;
    node.put("app/a", "1").await;
    node.stop().await;
    let image = home.copied("image", home.address());
    let node = home.start_ready().await;
    let user = User::of(&[&node]);
    let (watch, render) = (user.watch(&node).await, user.render());
    render.prints("app/a=1 end").await;
    let script = User::of(&[&node]);
    let copy = script.start(&["watch", "app", "--values", "--after", "start", "--resets"]);
    copy.prints("app/a  1").await;
    node.put("app/a", "2").await;
    node.put("app/b", "2").await;
    copy.prints("app/b  2").await;
    watch.prints("app/b  2").await;
    render.prints("app/a=2 app/b=2 end").await;

    node.kill();
    home.restore(&image);
    let node = home.start_ready().await;
    node.put("app/c", "3").await;
    watch.prints("app/c  3").await;
    assert!(!watch.output().contains("app/a  1"));
    watch.reports("an older state of app/a").await;
    copy.prints("app/c  3").await;
    assert!(copy.output().split_once("reset\n").unwrap().1.contains("app/a  1"));
    render.prints("app/a=1 app/c=3 end").await;
}

/// Follows two prefixes, whose values change, grow, expire and are deleted.
async fn follow_values(node: &Process) {
    node.put("app/a", "1").await;
    let user = User::of(&[node]);
    let watch = user.start(&["watch", "app", "other/b", "--values"]);
    let template = format!("{{{{ get('other/b', default='') | length }}}} {TEMPLATE}");
    fs::write(user.home.path().join("app.j2"), template).unwrap();
    let render = user.start(&["render", "app.j2"]);
    render.prints("0 app/a=1 end").await;
    wait::until("the watch has begun", async || {
        node.put("app", "0").await;
        !watch.output().is_empty()
    })
    .await;
    node.put("other/a", "1").await;
    node.put("other/b", &format!("\"{}\"", "x".repeat(500_000))).await;
    node.put("app/a", "[1,\r\n2]").await;
    node.put("app/b", "2").await;
    render.prints("500000 app/a=[1,2] app/b=2 end").await;
    watch.prints("app/b  2").await;
    watch.prints("other/b").await;
    assert!(!watch.output().contains("other/a"));
    node.delete("app/a").await;
    user.output(&["put", "app/b", "3", "--ttl", "1s"]);
    render.prints("500000 end").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_get_the_values_of_several_prefixes() {
    let site = Site::new();
    let node = site.home(1, "clustering_enabled: false\n").start_ready().await;
    follow_values(&node).await;
    let user = User::of(&[&node]);
    user.start(&["watch", "other", "--values", "--after", "start"]).prints("other/a  1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_keeps_what_only_a_failed_node_has_announced_until_that_is_removed() {
    let site = Site::new();
    let homes = site.cluster::<3>("");
    let [first, second, third] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second, &third]).await;
    first.put("app/changed", "1").await;
    first.put("app/deleted", "1").await;
    all_converged(&[&first, &second, &third]).await;
    let user = User::of(&[&first, &second]);
    let render = user.render();
    render.prints("app/changed=1 app/deleted=1 end").await;
    second.stop().await;
    third.stop().await;
    first.delete("app/deleted").await;
    first.put("app/changed", "2").await;
    first.put("app/created", "2").await;
    render.prints("app/changed=2 app/created=2 end").await;
    let before = render.output();

    // The two others reach each other, so neither is cut off.
    first.kill();
    let [second, _third] = [&homes[1], &homes[2]].map(Home::start);
    second.wait_until_ready().await;
    render.reports("keeping the newer state of each key").await;
    second.put("app/later", "3").await;
    render.prints("app/later").await;
    assert_eq!(render.output(), format!("{before}app/changed=2 app/created=2 app/later=3 end\n"));
    wait::until("the member is removed", async || second.client().forget("node1").await).await;
    render.prints("app/changed=1 app/deleted=1 app/later=3 end").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_lacks_the_session_and_the_cursor_is_not_mixed_with_the_own_one() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    let [own, other] = [1, 2].map(|number| site.home(number, "cluster_file: ../cluster.kvs\n"));
    // A node accepts any session from before its last sync.
    let clock = TestClock::new(own);
    clock.set(3_600_000);
    let (own, other) = (clock.home.start_ready().await, other.start_ready().await);
    own.put("app/a", "1").await;
    other.put("app/b", "1").await;
    let user = User::of(&[&own, &other]);
    let render = user.render();
    render.prints("app/a=1 end").await;
    own.kill();
    render.reports("keeping the last values").await;
    let own = clock.home.start_ready().await;
    own.put("app/a", "2").await;
    render.prints("app/a=2 end").await;
    assert_eq!(render.output(), "app/a=1 end\napp/a=2 end\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn another_store_is_followed_only_once_all_servers_have_one() {
    let site = Site::new();
    let homes = [1, 2].map(|number| site.home(number, "clustering_enabled: false\n"));
    let (own, other) = (homes[0].start_ready().await, homes[1].start_ready().await);
    other.put("app/a", "1").await;
    own.put("app/a", "2").await;
    let user = User::of(&[&own, &other]);
    let render = user.render();
    render.prints("app/a=2 end").await;
    own.kill();
    render.reports("keeping the last values").await;
    assert_eq!(render.output(), "app/a=2 end\n");

    homes[0].wipe();
    let _replaced = homes[0].start_ready().await;
    render.reports("another store than before").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, iproute2 and iptables"]
async fn commands_move_on_from_a_node_that_is_cut_off_unless_only_it_has_their_writes() {
    let site = PartitionedSite::new("");
    let nodes = site.start();
    let [first, second, _] = &nodes;
    all_connected(&nodes.each_ref()).await;
    first.put("app/a", "1").await;
    let (user, writer) = (User::of(&[first, second]), User::of(&[first, second]));
    let (watch, render) = (user.watch(first).await, user.render());
    render.prints("app/a=1 end").await;
    all_converged(&nodes.each_ref()).await;

    site.network.isolate(1);
    writer.output(&["put", "own", "1", "--server", &first.url()]);
    second.put("app/a", "2").await;
    watch.prints("app/a  2").await;
    render.prints("app/a=2 end").await;
    assert_eq!(user.output(&["get", "app/a"]), "2");
    assert_eq!(writer.output(&["get", "own"]), "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_emptied_by_deletes_but_not_by_an_empty_store_with_the_same_cluster_file() {
    let site = Site::new();
    site.cluster_file("cluster.kvs");
    let home = site.home(1, "cluster_file: ../cluster.kvs\n");
    let node = home.start_ready().await;
    node.put("app/a", "1").await;
    let user = User::of(&[&node]);
    let render = user.render();
    render.prints("app/a=1 end").await;
    node.kill();
    home.wipe();
    let node = home.start_ready().await;
    render.reports("none of the keys").await;
    node.put("app/b", "2").await;
    render.prints("app/b=2 end").await;
    node.delete("app/b").await;
    render.prints("app/a=1 end\napp/b=2 end\nend\n").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_outlast_another_server_that_responds_in_place_of_a_node() {
    let site = Site::new();
    let home = site.home(1, "clustering_enabled: false\n");
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let ingress = format!("http://{}", listener.local_addr().unwrap());
    let page = axum::Router::new().fallback(async || axum::response::Html("<p>Welcome"));
    let mut server = tokio::task::JoinSet::new();
    server.spawn(axum::serve(listener, page).into_future());
    let node = home.start_ready().await;
    node.put("app/a", "1").await;
    let user = User::with_servers(&[ingress.clone(), node.url()]);
    assert_eq!(user.output(&["env", "app"]), "A=1");
    user.watch(&node).await;
    assert!(!User::with_servers(&[ingress]).run(&["env", "app"]).status.success());
    node.stop().await;
    let render = user.render();
    render.reports("waiting for the node").await;
    let _node = home.start_ready().await;
    render.prints("app/a=1 end").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_of_single_keys_among_many_outlasts_a_node_that_is_behind_and_an_empty_store() {
    let site = Site::new();
    let homes = site.cluster::<2>("");
    let [first, second] = homes.each_ref().map(Home::start);
    all_connected(&[&first, &second]).await;
    let user = User::of(&[&first, &second]);
    let many: Vec<_> = (0..11_500).map(|number| format!("\"{number}\": 1")).collect();
    fs::write(user.home.path().join("many.json"), format!("{{{}}}", many.join(","))).unwrap();
    user.output(&["import", "many.json", "--under", "app", "--split"]);
    all_converged(&[&first, &second]).await;
    second.stop().await;
    let template =
        "{% for key in ['app', 'app/1', 'app/2'] %}{{ get(key, default='-') }}{% endfor %}.\n";
    let render = user.render_with(template, &["--debounce", "1ms"]);
    render.prints("-11.").await;
    first.delete("app/1").await;
    render.prints("--1.").await;
    first.put("app", "2").await;
    render.prints("2-1.").await;

    first.kill();
    let second = homes[1].start_ready().await;
    render.reports("keeping the newer state of each key").await;
    second.put("app/2", "3").await;
    render.prints("2-3.").await;

    second.kill();
    homes.iter().for_each(Home::wipe);
    let _empty = homes.each_ref().map(Home::start);
    render.reports("none of the keys").await;
    assert_eq!(render.output(), "-11.\n--1.\n2-1.\n2-3.\n");
}
