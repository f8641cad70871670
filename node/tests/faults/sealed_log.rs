//! `kill -9` at random moments. The tamper-evident log is intact and has every acknowledged write.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use kvs_client::{Client, Value};
use kvs_core::audit::Event;
use kvs_runtime::audit::verify::{self, VerifyOptions};
use kvs_storage::{
    audit_log::LogReader,
    store::{RocksOptions, RocksStore},
};
use rand::RngExt as _;
use tokio::sync::watch;
use uuid::Uuid;

use crate::support::{Home, SMALL_FILES, Seed, seed};

const WRITERS: usize = 8;

/// Writes until the node ends, and adds each acknowledged version to `known`.
async fn write(client: &Client, writer: usize, known: &watch::Sender<BTreeSet<Uuid>>) {
    for at in 0.. {
        let value = Value::json(&at).unwrap();
        let Ok(written) = client.put(&format!("k/{writer}/{}", at % 9), value).await else {
            return;
        };
        known.send_modify(|known| {
            known.insert(written.uuid);
        });
    }
}

/// The versions in the log.
fn logged(home: &Home) -> BTreeSet<Uuid> {
    let store = RocksStore::open_read_only(&home.data(), &RocksOptions::SMALL).unwrap();
    let log = LogReader::open(&store, &home.data()).unwrap();
    let entries = (0..log.sizes().size).map(|at| log.entry(at).unwrap().unwrap());
    entries
        .filter_map(|entry| match entry.event {
            Event::Write(uuid) => Some(uuid.uuid()),
            _ => None,
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn after_kill_9_the_log_is_intact_and_has_every_acknowledged_write() {
    let mut random = Seed::choose().part(5);
    let settings = format!("{SMALL_FILES}tamper_logging_enabled: true\naudit_segment: 256\n");
    let home = Home::new(&settings);
    let known = watch::Sender::new(BTreeSet::new());
    for _ in 0..seed::rounds(3) {
        let process = home.start_ready().await;
        let client = process.client();
        let enough = known.borrow().len() + random.random_range(1..400);
        let writers = (0..WRITERS).map(|writer| write(&client, writer, &known));
        let killing = async {
            let mut seen = known.subscribe();
            let many = seen.wait_for(|known: &BTreeSet<Uuid>| known.len() >= enough).await;
            drop(many);
            process.kill();
        };
        tokio::join!(join_all(writers), killing);
        let report = verify::directory(&home.data(), &VerifyOptions::default()).unwrap();
        let logged = logged(&home);
        assert!(known.borrow().is_subset(&logged), "an acknowledged write is not in the log");
        assert!(report.summary.size > known.borrow().len() as u64);
    }
    home.start_ready().await.stop().await;
    let report = verify::directory(&home.data(), &VerifyOptions::default()).unwrap();
    assert_eq!(report.summary.size, report.summary.signed);
}
