//! What was ended after a backup stays ended in a restore.

use kvs_core::account::{Directory, Name};
use kvs_core::{Meta, ScopeSet};

use super::super::ended::Recorded;
use super::*;
use crate::cluster::STANDALONE_CLUSTER_FILE;
use crate::node::accounts::{AccountAdmin, MembershipChange, UserChange};

const PRIVATE: &str = "cdwr--------";
const PUBLIC: &str = "cdwr---r---r";

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

fn scopes(text: &str) -> ScopeSet {
    ScopeSet::parse(text.split(' ')).unwrap()
}

async fn start(home: &Home, data: &str) -> Running {
    home.clock.advance(Duration::from_secs(1));
    let settings = Settings { auth_enabled: true, ..home.settings(data) };
    let running = Running::start(settings, home.clock.clone()).unwrap();
    running.node.database().authenticator().ready().await;
    running
}

async fn restore_and_start(home: &Home, backup: &Backup, to: &str) -> Running {
    let file = ClusterFile::load(&home.path("data").join(STANDALONE_CLUSTER_FILE)).unwrap();
    home.restore_as(&backup.name, to, Some(file)).unwrap();
    start(home, to).await
}

fn accounts(running: &Running) -> Directory {
    running.node.database().authenticator().directory().clone()
}

fn users(running: &Running) -> Vec<String> {
    accounts(running).users(UnixMillis(NOW)).map(|user| user.name.to_string()).collect()
}

fn metadata(key: &str) -> RecordId {
    RecordId::meta(Key::client(key).unwrap())
}

/// Without a mode, that of the prefix above applies.
async fn set_mode(node: &Node, key: &str, mode: Option<&str>) {
    let id = VersionId::new(Uuid::new_v4());
    let command = mode.map_or(Command::delete(id), |mode| {
        Command::put(Body::Meta(Meta { mode: Some(mode.parse().unwrap()), ..Meta::default() }), id)
    });
    let write = Write { record: metadata(key), command };
    node.database().write(vec![write]).await.unwrap()[0].unwrap();
}

#[tokio::test]
async fn a_restore_takes_away_what_was_taken_from_accounts_and_grants_nothing() {
    let home = Home::new();
    let running = start(&home, "data").await;
    let admin = AccountAdmin::for_node(&running.node);
    for group in ["team", "renewed"] {
        admin.create_group(name(group), scopes("read")).await.unwrap();
    }
    for user in ["changed", "deleted", "disabled", "returned"] {
        admin.create_user(name(user), scopes("read write")).await.unwrap();
        admin.change_membership(&name("team"), &name(user), MembershipChange::Add).await.unwrap();
    }
    let backup = back_up(&running.node).await;
    let change = UserChange { scopes: Some(scopes("read:a delete")), disabled: None };
    admin.update_user(&name("changed"), change).await.unwrap();
    admin.delete_user(&name("deleted")).await.unwrap();
    for (user, disabled, member) in [
        ("disabled", true, MembershipChange::Remove),
        ("returned", true, MembershipChange::Remove),
        ("returned", false, MembershipChange::Add),
    ] {
        let change = UserChange { scopes: None, disabled: Some(disabled) };
        admin.update_user(&name(user), change).await.unwrap();
        admin.change_membership(&name("team"), &name(user), member).await.unwrap();
    }
    admin.delete_group(&name("renewed")).await.unwrap();
    admin.create_group(name("renewed"), scopes("read")).await.unwrap();
    admin.create_user(name("new"), scopes("read")).await.unwrap();
    let (new_key, _) = admin.rotate_key(true).await.unwrap();
    running.stop().await.unwrap();

    let restored = restore_and_start(&home, &backup, "restored").await;
    assert_eq!(users(&restored), ["changed", "disabled", "returned", "root"]);
    let (found, now) = (accounts(&restored), UnixMillis(NOW));
    let rights = |user| {
        let user = found.user(&name(user), now).unwrap();
        (user.scopes.clone(), user.disabled, found.groups_of(user.id).count())
    };
    assert_eq!(rights("changed"), (scopes("read:a"), false, 1));
    assert_eq!(rights("disabled"), (scopes("read write"), true, 0));
    assert_eq!(rights("returned"), (scopes("read write"), false, 1));
    assert!(found.group(&name("renewed")).is_none());
    assert!(found.signing_keys(now).map(|(_, key)| &key.kid).eq([&new_key]));
    restored.stop().await.unwrap();
}

#[tokio::test]
async fn a_restore_narrows_modes_and_widens_none() {
    let home = Home::new();
    let running = start(&home, "data").await;
    for (key, mode) in [("closed", PUBLIC), ("opened", PRIVATE), ("hr", PRIVATE), ("hr/a", PUBLIC)]
    {
        set_mode(&running.node, key, Some(mode)).await;
    }
    let backup = back_up(&running.node).await;
    let later = [
        ("closed", Some(PRIVATE)),
        ("opened", Some(PUBLIC)),
        ("hr/a", None),
        ("new", Some(PRIVATE)),
    ];
    for (key, mode) in later {
        set_mode(&running.node, key, mode).await;
    }
    // The record is written without a stop or another backup.
    let identity = running.node.database().identity();
    eventually("the last change is recorded", || {
        let mut recorded = Recorded::default();
        recorded.read(&home.storage(), (&identity.digest_key, identity.node), None).unwrap();
        recorded.endings.get(&metadata("new"))
    })
    .await;

    let narrowed = || home.restore(&backup.name, "restored").unwrap().replayed.narrowed;
    assert_eq!(narrowed(), ["closed", "hr/a", "new"].map(|key| format!("the mode of {key}")));
    assert_eq!(narrowed(), [""; 0]);
    let restored = start(&home, "restored").await;
    for (key, _) in later {
        let version = restored.node.database().version(&metadata(key)).await.unwrap().unwrap();
        let Body::Meta(meta) = version.body else { panic!("{key} has no metadata") };
        assert_eq!(meta.effective_mode().to_string(), PRIVATE, "{key}");
    }
    restored.stop().await.unwrap();
    running.stop().await.unwrap();
}

#[tokio::test]
async fn the_records_of_later_nodes_count_but_not_that_of_a_drill_and_damage_is_refused() {
    let home = Home::new();
    let running = start(&home, "data").await;
    for user in ["drill", "later"] {
        AccountAdmin::for_node(&running.node)
            .create_user(name(user), scopes("read"))
            .await
            .unwrap();
    }
    let backup = back_up(&running.node).await;
    running.stop().await.unwrap();
    home.restore(&backup.name, "drill").unwrap();
    let copies = [
        ("drill", start(&home, "drill").await),
        ("later", restore_and_start(&home, &backup, "later").await),
    ];
    for (user, copy) in copies {
        AccountAdmin::for_node(&copy.node).delete_user(&name(user)).await.unwrap();
        copy.stop().await.unwrap();
    }
    let restored = restore_and_start(&home, &backup, "restored").await;
    assert_eq!(users(&restored), ["drill", "root"]);
    let node = restored.node.database().identity().node;
    restored.stop().await.unwrap();

    let files = std::fs::read_dir(home.path("backups")).unwrap().map(|entry| entry.unwrap().path());
    let end = format!("{}.bin", &node.uuid().simple().to_string()[..12]);
    files.filter(|file| file.to_str().unwrap().ends_with(&end)).for_each(|file| flip(&file, 30));
    let error = home.restore(&backup.name, "damaged").unwrap_err();
    assert!(matches!(error, RestoreError::DamagedRecord { .. }), "{error}");
}

#[tokio::test]
async fn after_a_rotation_an_earlier_backup_takes_only_the_current_cluster_file() {
    let home = Home::new();
    let running = start(&home, "data").await;
    AccountAdmin::for_node(&running.node).rotate_key(true).await.unwrap();
    let backup = back_up(&running.node).await;
    let old = ClusterFile::load(&home.path("data").join(STANDALONE_CLUSTER_FILE)).unwrap();
    let (mut new, authenticator) = (old.clone(), running.node.database().authenticator());
    new.add_secret([4; 32]).unwrap();
    authenticator.set_cluster_file(&new);
    eventually("the key is sealed anew", || {
        authenticator.are_sealed(UnixMillis(NOW)).then_some(())
    })
    .await;
    new.promote(1).unwrap();
    new.drop_secret(1).unwrap();
    authenticator.set_cluster_file(&new);
    running.stop().await.unwrap();

    let error = home.restore_as(&backup.name, "restored", Some(old)).unwrap_err();
    assert!(matches!(error, RestoreError::DroppedSecret { .. }), "{error}");
    home.restore_as(&backup.name, "restored", Some(new)).unwrap();
    let restored = start(&home, "restored").await;
    let keys = restored.node.database().authenticator().cluster_keys().unwrap();
    assert!(
        accounts(&restored).signing_keys(UnixMillis(NOW)).any(|(_, key)| keys.can_sign_with(key))
    );
    restored.stop().await.unwrap();
}
