//! The apply that the operator runs for a folder.

use kvs_cli::deploy::unattended::{Outcome, Permitted, Request};
use kvs_client::Client;

use super::{Shop, prints};

fn request(permitted: Permitted) -> Request {
    Request { prefix: "shop".to_owned(), permitted, ..Request::default() }
}

fn apply(shop: &Shop, manifest: &str, request: &Request) -> Outcome {
    let file = shop.machine.file("config/kvs-apply.yaml", manifest);
    let client = Client::new(&shop.url, None).unwrap();
    request.run(file.parent().unwrap(), &client)
}

#[test]
fn only_permitted_changes_are_written_and_only_once() {
    let shop = Shop::applied();
    shop.write([("tax", "7")]);
    for permitted in [Permitted::Nothing, Permitted::NewKeys] {
        assert_eq!(
            apply(&shop, "", &request(permitted)),
            Outcome::NotPermitted(vec!["shop/tax".to_owned()])
        );
    }
    for (permitted, changed) in
        [(Permitted::Everything, true), (Permitted::Everything, false), (Permitted::Nothing, false)]
    {
        let outcome = apply(&shop, "", &request(permitted));
        assert_eq!(
            outcome,
            Outcome::Equal {
                deployment: Some(shop.current()),
                keys: 2,
                changed,
                notices: Vec::new()
            }
        );
    }
    assert_eq!((shop.get("shop/tax"), shop.listed("shop", "id").len()), ("7".to_owned(), 2));
}

#[test]
fn a_manifest_reaches_neither_other_prefixes_nor_other_files() {
    let shop = Shop::applied();
    shop.machine.file("outside.json", "{}");
    for (manifest, reason) in [
        ("stages: [{prefix: blog}]", "there is no stage shop"),
        ("stages: [{prefix: blog, name: shop}]", "has the prefix blog, and not shop"),
        ("schemas: {tax: ../outside.json}", "outside the folder"),
        ("read: {sops: true}", "no key of SOPS"),
        ("ignore: [cart, tax]", "include shop/cart, shop/tax"),
    ] {
        let outcome = apply(&shop, manifest, &request(Permitted::Everything));
        assert!(
            matches!(&outcome, Outcome::Refused { reasons: text, .. } if text.contains(reason)),
            "{outcome:?}"
        );
    }
    let outcome =
        apply(&shop, "stages: [{prefix: blog}, {prefix: shop}]", &request(Permitted::Everything));
    assert!(matches!(outcome, Outcome::Equal { changed: false, .. }), "{outcome:?}");
    assert!(shop.listed("blog", "id").is_empty());
}

#[test]
fn a_renamed_secret_does_not_escape_its_mode() {
    let (shop, manifest) = (Shop::applied(), "{modes: {db: cdwr--------}, ignore: [db]}");
    shop.write([("db", "hunter2"), ("kvs-apply.yaml", "modes: {db: cdwr--------}")]);
    shop.apply("").success();
    shop.write([("database", "hunter2"), ("kvs-apply.yaml", manifest)]);
    let reason = "does not protect the new key shop/database";
    prints(&shop.apply("").code(1), [reason]);
    // The command has a reader for its notice, and accepts another value as earlier releases did.
    shop.write([("database", "hunter3")]);
    let outcome = apply(&shop, manifest, &request(Permitted::Everything));
    assert!(
        matches!(&outcome, Outcome::Refused { reasons: text, .. } if text.contains(reason)),
        "{outcome:?}"
    );
    prints(&shop.apply("").success(), ["applies to no key"]);
}

const CIPHER: &str = "ENC[AES256_GCM,data:Yg==,iv:KS==,tag:R+==,type:str]";

fn encrypted() -> String {
    format!("PASSWORD={CIPHER}\nsops_age=a\\nb\nsops_mac={CIPHER}\nsops_version=3\n")
}

#[track_caller]
fn is_refused(outcome: &Outcome, reason: &str) {
    assert!(
        matches!(outcome, Outcome::Refused { reasons: text, .. } if text.contains(reason)),
        "{outcome:?}"
    );
}

#[test]
fn a_file_that_nobody_has_decrypted_replaces_no_password() {
    let everything = request(Permitted::Everything);
    for (manifest, name, text) in [
        ("merge: true", "db.env", encrypted()),
        ("", "db.env", encrypted()),
        ("", "pin", CIPHER.into()),
    ] {
        let shop = Shop::new();
        shop.write([(name, &text)]);
        is_refused(&apply(&shop, manifest, &everything), "let Flux or Argo CD decrypt it");
        shop.write([(name, "PASSWORD=plum7")]);
        shop.apply("").success();
        shop.write([(name, &text)]);
        is_refused(&apply(&shop, manifest, &everything), name);
        prints(&shop.apply("").code(1), [name, "encrypted with SOPS"]);
        assert!(!shop.run("export shop").contains("RU5D") && shop.listed("shop", "id").len() == 1);
    }
}

#[test]
fn a_whole_file_may_stay_encrypted() {
    let shop = Shop::new();
    shop.write([("db.env", &encrypted())]);
    prints(&shop.apply("").success(), ["programs get its ciphertext"]);
    shop.write([("db.env", &(encrypted() + "#")), ("new.env", &encrypted())]);
    let outcome = apply(&shop, "read: {verbatim: [new.env]}", &request(Permitted::Everything));
    assert!(matches!(outcome, Outcome::Equal { changed: true, .. }), "{outcome:?}");
}

#[test]
fn the_repair_of_keys_with_ciphertext_is_no_mass_delete() {
    let shop = Shop::new();
    let file = shop.machine.file("db.env", &encrypted());
    shop.run(&format!("import {} --under shop/db", file.display()));
    shop.write([("db.env", "PASSWORD=plum7")]);
    let outcome = apply(&shop, "merge: true", &request(Permitted::Everything));
    assert_eq!(shop.run("ls shop/db"), "PASSWORD\n", "{outcome:?}");
}

#[test]
fn a_password_is_not_silently_cut_at_a_number_sign() {
    let shop = Shop::new();
    shop.write([("kvs-apply.yaml", "merge: true"), ("db.env", "A=1 #one\nPASSWORD=Tr0ub #4dor")]);
    let client = Client::new(&shop.url, None).unwrap();
    let of_secret = Request { is_secret: true, ..request(Permitted::Everything) };
    let outcome = of_secret.run(&shop.machine.path("config"), &client);
    is_refused(&outcome, "db.env: line 1: ` #` and line breaks are ambiguous");
    prints(&shop.plan("").success(), ["db.env: line 2: ` #` begins a comment"]);
}
