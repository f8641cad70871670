//! Which cluster file a restore takes, and what it finds about the others.

use super::*;
use crate::cluster::STANDALONE_CLUSTER_FILE;
use crate::node::accounts::AccountAdmin;

/// Returns the name of a backup of a standalone node with a sealed signing key, and its file.
async fn standalone(home: &Home) -> (String, ClusterFile) {
    let running = home.start_with(|settings| settings.auth_enabled = true);
    running.node.database().authenticator().ready().await;
    // The first key identifies the file even after it was revoked.
    AccountAdmin::for_node(&running.node).rotate_key(true).await.unwrap();
    let name = back_up(&running.node).await.name;
    running.stop().await.unwrap();
    (name, ClusterFile::load(&home.path("data").join(STANDALONE_CLUSTER_FILE)).unwrap())
}

#[tokio::test]
async fn the_file_of_a_standalone_node_counts_only_if_it_belongs_to_the_backup() {
    let home = Home::new();
    let ((name, own), other) =
        (standalone(&home).await, ClusterFile::new([1; 16], [2; 32], [3; 32]));
    let findings = |dir| Findings::of(&home.path(dir), UnixMillis(NOW)).unwrap();
    for (dir, file, is_foreign) in [("own", &own, false), ("other", &other, true)] {
        std::fs::create_dir(home.path(dir)).unwrap();
        file.save(&home.path(dir).join(STANDALONE_CLUSTER_FILE)).unwrap();
        for _repeated in 0..2 {
            let restored = home.restore(&name, dir).unwrap();
            assert_eq!(restored.new_cluster, is_foreign);
            assert_eq!(restored.cluster == file.cluster(), !is_foreign);
        }
        assert_eq!(findings(dir).has_unused_file, is_foreign);
    }

    assert_eq!(
        home.restore_as(&name, "moved", Some(other.clone())).unwrap().cluster,
        other.cluster()
    );
    assert!(findings("own").has_signing_keys && !findings("moved").has_signing_keys);
    let mut rotated = own;
    rotated.add_secret([4; 32]).unwrap();
    rotated.promote(1).unwrap();
    rotated.drop_secret(1).unwrap();
    let error = home.restore_as(&name, "given", Some(rotated)).unwrap_err();
    assert!(matches!(error, RestoreError::OtherSecret), "{error}");
}

#[tokio::test]
async fn a_standalone_node_keeps_its_secrets_when_it_founds_a_cluster() {
    let home = Home::new();
    let (_, own) = standalone(&home).await;
    home.start_with(|settings| settings.clustering_enabled = true).stop().await.unwrap();
    assert_eq!(ClusterFile::load(&home.path("data/cluster.kvs")).unwrap().cluster(), own.cluster());
}
