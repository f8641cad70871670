//! Starts the node of a test.

use std::net::SocketAddr;
use std::sync::Arc;

use kvs_api::http::App;
use kvs_config::Settings;
use kvs_runtime::node::running::Running;
use kvs_system::time::ManualClock;
use tempfile::TempDir;
use tokio::sync::OnceCell;

use super::{EngineGuard, START, TestNode};

/// Describes a node in a temporary directory, with a manual clock. It has the defaults of the product, so it founds a
/// cluster of its own.
pub(crate) struct Builder {
    pub(crate) settings: Settings,
    pub(super) dir: TempDir,
    pub(super) clock: Arc<ManualClock>,
}

impl Builder {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        // Many nodes run at once, so each has a free port and the smaller digest tree.
        let settings = Settings {
            data_dir: dir.path().to_owned(),
            peer_port: Some(0),
            digest_leaves: 65_536,
            ..Settings::default()
        };
        Self { settings, dir, clock: Arc::new(ManualClock::at(START)) }
    }

    pub(crate) fn without_authentication(self) -> Self {
        self.with(|settings| settings.auth_enabled = false)
    }

    pub(crate) fn with(mut self, change: impl FnOnce(&mut Settings)) -> Self {
        change(&mut self.settings);
        self
    }

    /// Starts the node without a server for clients.
    pub(crate) fn start(self) -> TestNode {
        let address = SocketAddr::new(self.settings.bind_address, self.settings.port);
        self.start_at(address)
    }

    /// Starts the node for a server that has bound this address.
    pub(crate) fn start_at(self, address: SocketAddr) -> TestNode {
        let Self { settings, dir, clock } = self;
        let running = Running::start_at(settings, clock.clone(), address).unwrap();
        let engine = EngineGuard(running.node.cluster().map(|cluster| cluster.engine.clone()));
        let app = App::new(running.node.clone());
        TestNode { engine, app, ready: OnceCell::new(), running, clock, dir }
    }
}
