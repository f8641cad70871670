//! What follows from the record of what a deployment was meant to do.

use std::process::Stdio;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;

use rustix::process::Signal;

use super::races::proxy;
use super::{STAGES, Shop, json_lines, prints};
use crate::support::{DEADLINE, signal};

const FAILS_IN_MAIN: &str = r#"test "$KVS_PREFIX" = shop/canary"#;

/// The deployed values violate the schema of the files, and the other way round.
fn with_another_schema() -> Shop {
    let shop = Shop::new();
    let manifest = format!("{STAGES}schemas: {{cart: cart.json}}\n");
    shop.write([
        ("kvs-apply.yaml", &manifest),
        ("cart.json", r#"{"const":1}"#),
        ("base/cart", "1"),
        ("canary/banner", "1"),
    ]);
    shop.run("apply config --yes");
    shop.write([("cart.json", r#"{"const":2}"#), ("base/cart", "2")]);
    shop
}

impl Shop {
    /// Kills an apply once so many of its writes are done. Reads change nothing, so this covers a kill after any request.
    /// Returns false if the apply has no further write.
    fn kill_after(&self, writes: usize, source: &str, check: &str) -> bool {
        let (count, (stops, stop)) = (AtomicUsize::new(0), mpsc::channel());
        let reaches = stops.clone();
        let server = proxy(self, move |part| {
            let line = part.lines().next().unwrap_or_default();
            let is_write =
                line.ends_with("HTTP/1.1") && !line.starts_with("GET") && !line.contains("dry_run");
            if is_write && count.fetch_add(1, Ordering::SeqCst) == writes {
                reaches.send(true).unwrap();
                loop {
                    thread::park();
                }
            }
            false
        });
        let mut command = self.process(&format!("apply {source} --yes --server {server} --check"));
        let mut apply =
            command.arg(check).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let id = apply.id().try_into().unwrap();
        let waiting =
            thread::spawn(move || apply.wait().map(|_| stops.send(false).unwrap()).unwrap());
        let is_reached = stop.recv_timeout(DEADLINE).unwrap();
        if is_reached {
            signal(id, Signal::KILL);
        }
        waiting.join().unwrap();
        is_reached
    }

    fn schema(&self, stage: &str) -> String {
        self.run(&format!("schema get shop/{stage}/cart")).split_whitespace().collect()
    }
}

fn every_kill_ends_like_one_run(check: &str, code: i32, cart: &str) {
    for writes in 0.. {
        let shop = with_another_schema();
        let manifest =
            format!("{STAGES}schemas: {{cart: cart.json}}\nmodes: {{cart: cdwrcdwr----}}");
        shop.write([("kvs-apply.yaml", &manifest)]);
        let was_killed = shop.kill_after(writes, "config", check);
        if was_killed {
            shop.check(check, "").code(code);
        }
        assert_eq!(shop.carts(), [cart; 2], "after {writes} writes");
        for stage in ["canary", "main"] {
            assert_eq!(
                shop.schema(stage),
                format!(r#"{{"const":{cart}}}"#),
                "after {writes} writes"
            );
            shop.run(&format!("deployment status shop/{stage}"));
        }
        if !was_killed {
            return assert!(writes >= 8, "the proxy has seen only {writes} writes");
        }
    }
}

#[test]
fn a_rollout_that_is_killed_anywhere_and_repeated_passes_like_one_run() {
    every_kill_ends_like_one_run("true", 0, "2");
}

#[test]
fn a_rollout_that_is_killed_anywhere_and_repeated_is_undone_like_one_run() {
    every_kill_ends_like_one_run(FAILS_IN_MAIN, 6, "1");
}

#[test]
fn a_plan_file_that_narrows_modes_is_killed_anywhere_and_repeated_on_another_machine() {
    let shop = super::delivery::two_nodes();
    shop.write([("kvs-apply.yaml", "modes: {tax: cdwr--------}")]);
    for writes in 0.. {
        shop.run(&format!("plan config --under shop{writes} --out saved.plan"));
        if !shop.kill_after(writes, "saved.plan", "true") {
            return assert!(writes >= 6, "the proxy has seen only {writes} writes");
        }
        let status = format!("deployment status shop{writes} --wait");
        shop.kvs(&status).failure();
        shop.command("apply saved.plan --yes --check true").env_remove("HOME").assert().success();
        shop.run(&status);
        shop.run(&format!("plan config --under shop{writes} --exit-code"));
    }
}

#[test]
fn a_finished_rollout_is_not_undone_by_a_later_one() {
    let shop = with_another_schema();
    shop.check("true", "").success();
    shop.run("put shop/main/other 1");
    shop.check(FAILS_IN_MAIN, "").code(6);
    assert_eq!(shop.carts(), ["2", "2"]);
}

#[test]
fn an_undo_restores_a_schema_unless_someone_has_changed_it_since() {
    let shop = with_another_schema();
    shop.machine.file("any.json", "{}");
    let failed =
        shop.check(r#""$PROGRAM" schema set shop/canary/cart any.json; false"#, "").code(6);
    prints(&failed, ["the schema of shop/canary/cart was not undone"]);
    assert_eq!([shop.get("shop/canary/cart"), shop.schema("canary")], ["1", "{}"]);

    shop.run("apply config --yes");
    shop.run("deployment undo shop/main --yes");
    assert_eq!([shop.get("shop/main/cart"), shop.schema("main")], ["1", r#"{"const":1}"#]);
}

#[test]
fn values_that_have_failed_their_check_stay_failed_through_an_undo_and_a_rollback() {
    let shop = Shop::applied();
    shop.write([("tax", "190")]);
    shop.check("false", "--under shop").code(6);
    let failed = &shop.listed("shop", "id")[1];
    prints(
        &shop.kvs(&format!("deployment show shop {failed}")),
        ["state     undone", "check     failed"],
    );
    shop.run(&format!("rollback shop --to {failed} --yes"));
    prints(&shop.kvs("deployment status shop").code(5), [&format!("{failed} have not passed")]);
    shop.check("true", "--under shop").success();
    shop.run("deployment status shop");
}

#[test]
fn a_plan_marks_what_reverts_a_manual_change_also_after_an_undo_has_brought_that_back() {
    let shop = Shop::applied();
    shop.write([("gone", "1")]);
    shop.apply("").success();
    for fix in ["put shop/tax 7", "put shop/added 1", "delete shop/gone"] {
        shop.run(fix);
    }
    shop.write([("cart", "2"), ("new", "1")]);
    for _before_and_after_the_undo in 0..2 {
        let lines = json_lines(&shop.plan("--json").success());
        let marked =
            lines.iter().filter(|line| line["reverts_drift"] == true).map(|line| &line["key"]);
        assert_eq!(marked.collect::<Vec<_>>(), ["shop/added", "shop/gone", "shop/tax"]);
        shop.kvs("deployment status shop").code(1);
        prints(
            &shop.check("false", "--under shop").code(6),
            ["7 -> 19\n      ! reverts a manual change"],
        );
    }
}

#[test]
fn a_message_does_not_decide_the_kind_of_a_deployment() {
    let shop = Shop::applied();
    shop.write([("tax", "7"), ("kvs-apply.yaml", "modes: {tax: cdwr--------}")]);
    shop.command("apply config --under shop --yes -m")
        .arg("Begin to narrow modes")
        .assert()
        .success();
    shop.write([("tax", "8")]);
    shop.apply("").success();
    assert_eq!(shop.listed("shop", "id").len(), 3);
}

#[test]
fn a_plan_fails_if_a_node_that_the_apply_needs_is_down() {
    let shop = super::delivery::two_nodes();
    shop.machine.run(["stop", "node2"]);
    shop.write([("tax", "7"), ("kvs-apply.yaml", "modes: {tax: cdwr--------}")]);
    crate::support::wait::block_until("the plan fails", || {
        (!shop.plan("").get_output().status.success()).then_some(())
    });
    prints(&shop.plan("").code(1), ["node2 cannot be reached"]);
}

#[test]
fn the_undo_of_an_earlier_deployment_leaves_later_values_unchecked() {
    let shop = Shop::applied();
    shop.write([("cart", "2")]);
    shop.apply("").success();
    let earlier = shop.current();
    shop.write([("tax", "190")]);
    shop.check("kill -9 $PPID", "--under shop").interrupted();
    let unchecked = shop.current();
    shop.run(&format!("deployment undo shop {earlier} --yes"));
    shop.kvs("deployment status shop").code(5);
    shop.run(&format!("deployment undo shop {unchecked} --yes"));
    shop.run("deployment status shop");
}
