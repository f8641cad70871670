//! Pipelines with tokens.

use super::{Shop, prints};
use crate::cli::growth::start;
use crate::support::{Home, Machine, TestClock, stderr, stdout};

pub(super) const OWN_PREFIX: &str = "read:shop write:shop delete:shop";
pub(super) const ADMINISTERS: &str = "admin:resources:read:shop admin:resources:update:shop";

impl Shop {
    pub(super) fn with_accounts() -> Self {
        let machine = Machine::new();
        let url = start(&machine, "node1", "");
        let shop = Self { machine, url };
        shop.write([("cart", "1"), ("tax", "19")]);
        shop
    }

    pub(super) fn admin(&self, line: &str) -> String {
        self.run(&format!("{line} --local node1"))
    }

    /// Creates a user, and returns the option with a token.
    pub(super) fn user(&self, name: &str, scopes: &str) -> String {
        self.admin(&format!("user create {name} --scope {}", scopes.replace(' ', " --scope ")));
        format!("--token {}", self.admin(&format!("token create --user {name}")))
    }
}

#[test]
fn a_pipeline_needs_rights_only_for_its_own_prefix() {
    let shop = Shop::with_accounts();
    let ci = shop.user("ci", OWN_PREFIX);
    let first = shop.apply(&format!("{ci} --check true")).success();
    prints(&first, ["check passed", "no retention period", "kvs retention set shop 30d"]);
    let listed = shop.run(&format!("deployment list shop {ci}"));
    assert!(listed.contains(" ci "), "{listed}");
    shop.write([("cart", "2"), ("new", "1")]);
    shop.apply(&format!("{ci} --check false")).code(6);
    shop.remove("tax");
    shop.apply(&format!("{ci} --wait")).success();
    let id = listed.lines().nth(1).unwrap().split(' ').next().unwrap();
    shop.run(&format!("rollback shop --to {id} --yes --wait {ci}"));
    shop.run(&format!("deployment status shop {ci}"));
    assert_eq!(shop.admin("get shop/tax"), "19\n");
    shop.kvs(&format!("apply config --under bank --yes {ci}")).code(1);
}

#[test]
fn a_plan_fails_for_each_right_that_the_apply_lacks() {
    let shop = Shop::with_accounts();
    let (ci, keeper) = (shop.user("ci", OWN_PREFIX), shop.user("keeper", "read:shop write:shop"));
    shop.apply(&ci).success();
    shop.write([("cart", "2")]);
    prints(&shop.plan(&keeper).code(1), ["file config/cart: shop/cart"]);
    shop.write([("kvs-apply.yaml", "schemas: {cart: any.json}"), ("any.json", "{}")]);
    prints(&shop.plan(&ci).code(1), ["schema of shop/cart", "admin:resources:update:shop"]);
    shop.remove("any.json");
    shop.write([("kvs-apply.yaml", "modes: {vault: cdwr--------}"), ("vault/pin", "1")]);
    prints(&shop.plan(&ci).code(1), ["mode of shop/vault requires"]);
    let all = shop.user("all", &format!("{OWN_PREFIX} {ADMINISTERS}"));
    shop.apply(&all).success();
    shop.plan(&format!("{all} --exit-code")).success();
}

#[test]
fn a_token_that_may_only_read_plans_and_finds_violations() {
    let shop = Shop::with_accounts();
    let reader = shop.user("reader", "read:shop");
    shop.machine.file("small.json", r#"{"maximum": 20}"#);
    shop.admin("schema set ** small.json");
    shop.write([
        ("kvs-apply.yaml", "schemas: {cart: cart.json}\nmodes: {tax: cdwr---r---r}"),
        ("cart.json", r#"{"maximum": 1}"#),
    ]);
    prints(
        &shop.plan(&format!("{reader} --out reviewed")).success(),
        ["2 to create", "you may only read"],
    );
    shop.kvs(&format!("apply reviewed --yes {reader}")).code(1);
    shop.admin("apply reviewed --yes");
    shop.plan(&format!("{reader} --exit-code")).success().stderr("");
    shop.write([("cart", "2"), ("tax", "21")]);
    prints(&shop.plan(&reader).code(1), ["shop/cart violates", "shop/tax violates"]);
}

#[test]
fn keys_that_the_caller_cannot_see_refuse_the_plan() {
    let shop = Shop::with_accounts();
    let ci = shop.user("ci", OWN_PREFIX);
    shop.apply(&ci).success();
    shop.admin("chmod cdwr-------- shop/vault");
    shop.admin("put shop/vault/pin 1");
    for refused in [shop.plan(&ci), shop.apply(&ci)] {
        let refused = stderr(&refused.code(1));
        assert!(
            refused.contains("keys that you cannot read") && !refused.contains("vault"),
            "{refused}"
        );
    }
    shop.plan(&shop.user("part", "read:shop/cart")).code(1);
    let all = shop.user("all", &format!("{OWN_PREFIX} {ADMINISTERS}"));
    prints(&shop.apply(&all).success(), ["- vault/pin"]);
}

#[test]
fn a_check_whose_failure_could_not_be_undone_is_refused() {
    let shop = Shop::with_accounts();
    let keeper = shop.user("keeper", "read:shop write:shop");
    prints(&shop.apply(&format!("{keeper} --check true")).code(1), ["delete:shop"]);
    let ci = shop.user("ci", OWN_PREFIX);
    prints(&shop.apply(&format!("{ci} --check true --for 1h")).code(1), ["the token expires in"]);
    prints(&shop.apply(&format!("{ci} --check true --timeout 1h")).code(1), ["shorten --timeout"]);
    assert_eq!(shop.admin("deployment list --json"), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_clock_of_the_node_decides_whether_a_token_outlasts_a_check() {
    let clock = TestClock::new(Home::new("auth_enabled: true\n"));
    clock.set(2 * 3_600_000);
    let node = clock.home.start_ready().await;
    let token = clock.home.run(["token", "create", "--root", "--ttl", "5m"]);
    let shop = Shop { machine: Machine::new(), url: node.url() };
    shop.write([("tax", "19")]);
    let options = format!("--token {token} --check true --check-timeout 10m");
    prints(&shop.apply(&options).code(1), ["the token expires in"]);
}

#[test]
fn a_reader_is_not_shown_a_change_of_a_mode_that_is_hidden() {
    let shop = Shop::with_accounts();
    let reader = shop.user("reader", "read:shop");
    shop.write([("kvs-apply.yaml", "modes: {vault: cdwr--------}"), ("vault/pin", "1")]);
    shop.admin("apply config --under shop --yes");
    let plan = shop.plan(&reader).success();
    prints(&plan, ["cannot see whether shop/vault has the mode"]);
    assert!(!stdout(&plan).contains("(mode of"), "{}", stdout(&plan));
}

#[test]
fn advice_for_an_administrator_omits_the_token_of_the_pipeline() {
    let shop = Shop::with_accounts();
    shop.machine.file("ci.tok", shop.user("ci", OWN_PREFIX).trim_start_matches("--token "));
    let advice = stderr(&shop.apply("--token-file ci.tok").success());
    assert!(advice.contains("kvs retention set") && !advice.contains("ci.tok"), "{advice}");
}

#[test]
fn a_deployment_says_that_it_has_changes_which_are_not_shown() {
    let shop = Shop::with_accounts();
    shop.admin("apply config --under shop --yes");
    let show = format!("deployment show shop {}", shop.user("ann", "read:shop"));
    shop.kvs(&show).success().stderr("");
    shop.admin("chmod cdwr-------- shop/tax");
    prints(&shop.kvs(&show).success(), ["cart", "some changes are not shown"]);
}

#[test]
fn a_token_that_may_only_read_finds_what_the_settings_of_the_node_refuse() {
    let machine = Machine::new();
    let url = start(
        &machine,
        "node1",
        "revision_history_enabled: false\nlimits: {value_size: 1KiB, json_depth: 4, batch_items: 2}\n",
    );
    let shop = Shop { machine, url };
    shop.write([
        ("large", &"x".repeat(1_025)),
        ("deep", "[[[[[1]]]]]"),
        ("third", "1"),
        ("kvs-apply.yaml", "retention: 1d"),
    ]);
    let refused = shop.plan(&shop.user("reader", "read:shop")).code(1);
    prints(
        &refused,
        ["file config/large:", "file config/deep:", "limits.batch_items", "keeps no history"],
    );
}

#[test]
fn an_undo_changes_no_schema_that_its_caller_may_not_change() {
    let shop = Shop::with_accounts();
    let ci = shop.user("ci", OWN_PREFIX);
    shop.apply(&ci).success();
    shop.write([
        ("cart", "2"),
        ("kvs-apply.yaml", "schemas: {cart: small.json}"),
        ("small.json", r#"{"maximum": 5}"#),
    ]);
    shop.apply("--local node1").success();
    prints(&shop.kvs(&format!("deployment undo shop --yes {ci}")).success(), ["was not undone"]);
    assert_eq!(shop.admin("get shop/cart"), "1\n");
    shop.kvs(&format!("put shop/cart 6 {ci}")).code(1);
}

#[test]
fn the_plan_of_a_reader_shows_new_values_only_while_no_mode_may_hide_them() {
    let shop = Shop::with_accounts();
    let reader = shop.user("reader", "read:shop");
    let writer = shop.user("writer", OWN_PREFIX);
    shop.write([("vault/pin", "plum7")]);
    shop.admin("chmod cdwr-------- shop/secrets");
    shop.admin("apply config --under shop --yes");
    shop.write([("new", "pear3")]);
    prints(&shop.plan(&reader).success(), ["pear3"]);
    for private in ["shop/vault", "shop"] {
        shop.admin(&format!("chmod cdwr-------- {private}"));
        let plan = shop.plan(&reader).success();
        prints(&plan, ["may lack deletes"]);
        assert!(!stdout(&plan).contains("plum7"), "{private}");
        assert!(!stdout(&shop.plan(&writer).code(1)).contains("plum7"), "{private}");
    }
}

#[test]
fn the_plan_of_a_reader_fails_if_the_request_would_be_too_large() {
    let machine = Machine::new();
    let url = start(&machine, "node1", "limits: {value_size: 1KiB, batch_size: 2KiB}\n");
    let (shop, text) = (Shop { machine, url }, "a".repeat(1_000));
    shop.write([("a", &text), ("b", &text), ("c", &text)]);
    prints(&shop.plan(&shop.user("reader", "read:shop")).code(1), ["limits.batch_size"]);
}

#[test]
fn every_plan_fails_for_a_quota_and_for_acknowledgements_that_would_refuse_the_apply() {
    let shop = Shop::with_accounts();
    let callers = [shop.user("ci", OWN_PREFIX), shop.user("review", "read:shop")];
    shop.apply(&callers[0]).success();
    shop.write([("safe/new", "1")]);
    let all_fail =
        |text| callers.iter().for_each(|caller| prints(&shop.plan(caller).code(1), [text]));
    shop.admin("quota set shop --keys 2");
    shop.admin("quota set shop --bytes 1MiB");
    all_fail("shop has 2 of 2 keys");
    shop.admin("quota set shop --keys 3 --bytes 100B");
    all_fail("would exceed a quota: shop takes");
    shop.admin("quota delete shop");

    let root = format!("Authorization: Bearer {}", shop.admin("token create --user root").trim());
    let (url, body) = (format!("{}/kv/shop/safe/_metadata", shop.url), r#"{"acks":2}"#);
    assert_cmd::Command::new("curl")
        .args(["--noproxy", "*", "-fsX", "PATCH", "-H", &root, "-d", body, &url])
        .assert()
        .success();
    all_fail("2 nodes are to have this write on disk");
    shop.remove("safe/new");
    shop.write([("cart", "2")]);
    shop.plan(&callers[1]).success();
}
