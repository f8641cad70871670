//! The tokens of an edge's applications, and those of the edge itself.

use std::fs;

use kvs_client::Client;

use super::{
    AUTH, DAY, Hub, SHOP, administrator, start_edge, until_error, until_status, until_value,
};
use crate::cluster::lasting::{lasting_token, until_revoked};
use crate::support::TestClock;

#[tokio::test(flavor = "multi_thread")]
async fn an_application_keeps_its_token_while_its_edge_is_off_for_two_months() {
    let hub = Hub::start("").await;
    let clock = TestClock::new(hub.site.home(2, &hub.invite(SHOP)).with_settings(AUTH));
    clock.set(0);
    let edge = start_edge(&clock.home).await;
    clock.home.run("user create till --scope read:catalog".split(' '));
    let created = lasting_token(&clock.home);
    edge.stop().await;
    hub.clock.pass(62 * DAY);
    clock.set(62 * DAY);
    hub.put("catalog/price", "2").await;
    let edge = start_edge(&clock.home).await;
    let till = Client::new(&edge.url(), Some(&created.token)).unwrap();
    until_value(&till, "catalog/price", Some("2")).await;
    clock.home.run(["token", "revoke", &created.about.id.to_string()]);
    until_revoked(&edge, &created.token).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn revoking_the_tokens_of_an_edge_locks_it_out_until_it_is_invited_again() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    hub.run("token revoke --user shop");
    edge.stop().await;
    let edge = home.start_ready().await;
    until_status(&administrator(&home), |status| status.error.is_some()).await;
    edge.stop().await;
    hub.invite(SHOP);
    start_edge(&home).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_that_uses_a_later_invitation_ends_the_earlier_one() {
    let hub = Hub::start("").await;
    let (_, old) = hub.shop("").await;
    // The device now has another token than that of its invitation.
    hub.run("token rotate-key --revoke-old");
    let file = hub.site.path("later.edge");
    fs::write(&file, hub.run("edge invite shop")).unwrap();
    hub.put("catalog/a", "2").await;
    old.wait_for_value("catalog/a", "2").await;

    let new = start_edge(&hub.site.home(3, &format!("edge_file: {}\n", file.display()))).await;
    hub.put("catalog/a", "3").await;
    new.wait_for_value("catalog/a", "3").await;
    until_error(&old, "revoked").await;
    assert_eq!(old.text("catalog/a").await.unwrap(), "2");

    hub.invite("shop");
    until_error(&new, "revoked").await;
    old.put("state/b", "1").await;
    until_value(&hub.root, "state/b", Some("1")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_shows_the_token_of_an_edge_with_its_prefixes() {
    let hub = Hub::start("").await;
    hub.invite("shop --pull catalog --pull prices");
    let listed = hub.root.tokens(Some("shop")).await.unwrap().remove(0);
    assert_eq!(listed.scopes, ["read", "write", "delete"]);
    assert_eq!(listed.effective_scopes.unwrap(), ["read:catalog", "read:prices"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_names_its_application_with_an_expired_token() {
    let hub = Hub::start("").await;
    let clock = TestClock::new(hub.site.home(2, &hub.invite(SHOP)).with_settings(AUTH));
    clock.pass(0);
    let edge = start_edge(&clock.home).await;
    clock.home.run("user create till --scope read:catalog".split(' '));
    let token = clock.home.run("token create --user till --ttl 1s".split(' '));
    let till = Client::new(&edge.url(), Some(token.trim())).unwrap();
    for attempt in 1..=3 {
        clock.pass(attempt * 5_000);
        assert_eq!(till.whoami().await.unwrap_err().status(), Some(401));
    }
    let problems = administrator(&clock.home).health().await.unwrap().problems.unwrap();
    let found = problems.iter().find(|one| one.code == "credential-expired");
    assert!(found.is_some_and(|one| one.cause.contains("\"till\"")), "{problems:?}");
    assert!(found.is_some_and(|one| one.next_step.contains("create --user till ")), "{problems:?}");
    hub.until_listed(|edge| {
        let error = edge.error.as_deref().unwrap_or_default();
        edge.state == "failing" && error.starts_with("credential-expired") && error.contains("till")
    })
    .await;
    super::until_mirrored(&administrator(&clock.home)).await;
    clock.home.run("user disable till".split(' '));
    hub.until_listed(|edge| edge.state == "ok").await;
}
