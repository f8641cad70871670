//! What has become of a running node whose join failed after its restart, and the way back.

use std::path::Path;

use kvs_cli::Failure;
use kvs_runtime::backup::start_over::INVITATION;
use kvs_runtime::cluster::STANDALONE_CLUSTER_FILE;
use kvs_storage::local::kept;
use kvs_system::format::shell_word;
use uuid::Uuid;

use crate::commands::cluster::originals::Originals;
use crate::commands::cluster::own_node::OwnNode;

pub(super) struct Aftermath<'a> {
    node: &'a OwnNode,
    former_cluster: Option<Uuid>,
    /// The newest backup that the node had kept before.
    earlier_archive: Option<String>,
}

impl<'a> Aftermath<'a> {
    /// Call this before the restart.
    pub(super) fn new(node: &'a OwnNode, former_cluster: Option<Uuid>) -> Self {
        Self { node, former_cluster, earlier_archive: newest_archive(&node.settings.data_dir) }
    }

    pub(super) fn explain(&self, failure: &Failure, originals: &Originals) -> Failure {
        let OwnNode { config, settings } = self.node;
        let mut parts = vec![match self.node.client() {
            Ok(None) => {
                "the node does not run, and goes on joining when it does; see its log".to_owned()
            }
            _ => failure.to_string(),
        }];
        parts.extend(
            originals
                .save_beside(config)
                .map(|copy| format!("its former settings are in {}", copy.display())),
        );
        let archive = newest_archive(&settings.data_dir);
        if let Some(archive) = archive.filter(|new| Some(new) != self.earlier_archive.as_ref()) {
            parts.push(self.way_back(&archive));
        } else if settings.data_dir.join(INVITATION).exists() {
            parts.push("it still has all its data".to_owned());
        }
        Failure::new(parts.join("; "))
    }

    fn way_back(&self, archive: &str) -> String {
        let data_dir = &self.node.settings.data_dir;
        let secrets = self.former_cluster.map_or_else(
            || data_dir.join(STANDALONE_CLUSTER_FILE),
            |cluster| kept::cluster_file(&kept::folder(data_dir), cluster),
        );
        let option = secrets
            .exists()
            .then(|| format!(" --cluster {}", shell_word(&secrets.to_string_lossy())));
        format!(
            "it has given up its store; to go back, stop it, run `kvs backup restore {}{} --data-dir NEW`, and start \
             it with the former settings and `data_dir: NEW`",
            shell_word(archive),
            option.unwrap_or_default()
        )
    }
}

fn newest_archive(data_dir: &Path) -> Option<String> {
    let paths = kept::list(data_dir).into_iter().map(|kept| kept.path);
    paths.rev().find(|path| path.strip_suffix(".tar.zst").is_some())
}
