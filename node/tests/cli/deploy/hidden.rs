//! Files and keys whose names begin with a dot.

use serde_json::json;

use super::layers::MERGED;
use super::{Shop, prints};

#[test]
fn a_file_that_is_named_as_a_layer_is_read() {
    let files = [(".env", "A=1\nB=1"), (".env.production", "B=2"), ("c.env.orig", "C=3")];
    let with = |from: &str| {
        Shop::without_node(&[MERGED, &format!("stages: [{{prefix: shop, from: [{from}]}}]")], files)
    };
    assert_eq!(with(".env, .env.production").values(), json!({"shop/A": 1, "shop/B": 2}));
    let named = with("{path: .env.production, as: app}, {path: c.env.orig, as: app.env}");
    assert_eq!(named.values(), json!({"shop/app/B": 2, "shop/app/C": 3}));
    prints(&with("{path: c.env.orig, as: app}").offline().success(), ["write `as: app.env`"]);
}

#[test]
fn the_first_apply_after_an_export_deletes_no_key() {
    let shop = Shop::new();
    for key in [".a", ".b", ".b/c", "d/.e/f", "g", "h.bak", ".gitignore", "i", "j", "k", "l", "m"] {
        shop.run(&format!("put shop/{key} 1"));
    }
    shop.run("export shop --as dir --output config");
    prints(&shop.plan("").success(), ["the keys equal the files"]);

    // An earlier release has not listed them.
    shop.remove(".kvs-verbatim");
    let reasons = [
        "config/.b: it is left out, so shop/.b/c would be deleted",
        "shop/h.bak",
        "shop/.gitignore",
    ];
    prints(&shop.apply("").code(1), reasons);
    shop.write([("kvs-apply.yaml", "ignore: ['.*', '*.bak']")]);
    prints(&shop.apply("").success(), ["6 to delete"]);
}
