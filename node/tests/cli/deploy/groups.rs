//! A team gives its secrets to a group, with no more scopes than those for its own prefix.

use kvs_cli::deploy::unattended::{Outcome, Permitted, Request};
use kvs_client::Client;

use super::rights::{ADMINISTERS, OWN_PREFIX};
use super::{Shop, prints};

const MODES: &str = "modes: {secrets: cdwr---r----}\n";

/// A team whose pipeline is in neither of the groups `tills` and `kiosks`, which have one user each.
struct Team {
    shop: Shop,
    pipeline: String,
    applications: [String; 2],
}

impl Team {
    fn new() -> Self {
        let shop = Shop::with_accounts();
        let pipeline = shop.user("ci", &format!("{OWN_PREFIX} {ADMINISTERS}"));
        let applications = ["till", "kiosk"].map(|name| {
            let token = shop.user(name, "read:shop");
            shop.admin(&format!("group create {name}s"));
            shop.admin(&format!("group add {name}s {name}"));
            token
        });
        shop.write([("secrets/pin", "1")]);
        Self { shop, pipeline, applications }
    }

    fn give_to(&self, group: &str) {
        self.shop.write([("kvs-apply.yaml", &format!("{MODES}groups: {{secrets: {group}}}"))]);
    }

    #[track_caller]
    fn applies<const N: usize>(&self, options: &str, code: i32, texts: [&str; N]) {
        prints(&self.shop.apply(&format!("{} {options}", self.pipeline)).code(code), texts);
    }

    /// Whether the till and the kiosk can read the secret of a stage.
    fn readers(&self, prefix: &str) -> [bool; 2] {
        let get = |token| self.shop.kvs(&format!("get {prefix}/secrets/pin {token}"));
        self.applications.each_ref().map(|token| get(token).try_success().is_ok())
    }
}

#[test]
fn new_secrets_have_their_group_during_the_check() {
    let team = Team::new();
    team.give_to("tils");
    team.applies("", 1, ["there is no group tils", "Nothing was changed"]);
    team.give_to("tills");
    let review = team.shop.user("review", "read:shop");
    prints(
        &team.shop.plan(&review).success(),
        ["+ (group of secrets)  tills", "cannot see whether the group"],
    );
    let program = env!("CARGO_BIN_EXE_kvs");
    let check = format!("{program} get shop/secrets/pin {}", team.applications[0]);
    let mut apply =
        team.shop.command(&format!("apply config --under shop --yes {}", team.pipeline));
    apply.args(["--check", &check]).assert().success();
    assert_eq!(team.readers("shop"), [true, false]);
    team.shop.plan(&format!("{} --exit-code", team.pipeline)).success().stderr("");
    team.shop.plan(&format!("{review} --skip-secrets --exit-code")).success();
    team.shop
        .write([("kvs-apply.yaml", "modes: {secrets: cdwr--wr----}\ngroups: {secrets: kiosks}")]);
    prints(
        &team.shop.plan(&format!("{review} --skip-secrets")).success(),
        ["whether shop/secrets has the mode cdwr--wr----", "the group kiosks"],
    );
    prints(
        &team
            .shop
            .plan(&format!("{} --skip-secrets --allow-wider-access", team.pipeline))
            .success(),
        ["(mode of secrets)  cdwr---r---- -> cdwr--wr----", "-> kiosks"],
    );
}

#[test]
fn a_first_group_reads_existing_secrets_only_with_the_option_and_after_the_check() {
    let team = Team::new();
    team.shop.write([("kvs-apply.yaml", MODES)]);
    team.applies("", 0, ["write `groups: {secrets: GROUP}`"]);
    team.give_to("tills");
    team.applies("", 1, ["with the group tills lets more users read", "--allow-wider-access"]);
    team.applies("--allow-wider-access --check false", 6, ["tills: more users can read it"]);
    assert_eq!(team.readers("shop"), [false, false]);
    team.applies("", 1, ["--allow-wider-access"]);
    team.applies("--allow-wider-access", 0, []);
    assert_eq!(team.readers("shop"), [true, false]);
}

#[test]
fn a_replaced_group_never_reads_the_new_secret() {
    let team = Team::new();
    team.give_to("tills");
    team.applies("", 0, []);
    team.give_to("kiosks");
    team.shop.write([("secrets/pin", "2")]);
    team.applies("", 1, ["-> kiosks", "--allow-wider-access"]);
    assert_eq!(team.readers("shop"), [true, false]);
    team.applies("--allow-wider-access --check false", 6, ["keeps its new group"]);
    assert_eq!(team.readers("shop"), [false, true]);
}

#[test]
fn a_key_with_a_group_of_its_own_is_refused() {
    let team = Team::new();
    team.give_to("tills");
    team.applies("", 0, []);
    team.shop.run(&format!("chown :kiosks shop/secrets/pin {}", team.pipeline));
    team.applies("", 1, ["the group tills of shop/secrets does not apply"]);
}

#[test]
fn each_stage_of_a_plan_file_gets_its_group() {
    let team = Team::new();
    let stages = "stages: [{prefix: shop/a}, {prefix: shop/b, groups: {secrets: kiosks}}]";
    team.shop.write([("kvs-apply.yaml", &format!("{MODES}groups: {{secrets: tills}}\n{stages}"))]);
    let run = |line: &str| team.shop.kvs(&format!("{line} {}", team.pipeline));
    run("plan config --out saved").success();
    assert!(
        std::fs::read_to_string(team.shop.machine.path("saved"))
            .unwrap()
            .starts_with(r#"{"kvs_plan":2"#)
    );
    run("apply saved --yes").success();
    assert_eq!([team.readers("shop/a"), team.readers("shop/b")], [[true, false], [false, true]]);
    team.shop.write([("cart", "2")]);
    run("plan config --out saved").success();
    run("chown :kiosks shop/a/secrets").success();
    prints(&run("apply saved --yes").code(1), ["with the group tills lets more users read"]);
}

#[test]
fn only_a_caller_who_could_set_a_group_can_look_it_up() {
    let team = Team::new();
    let writer = team.shop.user("writer", OWN_PREFIX);
    team.shop.run(&format!("put shop/own 1 {writer}"));
    for (line, token) in
        [("tills shop/own", &writer), ("absent shop/own", &writer), ("tills bank", &team.pipeline)]
    {
        prints(
            &team.shop.kvs(&format!("chown :{line} {token}")).code(1),
            ["admin:resources:update"],
        );
    }
    team.give_to("tills");
    prints(&team.shop.apply(&writer).code(1), ["giving shop/secrets to the group tills requires"]);
    team.shop.admin("group add tills writer");
    team.shop.run(&format!("chown :tills shop/own {writer}"));
}

#[test]
fn the_operator_sets_a_group_and_guards_its_replacement() {
    let team = Team::new();
    let token = team.pipeline.trim().strip_prefix("--token ").unwrap();
    let client = Client::new(&team.shop.url, Some(token)).unwrap();
    for (group, allows_wider_access, readers) in [
        ("tills", false, [true, false]),
        ("kiosks", false, [true, false]),
        ("kiosks", true, [false, true]),
    ] {
        team.give_to(group);
        let request = Request {
            prefix: "shop".into(),
            permitted: Permitted::Everything,
            allows_wider_access,
            ..Request::default()
        };
        let outcome = request.run(&team.shop.machine.path("config"), &client);
        assert!(!matches!(outcome, Outcome::Failed(_)), "{outcome:?}");
        assert_eq!(team.readers("shop"), readers, "{outcome:?}");
    }
}

#[test]
fn a_node_without_authentication_takes_the_files_with_a_notice() {
    let shop = Shop::new();
    shop.write([
        ("kvs-apply.yaml", &format!("{MODES}groups: {{secrets: tills}}")),
        ("secrets/pin", "1"),
    ]);
    prints(&shop.apply("").success(), ["does not get the group tills"]);
    shop.plan("--exit-code").success();
}
