//! Deletes, and writes with an earlier expiry, succeed on a full disk and free space.

use kvs_client::{BatchItem, BatchOutcome, Client, ClientError, PutOptions, Value};
use rand::RngExt as _;

use super::{DISK_MIB, FOR_DELETES, assert_full, put, put_keys, when_there_is_space};
use crate::faults::inspect::check;
use crate::faults::small_disk::{self, Ballast};
use crate::support::{Home, Ledger, SMALL_FILES, Seed, json};

/// So large that compacting all data at once would take far more than the reserve.
const LARGE_DISK_MIB: u32 = 300;
/// Size of the values that fill the disk.
const LARGE: usize = 500_000;
/// One key of this many is not deleted.
const KEPT: u64 = 10;

async fn delete(client: &Client, ledger: &Ledger, key: &str) {
    let ticket = ledger.begin(key, None);
    client.delete(key).await.unwrap();
    ledger.acknowledge(&ticket);
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn deletes_and_earlier_expiries_succeed_on_a_full_disk() {
    small_disk::with(DISK_MIB, async |folder| {
        let (home, ledger) = (Home::at(folder, SMALL_FILES), Ledger::new(Seed::choose()));
        let node = home.start_ready().await;
        let client = node.client();
        put_keys(&client, &ledger).await;
        client.put("short", json("1")).await.unwrap();
        let mut ballast = Ballast::new(folder);
        ballast.fill(FOR_DELETES);

        assert_full(put(&client, &ledger, "k/1").await);
        delete(&client, &ledger, "k/1").await;
        let hour = PutOptions { ttl: Some("1h".into()), ..PutOptions::default() };
        client.put_with("short", json("1"), &hour).await.unwrap();
        assert_full(client.put_with("new", json("1"), &hour).await);

        let ticket = ledger.begin("k/2", None);
        let items = vec![BatchItem::delete("k/2"), BatchItem::put("k/3", json("1"))];
        let results = client.batch(items).await.unwrap();
        assert!(matches!(results[0].outcome, BatchOutcome::Deleted), "{results:?}");
        ledger.acknowledge(&ticket);
        assert_eq!(results[1].status, 507, "{results:?}");
        check(&client, &ledger).await;
        node.stop().await;
    });
}

/// Random bytes, which cannot be compressed. They depend on the seed and the number.
fn large(seed: Seed, number: u64) -> Vec<u8> {
    let mut bytes = vec![0; LARGE];
    seed.part(number).fill(&mut bytes[..]);
    bytes
}

async fn put_large(client: &Client, seed: Seed, number: u64) -> Result<(), ClientError> {
    let data = large(seed, number).into();
    let value = Value::Bytes { content_type: "application/octet-stream".into(), data };
    client.put(&format!("large/{number}"), value).await.map(drop)
}

/// Writes keys until the disk is full, and returns their number.
async fn fill(client: &Client, seed: Seed) -> u64 {
    for count in 0..10_000 {
        let result = put_large(client, seed, count).await;
        if result.is_err() {
            assert_full(result);
            return count;
        }
    }
    panic!("the node refuses no write");
}

#[test]
#[ignore = "needs a mount namespace: root, or unprivileged user namespaces"]
fn deletes_free_space_for_writes() {
    small_disk::with(LARGE_DISK_MIB, async |folder| {
        let (home, seed) = (Home::at(folder, SMALL_FILES), Seed::choose());
        let node = home.start_ready().await;
        let client = node.client();
        let count = fill(&client, seed).await;
        for number in (0..count).filter(|number| number % KEPT != 0) {
            // A compaction may use the space for deletes for a moment.
            let key = format!("large/{number}");
            when_there_is_space(async || client.delete(&key).await.map(drop)).await;
        }

        let end = count + count / 10;
        for number in count..end {
            when_there_is_space(async || put_large(&client, seed, number).await).await;
        }
        for number in 0..end {
            let key = format!("large/{number}");
            if number < count && number % KEPT != 0 {
                assert_eq!(client.head(&key).await.unwrap(), None, "{key}");
            } else {
                let found = client.get_raw(&key).await.unwrap().data;
                assert!(found == large(seed, number), "{key} is not what was written");
            }
        }
        node.stop().await;
    });
}
