//! Rollbacks and undos beside the applies that follow them.

use kvs_cli::deploy::unattended::{Outcome, Permitted, Request};
use kvs_client::{Client, DeploymentWriter};

use super::rights::{ADMINISTERS, OWN_PREFIX};
use super::{Shop, json_lines, prints};
use crate::support::{stderr, stdout};

const GOOD: &str = r#"{"limit": 20}"#;
const BAD: &str = r#"{"limit": 0}"#;

impl Shop {
    /// With the commits `Good` and `Bad` applied. Also returns the first.
    fn broken() -> (Self, String) {
        let shop = Self::new();
        shop.write([("cart", GOOD), ("tax", "19")]);
        shop.git("init");
        let good = shop.merge("Good");
        shop.apply("").success();
        shop.write([("cart", BAD)]);
        shop.merge("Bad");
        shop.apply("").success();
        (shop, good)
    }

    fn merge(&self, subject: &str) -> String {
        self.git("add --all");
        self.git(&format!("commit --allow-empty -m {subject}"));
        self.git("rev-parse HEAD")
    }

    fn is_held(&self) -> bool {
        self.run("deployment list shop").contains(",held")
    }
}

#[test]
fn a_hold_refuses_unrelated_merges_until_the_bad_field_is_fixed() {
    let (shop, good) = Shop::broken();
    prints(
        &shop.kvs(&format!("rollback shop --to {} --hold --yes", &good[..7])).success(),
        ["holds until"],
    );
    let hold = shop.current();
    prints(
        &shop.kvs("deployment status shop").success(),
        [&format!("held by the rollback {hold} at 20")],
    );
    prints(&shop.kvs("deployment show shop").success(), ["keeps the bad values out"]);

    shop.write([("cart", r#"{"limit": 0, "currency": "EUR"}"#), ("tax", "7")]);
    shop.merge("Unrelated");
    for refused in [shop.plan(""), shop.apply("")] {
        prints(
            &refused.code(1),
            ["back to shop/cart;", &format!("kvs deployment lift shop {hold}")],
        );
    }
    assert_eq!([shop.get("shop/cart"), shop.get("shop/tax")], [GOOD, "19"]);

    shop.write([("cart", r#"{"limit": 30, "currency": "EUR"}"#)]);
    shop.merge("Fix");
    prints(&shop.apply("").success(), [&format!("the hold of {hold} has ended")]);
    shop.write([("cart", BAD)]);
    prints(&shop.apply("").success(), [&format!("! reverses the rollback {hold}")]);
}

#[test]
fn a_revert_ends_a_hold_but_the_repeated_job_of_the_restored_commit_does_not() {
    let (shop, good) = Shop::broken();
    shop.run("deployment undo shop --hold --yes");
    shop.git(&format!("checkout {good}"));
    prints(&shop.apply("").success(), ["the hold of shop stays"]);
    shop.git("checkout -");
    shop.apply("").code(1);
    shop.git("revert --no-edit HEAD");
    shop.plan("--exit-code").success();
    assert!(shop.is_held());
    prints(&shop.apply("").success(), ["No changes.", "has ended"]);
    assert!(!shop.is_held());
}

#[test]
fn without_a_hold_the_rollback_names_the_next_apply_and_its_plan_marks_the_change() {
    let (shop, good) = Shop::broken();
    let rollback = shop.kvs(&format!("rollback shop --to {good} --yes")).success();
    prints(&rollback, ["the next apply to shop will overwrite this", "--hold"]);
    let id = shop.current();
    shop.write([("cart", GOOD), ("tax", "7")]);
    assert!(!stdout(&shop.apply("").success()).contains("reverses"));
    shop.write([("cart", BAD)]);
    for form in ["", "--markdown"] {
        prints(&shop.plan(form).success(), [&format!("! reverses the rollback {id} at ")]);
    }
    assert_eq!(json_lines(&shop.plan("--json").success())[0]["reverses"], id);
    shop.apply("").success();
    prints(&shop.kvs("deployment show shop").success(), [&format!("reverses  {id}")]);
}

#[test]
fn a_hold_can_follow_any_way_back_and_is_lifted_by_a_person() {
    let (shop, good) = Shop::broken();
    let first = &json_lines(&shop.kvs("deployment list shop --json").success())[1];
    let to_time = format!("rollback shop --to {} --yes", first["timestamp"]);
    prints(&shop.kvs(&format!("{to_time} --hold")).code(2), ["kvs deployment list shop"]);
    prints(
        &shop.kvs(&format!("rollback shop --to {} --hold --yes", shop.current())).code(1),
        ["nothing to hold"],
    );
    let (rollback, undo) =
        (format!("rollback shop --to {good} --yes"), "deployment undo shop --yes");
    for (first, then) in [
        (to_time.as_str(), rollback.as_str()),
        (&rollback, &rollback),
        ("put shop/cart 5", &rollback),
        (undo, undo),
    ] {
        let unheld = shop.kvs(first).success();
        assert_eq!(stderr(&unheld).contains("will overwrite this"), !first.starts_with("put"));
        shop.run(&format!("{then} --hold"));
        assert_eq!(shop.get("shop/cart"), GOOD, "{first}");
        shop.apply("").code(1);
        prints(&shop.kvs("deployment lift shop d-none").code(1), ["has no hold of d-none"]);
        prints(&shop.kvs("deployment lift shop").success(), ["has ended"]);
        shop.apply("").success();
        assert_eq!(shop.get("shop/cart"), BAD);
    }
}

#[test]
fn a_hold_outlasts_further_rollbacks_and_refuses_a_rollout_before_its_first_stage() {
    let shop = Shop::staged();
    shop.write([("base/cart", "2"), ("base/new", "1")]);
    shop.run("apply config --yes");
    let [bad, good] = <[_; 2]>::try_from(shop.listed("shop/main", "id")).unwrap();
    shop.run(&format!("rollback shop/main --to {good} --hold --yes"));
    prints(&shop.kvs("deployment undo shop/main --yes").code(1), ["despite a hold"]);
    shop.run(&format!("rollback shop/main --to {bad} --yes"));
    shop.run("apply config --yes");
    shop.run(&format!("rollback shop/main --to {good} --yes"));
    shop.write([("base/cart", "3")]);
    prints(&shop.kvs("apply config --yes").code(1), ["back to shop/main/new;"]);
    assert_eq!(shop.get("shop/canary/cart"), "2");
}

#[test]
fn a_reader_sees_the_refusal_with_its_author_and_nothing_of_a_secret() {
    let shop = Shop::with_accounts();
    let (ann, reader) =
        (shop.user("ann", &format!("{OWN_PREFIX} {ADMINISTERS}")), shop.user("pr", "read:shop"));
    shop.write([
        ("kvs-apply.yaml", "modes: {secrets: cdwr--------}"),
        ("secrets/db", r#""plum7""#),
    ]);
    shop.apply(&ann).success();
    shop.write([("cart", "0"), ("secrets/db", r#""hunter2""#)]);
    shop.apply(&ann).success();
    shop.run(&format!("deployment undo shop --hold --yes {ann}"));
    prints(&shop.plan(&reader).code(1), [" by ann at ", "back to shop/cart;"]);
    let status = shop.run(&format!("deployment status shop --json {reader}"));
    assert!(status.contains(r#""keys":["shop/cart"]"#), "{status}");
    shop.kvs(&format!("deployment lift shop {reader}")).code(1);

    shop.write([("cart", "1")]);
    // It would otherwise confirm a guess of the secret.
    shop.plan(&reader).success();
    let refused = shop.apply(&ann).code(1);
    prints(&refused, ["back to shop/secrets/db;"]);
    assert!(!(stdout(&refused) + &stderr(&refused)).contains("hunter2"));
}

#[test]
fn an_undo_skips_deployments_that_changed_nothing_and_says_what_a_second_one_does() {
    let (shop, _) = Shop::broken();
    for cart in ["1", BAD] {
        shop.write([("cart", cart)]);
        shop.merge("Meanwhile");
    }
    prints(&shop.apply("").success(), ["No changes.", "written"]);
    prints(
        &shop.kvs("deployment undo shop --yes").success(),
        ["has changed nothing, so this undoes"],
    );
    assert_eq!(shop.get("shop/cart"), GOOD);
    prints(&shop.kvs("deployment undo shop --yes").success(), ["is itself an undo"]);
    assert_eq!(shop.get("shop/cart"), BAD);
}

#[test]
fn the_operator_is_named_by_its_record_obeys_a_hold_and_ends_it() {
    let shop = Shop::new();
    let client = Client::new(&shop.url, None).unwrap();
    let reconcile = |cart, permitted| {
        shop.write([("cart", cart), ("kvs-apply.yaml", "")]);
        let (kind, name) = (DeploymentWriter::CONFIG_MAP.to_owned(), Some("team/web".to_owned()));
        let writer = Some(DeploymentWriter { kind, name });
        let request =
            Request { prefix: "shop".to_owned(), permitted, writer, ..Request::default() };
        request.run(&shop.machine.path("config"), &client)
    };
    for cart in [GOOD, BAD] {
        reconcile(cart, Permitted::Everything);
    }
    prints(
        &shop.kvs("deployment undo shop --dry-run").success(),
        ["KvsConfigMap team/web deploys shop"],
    );
    shop.run("deployment undo shop --hold --yes");
    let held = reconcile(BAD, Permitted::Everything);
    assert!(
        matches!(&held, Outcome::Refused { holds, .. } if holds[0].id == shop.current()),
        "{held:?}"
    );
    reconcile(GOOD, Permitted::Nothing);
    assert!(shop.is_held());
    for _ in 0..2 {
        reconcile(GOOD, Permitted::Everything);
        assert_eq!((shop.is_held(), shop.listed("shop", "id").len()), (false, 4));
    }

    shop.write([("cart", "1")]);
    let apply = shop
        .command("apply config --under shop --yes")
        .args(["-m", "As, by KvsConfigMap a/b"])
        .assert();
    apply.success();
    prints(&shop.kvs("deployment undo shop --dry-run").success(), ["the next apply"]);
}
