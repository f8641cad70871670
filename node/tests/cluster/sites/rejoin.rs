//! A site that is refused joins again, and its writes are merged.

use kvs_client::Client;
use serde_json::Value;

use super::{replicate, until_apart, wait_for_link_error};
use crate::support::{Home, Process, TwoSites, all_linked, kvs, wait};

const ADVICE: &str = "run `kvs cluster rejoin`";

fn refusal<'a>(home: &Home, arguments: impl IntoIterator<Item = &'a str>) -> String {
    let output = home.attempt(arguments);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

async fn remove_iad(fra: &Home) {
    let remove = async || fra.attempt(["cluster", "remove", "--site", "iad", "--yes"]);
    wait::until("the site is removed", async || remove().await.status.success()).await;
}

/// The status over the admin socket, which needs no token.
fn status(home: &Home) -> Value {
    let output = home.attempt(["cluster", "status", "--json"]);
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_site_comes_back_with_one_rejoin_and_one_merge() {
    let sites = TwoSites::<1, 3>::new("");
    let (fra, iad) = sites.start().await;
    assert!(refusal(&sites.iad[0], ["cluster", "rejoin", "--yes"]).contains("nothing"));
    sites.proxy.cut();
    remove_iad(&sites.fra[0]).await;
    fra[0].put("fra", "1").await;
    sites.proxy.repair();
    wait_for_link_error(&fra[0], "site iad was removed").await;
    assert!(refusal(&sites.fra[0], ["cluster", "rejoin", "--yes"]).contains("nothing"));
    wait_for_link_error(&iad[1], ADVICE).await;
    for (at, node) in iad.iter().enumerate() {
        node.put(&format!("iad/{at}"), "1").await;
    }
    let unconfirmed = sites.iad[1].attempt(["cluster", "rejoin"]);
    assert_eq!(unconfirmed.status.code(), Some(2), "{unconfirmed:?}");
    let mistyped = kvs().args(["cluster", "rejoin", "iad"]).output().unwrap();
    let advice = String::from_utf8(mistyped.stderr).unwrap();
    assert!(advice.contains("on the machine of the node that is to rejoin"), "{advice}");

    let shown = sites.iad[1].run(["cluster", "rejoin", "--yes"]);
    assert!(shown.contains("which has 4 members"), "{shown}");
    assert!(shown.contains("add key iad/2") && shown.contains("3 to add"), "{shown}");
    all_linked(&fra, &iad).await;
    assert_eq!(
        (iad[0].text("fra").await.as_deref(), fra[0].text("iad/0").await),
        (Some("1"), None)
    );
    sites.iad[1].run(["cluster", "merge"]);
    for (at, node) in iad.iter().enumerate() {
        fra[0].wait_for_value(&format!("iad/{at}"), "1").await;
        assert_eq!(node.status().await.unwrap().kept_stores.len(), 1);
    }
    replicate(&fra, &iad, "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_returns_while_its_site_rejoins_neither_blocks_it_nor_is_copied() {
    let sites = TwoSites::<1, 2>::new("");
    let (fra, [asked, away]) = sites.start().await;
    sites.proxy.cut();
    remove_iad(&sites.fra[0]).await;
    away.put("unmerged", "1").await;
    away.stop().await;
    sites.proxy.repair();
    wait_for_link_error(&asked, ADVICE).await;
    let before = wait::until("the site rejoins", async || asked.client().rejoin_site().await).await;
    sites.proxy.cut();
    asked.wait_for_status("a new id", |status| status.node != before.node).await;
    let iad = [asked, sites.iad[1].start()];
    iad[1].wait_until_ready().await;
    sites.proxy.repair();
    iad[1].wait_for_status("its kept store", |status| !status.kept_stores.is_empty()).await;
    all_linked(&fra, &iad).await;
    assert_eq!(fra[0].text("unmerged").await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_site_replaces_its_former_ids_and_is_never_copied() {
    let sites = TwoSites::<1, 1>::new("tombstone_retention: 1s\n");
    let (fra, [iad]) = sites.start().await;
    let home = &sites.iad[0];
    iad.put("deleted", "1").await;
    fra[0].wait_for_value("deleted", "1").await;
    iad.stop().await;
    let image = home.copied("image", home.address());
    let iad = home.start();
    fra[0].delete("deleted").await;
    let deleted_at = fra[0].status().await.unwrap().now;
    fra[0].wait_for_status("the purge", |status| status.horizon > deleted_at).await;
    iad.stop().await;
    home.restore(&image);
    let iad = [home.start()];
    iad[0].wait_until_ready().await;
    wait_for_link_error(&fra[0], "site iad has missed deletes").await;
    assert_eq!(fra[0].client().rejoin_site().await.unwrap_err().status(), Some(409));
    wait_for_link_error(&iad[0], ADVICE).await;
    iad[0].put("own", "1").await;

    assert!(home.run(["cluster", "rejoin", "--yes"]).contains("which has 2 members"));
    home.run(["cluster", "merge"]);
    fra[0].wait_for_value("own", "1").await;
    assert_eq!(iad[0].text("deleted").await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_names_what_the_cluster_may_have_deleted() {
    let sites = TwoSites::<1, 1>::new("tombstone_retention: 1s\n");
    let (fra, iad) = sites.start().await;
    sites.proxy.cut();
    until_apart(&fra).await;
    iad[0].put("both", "1").await;
    fra[0].put("both", "2").await;
    fra[0].delete("both").await;
    remove_iad(&sites.fra[0]).await;
    let now = fra[0].status().await.unwrap().now;
    fra[0].wait_for_status("the purge", |status| status.horizon > now).await;
    sites.proxy.repair();
    wait_for_link_error(&iad[0], ADVICE).await;
    let shown = sites.iad[0].run(["cluster", "rejoin", "--yes"]);
    assert!(shown.contains("add key both: ") && shown.contains("cannot know"), "{shown}");
}

/// Returns the nodes of `iad` after a rejoin. The first has kept an older store than the second.
async fn with_two_kept_stores(sites: &TwoSites<1, 2>) -> ([Process; 1], [Process; 2]) {
    let (fra, [early, late]) = sites.start().await;
    sites.proxy.cut();
    for key in ["release", "deleted"] {
        early.put(key, "1").await;
        late.wait_for_value(key, "1").await;
    }
    early.kill();
    // More writes than the history keeps.
    for number in 2..=20 {
        late.put("release", &number.to_string()).await;
    }
    late.delete("deleted").await;
    late.stop().await;
    remove_iad(&sites.fra[0]).await;
    sites.proxy.repair();
    for home in &sites.iad {
        let mut rejoin = kvs();
        rejoin.args(["cluster", "rejoin", "--yes"]).arg(home.write_config());
        assert!(rejoin.current_dir(home.folder()).output().unwrap().status.success());
    }
    let iad = sites.iad.each_ref().map(Home::start);
    all_linked(&fra, &iad).await;
    (fra, iad)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_writes_of_a_site_win_whichever_store_is_merged_first() {
    for order in [[0, 1], [1, 0]] {
        let sites = TwoSites::<1, 2>::new("");
        let (fra, iad) = with_two_kept_stores(&sites).await;
        for at in order {
            sites.iad[at].run(["cluster", "merge"]);
        }
        all_linked(&fra, &iad).await;
        let found = (fra[0].text("release").await, fra[0].text("deleted").await);
        assert_eq!(found, (Some("20".to_owned()), None), "{order:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_that_rejoins_never_accepts_again_what_it_had_revoked() {
    let sites = TwoSites::<1, 1>::new("auth_enabled: true\n");
    let (here, there) = (&sites.iad[0], &sites.fra[0]);
    let fra = there.start_ready().await;
    let tokens = ["revoked", "disabled", "kept"].map(|user| {
        there.run(["user", "create", user, "--scope", "read"]);
        let created = there.run(["token", "create", "--user", user, "--json"]);
        serde_json::from_str::<Value>(&created).unwrap()
    });
    there.run(["put", "a", "1"]);
    let iad = here.start_ready().await;
    let answers = async |node: &Process| {
        let mut answers = Vec::new();
        for token in &tokens {
            let client = Client::new(&node.url(), token["token"].as_str()).unwrap();
            answers.push(client.get("a").await.map_or_else(|error| error.status(), |_| Some(200)));
        }
        answers
    };
    sites.proxy.cut();
    here.run(["token", "revoke", tokens[0]["id"].as_str().unwrap()]);
    here.run(["user", "disable", "disabled"]);
    remove_iad(there).await;
    sites.proxy.repair();
    wait::until("the link is refused", async || status(here).to_string().contains(ADVICE)).await;
    let (before, expected) = (status(here)["node"].clone(), [Some(401), Some(401), Some(200)]);

    let home = here.clone();
    let rejoin = kvs_system::task::spawn_blocking(move || home.run(["cluster", "rejoin", "--yes"]));
    wait::until("the node has rejoined, and accepts tokens", async || {
        let (has_rejoined, answers) = (rejoin.is_finished(), answers(&iad).await);
        assert!(!answers[..2].contains(&Some(200)), "{answers:?}");
        has_rejoined && answers == expected
    })
    .await;
    rejoin.await.unwrap();
    assert_ne!(status(here)["node"], before);
    wait::until("the other site refuses them too", async || answers(&fra).await == expected).await;
}
