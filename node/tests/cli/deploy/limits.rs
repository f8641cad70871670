//! Plans fail for the limits and quotas that would refuse their apply.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::rights::OWN_PREFIX;
use super::{STAGES, Shop, prints};
use crate::support::stdout;

/// Zstd shrinks this to about half its size.
fn digits(bytes: usize) -> String {
    let mut random = StdRng::seed_from_u64(1);
    let digits =
        std::iter::repeat_with(|| char::from_digit(random.random_range(0..16), 16).unwrap());
    format!("\"{}\"", digits.take(bytes).collect::<String>())
}

#[test]
fn all_stages_together_must_fit_into_a_quota() {
    let shop = Shop::with_accounts();
    let callers = [shop.user("ci", OWN_PREFIX), shop.user("review", "read:shop")];
    shop.write([("kvs-apply.yaml", STAGES), ("base/cart", "1"), ("canary/banner", "1")]);
    shop.run(&format!("apply config --yes {}", callers[0]));
    shop.write([("base/large", &digits(20_000))]);
    for (quota, reason) in [
        ("--keys 4", Some("shop has 3 of 4 keys, and would get 2 more")),
        ("--keys 5 --bytes 16KiB", Some("of 16384 bytes")),
        ("--keys 5 --bytes 24KiB", None),
    ] {
        shop.admin(&format!("quota set shop {quota}"));
        let plans = callers.iter().map(|caller| format!("plan config {caller}"));
        for line in plans.chain([format!("apply config --yes {}", callers[0])]) {
            let ended = shop.kvs(&line).code(i32::from(reason.is_some()));
            prints(&ended, [reason.unwrap_or("2 to create")]);
        }
        assert_eq!(shop.admin("ls shop/canary").contains("large"), reason.is_none());
    }
}

#[test]
fn no_plan_counts_on_the_deletes_of_an_earlier_stage() {
    let shop = Shop::with_accounts();
    let callers = [shop.user("ci", OWN_PREFIX), shop.user("review", "read:shop")];
    shop.write([("kvs-apply.yaml", STAGES), ("base/cart", "1"), ("canary/banner", "1")]);
    shop.run(&format!("apply config --yes {}", callers[0]));
    shop.admin("quota set shop --keys 3");
    let stages =
        "stages: [{prefix: shop/canary, from: [base]}, {prefix: shop/main, from: [base, canary]}]";
    shop.write([("kvs-apply.yaml", stages)]);
    for caller in &callers {
        prints(&shop.kvs(&format!("plan config {caller}")).code(1), ["has 3 of 3 keys"]);
    }
    for stage in ["shop/canary", "shop/main"] {
        shop.run(&format!("apply config --stage {stage} --yes {}", callers[0]));
    }
}

#[test]
fn an_offline_plan_refuses_what_a_node_with_default_settings_refuses() {
    let shop = Shop::new();
    let members = |count, value: &str| {
        let members: Vec<_> = (0..count).map(|at| format!("\"k{at}\":\"{value}\"")).collect();
        format!("{{{}}}", members.join(","))
    };
    for (text, reason) in [
        (members(1, &"x".repeat(1 << 20)), "the default of limits.value_size is 1048576"),
        (format!("{{\"a\":{}{}}}", "[".repeat(129), "]".repeat(129)), "limits.json_depth"),
    ] {
        shop.write([("app.json", &text)]);
        let plan = |options| shop.plan(&format!("--parse --split --no-values {options}"));
        plan("").code(1);
        prints(&plan("--offline").code(1), [reason, "add --skip-limits"]);
        plan("--offline --skip-limits").success();
    }
    // A prefix can grow to this size in several deployments.
    shop.write([("app.json", &members(1_001, ""))]);
    prints(
        &shop.plan("--offline --split").success(),
        ["none of these values yet, this changes 1001"],
    );
}

#[test]
fn a_name_that_no_node_accepts_fails_an_offline_plan() {
    let shop = Shop::new();
    shop.write([("cart", "1"), ("any.json", "{}")]);
    for (manifest, reason) in [
        (format!("stages: [{{prefix: a, name: {}}}]", "n".repeat(101)), "more than 100 bytes"),
        (
            format!("stages: [{{prefix: a}}]\nschemas: {{{}: any.json}}", ["b"; 64].join("/")),
            "65 segments",
        ),
    ] {
        shop.write([("kvs-apply.yaml", &manifest)]);
        prints(&shop.kvs("plan config --offline --skip-limits").code(1), [reason]);
    }
}

#[test]
fn the_output_for_deep_json_is_not_much_larger_than_the_file() {
    let shop = Shop::new();
    let text = r#"{"a":"#.repeat(3_000) + "1" + &"}".repeat(3_000);
    shop.write([("deep.json", &text)]);
    assert!(stdout(&shop.plan("--offline").code(1)).len() < 3 * text.len());
}
