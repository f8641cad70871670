//! The schema of all keys of a stage together.

use kvs_cli::deploy::unattended::{Outcome, Permitted, Request};
use kvs_client::Client;

use super::{Shop, prints};
use crate::support::stderr;

/// What pydantic makes of a model with two nested ones.
const SCHEMA: &str = r##"{
  "$defs": {
    "Cart": {"properties": {"limit": {"type": "integer"}}, "required": ["limit"], "type": "object"},
    "Db": {"properties": {"port": {"anyOf": [{"type": "integer"}, {"type": "null"}]}}, "required": ["port"], "type": "object"}
  },
  "properties": {"cart": {"$ref": "#/$defs/Cart"}, "db": {"$ref": "#/$defs/Db"}},
  "required": ["cart", "db"],
  "type": "object"
}"##;
const MANIFEST: &str = "merge: true\ndocument_schema: app.json\n";

fn shop(manifest: &str) -> Shop {
    let shop = Shop::new();
    shop.write([("kvs-apply.yaml", manifest), ("app.json", SCHEMA)]);
    shop.write([("cart.yaml", "limit: 20"), ("db.env", "# The database.\nport=5432")]);
    shop
}

#[test]
fn a_renamed_file_is_refused_by_every_way_to_deploy() {
    let shop = shop(MANIFEST);
    shop.apply("").success();
    assert_eq!(shop.run("ls shop"), "cart\ndb/\n");
    shop.remove("cart.yaml");
    shop.write([("basket.yaml", "limit: 20")]);
    let reason = r#"the document of shop violates app.json at the top level: "cart" is a required"#;
    for refused in [shop.plan(""), shop.plan("--offline"), shop.plan("--out saved"), shop.apply("")]
    {
        prints(&refused.code(1), [reason]);
    }
    let request =
        Request { prefix: "shop".into(), permitted: Permitted::Everything, ..Request::default() };
    let outcome = request.run(&shop.machine.path("config"), &Client::new(&shop.url, None).unwrap());
    assert!(
        matches!(&outcome, Outcome::Refused { reasons: text, .. } if text.contains(reason)),
        "{outcome:?}"
    );
}

#[test]
fn each_violation_has_its_file_and_line_but_not_its_value() {
    for read in ["", "read: {split: true}"] {
        let shop = shop(&format!("{MANIFEST}{read}"));
        shop.write([("cart.yaml", "open: true\n\nlimit: plum7"), ("db.env", "#\nport=plum7")]);
        let refused = shop.plan("--offline").code(1);
        prints(&refused, ["config/cart.yaml: line 3: ", "config/db.env: line 2: ", "at /db/port"]);
        assert!(!stderr(&refused).contains("plum7"));
    }
}

#[test]
fn a_stage_can_have_a_schema_of_its_own() {
    let stages = "stages: [{prefix: a}, {prefix: b, document_schema: next.yaml}]";
    let shop = shop(&format!("{MANIFEST}{stages}"));
    shop.write([("next.yaml", "{$ref: app.json, required: [tax]}")]);
    prints(&shop.kvs("plan config").code(1), ["the document of b violates next.yaml", "tax"]);
    shop.run("apply config --stage a --yes");
    assert_eq!(shop.run("ls a"), "cart\ndb/\n");
}
