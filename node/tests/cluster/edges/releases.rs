//! Hubs, edges and invitations of release 0.2, with those of this one.

use super::{Hub, SHOP, invite, start_edge, until_mirrored, until_value};
use crate::support::release_0_2;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program of release 0.2 in KVS_RELEASED_0_2"]
async fn an_edge_of_release_0_2_is_listed_with_what_it_mirrors_and_follows_after_its_upgrade() {
    let hub = Hub::start("").await;
    hub.put("promo/a", "1").await;
    let home = hub.site.home(2, &hub.invite(SHOP));
    let edge = start_edge(&home.with_program(&release_0_2())).await;
    hub.until_listed(|edge| edge.state == "ok" && edge.mirrored.is_some()).await;
    hub.run("edge invite shop --pull catalog --pull promo --push state");
    hub.until_listed(|edge| edge.state == "updating" && edge.version.as_deref() == Some("0.2"))
        .await;
    edge.put("state/a", "1").await;
    until_value(&hub.root, "state/a", Some("1")).await;
    edge.stop().await;
    let edge = start_edge(&home).await;
    until_value(&edge.client(), "promo/a", Some("1")).await;
    hub.until_listed(|edge| edge.state == "ok").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program of release 0.2 in KVS_RELEASED_0_2"]
async fn a_new_edge_works_with_a_hub_of_release_0_2_and_its_invitation_outlasts_revoked_keys() {
    let mut hub = Hub::start("").await;
    let old = hub.home.with_program(&release_0_2());
    hub.process.stop().await;
    hub.process = old.start_ready().await;
    hub.put("catalog/a", "0").await;
    let edge = start_edge(&hub.site.home(2, &invite(&old, SHOP))).await;
    for (text, home) in [("1", hub.home.clone()), ("2", old)] {
        hub.process.stop().await;
        hub.process = home.start_ready().await;
        if text == "1" {
            hub.until_listed(|edge| !edge.hub.is_empty()).await;
            hub.run("token rotate-key --revoke-old");
        }
        hub.put("catalog/a", text).await;
        edge.put("state/a", text).await;
        edge.wait_for_value("catalog/a", text).await;
        until_value(&hub.root, "state/a", Some(text)).await;
        until_mirrored(&edge.client()).await;
    }
}
