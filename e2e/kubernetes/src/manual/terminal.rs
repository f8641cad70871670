//! The shell in which a reader of the manual types its commands.

use std::fs;
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::Text;
use crate::failure::Failure;
use crate::machine;
use crate::testbed::Cluster;

/// What commands may use of the repository.
const SOURCES: [&str; 4] = ["charts", "crds", "examples", "install.yaml"];
/// Makes every failed command fail its script, and passes shell functions on to the next script.
const PRELUDE: &str = r#"set -euo pipefail
cd "$1"
export KUBECONFIG=$1/kubeconfig
source ./functions
trap 'declare -f >functions' EXIT"#;

/// A folder with a kubeconfig of its own. Files and shell functions stay from one block to the next; variables do not.
pub(crate) struct Terminal {
    folder: PathBuf,
}

impl Terminal {
    /// Opens a terminal whose current context is the namespace of this cluster.
    pub(crate) async fn open(cluster: &Cluster) -> Result<Self, Failure> {
        Self::with_contexts(&[("default", cluster)]).await
    }

    /// Opens a terminal with a named context for the namespace of each cluster. The first is the current one.
    pub(crate) async fn with_contexts(contexts: &[(&str, &Cluster)]) -> Result<Self, Failure> {
        let name = format!("kvs-e2e-{:x}", rand::random::<u64>());
        let folder = std::env::temp_dir().join(name);
        // It will contain credentials.
        fs::DirBuilder::new().mode(0o700).create(&folder)?;
        let terminal = Self { folder };
        for source in SOURCES {
            symlink(fs::canonicalize(source)?, terminal.path(source))?;
        }
        fs::write(terminal.path("kubeconfig"), kubeconfig(contexts).await?.to_string())?;
        fs::write(terminal.path("functions"), "")?;
        Ok(terminal)
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.folder.join(file)
    }

    /// Runs commands of a page, and returns their standard output.
    pub(crate) async fn run(&self, commands: &Text) -> Result<String, Failure> {
        self.shell(&commands.0).await
    }

    /// Runs commands that are on no page: a preparation, a check, or a function that stands in for a program.
    pub(crate) async fn shell(&self, commands: &str) -> Result<String, Failure> {
        let script = format!("{PRELUDE}\n{commands}");
        let folder = self.folder.to_string_lossy();
        machine::run(Path::new("bash"), &["-c", &script, "bash", &folder]).await
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // A leftover folder affects no other terminal.
        let _ = fs::remove_dir_all(&self.folder);
    }
}

async fn kubeconfig(named: &[(&str, &Cluster)]) -> Result<Value, Failure> {
    let (mut clusters, mut users, mut contexts) = (Vec::new(), Vec::new(), Vec::new());
    for (name, Cluster { testbed, namespace, .. }) in named {
        let own = testbed.kubectl(&["config", "view", "--minify", "--flatten", "-ojson"]).await?;
        let own: Value = serde_json::from_str(&own)?;
        clusters.push(json!({ "name": name, "cluster": own["clusters"][0]["cluster"] }));
        users.push(json!({ "name": name, "user": own["users"][0]["user"] }));
        let context = json!({ "cluster": name, "user": name, "namespace": namespace });
        contexts.push(json!({ "name": name, "context": context }));
    }
    Ok(json!({
        "apiVersion": "v1", "kind": "Config", "current-context": named.first().map(|(name, _)| name),
        "clusters": clusters, "users": users, "contexts": contexts,
    }))
}
