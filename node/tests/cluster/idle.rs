//! Idle nodes leave their disks alone.

use std::fs;
use std::path::PathBuf;
use std::time::SystemTime;

use super::clocks::{DAY, HOUR, put_lease};
use crate::support::{Home, Site, TestClock, all_connected, wait};

/// The members need three or four to prove the write.
const ROUNDS: usize = 12;

fn files(home: &Home) -> Vec<(PathBuf, SystemTime)> {
    let folders = [home.data(), home.data().join("store")];
    let entries = folders.iter().flat_map(|folder| fs::read_dir(folder).unwrap());
    let stamp = |entry: fs::DirEntry| Some((entry.path(), entry.metadata().ok()?.modified().ok()?));
    entries.filter_map(|entry| stamp(entry.unwrap())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_members_sync_without_changing_a_file() {
    let site = Site::new();
    let homes = site.cluster::<3>("");
    let nodes = homes.each_ref().map(Home::start);
    all_connected(&nodes.each_ref()).await;
    nodes[0].put("lamp", "1").await;
    for _ in 0..ROUNDS {
        let before = homes.each_ref().map(files);
        let now = nodes[0].client().cluster().await.unwrap().now;
        for node in &nodes {
            node.wait_for_status("a round of syncs", |status| status.held > now).await;
        }
        if homes.each_ref().map(files) == before {
            return;
        }
    }
    panic!("each of {ROUNDS} rounds of syncs has changed a file");
}

/// How often the store's log has the row with the running time.
fn saved_times(home: &Home) -> usize {
    let logs = files(home).into_iter().filter(|(path, _)| path.extension() == Some("log".as_ref()));
    let count = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).matches("\"running\"").count();
    logs.filter_map(|(path, _)| fs::read(path).ok()).map(count).sum()
}

async fn expire_and_lose_the_clock(settings: &str) {
    let site = Site::new();
    let clock = TestClock::new(site.home(1, settings));
    let (home, node) = (&clock.home, clock.home.start_ready().await);
    clock.pass(HOUR);
    put_lease(&node.client(), "lease", "10m").await;
    node.put("lamp", "1").await;
    wait::until("the time is saved", async || saved_times(home) > 0).await;
    let before = saved_times(home);
    clock.pass(HOUR + HOUR / 4);
    wait::until("the time is saved again", async || saved_times(home) > before).await;
    node.kill();

    clock.set(-9_000 * DAY);
    let node = home.start_ready().await;
    assert_eq!((node.text("lease").await, node.text("lamp").await), (None, Some("1".to_owned())));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_expires_at_rest_stays_expired_after_a_crash_without_a_clock_battery() {
    tokio::join!(
        expire_and_lose_the_clock(""),
        expire_and_lose_the_clock("clustering_enabled: false\n")
    );
}
