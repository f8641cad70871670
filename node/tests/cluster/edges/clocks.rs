//! Wrong clocks at an edge or its hub.

use kvs_edge::status::Edge;
use kvs_system::time::{Clock as _, SystemClock};

use super::{Hub, administrator, start_edge, until_error, until_mirrored, until_value};
use crate::cluster::accounts::AUTH;
use crate::cluster::clocks::{DAY, HOUR, put_lease, token, until_clock_problems};
use crate::support::{TestClock, json};

#[tokio::test(flavor = "multi_thread")]
async fn an_offline_edge_that_boots_in_the_past_serves_valid_tokens_and_no_expired_ones() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    edge.stop().await;
    let clock = TestClock::new(home.with_settings(AUTH));
    let mut edge = start_edge(&clock.home).await;
    edge.wait_until_ready().await;
    let [(valid, _), (expired, _)] = ["1d", "1s"].map(|ttl| token(&clock.home, ttl));
    hub.proxy.cut();
    clock.pass(10_000);
    valid.put("state/a", json("2")).await.unwrap();
    for error in [-HOUR, -SystemClock.now().0.cast_signed()] {
        edge.kill();
        clock.set(error);
        edge = clock.home.start_ready().await;
        edge.wait_until_ready().await;
        valid.get("catalog/a").await.unwrap();
        put_lease(&valid, &format!("state/{error}"), "1d").await;
        assert_eq!(expired.get("catalog/a").await.unwrap_err().status(), Some(401));
        hub.proxy.repair();
        until_value(&hub.root, &format!("state/{error}"), Some("1")).await;
        hub.proxy.cut();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offline_delete_reaches_the_hub_after_the_edge_was_ahead() {
    for error in [2 * HOUR, 60 * DAY] {
        let hub = Hub::start("").await;
        let (home, edge) = hub.shop("tombstone_retention: 1s\n").await;
        edge.stop().await;
        let clock = TestClock::new(home);
        clock.set(error);
        let edge = clock.home.start_ready().await;
        hub.put("catalog/a", "2").await;
        edge.wait_for_value("catalog/a", "2").await;
        edge.stop().await;
        hub.proxy.cut();
        clock.set(0);
        let edge = clock.home.start_ready().await;
        edge.delete("state/a").await;
        assert!(until_error(&edge, "/api/mirror").await.pending_writes > 0);
        hub.proxy.repair();
        until_value(&hub.root, "state/a", None).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clock_that_is_ahead_ends_no_lease_at_the_other_store() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    put_lease(&hub.root, "catalog/lease", "1d").await;
    put_lease(&edge.client(), "state/lease", "1d").await;
    until_value(&hub.root, "state/lease", Some("1")).await;
    edge.wait_for_value("catalog/lease", "1").await;
    edge.stop().await;
    let clock = TestClock::new(home);
    for (wrong, right, value) in [(&clock, &hub.clock, "2"), (&hub.clock, &clock, "3")] {
        wrong.set(40 * DAY);
        let edge = clock.home.start_ready().await;
        // This error is shown only once all prefixes were compared.
        until_error(&edge, "clocks").await;
        edge.put("state/a", value).await;
        until_value(&hub.root, "state/a", Some(value)).await;
        for key in ["catalog/lease", "state/lease"] {
            administrator(&right.home).get(key).await.unwrap();
        }
        wrong.set(0);
        until_mirrored(&edge.client()).await;
        until_clock_problems(&edge.client(), &[]).await;
        edge.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_that_was_off_for_forty_days_takes_the_date_that_its_hub_shows_too() {
    let hub = Hub::start("").await;
    let (home, edge) = hub.shop("").await;
    edge.stop().await;
    let clock = TestClock::new(home);
    hub.clock.pass(40 * DAY);
    clock.set(40 * DAY);
    let earliest = SystemClock.now().0 + (40 * DAY).cast_unsigned();
    let edge = start_edge(&clock.home).await;
    edge.put("state/a", "2").await;
    assert!(edge.get("state/a").await.unwrap().timestamp >= earliest);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_hub_dates_contacts_from_before_and_after_its_clock_was_ahead() {
    let hub = Hub::start("").await;
    let began = SystemClock.now().0;
    hub.shop("").await.1.kill();
    hub.clock.set(2 * HOUR);
    hub.put("catalog/a", "2").await;
    hub.clock.set(0);
    until_clock_problems(&hub.root, &["timestamps-ahead"]).await;
    let _later = start_edge(&hub.site.home(3, &hub.invite("till --pull catalog"))).await;
    hub.until_listed(|edge| edge.name == "till" && edge.current_at.is_some()).await;
    let edges: Vec<Edge> = hub.root.list_route("api/edges").await.unwrap();
    let period = began - 5_000..SystemClock.now().0 + 5_000;
    let mut dates = edges.iter().flat_map(|edge| [edge.last_contact, edge.current_at]).flatten();
    assert!(dates.all(|date| period.contains(&date)), "{period:?}: {edges:?}");
}

#[test]
#[ignore = "needs faketime"]
fn the_program_starts_with_a_library_that_fakes_its_clock() {
    let mut faked = std::process::Command::new("faketime");
    let output =
        faked.args(["-m", "-f", "-1h", crate::support::KVS, "--version"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
