//! Hubs and edges on the data that earlier releases have left.

use std::fs;

use kvs_edge::invitation::Invitation;

use super::{Hub, until_error, until_mirrored, until_value};
use crate::support::{Home, Scene, TestClock};

impl Hub {
    /// Starts the first node of a scene as the hub.
    pub(super) async fn of_scene(scene: Scene) -> Self {
        Self::start_in(scene.site, scene.offset, "").await
    }

    /// The home of an edge of its scene. The invitation stays as recorded, except that a file leads to the hub's new address.
    pub(super) fn recorded_edge(&self, number: u8) -> Home {
        let clock = TestClock::new(self.site.home(number, "edge_file: invitation\n"));
        clock.set(self.clock.offset());
        let [file, url_file] = ["invitation", "hub"].map(|name| clock.home.folder().join(name));
        fs::write(&url_file, format!("http://{}", self.proxy.address())).unwrap();
        let recorded = Invitation::parse(&fs::read_to_string(&file).unwrap()).unwrap();
        let invitation = Invitation { url_file: Some(url_file), ..recorded };
        fs::write(file, serde_json::to_vec(&invitation).unwrap()).unwrap();
        clock.home
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_of_any_release_is_upgraded_without_its_hub_and_then_pushes_its_pending_writes() {
    for scene in Scene::of_each_release("edge") {
        let hub = Hub::of_scene(scene).await;
        hub.proxy.cut();
        let edge = hub.recorded_edge(2).start_ready().await;
        assert!(until_error(&edge, "/api/mirror").await.pending_writes >= 3);
        assert_eq!(edge.text("catalog/deleted").await.as_deref(), Some("1"));
        assert!(hub.root.get("state/deleted").await.is_ok());

        hub.proxy.repair();
        let values = [("kept", Some("1")), ("changed", Some("2")), ("new", Some("2"))];
        for (name, text) in values.into_iter().chain([("deleted", None)]) {
            for store in [&hub.root, &edge.client()] {
                until_value(store, &format!("state/{name}"), text).await;
                until_value(store, &format!("catalog/{name}"), text).await;
            }
        }
        until_mirrored(&edge.client()).await;
        hub.until_listed(|edge| edge.state == "ok" && edge.pending_writes == 0).await;
        assert_eq!(edge.text("own").await.as_deref(), Some("1"));
        assert_eq!(hub.root.get("own").await.unwrap_err().status(), Some(404));
    }
}
