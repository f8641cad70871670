//! The commits of Git.

use super::{Shop, prints};

impl Shop {
    pub(super) fn git(&self, line: &str) -> String {
        let mut git = std::process::Command::new("git");
        git.args(["-c", "user.name=Ann", "-c", "user.email=ann@example.org"])
            .args(line.split_whitespace());
        let output = git
            .env("HOME", self.machine.path("home"))
            .current_dir(self.machine.path("config"))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    fn commit(&self, tax: &str) -> String {
        self.write([("tax", tax)]);
        self.git("add tax");
        self.git(&format!("commit -m Tax-{tax}"));
        self.git("rev-parse HEAD")
    }
}

fn repository() -> Shop {
    let shop = Shop::new();
    shop.write([("tax", "0")]);
    shop.git("init");
    shop
}

#[test]
fn an_older_job_that_finishes_last_is_refused() {
    let shop = repository();
    let [older, newer] = ["1", "2"].map(|tax| shop.commit(tax));
    shop.apply("").success();
    assert_eq!(
        [shop.listed("shop", "commit"), shop.listed("shop", "message")],
        [[newer.as_str()], ["Tax-2"]]
    );
    shop.git(&format!("checkout {older}"));
    for refused in [shop.plan(""), shop.apply("")] {
        prints(&refused.code(1), [&newer[..7], "which is newer", "--allow-any-commit"]);
    }
    shop.commit("3");
    prints(&shop.apply("").code(1), ["does not follow it"]);
    assert_eq!(shop.get("shop/tax"), "2");
    shop.apply("--allow-any-commit").success();
    shop.commit("4");
    shop.apply("").success();
}

#[test]
fn a_job_is_refused_after_that_of_its_revert_which_had_nothing_to_change() {
    let shop = repository();
    let first = shop.commit("1");
    shop.apply("").success();
    shop.git("commit --allow-empty -m Elsewhere");
    shop.apply("").success();
    let [bad, revert] = ["2", "1"].map(|tax| shop.commit(tax));
    shop.run("apply config --under shop");
    assert_eq!(shop.listed("shop", "commit"), [first.as_str()]);
    for _ in 0..2 {
        prints(&shop.apply("").success(), ["No changes."]);
    }
    assert_eq!(shop.listed("shop", "commit"), [revert, first]);
    shop.git(&format!("checkout {bad}"));
    prints(&shop.apply("").code(1), ["which is newer"]);
    assert_eq!(shop.get("shop/tax"), "1");
}

#[test]
fn the_revert_of_a_linked_file_is_recorded_unless_the_clone_is_shallow() {
    let shop = repository();
    shop.write([("team/fee", "1")]);
    std::os::unix::fs::symlink("../tax", shop.machine.path("config/team/tax")).unwrap();
    shop.git("add team");
    shop.commit("1");
    shop.run("apply config/team --under shop --yes");
    let [_, revert] = ["2", "1"].map(|tax| shop.commit(tax));
    shop.git(&format!("clone --depth 1 file://{} ../clone", shop.machine.path("config").display()));
    prints(
        &shop.kvs("apply clone/team --under shop --yes").success(),
        ["not recorded", "too shallow"],
    );
    shop.run("apply config/team --under shop --yes");
    assert_eq!(shop.listed("shop", "commit")[0], revert);
}

#[test]
fn a_newer_commit_in_one_stage_refuses_a_job_that_changes_only_another() {
    let shop = repository();
    let manifest = "stages: [{prefix: a, from: [fee]}, {prefix: b, from: [tax]}]";
    shop.write([("kvs-apply.yaml", manifest), ("fee", "1")]);
    shop.git("add .");
    shop.commit("1");
    shop.run("apply config --yes");
    shop.write([("fee", "2")]);
    shop.git("add .");
    let [bad, _revert] = ["2", "1"].map(|tax| shop.commit(tax));
    shop.run("apply config --yes");
    shop.git(&format!("checkout {bad}"));
    prints(&shop.kvs("apply config --yes").code(1), ["which is newer"]);
}

#[test]
fn files_that_differ_from_their_commit_are_marked() {
    let shop = repository();
    let commit = shop.commit("1");
    shop.write([(".gitignore", "ignored"), (".idea/state", "1")]);
    shop.apply("").success();
    shop.write([("ignored", "1")]);
    prints(&shop.apply("").success(), ["git status --ignored"]);
    assert_eq!(shop.listed("shop", "commit"), [format!("{commit}-dirty"), commit.clone()]);
    prints(&shop.kvs("deployment list"), [&format!("{}-dirty ", &commit[..7])]);
    shop.commit("2");
    shop.apply("").success();
}

#[test]
fn a_shallow_clone_gets_advice_that_works() {
    let shop = repository();
    shop.commit("1");
    shop.apply("").success();
    shop.commit("2");
    shop.git(&format!("clone --depth 1 file://{} ../clone", shop.machine.path("config").display()));
    prints(
        &shop.kvs("apply clone --under shop --yes").code(1),
        ["git fetch --unshallow", "fetch-depth: 0"],
    );
    shop.git("-C ../clone fetch --unshallow");
    shop.run("apply clone --under shop --yes");
}

#[test]
fn files_from_elsewhere_are_refused_but_git_need_not_be_installed() {
    let shop = repository();
    shop.commit("1");
    shop.apply("").success();
    shop.machine.file("copy/tax", "2");
    prints(&shop.kvs("apply copy --under shop --yes").code(1), ["Git finds none"]);
    shop.commit("3");
    let without_git =
        shop.command("apply config --under shop --yes --commit abcdef0").env("PATH", "").assert();
    prints(&without_git.success(), ["unknown whether these files are newer"]);
    assert_eq!(shop.listed("shop", "commit")[0], "abcdef0");
}

#[test]
fn a_rollback_does_not_admit_a_stale_job() {
    let shop = repository();
    let oldest = shop.commit("1");
    shop.apply("").success();
    let id = shop.current();
    let [stale, newest] = ["2", "3"].map(|tax| shop.commit(tax));
    shop.apply("").success();
    shop.run(&format!("rollback shop --to {id} --yes"));
    shop.git(&format!("checkout {stale}"));
    prints(&shop.apply("").code(1), [&newest[..7], "which is newer"]);
    shop.git(&format!("checkout {oldest}"));
    shop.write([("new", "1")]);
    shop.plan("").success();
    shop.git(&format!("checkout {newest}"));
    shop.apply("").success();
    shop.run("deployment undo shop --yes");
    shop.git(&format!("checkout {stale}"));
    shop.apply("").code(1);
}

#[test]
fn an_incomplete_checkout_is_refused() {
    let shop = repository();
    shop.machine.file("library/rate", "1");
    for line in ["init", "add rate", "commit -m Rate"] {
        shop.git(&format!("-C ../library {line}"));
    }
    let library = shop.machine.path("library");
    shop.git(&format!("-c protocol.file.allow=always submodule add {} shared", library.display()));
    shop.write([("sub/a", "1")]);
    std::os::unix::fs::symlink("tax", shop.machine.path("config/vat")).unwrap();
    shop.git("add sub vat");
    shop.commit("1");
    shop.apply("").success();

    shop.git("clone -c core.symlinks=false . ../clone");
    shop.git("-C ../clone sparse-checkout set --no-cone /* !/sub/");
    prints(
        &shop.kvs("apply clone --under shop --yes").code(1),
        ["clone/shared is a submodule", "clone/sub/a is left out", "clone/vat is a link"],
    );
    prints(&shop.kvs("plan clone/shared --under other").code(1), ["is a submodule"]);
    shop.git("-c protocol.file.allow=always clone --recurse-submodules ../config ../whole");
    shop.run("plan whole --under shop --exit-code");
}

#[test]
fn a_repository_that_git_cannot_read_is_not_taken_for_a_plain_folder() {
    let shop = repository();
    let commit = shop.commit("1");
    shop.write([(".git/config", "[damaged")]);
    prints(&shop.apply("").code(1), ["cannot check", "bad config", "--commit"]);
    prints(&shop.apply(&format!("--commit {commit}")).success(), ["cannot check"]);
}

#[test]
fn one_override_after_a_force_push_is_enough_for_all_stages() {
    let shop = repository();
    shop.write([("kvs-apply.yaml", "stages: [{prefix: a}, {prefix: b}]")]);
    shop.git("add .");
    shop.commit("1");
    shop.run("apply config --yes");
    shop.git("commit --amend -m Reworded");
    shop.run("apply config --yes --allow-any-commit");
    shop.commit("2");
    shop.run("apply config --yes");
}

#[test]
fn a_plain_folder_needs_no_working_git() {
    let shop = Shop::applied();
    std::os::unix::fs::symlink("/bin/false", shop.machine.path("git")).unwrap();
    shop.command("plan config --under shop").env("PATH", shop.machine.path("")).assert().success();
}

#[test]
fn a_revert_is_also_recorded_from_a_plan_file_and_during_a_check() {
    let reverted = |shop: &Shop, apply: &dyn Fn()| {
        let [bad, revert] = ["2", "1"].map(|tax| shop.commit(tax));
        apply();
        shop.git(&format!("checkout {bad}"));
        prints(&shop.apply("").code(1), [&revert[..7], "which is newer"]);
    };
    let shop = repository();
    shop.commit("1");
    shop.apply("").success();
    reverted(&shop, &|| {
        shop.plan("--out revert.plan").success();
        shop.run("apply revert.plan --yes");
    });

    let shop = repository();
    let first = shop.commit("1");
    reverted(&shop, &|| {
        let later_job = r#""$PROGRAM" apply config --under shop --yes"#;
        shop.check(later_job, &format!("--under shop --commit {first}")).success();
    });
}
