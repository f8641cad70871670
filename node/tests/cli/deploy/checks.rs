//! Checks, and what undoes a rollout.

use std::process::{Child, Stdio};

use assert_cmd::assert::Assert;
use rustix::process::{Pid, Signal, test_kill_process};

use super::{STAGES, Shop, prints};
use crate::support::{KVS, closed_pipe, signal, wait};

impl Shop {
    pub(super) fn check(&self, script: &str, options: &str) -> Assert {
        self.command(&format!("apply config --yes {options}"))
            .args(["--check", script])
            .env("PROGRAM", KVS)
            .assert()
    }

    /// Starts an apply whose check passes in the first stage, and goes on in the second. Returns it with the process
    /// of that check.
    fn checking_main(&self) -> (Child, Pid) {
        let script = r#"test "$KVS_PREFIX" = shop/canary || { echo $$ > pid; exec sleep 60; }"#;
        let mut command = self.process("apply config --yes");
        let child = command
            .args(["--check", script])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        (child, self.pid())
    }

    /// The process whose id a check writes to the file `pid`.
    fn pid(&self) -> Pid {
        let path = self.machine.path("pid");
        let read = || {
            Pid::from_raw(std::fs::read_to_string(&path).ok()?.strip_suffix('\n')?.parse().ok()?)
        };
        let pid = wait::block_until("the check runs", read);
        std::fs::remove_file(&path).unwrap();
        pid
    }

    pub(super) fn carts(&self) -> [String; 2] {
        ["shop/canary/cart", "shop/main/cart"].map(|key| self.get(key))
    }
}

fn changed() -> Shop {
    let shop = Shop::staged();
    shop.write([("base/cart", "2")]);
    shop
}

#[test]
fn each_stage_is_checked_before_the_next_one_is_written() {
    let shop = changed();
    let script = r#"echo "$KVS_PREFIX $("$PROGRAM" get shop/canary/cart) $("$PROGRAM" get shop/main/cart)" >> runs"#;
    prints(
        &shop.check(script, "").success(),
        ["shop/main  delivered: 1/1 nodes", "shop/main  check passed"],
    );
    assert_eq!(
        std::fs::read_to_string(shop.machine.path("runs")).unwrap(),
        "shop/canary 2 1\nshop/main 2 2\n"
    );
    assert_eq!(shop.listed("shop", "state"), ["applied"; 4]);
    shop.check("false", "").success();
}

#[test]
fn a_check_that_fails_in_a_later_run_keeps_the_next_stage_from_starting() {
    let shop = changed();
    let failed = shop
        .check("echo >> runs; test $(wc -l < runs) -lt 3", "--for 10m --check-interval 10ms")
        .code(6);
    prints(
        &failed,
        ["shop/canary  check failed", " undone by d-", "shop/main  not started", "exit code 1"],
    );
    assert_eq!(shop.carts(), ["1", "1"]);
    assert_eq!(shop.listed("shop/canary", "state"), ["applied", "undone", "applied"]);
    assert_eq!(shop.listed("shop/main", "state"), ["applied"]);
}

#[test]
fn a_failed_check_undoes_all_stages_in_reverse_with_their_schemas() {
    let shop = changed();
    shop.write([
        ("kvs-apply.yaml", &format!("{STAGES}schemas: {{cart: two.json}}")),
        ("two.json", r#"{"minimum": 2}"#),
        ("base/new", "1"),
    ]);
    shop.check(r#"test "$KVS_PREFIX" = shop/canary"#, "").code(6);
    assert_eq!(shop.carts(), ["1", "1"]);
    assert_eq!(
        shop.listed("shop", "prefix")[..4],
        ["shop/canary", "shop/main", "shop/main", "shop/canary"]
    );
    assert_eq!([shop.get("shop/canary/new"), shop.run("schema list --json")], ["", ""]);
}

#[test]
fn the_processes_of_a_check_end_with_it_and_at_its_time_limit() {
    let shop = changed();
    let slow =
        shop.check("trap '' TERM; sleep 60 & echo $! > pid; wait", "--check-timeout 1s").code(6);
    prints(&slow, ["--check-timeout of 1s"]);
    assert!(test_kill_process(shop.pid()).is_err());
    shop.check("sleep 60 & echo $! > pid", "").success();
    assert!(test_kill_process(shop.pid()).is_err());
}

#[test]
fn a_signal_during_a_check_undoes_the_rollout() {
    let shop = changed();
    for by in [Signal::INT, Signal::TERM] {
        let (mut apply, check) = shop.checking_main();
        signal(apply.id().try_into().unwrap(), by);
        assert_eq!(apply.wait().unwrap().code(), Some(6));
        assert!(test_kill_process(check).is_err());
        assert_eq!(shop.carts(), ["1", "1"]);
        let shown =
            shop.run(&format!("deployment show shop/main {}", shop.listed("shop/main", "id")[1]));
        assert!(shown.contains("undone") && !shown.contains("failed"), "{shown}");
    }
}

#[test]
fn a_killed_job_undoes_nothing_and_a_rerun_resumes_its_whole_rollout() {
    let shop = changed();
    // The wider mode is still to be set when the job is killed.
    shop.write([("kvs-apply.yaml", &format!("{STAGES}modes: {{cart: cdwr--wr--wr}}"))]);
    let kill = || {
        let (mut apply, check) = shop.checking_main();
        apply.kill().and_then(|()| apply.wait()).unwrap();
        signal(check.as_raw_nonzero().get(), Signal::KILL);
        assert_eq!(shop.carts(), ["2", "2"]);
        assert_eq!(shop.listed("shop", "state")[..2], ["checking", "applied"]);
    };
    kill();
    prints(&shop.check("false", "").code(6), ["its check begins again"]);
    assert_eq!(shop.carts(), ["1", "1"]);

    kill();
    let ids = shop.listed("shop", "id");
    shop.check(r#"test "$KVS_PREFIX" = shop/main"#, "").success();
    assert_eq!(
        (shop.listed("shop", "id"), shop.listed("shop", "state")[0].as_str()),
        (ids, "applied")
    );
    shop.run("plan config --exit-code");
}

#[test]
fn an_undo_keeps_a_key_that_was_fixed_during_the_check() {
    let shop = changed();
    shop.write([
        ("kvs-apply.yaml", &format!("{STAGES}schemas: {{cart: two.json}}")),
        ("two.json", r#"{"minimum": 2}"#),
        ("base/new", "1"),
    ]);
    let failed = shop.check(r#""$PROGRAM" put shop/canary/cart 3; false"#, "").code(7);
    prints(&failed, ["was not undone", "shop/canary/cart", "The undo has failed for shop/canary"]);
    assert_eq!((shop.carts(), shop.get("shop/canary/new")), (["3".into(), "1".into()], "1".into()));
    assert_eq!(shop.listed("shop/canary", "state"), ["failed", "applied"]);
    shop.kvs("put shop/canary/cart 1").code(1);
}

#[test]
fn a_check_that_passes_after_a_repair_does_not_release_the_next_stage() {
    for repair in ["put shop/canary/cart 3", "deployment undo shop/canary --yes"] {
        let shop = changed();
        prints(
            &shop.check(&format!(r#""$PROGRAM" {repair}"#), "").code(7),
            ["changed meanwhile", "shop/main  not started"],
        );
        assert_eq!(shop.get("shop/main/cart"), "1");
    }
}

#[test]
fn a_stage_that_has_changed_during_the_checks_before_it_is_refused() {
    let shop = changed();
    let refused = shop.check(r#""$PROGRAM" put shop/main/other 1"#, "").code(1);
    prints(&refused, ["has changed since the plan was made", "shop/main are unchanged"]);
    assert_eq!(shop.carts(), ["2", "1"]);
}

#[test]
fn modes_become_narrower_before_the_values_and_wider_after_all_checks() {
    let shop = changed();
    shop.write([("kvs-apply.yaml", &format!("{STAGES}modes: {{cart: cdwrcdwr----}}"))]);
    let narrow = r#""$PROGRAM" stat shop/canary/cart | grep -q -e 'cdwr--wr----'"#;
    prints(
        &shop.check(&format!("{narrow} && exit 9"), "").code(6),
        ["exit code 9", "keeps its narrower mode"],
    );
    prints(&shop.kvs("stat shop/canary/cart"), ["cdwr--wr----"]);
    shop.check(narrow, "").success();
    prints(&shop.kvs("stat shop/canary/cart"), ["cdwrcdwr----"]);
    shop.run("plan config --exit-code");
}

#[test]
fn a_stage_without_changes_is_checked_before_a_later_one_gets_its_values() {
    let shop = Shop::staged();
    shop.write([("canary/cart", "2")]);
    shop.run("apply config --yes");
    shop.write([("base/cart", "2")]);
    let ids = shop.listed("shop", "id");
    prints(
        &shop.check(r#"test "$KVS_PREFIX" = shop/main"#, "").code(1),
        ["shop/canary  check failed", "shop/main  not started", "keeps them"],
    );
    assert_eq!((shop.carts(), shop.listed("shop", "id")), (["2".into(), "1".into()], ids));
    prints(&shop.check("true", "").success(), ["shop/canary  check passed"]);
    assert_eq!(shop.carts(), ["2", "2"]);
}

#[test]
fn a_stage_that_was_filled_by_hand_is_checked_too() {
    let shop = Shop::new();
    shop.write([("kvs-apply.yaml", STAGES), ("base/cart", "1"), ("canary/cart", "2")]);
    shop.run("put shop/canary/cart 2");
    shop.check(r#"test "$KVS_PREFIX" = shop/main"#, "").code(6);
    assert_eq!(shop.carts(), ["2", ""]);
}

#[test]
fn an_undo_that_returns_to_unchecked_values_says_so_and_they_are_checked_again() {
    let shop = Shop::applied();
    shop.write([("tax", "190")]);
    shop.check(r#""$PROGRAM" put shop/tax 191"#, "--under shop").code(7);
    let unchecked = format!("back at {}, which has not passed its check", shop.current());
    for _retry in 0..3 {
        prints(&shop.check("false", "--under shop").code(7), [&unchecked]);
    }
    prints(&shop.kvs("deployment status shop").code(1), ["written directly"]);
    shop.run("put shop/tax 190");
    prints(&shop.kvs("deployment status shop").code(5), ["have not passed their check"]);
    prints(&shop.check("false", "--under shop").code(1), ["had these values already"]);
    shop.check("true", "--under shop").success();
    shop.run("deployment status shop");
}

#[test]
fn a_job_that_a_fix_has_overtaken_leaves_the_stages_that_the_fix_has_checked() {
    let shop = changed();
    let fix = r#"printf 2 > config/canary/cart; echo 3 > config/base/cart; "$PROGRAM" apply config --yes --check true"#;
    let script = format!(r#"test "$KVS_PREFIX" = shop/canary || {{ {fix}; false; }}"#);
    let advice = crate::support::stderr(&shop.check(&script, "").code(7));
    assert!(advice.contains("Another job has applied"), "{advice}");
    assert_eq!(shop.carts(), ["2", "3"]);
    let (_, undo) = advice.split_once("If it does not, run: kvs ").expect(&advice);
    shop.run(&format!("{undo} --yes"));
    assert_eq!(shop.carts(), ["1", "3"]);
}

#[test]
fn a_check_can_ask_for_the_status_of_its_deployment() {
    changed().check(r#""$PROGRAM" deployment status "$KVS_PREFIX""#, "").success();
}

#[test]
fn a_check_that_prints_passes_although_nobody_reads_the_output() {
    let shop = changed();
    let mut apply = shop.process("apply config --yes --check pwd");
    assert!(apply.stdout(Stdio::null()).stderr(closed_pipe()).status().unwrap().success());
    assert_eq!(shop.carts(), ["2", "2"]);
    shop.write([("base/cart", "3")]);
    prints(&shop.check("echo $((6 * 7)) errors; false", "").code(6), ["42 errors"]);
}

#[test]
fn a_rollback_to_undone_or_unchecked_values_warns() {
    let shop = Shop::applied();
    shop.write([("tax", "190")]);
    shop.check("false", "--under shop").code(6);
    shop.check(r#""$PROGRAM" put shop/tax 191"#, "--under shop").code(7);
    let ids = shop.listed("shop", "id");
    let rollback = |at: usize| shop.kvs(&format!("rollback shop --to {} --yes", ids[at])).success();
    prints(&rollback(0), ["have not passed their check"]);
    shop.kvs("deployment status shop").code(5);
    prints(&rollback(2), ["was undone"]);
    let overwriter = "kvs: the next apply to shop will overwrite this, unless its files are corrected; --hold prevents that\n";
    rollback(1).stderr(overwriter);
    shop.run("deployment status shop");
}
