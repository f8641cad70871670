//! Warnings before and after the credentials of clients expire. `e2e/interop/year` lets every kind of credential reach its end.

use kvs_client::Client;

use super::accounts::AUTH;
use super::clocks::DAY;
use super::edges::administrator;
use crate::support::{Home, Process, TestClock, wait};

const HOUR: i64 = DAY / 24;

struct Store {
    node: Process,
    clock: TestClock,
}

impl Store {
    async fn start() -> Self {
        let clock = TestClock::new(Home::new(AUTH));
        clock.pass(0);
        let node = clock.home.start_ready().await;
        node.wait_until_ready().await;
        let store = Self { node, clock };
        store.run("user create web --scope read");
        store
    }

    fn run(&self, line: &str) -> String {
        self.clock.home.run(line.split(' '))
    }

    fn client(&self, lifetime: &str) -> Client {
        let token = self.run(&format!("token create --user web --ttl {lifetime}"));
        Client::new(&self.node.url(), Some(token.trim())).unwrap()
    }

    /// The next steps of the problems with this code.
    async fn advice(&self, code: &str) -> Vec<String> {
        let health = administrator(&self.clock.home).health().await.unwrap();
        let problems = health.problems.unwrap().into_iter();
        problems.filter(|one| one.code == code).map(|one| one.next_step).collect()
    }

    async fn warns(&self) -> bool {
        !self.advice("credential-expiring").await.is_empty()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_lived_token_is_reported_while_requests_use_it_near_its_end() {
    let store = Store::start().await;
    let (short, long) = (store.client("1d"), store.client("30d"));
    store.clock.pass(23 * HOUR);
    short.whoami().await.unwrap();
    long.whoami().await.unwrap();
    assert!(!store.warns().await);
    store.clock.pass(27 * DAY);
    assert!(!store.warns().await, "it may be meant to expire");
    long.whoami().await.unwrap();
    store.clock.pass(27 * DAY + 23 * HOUR);
    assert!(store.warns().await, "a daily job may have it");

    store.client("30d");
    assert!(!store.warns().await);
    long.whoami().await.unwrap();
    let advice = store.advice("credential-expiring").await.remove(0);
    store.run(advice.split_once("`kvs ").unwrap().1.trim_end_matches('`'));
    assert!(!store.warns().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_token_of_an_open_stream_is_reported_until_it_has_a_successor() {
    let store = Store::start().await;
    let follower = store.client("30d");
    let _live = follower.live("shop").await.unwrap();
    store.clock.pass(27 * DAY);
    store.run("put shop/a 1");
    wait::until("the node warns", async || store.warns().await).await;
    store.client("30d");
    follower.whoami().await.unwrap();
    assert!(!store.warns().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_that_keeps_its_expired_token_is_reported_although_it_has_a_successor() {
    let store = Store::start().await;
    let live = store.client("1h").live("shop").await.unwrap();
    store.client("30d");
    let mut offset = HOUR;
    store.clock.pass(offset);
    store.run("put shop/a 1");
    let is_reported = async || {
        offset += HOUR / 1_200;
        store.clock.pass(offset);
        !store.advice("credential-expired").await.is_empty()
    };
    wait::until("the node reports the subscriber", is_reported).await;
    drop(live);
    store.clock.pass(offset + 2 * DAY);
    assert_eq!(store.advice("credential-expired").await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_of_tokens_shows_their_effective_scopes_and_their_last_use() {
    let store = Store::start().await;
    let (till, list) = (store.client("never"), || store.run("token list --user web"));
    let listed = list();
    let row: Vec<_> = listed.lines().last().unwrap().split_whitespace().skip(1).collect();
    assert_eq!(row, ["web", "read", "never", "not", "recorded"]);
    till.whoami().await.unwrap();
    wait::until("the use is listed", async || !list().contains("not recorded")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_enrolment_is_reported_in_its_last_days() {
    let store = Store::start().await;
    let options = "--names shop-* --uses 5 --ttl 30d --pull catalog";
    store.run(&format!("edge enrolment create shops {options} --hub {}", store.node.url()));
    for (day, expected) in [(26, 0), (28, 1), (31, 0)] {
        store.clock.pass(day * DAY);
        assert_eq!(store.advice("enrolment-expiring").await.len(), expected, "day {day}");
    }
}
