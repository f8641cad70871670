//! Tokens that last until they are revoked, through rotations, absences, restores and releases.

use std::fs;

use kvs_client::{Client, CreatedToken, NewToken};
use rustix::process::Signal;

use super::accounts::AUTH;
use super::clocks::DAY;
use crate::support::{Home, Process, Site, TestClock, all_ready, last_release, signal, wait};

fn run(home: &Home, line: &str) -> String {
    home.run(line.split(' '))
}

/// The notices of a command that must succeed.
fn notices(home: &Home, line: &str) -> String {
    let output = home.attempt(line.split(' '));
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

pub(super) fn lasting_token(home: &Home) -> CreatedToken {
    serde_json::from_str(&run(home, "token create --user till --ttl never --json")).unwrap()
}

fn client(node: &Process, token: &str) -> Client {
    Client::new(&node.url(), Some(token)).unwrap()
}

async fn until_accepted(node: &Process, token: &str) {
    wait::until("the token is accepted", async || client(node, token).whoami().await).await;
}

pub(super) async fn until_revoked(node: &Process, token: &str) {
    let is_revoked = async || {
        let response = client(node, token).whoami().await;
        response.is_err_and(|error| error.to_string().contains("was revoked"))
    };
    wait::until("the token is refused", is_revoked).await;
}

async fn two_members(site: &Site) -> ([TestClock; 2], [Process; 2]) {
    let clocks = site.cluster(AUTH).map(TestClock::new);
    let nodes = clocks.each_ref().map(|clock| {
        clock.set(0);
        clock.home.start()
    });
    all_ready(&nodes.each_ref()).await;
    (clocks, nodes)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lasting_token_outlives_rotations_and_nine_years_but_not_its_signing_key() {
    let site = Site::new();
    let clock = TestClock::new(site.home(1, AUTH));
    clock.set(0);
    let (home, node) = (&clock.home, clock.home.start_ready().await);
    run(home, "user create till --scope read");
    let first = lasting_token(home);
    run(home, "token rotate-key");
    let second = lasting_token(home);
    assert_ne!(first.about.kid, second.about.kid);
    for (done, step) in ["add", "promote 2", "drop 2"].into_iter().enumerate() {
        let mut rotate = home.program();
        rotate
            .args(["cluster", "rotate"])
            .arg(home.data().join("cluster.kvs"))
            .args(step.split(' '));
        assert!(rotate.output().unwrap().status.success());
        signal(node.pid().cast_signed(), Signal::HUP);
        let has_step = async || node.log().matches("reloaded the cluster file").count() > done;
        wait::until(step, has_step).await;
    }
    node.stop().await;
    clock.set(9 * 365 * DAY);
    let node = home.start_ready().await;
    for created in [&first, &second] {
        until_accepted(&node, &created.token).await;
    }

    let ended = notices(home, "token rotate-key --revoke-old");
    assert!(ended.contains("ended 2 tokens") && ended.contains("ones: till"), "{ended}");
    until_revoked(&node, &first.token).await;
    let again = notices(home, "token rotate-key --revoke-old");
    assert!(!again.contains("ended"), "{again}");
    until_accepted(&node, &lasting_token(home).token).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_missed_a_revocation_ends_the_tokens_and_their_successors_at_its_return() {
    let site = Site::new();
    let (clocks, [present, absent]) = two_members(&site).await;
    let [first, second] = [&clocks[0].home, &clocks[1].home];
    run(first, "user create till --scope *");
    run(first, "user create other --scope read");
    let lasting = lasting_token(first);
    let stolen = run(first, "token create --user till --ttl 30d");
    until_accepted(&absent, stolen.trim()).await;
    absent.stop().await;
    let is_named =
        async || notices(first, "token revoke --user till").contains("cannot be reached");
    wait::until("the revocation names the absent member", is_named).await;
    present.stop().await;

    clocks[1].set(20 * DAY);
    let absent = second.start();
    until_accepted(&absent, stolen.trim()).await;
    let (thief, mut created) = (client(&absent, stolen.trim()), vec![lasting]);
    for user in ["till", "other"] {
        let wanted =
            NewToken { user: Some(user.to_owned()), scopes: None, ttl: Some("30d".to_owned()) };
        created.push(thief.create_token(&wanted).await.unwrap());
    }
    absent.stop().await;
    clocks[0].set(20 * DAY);
    let nodes = [first.start(), second.start()];
    for node in &nodes {
        for one in &created {
            until_revoked(node, &one.token).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_off_for_two_months_accepts_a_revoked_token_until_it_reaches_a_peer() {
    let site = Site::new();
    let (clocks, [present, absent]) = two_members(&site).await;
    let [first, second] = [&clocks[0].home, &clocks[1].home];
    run(first, "user create till --scope read");
    let lasting = lasting_token(first);
    until_accepted(&absent, &lasting.token).await;
    absent.stop().await;
    run(first, &format!("token revoke {}", lasting.about.id));
    present.stop().await;
    for clock in &clocks {
        clock.set(62 * DAY);
    }
    let returned = second.start();
    until_accepted(&returned, &lasting.token).await;
    let _peer = first.start();
    until_revoked(&returned, &lasting.token).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_names_the_lasting_tokens_that_it_brings_back_and_one_command_ends_them_all() {
    let site = Site::new();
    let home = site.home(1, AUTH);
    let node = home.start_ready().await;
    run(&home, "user create till --scope read");
    let revoked = lasting_token(&home);
    let backup = run(&home, "backup create");
    run(&home, "token revoke --user till");
    let [used, unused] = [lasting_token(&home), lasting_token(&home)];
    node.stop().await;
    let old = home.folder().join("old");
    fs::rename(home.data(), &old).unwrap();
    // A backup that was downloaded has no record of ended access beside it.
    let files = fs::read_dir(old.join("backups")).unwrap().map(|entry| entry.unwrap().path());
    for record in files.filter(|file| file.extension().is_some_and(|end| end == "bin")) {
        fs::remove_file(record).unwrap();
    }
    let mut restore = home.program();
    let backup = old.join("backups").join(backup.split(':').next().unwrap());
    restore.args(["backup", "restore"]).arg(backup).arg("--data-dir").arg(home.data());
    let output = restore.arg("--cluster").arg(old.join("cluster.kvs")).output().unwrap();
    let report = String::from_utf8(output.stdout).unwrap();
    assert!(report.contains(&format!("{} of till", revoked.about.id)), "{report}");

    let node = home.start_ready().await;
    let is_listed = |created: &CreatedToken| {
        run(&home, "token list --user till").contains(&created.about.id.to_string())
    };
    assert!(is_listed(&revoked) && !is_listed(&used));
    until_accepted(&node, &used.token).await;
    until_accepted(&node, &revoked.token).await;
    wait::until("its use lists the token again", async || is_listed(&used)).await;
    assert!(!is_listed(&unused));
    run(&home, "token revoke --user till");
    for created in [revoked, used, unused] {
        until_revoked(&node, &created.token).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program of the last release in KVS_RELEASED"]
async fn lasting_tokens_and_their_revocations_pass_between_this_and_the_last_release() {
    let site = Site::new();
    let [home, earlier] = site.cluster(AUTH);
    let nodes = [home.start(), earlier.with_program(&last_release()).start()];
    all_ready(&nodes.each_ref()).await;
    run(&home, "user create till --scope read");
    let [one, other] = [lasting_token(&home), lasting_token(&home)];
    until_accepted(&nodes[1], &one.token).await;
    run(&home, &format!("token revoke {}", one.about.id));
    until_revoked(&nodes[1], &one.token).await;
    until_accepted(&nodes[1], &other.token).await;
    let notice = notices(&home, "token revoke --user till");
    assert!(!notice.contains("upgrade"), "{notice}");
    until_revoked(&nodes[1], &other.token).await;
    until_accepted(&nodes[1], &lasting_token(&home).token).await;

    let created = lasting_token(&earlier);
    until_accepted(&nodes[0], &created.token).await;
    run(&earlier, "token revoke --user till");
    until_revoked(&nodes[0], &created.token).await;
}
