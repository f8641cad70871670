//! Roll calls across nodes, sites and edges.

use std::collections::BTreeMap;

use kvs_client::{Client, Instance, InstanceState, RollCall, RollCallAnswer, RollCallRequest};

use super::{AUTH, Hub, SHOP, administrator, invite, start_edge};
use crate::support::{Application, TwoSites, wait};

async fn roll_call(node: &Client, prefix: &str) -> RollCall {
    let id = node.start_roll_call(prefix, &RollCallRequest::default()).await.unwrap().id;
    let read = async || node.roll_call(prefix, &id).await.ok().filter(|found| found.complete);
    wait::until("the roll call is complete", read).await
}

/// Waits until a roll call lists these users, each with the name and the state of its first instance.
async fn until_listed(node: &Client, prefix: &str, expected: &[(&str, &str, InstanceState)]) {
    let listed = async || {
        let found = roll_call(node, prefix).await;
        let first = found
            .users
            .iter()
            .map(|(user, all)| (user.as_str(), &*all.instances[0].name, all.instances[0].state));
        if first.eq(expected.iter().copied()) { Ok(()) } else { Err(format!("{found:?}")) }
    };
    wait::until("the instances are listed", listed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_roll_call_reaches_another_site_and_any_node_counts_an_answer() {
    let sites = TwoSites::<2, 1>::new("");
    let (fra, iad) = sites.start().await;
    let _web = Application::start(&iad[0].client(), "web-1", "shop").await;
    fra[0].put("shop/cart", r#""bad""#).await;
    let found = roll_call(&fra[0].client(), "shop").await;
    assert_eq!((found.users["anonymous"].refusing, found.nodes.len()), (1, 3), "{found:?}");

    let instance = Instance {
        prefixes: vec!["shop".to_owned()],
        state: InstanceState::Running,
        ..Instance::default()
    };
    let id = fra[0].client().start_roll_call("shop", &RollCallRequest::default()).await.unwrap().id;
    iad[0]
        .client()
        .answer_roll_call(&RollCallAnswer { call: Some(id.clone()), instances: vec![instance] })
        .await;
    let counts = async || {
        let found = fra[1].client().roll_call("shop", &id).await;
        found.is_ok_and(|found| {
            found.users.get("anonymous").is_some_and(|all| (all.running, all.refusing) == (1, 1))
        })
    };
    wait::until("a third node has both answers", counts).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_answers_for_its_applications_and_for_the_edge_below_it() {
    use InstanceState::{Refusing, Running};
    let hub = Hub::start("").await;
    hub.put("catalog/cart", "1").await;
    let region = hub.site.home(2, &hub.invite(SHOP)).with_settings(AUTH);
    let _region = start_edge(&region).await;
    let till = start_edge(&hub.site.home(3, &invite(&region, "till --pull catalog"))).await;
    let _below = Application::start(&till.client(), "till-1", "catalog").await;
    let _own = Application::start(&administrator(&region), "office-1", "catalog").await;
    until_listed(
        &hub.root,
        "catalog",
        &[("edge:anonymous", "shop", Running), ("edge:socket", "shop", Running)],
    )
    .await;
    assert_eq!(roll_call(&hub.root, "state").await.users, BTreeMap::new());
    // The marker follows the write, so the first roll call must not find the earlier state.
    hub.put("catalog/cart", r#""bad""#).await;
    let found = roll_call(&hub.root, "catalog").await;
    assert!(found.users.values().all(|all| all.running == 0), "{found:?}");
    until_listed(
        &hub.root,
        "catalog",
        &[("edge:anonymous", "shop", Refusing), ("edge:socket", "shop", Refusing)],
    )
    .await;
}
