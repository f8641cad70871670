use proptest::prelude::*;

use super::*;

/// Bundles the first of these files, in a new folder.
fn bundled(files: &[(&str, &str)]) -> Result<String, String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let hidden = format!("{}/", folder.path().display());
    let result = bundle(&folder.path().join(files[0].0));
    result.map(|json| json.get().to_owned()).map_err(|error| error.to_string().replace(&hidden, ""))
}

/// The place of the violation.
fn place(schema: &str, value: &Value) -> Option<String> {
    let schema = Schema::compile(schema.as_bytes()).unwrap();
    schema.check("application/json", value.to_string().as_bytes()).err().map(|found| found.place)
}

#[test]
fn nested_and_cyclic_references_work_in_any_folder() {
    let files = [
        (
            "shop/cart.json",
            r#"{"$id": "https://example.com/cart.json", "required": ["port"], "properties": {
                "port": {"$ref": "../common/all%20types.yaml#/$defs/port"},
                "default": {"$ref": "../common/all%20types.yaml#name"},
                "parts": {"$ref": "./../common/all%20types.yaml#/lists/carts"},
                "link": {"const": {"$ref": "data.json"}},
                "never": {"$ref": "never.json"}}}"#,
        ),
        (
            "common/all types.yaml",
            "$defs:\n  port: {$ref: '#/$defs/small'}\n  small: {$ref: cart.json}\n  \
             name: {$anchor: name, type: string}\nlists:\n  carts: {items: {$ref: ../shop/cart.json}}\n",
        ),
        ("common/cart.json", r#"{"$id": "https://example.com/cart.json", "maximum": 9}"#),
        ("shop/never.json", "false"),
    ];
    let schema = bundled(&files).unwrap();
    assert_eq!(bundled(&files).unwrap(), schema);
    for (value, expected) in [
        (json!({"port": 9, "default": "a", "link": {"$ref": "data.json"}}), None),
        (json!({"port": 10}), Some("/port")),
        (json!({"port": 1, "default": 1}), Some("/default")),
        (json!({"port": 1, "never": 1}), Some("/never")),
        (json!({"port": 1, "parts": [{"port": 1}, {"port": 10}]}), Some("/parts/1/port")),
    ] {
        assert_eq!(place(&schema, &value).as_deref(), expected, "{value} in {schema}");
    }
}

#[test]
fn each_file_keeps_its_draft() {
    let drafts = [
        "http://json-schema.org/draft-04/schema#",
        "http://json-schema.org/draft-07/schema#",
        "https://json-schema.org/draft/2020-12/schema",
    ];
    for (outer, inner) in drafts.iter().flat_map(|outer| drafts.map(|inner| (outer, inner))) {
        let root = json!({"$schema": outer, "$ref": "pair.json"}).to_string();
        let tuple = if inner.contains("2020") { "prefixItems" } else { "items" };
        let definitions = json!({"pair": {tuple: [{"type": "string"}]}});
        let pair =
            json!({"$schema": inner, "$ref": "#/definitions/pair", "definitions": definitions});
        let schema = bundled(&[("root.json", &root), ("pair.json", &pair.to_string())]).unwrap();
        assert_eq!(place(&schema, &json!(["a", 1])), None, "{schema}");
        assert_eq!(place(&schema, &json!([1])).as_deref(), Some("/0"), "{schema}");
    }
}

#[test]
fn a_schema_that_needs_no_file_stays_as_it_is() {
    let text = r#"{ "items": {"$ref": "item.json"}, "$defs": {"a": {"$id": "item.json"}} }"#;
    assert_eq!(bundled(&[("a.json", text)]).unwrap(), text);
    assert_eq!(bundled(&[("a.yml", "type: string # A name.\n")]).unwrap(), r#"{"type":"string"}"#);
}

#[test]
fn an_error_names_its_file() {
    let large = json!({"title": "x".repeat(MAX_BYTES)}).to_string();
    for (other, expected) in [
        ("$ref: gone.json", "cannot read sub/gone.json, to which sub/b.yaml refers: No such file"),
        ("$ref: ../sub", "it is not a regular file"),
        ("$ref: https://example.invalid/c.json", "nothing is fetched"),
        ("$ref: '#/$defs/missing'", "/$defs/missing"),
        ("type: string\ntitle: a: b", "sub/b.yaml: line 2"),
        ("[]", "sub/b.yaml: a schema must be an object"),
        (&large, "more than 262144 bytes"),
    ] {
        let files = [("a.json", r#"{"$ref": "sub/b.yaml"}"#), ("sub/b.yaml", other)];
        let error = bundled(&files).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_alternative_in_another_file_has_its_name() {
    let root = r#"{"oneOf": [{"type": "null"}, {"$ref": "disk.json"}]}"#;
    let schema = bundled(&[("a.json", root), ("disk.json", r#"{"required": ["path"]}"#)]).unwrap();
    let refused = Schema::compile(schema.as_bytes()).unwrap().check("application/json", b"{}");
    let reason = refused.unwrap_err().reason;
    assert!(reason.ends_with("is 2 of 2, disk.json)"), "{reason}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn each_reference_leads_to_its_file(next in prop::array::uniform4(0..4_usize), steps in 0..6_usize) {
        let texts = [0, 1, 2, 3].map(|at| {
            let next = json!({"$ref": format!("../{}/s.json", next[at])});
            (format!("{at}/s.json"), json!({"properties": {"at": {"const": at}, "next": next}}).to_string())
        });
        let schema = bundled(&texts.each_ref().map(|(name, text)| (&**name, &**text))).unwrap();
        let last = (0..steps).fold(0, |at, _| next[at]);
        for at in 0..4 {
            let value = (0..steps).fold(json!({"at": at}), |inner, _| json!({"next": inner}));
            prop_assert_eq!(place(&schema, &value).is_none(), at == last);
        }
    }
}
