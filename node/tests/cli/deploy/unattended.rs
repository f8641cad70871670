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
        assert!(matches!(&outcome, Outcome::Refused(text) if text.contains(reason)), "{outcome:?}");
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
    assert!(matches!(&outcome, Outcome::Refused(text) if text.contains(reason)), "{outcome:?}");
    prints(&shop.apply("").success(), ["applies to no key"]);
}
