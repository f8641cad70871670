//! An edge whose hub has two sites.

use kvs_load::proxy::{Line, Proxy};

use super::{
    AUTH, SHOP, administrator, invite, start_edge, until_error, until_mirrored, until_value,
};
use crate::support::{Site, TwoSites, wait};

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_waits_for_writes_of_a_lost_site_until_that_is_forgotten_and_then_says_so() {
    let sites = TwoSites::<1, 1>::new("");
    let [fra, iad] = [&sites.fra[0], &sites.iad[0]]
        .map(|home| home.with_settings(AUTH).with_settings("session_wait: 1s\n"));
    let (lost, survivor) = (fra.start_ready().await, iad.start_ready().await);
    lost.wait_until_ready().await;
    survivor.wait_until_ready().await;
    let second_address = Proxy::start(vec![iad.address()], Line::default()).unwrap();
    second_address.cut();
    let hubs = format!("--hub {} --hub {}", fra.address(), second_address.address());
    let (shop, invitation) = (Site::new(), invite(&fra, &format!("{SHOP} {hubs}")));
    fra.run(["put", "catalog/a", "1"]);
    let edge = start_edge(&shop.home(1, &invitation)).await;
    let is_copied = async || iad.run(["edge", "list"]).contains(" ok ");
    wait::until("the other site knows the edge", is_copied).await;
    until_value(&administrator(&iad), "catalog/a", Some("1")).await;

    sites.proxy.cut();
    fra.run(["put", "catalog/a", "2"]);
    edge.put("state/a", "1").await;
    edge.wait_for_value("catalog/a", "2").await;
    until_value(&administrator(&fra), "state/a", Some("1")).await;
    lost.kill();
    second_address.repair();
    until_error(&edge, "until the hub forgets that node or site").await;
    assert_eq!(edge.text("catalog/a").await.unwrap(), "2");

    let hub = administrator(&iad);
    wait::until("the site is forgotten", async || hub.forget_site("fra").await).await;
    edge.wait_for_value("catalog/a", "1").await;
    until_value(&hub, "state/a", Some("1")).await;
    let events = until_mirrored(&edge.client()).await.events;
    assert!(events.iter().any(|event| event.text.contains("may go back")), "{events:?}");
}
