//! The modes of a manifest, and what they fail to protect.

use super::{Shop, prints};
use crate::support::stdout;

const PRIVATE: &str = "modes: {vault: cdwr--------}";

#[test]
fn a_wider_mode_below_one_of_the_manifest_is_refused() {
    let shop = Shop::applied();
    shop.run("chmod cdwr--wr---r shop/vault/db");
    shop.run("chmod cdwr--wr---r shop/vault/eu");
    shop.write([("kvs-apply.yaml", PRIVATE), ("vault/db", "1"), ("vault/eu/pin", "1")]);
    for refused in [shop.plan(""), shop.apply("")] {
        prints(
            &refused.code(1),
            ["shop/vault/db has its own mode", "kvs chmod cdwr-------- shop/vault/eu"],
        );
    }
    assert_eq!(shop.get("shop/vault/db"), "");
    shop.run("chmod cdwr-------- shop/vault/eu");
    shop.write([("kvs-apply.yaml", "modes: {vault: cdwr--------, vault/db: cdwr--------}")]);
    shop.apply("").success();
    shop.plan("--exit-code").success();
}

#[test]
fn opening_present_or_deleted_values_needs_an_option() {
    let shop = Shop::applied();
    shop.write([("kvs-apply.yaml", PRIVATE), ("vault/pin", "1")]);
    shop.apply("").success();
    shop.write([("kvs-apply.yaml", "modes: {vault: cdwr-------r}")]);
    prints(&shop.apply("").code(1), ["and its history", "kvs erase", "--allow-wider-access"]);
    shop.run("rm shop/vault/pin");
    prints(&shop.plan("").code(1), ["--allow-wider-access"]);
    shop.apply("--allow-wider-access").success();

    shop.run("chmod cdwr-------- shop/unused");
    shop.write([("kvs-apply.yaml", "modes: {unused: cdwr-------r}"), ("unused/a", "1")]);
    shop.apply("").success();
}

#[test]
fn a_plan_hides_the_values_that_a_mode_hides() {
    let shop = Shop::applied();
    shop.write([("kvs-apply.yaml", PRIVATE), ("vault/pin", "s3cr3t"), ("tax", "7")]);
    let shown = stdout(&shop.plan("").success());
    assert!(shown.contains("19 -> 7") && !shown.contains("s3cr3t"), "{shown}");
    prints(&shop.plan("--show-secrets").success(), ["s3cr3t"]);
}

#[test]
fn a_mode_or_schema_without_a_key_is_reported() {
    let shop = Shop::new();
    shop.write([("db.yaml", "a: 1"), ("any.json", "{}")]);
    for (field, rule) in [("modes", "cdwr--------"), ("schemas", "any.json")] {
        for (name, options, code) in [("db.yaml", "--parse", 1), ("db", "", 1), ("other", "", 0)] {
            shop.write([("kvs-apply.yaml", &format!("{field}: {{{name}: {rule}}}"))]);
            prints(&shop.plan(options).code(code), [&format!("of {name} applies to no key")]);
        }
    }
}

#[test]
fn plans_and_diffs_follow_the_modes_on_the_node_and_every_diff_can_omit_values() {
    let shop = Shop::applied();
    shop.run("chmod cdwr-------- shop/tax");
    shop.run("put shop/tax s3cr3t --text");
    shop.run("put other/tax 1");
    for line in [
        "plan config --under shop",
        "diff shop other",
        "diff other shop",
        "diff shop/tax --no-values",
        "diff shop/tax other/tax --no-values",
        "diff shop --at 2026-01-01T00:00:00Z --no-values --json",
    ] {
        let shown = shop.run(line);
        assert!(shown.contains("tax") && !shown.contains("s3cr3t"), "{line}: {shown}");
    }
}
