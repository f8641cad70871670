//! Backups for recipients, whose private keys the node lacks.

use age::secrecy::ExposeSecret as _;
use kvs_testing::seed::Seed;
use rand::RngExt as _;

use super::*;

fn start_for(home: &Home, key: Option<&age::pq::Identity>) -> Running {
    home.start_with(|settings| {
        settings.backup_recipients = Vec::from_iter(key.map(|key| key.to_public().to_string()));
    })
}

fn opens(home: &Home, backup: &Backup, key: &age::pq::Identity) -> bool {
    let name = BackupName::parse(&backup.name).unwrap();
    let source = Decrypted::new(
        Arc::new(home.storage()),
        &name.encrypted_archive(),
        Some(key.to_string().expose_secret()),
    );
    source.is_ok_and(|source| unpack(&source, &name, None, &Progress::default()).is_ok())
}

fn listed(home: &Home) -> Vec<Backup> {
    find(&home.storage()).unwrap().iter().rev().map(Found::view).collect()
}

#[tokio::test]
async fn older_backups_keep_their_recipients() {
    let (home, [lost, new]) = (Home::new(), [(); 2].map(|()| age::pq::Identity::generate()));
    let mut made = Vec::new();
    for key in [None, Some(&lost), Some(&new)] {
        let running = start_for(&home, key);
        home.clock.advance(Duration::from_mins(50));
        let backup = back_up(&running.node).await;
        assert_eq!(backup.encrypted, key.is_some());
        made.push(backup);
        if let [_, old, last] = &made[..] {
            assert!(
                opens(&home, old, &lost) && !opens(&home, old, &new) && opens(&home, last, &new)
            );
        }
        assert_eq!(listed(&home), made);
        running.stop().await.unwrap();
    }
    assert_eq!(home.files().len(), 6);
}

#[tokio::test]
async fn a_damaged_upload_deletes_no_older_backup() {
    let (home, key) = (Home::new(), age::pq::Identity::generate());
    let running = start_for(&home, Some(&key));
    let (database, _old) = (running.node.database(), back_up(&running.node).await);
    home.clock.advance(Duration::from_hours(1));
    let new = back_up(&running.node).await;
    let name = BackupName::parse(&new.name).unwrap();
    let file = home.path("backups").join(name.encrypted_archive());
    let whole = std::fs::read(&file).unwrap();
    let written = manifest::FileDigest { size: new.size, blake3: blake3::hash(&whole).to_string() };
    let (kept, stop) = ((database.identity().node, &name), database.lifecycle().ending_tasks());
    let retention =
        catalog::Retention { count: 1, since: database.now(), daily: &[], surplus: &[] };
    let prune = || catalog::prune(&home.storage(), kept, Some(&written), retention, stop);
    for at in [0, 100, whole.len() / 2, whole.len() - 1] {
        flip(&file, at);
        assert!(prune().is_err() && !opens(&home, &new, &key), "{at}");
        std::fs::write(&file, &whole[..at]).unwrap();
        assert!(prune().is_err() && listed(&home)[1].damaged.is_some(), "{at}");
        std::fs::write(&file, &whole).unwrap();
    }
    assert_eq!(prune().unwrap().len(), 1);
    running.stop().await.unwrap();
}

#[test]
fn a_target_that_fills_up_ends_both_threads_with_its_error() {
    let home = Home::new();
    let mut noise = vec![0_u8; 8 << 20];
    Seed(0).part(0).fill(&mut noise[..]);
    std::fs::write(home.path("large"), noise).unwrap();
    let recipients = [age::pq::Identity::generate().to_public().to_string()];
    let packed = archive::pack_encrypted(
        home.dir.path(),
        &recipients,
        &mut vec![0; 100_000].as_mut_slice(),
        &Progress::default(),
    );
    assert_eq!(packed.unwrap_err().kind(), std::io::ErrorKind::WriteZero);
}
