//! Files that the real `sops` has encrypted. Every command here fails its test if it prints a password.

use std::fs;

use assert_cmd::Command;
use assert_cmd::assert::Assert;
use kvs_client::Client;
use kvs_testing::age::{PRIVATE_KEY, RECIPIENT, WRONG_KEY};
use serde_json::{Value, json};

use super::{Shop, prints};
use crate::cli::growth::start;
use crate::support::{Machine, http, stderr, stdout, wait};

const MARK: &str = "plum7";
const MANIFEST: &str = "merge: true\nread: {sops: true}\nmodes: {secrets: cdwr---r----}\n";
const STAGES: &str = "stages: [{prefix: test, from: [base]}, {prefix: shop, from: [base, prod]}]\n";
const FILE: &str = "config/prod/secrets/db.yaml";

impl Shop {
    fn with_secrets(settings: &str) -> Self {
        let machine = Machine::new();
        let url = start(&machine, "node1", settings);
        let shop = Self { machine, url };
        shop.manifest(MANIFEST);
        shop.machine.file("tmp/.keep", "");
        shop.encrypt("base/secrets/db.yaml", "password: plum7-test\nport: 1");
        shop.rotate(1);
        shop
    }

    fn manifest(&self, fields: &str) {
        self.write([("kvs-apply.yaml", &format!("{fields}{STAGES}"))]);
    }

    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("sh");
        command
            .args(["-ec", script])
            .current_dir(self.machine.path(""))
            .env("SOPS_AGE_KEY", PRIVATE_KEY);
        command
    }

    fn encrypt(&self, name: &str, text: &str) {
        let mut sops =
            self.shell(&format!("sops encrypt --age {RECIPIENT} --filename-override {name}"));
        self.write([(name, &stdout(&sops.write_stdin(text).assert().success()))]);
    }

    fn rotate(&self, number: u8) {
        self.write([("base/user.json", &number.to_string())]);
        self.encrypt("prod/secrets/db.yaml", &format!("password: {MARK}-{number}"));
    }

    /// As the administrator, unless the line has a token.
    fn discreet(&self, line: &str, variable: (&str, &str)) -> Assert {
        let local = if line.contains("--token") { "" } else { "--local node1" };
        let mut command = self.command(&format!("{line} {local}"));
        let assert = command.envs([variable]).env("TMPDIR", self.machine.path("tmp")).assert();
        assert!(!(stdout(&assert) + &stderr(&assert)).contains(MARK), "{line}: {assert}");
        assert
    }

    fn with_key(&self, line: &str) -> Assert {
        self.discreet(line, ("SOPS_AGE_KEY", PRIVATE_KEY))
    }

    fn without_sops(&self, line: &str) -> Assert {
        self.discreet(line, ("PATH", "/nonexistent"))
    }

    fn last_deployment(&self) -> Value {
        self.admin("deployment list shop --json").lines().next().unwrap().parse().unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs sops"]
async fn a_password_reaches_the_application_at_an_edge_and_shows_up_nowhere_else() {
    let shop = Shop::with_secrets(&format!(
        "log_level: debug\nbackup_target: backups\nbackup_recipients: [{RECIPIENT}]\n"
    ));
    shop.machine.file("store.edge", &shop.admin("edge invite store-17 --pull shop"));
    let edge = start(&shop.machine, "store", "auth_enabled: false\nlog_level: debug\n");
    shop.machine.run(["edge", "join", "store.edge", "store"]);
    for line in ["group create tills", "group add tills store-17", "chown root:tills shop/secrets"]
    {
        shop.admin(line);
    }
    let applied = stdout(&shop.with_key("apply config --yes --wait").success());
    assert!(applied.contains("1/1 edges") && !applied.contains("may not read"), "{applied}");
    let rollback = format!(
        "rollback shop --to {} --yes --wait",
        shop.last_deployment()["id"].as_str().unwrap()
    );

    let binding = Client::new(&edge, None).unwrap().bind::<Value>("shop").await.unwrap();
    let until_it_has = async |number: u8| {
        let has_it = async || {
            let value = binding.value();
            let expected = json!({"password": format!("{MARK}-{}", value["user"]), "port": 1});
            assert_eq!(value["secrets"]["db"], expected, "user and password change together");
            value["user"] == number
        };
        wait::until("the application has the password", has_it).await;
    };
    until_it_has(1).await;
    shop.rotate(2);
    prints(&shop.with_key("plan config --markdown").success(), [".password: (hidden) -> (hidden)"]);
    shop.with_key("apply config --yes --json --check false --stage shop").code(6);
    until_it_has(1).await;
    shop.with_key("apply config --yes").success();
    until_it_has(2).await;
    shop.without_sops(&rollback).success();
    until_it_has(1).await;
    shop.with_key("apply config --yes").success();
    until_it_has(2).await;
    for line in [
        "tree",
        "diff test shop",
        "grep plum",
        "deployment show shop",
        "audit list",
        "backup create",
        "erase shop/secrets/db --keep-current --yes",
    ] {
        shop.without_sops(line).success();
    }
    prints(&shop.without_sops(&rollback).code(1), ["shop/secrets/db"]);

    let token = shop.admin("token create --user root");
    for url in [&shop.url, &edge] {
        let response = http().get(format!("{url}/metrics")).bearer_auth(token.trim()).send().await;
        assert!(
            !response.unwrap().error_for_status().unwrap().text().await.unwrap().contains(MARK)
        );
    }
    // The logs, the backup and the temporary files are all in this folder. Only the two stores may have the password.
    // With `-q`, a match counts even if the erasure removes a file of the store meanwhile.
    shop.shell(&format!("grep -rq {MARK} .")).assert().success();
    shop.shell(&format!("grep -rl {MARK} . --exclude-dir=store")).assert().code(1);
}

#[test]
#[ignore = "needs sops"]
fn a_new_data_key_changes_nothing_and_a_pull_request_needs_no_key() {
    let shop = Shop::with_secrets("");
    let commit = "git init -q config; cd config; git add .; git -c user.name=a -c user.email=a@example.org commit -qm a";
    shop.shell(commit).assert().success();
    shop.with_key("apply config --yes").success();
    assert!(!shop.last_deployment()["commit"].as_str().unwrap().contains("dirty"));
    shop.shell(&format!("sops rotate --in-place {FILE}; {commit}")).assert().success();
    shop.with_key("plan config --exit-code").success();
    prints(&shop.with_key("plan config --out saved.plan").code(2), ["decrypted secrets"]);

    shop.encrypt("base/secrets/new.env", "A=plum7");
    for caller in [String::new(), shop.user("reader", "read")] {
        let line = format!("plan config --skip-secrets --exit-code {caller}");
        prints(
            &shop.discreet(&line, ("SOPS_AGE_KEY", WRONG_KEY)).success(),
            ["left out", "No changes."],
        );
    }
    shop.without_sops("plan config --skip-secrets --offline").success();

    // After the loss of the key, an export gives the files again.
    shop.remove("base/secrets/new.env");
    shop.encrypt("prod/secrets/db.yaml", &shop.admin("export shop/secrets/db --as yaml"));
    shop.with_key("plan config --exit-code").success();
}

#[test]
#[ignore = "needs sops"]
fn each_mistake_names_its_file_and_stops_all_stages() {
    let shop = Shop::with_secrets("");
    let apply = "apply config --yes";
    prints(&shop.without_sops(apply).code(1), ["db.yaml", "cannot run `sops`"]);
    prints(&shop.discreet(apply, ("SOPS_AGE_KEY", WRONG_KEY)).code(1), ["db.yaml", "no key"]);
    let intact = fs::read_to_string(shop.machine.path(FILE)).unwrap();
    shop.machine.file(FILE, &format!("added: {MARK}\n{intact}"));
    prints(&shop.with_key(apply).code(1), [FILE, "by hand"]);
    prints(&shop.without_sops("plan config --skip-secrets").code(1), [FILE, "field added"]);
    shop.machine.file(FILE, &intact);
    shop.encrypt("prod/secrets/a.properties", "user=till\nplum7\n");
    prints(&shop.with_key("plan config").code(1), ["a.properties: line 2", "NAME=VALUE"]);
    shop.remove("prod/secrets/a.properties");
    shop.write([("db.json", r#"{"properties": {"password": {"minLength": 9}}}"#)]);
    shop.manifest(&format!("{MANIFEST}schemas: {{secrets/db: db.json}}\n"));
    prints(&shop.with_key(apply).code(1), [FILE, "line 1", "/password"]);

    for value in ["plum7 #1", r"plum7\n1"] {
        shop.encrypt("prod/secrets/a.env", &format!("A=\"{value}\"\nB={value}"));
        prints(&shop.with_key(apply).code(1), ["a.env: line 2", "ambiguous"]);
    }
    let mut sops = shop.shell(&format!(
        "sops encrypt --age {RECIPIENT} --encrypted-regex data --filename-override a.env"
    ));
    let unmatched = stdout(&sops.write_stdin("A=plum7").assert().success());

    let is_refused = |reason| {
        prints(&shop.with_key(apply).code(1), [reason]);
        prints(&shop.without_sops("plan config --skip-secrets").code(1), [reason]);
    };
    for (name, text, reason) in [
        ("prod/secrets/a.env", "A=plum7", "is not encrypted"),
        ("prod/secrets/a.env", &unmatched, "none of its values"),
        ("prod/a.yaml", &intact, "move it"),
    ] {
        shop.write([(name, text)]);
        is_refused(reason);
        shop.remove(name);
    }
    for modes in
        ["{}", "{secrets: cdwr---r---r}", "{secrets: cdwr--------, secrets/db: cdwr-------r}"]
    {
        shop.manifest(&format!("read: {{parse: true, sops: true}}\nmodes: {modes}\n"));
        is_refused("other users could read shop/secrets/db");
    }
    shop.write([(
        "kvs-apply.yaml",
        &format!("{MANIFEST}stages: [{{prefix: shop, from: [prod/secrets]}}]"),
    )]);
    is_refused("shop/db lacks the segment");
    assert_eq!(shop.admin("export"), "");

    shop.manifest("merge: true\n");
    prints(&shop.with_key(apply).code(1), ["db.yaml", "programs get its ciphertext"]);
}

#[test]
#[ignore = "needs sops"]
fn sops_runs_once_for_each_file_and_its_passwords_stay_text() {
    let shop = Shop::with_secrets("");
    let passwords = json!({"hex": "0x9f86d081884c7d659a2feaa0c55ad015", "random": "52918e73061"});
    shop.encrypt("base/secrets/odd.yaml", &passwords.to_string());
    let counting = r#"mkdir bin; printf '#!/bin/sh\necho >>runs; exec %s "$@"' "$(command -v sops)" >bin/sops; chmod +x bin/sops"#;
    shop.shell(counting).assert().success();
    let mut apply = shop.command("apply config --yes --local node1");
    apply.env("SOPS_AGE_KEY", PRIVATE_KEY).env("PATH", shop.machine.path("bin")).assert().success();
    assert_eq!(fs::read_to_string(shop.machine.path("runs")).unwrap().lines().count(), 3);
    assert_eq!(shop.admin("get shop/secrets/odd").parse::<Value>().unwrap(), passwords);
}

#[test]
#[ignore = "needs sops"]
fn the_content_of_a_file_shows_how_it_was_encrypted_and_its_other_name_how_it_is_parsed() {
    let shop = Shop::with_secrets("");
    let layer = "{path: production.env.enc, as: secrets/app.env}";
    shop.write([(
        "kvs-apply.yaml",
        &format!("{MANIFEST}stages: [{{prefix: shop, from: [{layer}]}}]"),
    )]);
    for (name, password) in [("a.env", "plum7-1"), ("a.bin", "plum7-2")] {
        shop.encrypt(name, &format!("A={password}\n"));
        shop.shell(&format!("mv config/{name} config/production.env.enc")).assert().success();
        shop.without_sops("plan config --skip-secrets").success();
        shop.with_key("apply config --yes").success();
        assert_eq!(shop.admin("get shop/secrets/app/A").trim_end(), password);
    }
}

#[test]
#[ignore = "needs sops"]
fn each_format_gives_its_value_also_from_a_checkout_on_windows() {
    let shop = Shop::with_secrets("");
    let files = [
        ("a.env", "A=plum7$b#c\n", "a/A", "plum7$b#c"),
        ("b.json", r#"{"a":"0123"}"#, "b", r#"{"a":"0123"}"#),
        ("c.toml", "a = 'plum7'", "c", r#"{"a":"plum7"}"#),
        ("d.ini", "[a]\nb = plum7\n", "d.ini", "[a]\nb = plum7"),
        ("e.pem", "plum7\r\nb", "e.pem", "plum7\r\nb"),
    ];
    for (name, text, ..) in files {
        shop.encrypt(&format!("prod/secrets/{name}"), text);
    }
    shop.shell(r"sed -i 's/$/\r/; 1s/^/\xef\xbb\xbf/' config/prod/secrets/*").assert().success();
    shop.encrypt("prod/secrets/f.env", "\u{feff}A=plum7\r\n");
    shop.without_sops("plan config --skip-secrets").success();
    prints(&shop.with_key("apply config --yes").success(), ["shop/secrets has no group"]);
    assert_eq!(shop.admin("get shop/secrets/f/A").trim_end(), MARK);
    let outsider = shop.user("till", "read:shop");
    prints(
        &shop.with_key(&format!("env shop shop/secrets/f {outsider}")).success(),
        ["no key below shop/secrets/f"],
    );
    for (.., key, value) in files {
        let stored = shop.admin(&format!("get shop/secrets/{key}"));
        let is_same_json =
            value.parse::<Value>().is_ok_and(|json| stored.parse().ok() == Some(json));
        assert!(is_same_json || stored.trim_end() == value, "{key}: {stored:?}");
    }
}

#[test]
#[ignore = "needs sops"]
fn a_document_schema_requires_the_file_of_a_skipped_secret_but_not_its_fields() {
    let shop = Shop::with_secrets("");
    let schema = |file| {
        format!(
            "properties: {{secrets: {{required: [{file}], properties: {{db: {{required: [pin]}}}}}}}}"
        )
    };
    shop.manifest(&format!("{MANIFEST}document_schema: app.yaml\n"));
    shop.write([("app.yaml", &schema("db"))]);
    shop.without_sops("plan config --skip-secrets").success();
    prints(
        &shop.with_key("plan config").code(1),
        ["base/secrets/db.yaml", r#""pin" is a required"#],
    );
    shop.write([("app.yaml", &schema("mail"))]);
    prints(&shop.without_sops("plan config --skip-secrets").code(1), [r#""mail" is a required"#]);
}
