use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::diagnostic::Audience;
use crate::import::keys::Keys;

const SPLIT: Options =
    Options { split: true, key_column: None, decimal: None, max_expansion: None };

/// Reads a text in its format, recognised by the name of its file. Returns each key with its value, and each message.
fn read_as(name: &str, text: &str, options: &Options) -> Vec<(String, String)> {
    let format =
        Format::detect(name, text, true).unwrap_or_else(|reason| panic!("{name}: {reason}"));
    let entries = read(format, TextReader::new(text.as_bytes()).unwrap(), options);
    let described = entries.map(|found| match found {
        Err(Interrupted { line: 1, error }) => {
            ("error".to_owned(), Diagnostic::from(error).sentence(Audience::Import))
        }
        Err(interrupted) => panic!("{interrupted:?}"),
        Ok(Item::Entry(Entry { name, content, flags, .. })) => {
            let kind = match content {
                Content::Json(_) | Content::SpacedJson(_) => "",
                Content::Document(..) | Content::Text(_) => "text ",
                Content::Bytes(_) => "bytes ",
            };
            let flags = flags.filter(|flags| *flags != 0).map(|flags| format!(", flags {flags}"));
            let value = String::from_utf8_lossy(content.as_bytes()).into_owned();
            (name, format!("{kind}{value}{}", flags.unwrap_or_default()))
        }
        Ok(Item::LeftOut { name, kind }) => (name, format!("left out {kind}")),
        Ok(Item::Invalid(message)) => ("error".to_owned(), message.sentence(Audience::Import)),
        Ok(Item::Note(message)) => ("note".to_owned(), message.sentence(Audience::Import)),
    });
    described.collect()
}

#[track_caller]
fn check<const N: usize>(name: &str, text: &str, expected: [(&str, &str); N]) {
    let expected = expected.map(|(key, value)| (key.to_owned(), value.to_owned()));
    assert_eq!(read_as(name, text, &SPLIT), expected);
}

/// The only message is about this line and cause.
#[track_caller]
fn refused(name: &str, text: &str, parts: &[&str]) {
    let found = read_as(name, text, &SPLIT);
    let errors: Vec<_> = found.iter().filter(|(key, _)| key == "error").collect();
    let [(_, message)] = &errors[..] else { panic!("{found:?}") };
    assert!(parts.iter().all(|part| message.contains(part)), "{message}");
}

#[test]
fn values_of_consul_and_etcd_keep_their_bytes() {
    let consul = r#"[{"key": "app/", "flags": 0, "value": ""},
        {"key": "app/zip", "flags": 0, "value": "MDEyMzQ="}, {"key":"app/version","flags":7,"value":"MS4xMA=="},
        {"key": "app/logo", "flags": 0, "value": "iVBORw0KGgoA/w=="},
        {"key": "app/bad", "flags": 0, "value": "?"}, {"key": "app/empty", "flags": 0, "value": ""},
        {"key": "app/json", "flags": 0, "value": "eyJhIjoxfQo="}]"#;
    let found = [
        ("app/", "left out folder marker"),
        ("app/zip", "text 01234"),
        ("app/version", "1.10, flags 7"),
        ("app/logo", "bytes \u{fffd}PNG\r\n\u{1a}\n\0\u{fffd}"),
        ("error", "line 4: key app/bad: its value is not base64"),
        ("app/empty", "text "),
        ("app/json", "{\"a\":1}\n"),
    ];
    check("consul.json", consul, found);
    check(
        "-",
        &consul
            .replace("\"key\"", "\"Key\"")
            .replace("\"value\"", "\"Value\"")
            .replace("flags", "Flags"),
        found,
    );

    let pairs = r#""kvs": [{"key":"L2FwcC8="},{"key":"L2FwcC96aXA=","value":"MDEyMzQ="},
        {"key":"bG9jaw==","lease":5,"value":"eA=="}]"#;
    let found = [
        ("/app/", "left out folder marker"),
        ("/app/zip", "text 01234"),
        ("lock", "left out leased key"),
    ];
    check("-", &format!(r#"{{"header":{{"cluster_id":1,"x":["kvs"]}},{pairs},"count":3}}"#), found);
    check("e.json", &format!("{{\"count\": 3,\n\"header\": {{}},\n{pairs}\n}}"), found);
    check("e.json", r#"{"header":{"cluster_id":1,"revision":4}}"#, []);
    let export =
        |key| format!(r#"{{"header":{{}},"kvs":[{{"key":"{key}","value":"MQ=="}}],"count":1}}"#);
    check(
        "two.json",
        &format!("{}\n{}\n", export("YQ=="), export("Yg==")),
        [("a", "1"), ("b", "1")],
    );
    refused("consul.json", "", &["the file is empty"]);
    refused("e.json", r#"{"header":{},"kvs":[{"key":"YQ==","value":"eA=="},"#, &["has no end"]);
}

#[test]
fn documents_of_couchdb_lose_only_their_own_fields() {
    let text = r#"{"total_rows":2,"offset":0,"rows":[
        {"id":"lamp","key":"lamp","value":{"rev":"1-a"},"doc":{"_id":"lamp","_attachments":{"a.png":{}},"price":3.10}},
        {"id":"_design/x","key":"_design/x","value":{"rev":"1-a"},"doc":{}},
        {"id":"bare","key":"bare","value":{"rev":"1-a"}}]}"#;
    check(
        "shop.json",
        text,
        [
            ("lamp/a.png", "left out attachment"),
            ("lamp", r#"{"price":3.10}"#),
            ("_design/x", "left out design document"),
            ("error", "line 4: key bare: its row has no `doc`; export with include_docs=true"),
        ],
    );
}

#[test]
fn keys_of_redis_have_colons_between_segments() {
    let text = r#"{"session:42":"ann","session:43":"01234","cart:7":{"lamp":"2"},"n:1":"1e300"}"#;
    let found = [
        ("session/42", "text ann"),
        ("session/43", "text 01234"),
        ("cart/7", r#"{"lamp":"2"}"#),
        ("n/1", "1e300"),
    ];
    check("redis.json", text, found);
}

#[test]
fn numbers_of_documents_keep_their_digits_and_text_stays_text() {
    let expected = [
        ("big", "1e300"),
        ("price", "0.10"),
        ("id", "12345678901234567890"),
        ("version", "\"1.10\""),
        ("a/off", "false"),
        ("a/list", "[1,\"b\"]"),
        ("a/none", "{}"),
    ];
    check(
        "a.json",
        r#"{"big":1e300,"price":0.10,"id":12345678901234567890,"version":"1.10",
            "a":{"off":false,"list":[1,"b"],"none":{}}}"#,
        expected,
    );
    check(
        "a.yaml",
        "big: 1e300\nprice: 0.10 # net\nid: 12345678901234567890\nversion: '1.10'\n\
         a:\n  off: false\n  list: [1, b]\n  none: {}\n",
        expected,
    );
    check(
        "a.toml",
        "big = 1e300\nprice = 0.10\nid = 12345678901234567890\nversion = '1.10'\n\
         [a]\noff = false\nlist = [1, 'b']\nnone = {}\n",
        expected,
    );
}

#[test]
fn yaml_has_the_types_of_version_1_2() {
    let text = "a: [01234, 0x1F, 0o17, +5, .5, -0, 1_000, 12:30, 2024-01-01, .inf]\n\
                b: [yes, NO, True, ~, '', !!str 5, \"x\\ty\"]\nnothing:\n\
                base: &base {x: 1, y: 2}\nover: {<<: *base, y: 3}\ncopy: *base\n";
    let found = [
        ("a", r#"["01234",31,15,5,0.5,-0,"1_000","12:30","2024-01-01",".inf"]"#),
        ("b", r#"["yes","NO",true,null,"","5","x\ty"]"#),
        ("nothing", "null"),
        ("base/x", "1"),
        ("base/y", "2"),
        ("over/y", "3"),
        ("over/x", "1"),
        ("copy/x", "1"),
        ("copy/y", "2"),
    ];
    check("a.yml", text, found);
    check("a.yml", "&k a: &v x\nb: *k\n*v : 2\n", [("a", "\"x\""), ("b", "\"a\""), ("x", "2")]);
    check("a.yml", "---\n# Nothing.\n---\na: 1\n---\n", [("a", "1")]);
    refused("a.yml", "a: 1\nb: 2\na: 3\n", &["line 3", "a occurs twice"]);
    refused("a.yml", "a: 1\n---\nb: 2\n", &["line 2", "another document"]);
    refused("a.yml", "a: !vault x\n", &["line 1", "!vault"]);
    refused("a.yml", "a: [1\nb: 2\n", &["line ", "not YAML"]);
    let doubled = (1..40).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}]\n", n - 1));
    let bomb = doubled.collect::<Vec<_>>().concat();
    refused("a.yml", &format!("a0: &a0 [x]\n{bomb}"), &["much more than the file"]);
}

#[test]
fn manifests_are_read_with_the_encoding_of_each_field() {
    let map = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: app}\n\
               data:\n  zip: '01234'\n  app.properties: |\n    a=1\n    b=2\nbinaryData:\n  x: /w==\n";
    let expected =
        [("zip", "text 01234"), ("app.properties", "text a=1\nb=2\n"), ("x", "bytes \u{fffd}")];
    check("cm.yaml", map, expected);
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\ntype: Opaque\n\
                  data:\n  password: aHVudGVyMg==\n  user: b2xk\nstringData:\n  user: ann\n";
    check("s.yaml", secret, [("password", "text hunter2"), ("user", "text ann")]);
    check(
        "both.yaml",
        &format!("{map}---\n{secret}---\napiVersion: v1\nkind: Service\nmetadata: {{name: web}}\n"),
        [
            ("app/zip", "text 01234"),
            ("app/app.properties", "text a=1\nb=2\n"),
            ("app/x", "bytes \u{fffd}"),
            ("db/password", "text hunter2"),
            ("db/user", "text ann"),
            ("Service web", "left out other manifest"),
        ],
    );
    let list = r#"{"apiVersion":"v1","kind":"List","items":[
        {"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"},"data":{"k":"v"}}]}"#;
    check("list.json", list, [("k", "text v")]);
    refused(
        "s.yaml",
        &secret.replace("b2xk", "'?'").replace("  user: ann", "  x: y"),
        &["user", "base64"],
    );
}

fn config_map(metadata: &str, data: &str) -> String {
    format!("apiVersion: v1\ndata: {data}\nkind: ConfigMap\nmetadata: {{{metadata}}}\n")
}

#[test]
fn what_kubectl_prints_or_accepts_is_read() {
    let json = |name| {
        format!(
            r#"{{"apiVersion":"v1","data":{{"k":"1"}},"kind":"ConfigMap","metadata":{{"name":"{name}"}}}}"#
        )
    };
    check("-", &[json("a"), json("b")].join("\n"), [("a/k", "1"), ("b/k", "1")]);
    let map = config_map("name: a", "{k: '1'}");
    for text in [
        format!("---\n# Source: disabled.yaml\n---\n{map}---\n"),
        map.replace("kind: ConfigMap", "\"kind\":   'ConfigMap'"),
        map.replace("name: a", "name: 7, labels: {x: a, x: b}"),
        "{apiVersion: v1, kind: ConfigMap, data: {k: '1'}, items: null}".to_owned(),
        "apiVersion: v1\nkind: ConfigMapList\nitems:\n- data: {k: '1'}\n".to_owned(),
        "apiVersion: v1\nkind: SecretList\nitems:\n- data: {k: MQ==}\n".to_owned(),
    ] {
        check("-", &text, [("k", "1")]);
    }
    let values = config_map("", r#"{a: , b: 123e4567, c: !!binary aGk=, d: !x y, e: '"q"'}"#);
    let found = [
        ("a", "text "),
        ("b", "text 123e4567"),
        ("c", "text hi"),
        ("d", "text y"),
        ("e", "text \"q\""),
    ];
    check("a.yaml", &values, found);
    let separated = config_map("", "\n  a: |\n    x\u{2028}     y\n  b: 'x\u{2029}    y'");
    check("a.yaml", &separated, [("a", "text x\u{2028} y\n"), ("b", "text x\u{2029}y")]);
    refused("a.yaml", &config_map("name: a", "[1]"), &["ConfigMap a", "`data` is not a map"]);
}

#[test]
fn manifests_of_one_name_do_not_overwrite_each_other() {
    let map = |namespace, value| {
        config_map(&format!("name: web, namespace: {namespace}"), &format!("{{k: '{value}'}}"))
    };
    check(
        "a.yaml",
        &[map("a", 1), map("b", 2)].join("---\n"),
        [("a/web/k", "1"), ("b/web/k", "2")],
    );
    check("a.yaml", &[map("a", 1), map("b", 1)].join("---\n"), [("web/k", "1"), ("web/k", "1")]);
    refused("a.yaml", &[map("a", 1), map("b", 2)].concat(), &["`data` occurs twice", "---"]);
    let secret = map("a", 2).replace("ConfigMap", "Secret").replace("\ndata", "\nstringData");
    refused("a.yaml", &[map("a", 1), secret].join("---\n"), &["key web/k", "another value"]);
}

#[test]
fn a_manifest_is_recognised_however_late_its_kind_comes() {
    let value = "x".repeat(100_000);
    let json = format!(r#"{{"data":{{"k":"{value}"}},"kind":"Secret","apiVersion":"v1"}}"#);
    let item = format!(r#"{{"kind":"ConfigMap","data":{{"k":"{value}"}}}}"#);
    let items = vec![item; 90].join(",");
    let list = format!(r#"{{"apiVersion":"v1","items":[{items}],"kind":"List"}}"#);
    for text in [config_map("name: a", &format!("\n  k: {value}")), json, list] {
        let mut reader = TextReader::new(text.as_bytes()).unwrap();
        let format = Format::recognise("-", &mut reader, &SPLIT, &Keys::default());
        assert_eq!(format, Ok(Format::Kubernetes), "{}", &text[..30]);
    }
}

#[test]
fn text_keeps_its_marks_and_its_white_space() {
    let found =
        [("A", "text `x`"), ("B", "text `date` x"), ("C", "text a\u{c}b"), ("D", "text \"q\"")];
    check(".env", "A=`x`\nB=`date` x\nC=\"a\\fb\"\nD='\"q\"'\n", found);
    let found = [("a", "text \"hello\""), ("b", "text [1] "), ("c", "text [\n1]")];
    check("a.properties", "a=\"hello\"\nb=[1] \nc=[\\n1]\n", found);
    let found = [("a", "text 27\""), ("b", "text \"q\""), ("c", "text two\nlines")];
    check("a.csv", "key,value\na,27\"\nb,\"\"\"q\"\"\"\nc,\"two\nlines\"", found);
}

#[test]
fn env_files_are_read_as_docker_compose_reads_them() {
    let text = "# comment\r\nHOST=db.example.org\r\nexport PORT = 5432 # default\r\nPASS=a#b$c\\n\r\n\
                EMPTY=\r\nNONE= # nothing\r\nRED=#f00\r\nS='a # $b\\n it\\'s'\r\nD=\"a\\n\\\"b\\\" \\$c\" # x\r\n\
                CERT=\"-----BEGIN\r\nabc\r\n\"\r\nURL=http://x/?a=b\r\n";
    let found = [
        ("HOST", "text db.example.org"),
        ("PORT", "5432"),
        ("PASS", "text a#b$c\\n"),
        ("EMPTY", "text "),
        ("NONE", "text "),
        ("RED", "text #f00"),
        ("S", "text a # $b\\n it's"),
        ("D", "text a\n\"b\" $c"),
        ("CERT", "text -----BEGIN\nabc\n"),
        ("URL", "text http://x/?a=b"),
    ];
    check(".env", text, found);
    check("-", text, found);
    check(".env", r"A='it'\''s'", [("A", "text it's")]);
    check(".env", "A=1\rB=2\r", [("A", "1"), ("B", "2")]);
    refused("a.env", "A=1\nB\nC=2\n", &["line 2", "there is no `=`"]);
    for secret in ["MIIEowIBAAKCAQEA\n", "MIIEowIBAAKCAQEA+/==\n"] {
        let found = read_as("a.env", &format!("KEY=\"BEGIN\n{secret}"), &SPLIT);
        assert!(!found.is_empty() && !format!("{found:?}").contains("MIIE"), "{found:?}");
    }
    refused("a.env", "A='1\nB=2\n", &["line 1", "no closing '"]);
    refused("a.env", "A=\"1\"2\n", &["line 1", "after the closing"]);
}

#[test]
fn properties_are_read_as_java_reads_them() {
    let text = "! comment\n\n  db.host : a\\:b\ndb.port=5432\nlist = a,\\\n    b,\\\n  c\n\
                path=C:\\\\x\\t1\nkey\\ with\\=x  value \nsmile=\\uD83D\\uDE00 \\u00fc\nbare\nzip=01234\n";
    let found = [
        ("db.host", "text a:b"),
        ("db.port", "5432"),
        ("list", "text a,b,c"),
        ("path", "text C:\\x\t1"),
        ("key with=x", "text value "),
        ("smile", "text 😀 ü"),
        ("bare", "text "),
        ("zip", "text 01234"),
    ];
    check("app.properties", text, found);
    check("app.properties", "\\\n\n\\\n# b\na=1\\\n#2\nb=\\", [("a", "text 1#2"), ("b", "text ")]);
    refused("app.properties", "a=1\nb=\\u12\n", &["line 2", "four digits"]);
}

#[test]
fn tables_have_a_key_column_and_values() {
    let found = [("a/b", "text x, y"), ("c", "1.10"), ("d", "text 01234")];
    check("a.csv", "key,value\na/b,\"x, y\"\nc,1.10\nd,01234\n", found);
    let titled = [("Settings", "left out title row"), found[0], found[1], found[2]];
    check("a.csv", "Settings;\n;\n\nKey;Value\na/b;x, y\nc;1.10\n;\nd;01234\n", titled);
    check("-", "value\tkey\r\nx, y\ta/b\r\n1.10\tc\r\n01234\td\r\n", found);
    check("a.csv", "key, value\na/b, 1\nc,  x\n", [("a/b", "1"), ("c", "text  x")]);
    let products = "id,name,price,sold,\nlamp,\"Lamp \"\"L\"\"\",3.50,true,\n\nzip,0123,1e300,,\n";
    let found = [
        ("lamp", r#"{"name":"Lamp \"L\"","price":3.50,"sold":true}"#),
        ("zip", r#"{"name":"0123","price":1e300,"sold":""}"#),
    ];
    check("products.csv", products, found);
    refused("a.csv", "key,value\na,1,2\n", &["line 2", "column 3"]);
    refused("a.csv", "key,value\na\nb,1\n", &["line 2", "ends before the column value"]);
    refused("a.csv", "key,value\na,1\nb,\"2\nc,3\n", &["line 3", "not closed"]);
    refused("a.csv", "key,value\na,1\"\nb,\"2\nc,3\n", &["line 3", "not closed"]);
    refused("a.csv", "key,value\na,\"1\nb,\"2\"\n", &["line 2", "follows a closing"]);
    refused("a.csv", "key,value\na,\"Big\" Joe\n", &["line 2", "follows a closing"]);
    let missing = "none of the columns 1, x, y is known to have the keys; name the column with the keys, such as --key 1";
    check("a.csv", "id,,\n1,x,y\n", [("id", "left out title row"), ("error", missing)]);
    refused("a.csv", "key,value\n,1\n", &["line 2", "key", "empty"]);
    refused("a.csv", "sku,price\na,1\n", &["--key sku", "sku, price"]);
    refused("a.csv", "key,value,value\na,1,2\n", &["two columns"]);
    refused("a.csv", "nothing here\n", &["no columns"]);
}

#[test]
fn a_number_that_has_two_meanings_needs_its_decimal_mark() {
    for delimiter in [";", "\t", "|"] {
        for table in ["key;value\na;0.5\nb;1.200\n", "id;price\na;999\nb;-1.200\n"] {
            refused(
                "a.csv",
                &table.replace(';', delimiter),
                &["line 3, column 2", "(found: ", "1.200)", "--decimal"],
            );
        }
    }
    check("a.csv", "key,value\na,1.200\n", [("a", "1.200")]);
    check(
        "a.tsv",
        "id\tkg\na\t0.125\nb\t1.200\n",
        [("a", r#"{"kg":0.125}"#), ("b", r#"{"kg":1.200}"#)],
    );
    refused("a.csv", "id,kg\na,\"0,5\"\nb,1.200\n", &["line 3", "--decimal"]);
    let note = "line 2, column 2: the number stays text; to store such cells as numbers, pass --decimal comma or --decimal point (found: 1,200)";
    check(
        "a.csv",
        "key;value\na;1,200\nb;3,50\n",
        [("a", "text 1,200"), ("note", note), ("b", "text 3,50")],
    );
}

#[test]
fn numbers_are_read_with_the_given_decimal_mark() {
    for (cell, point, comma) in [
        ("1.200", "1.200", "1200"),
        ("1,200", "1200", "1.200"),
        ("-1.234,50", "text -1.234,50", "-1234.50"),
        ("1,234,567.8", "1234567.8", "text 1,234,567.8"),
        ("1.10", "1.10", "text 1.10"),
        ("1\u{a0}200,5", "text 1\u{a0}200,5", "1200.5"),
        ("1'200", "1200", "1200"),
        ("01,5", "text 01,5", "text 01,5"),
        ("192.168.100.200", "text 192.168.100.200", "text 192.168.100.200"),
    ] {
        for (decimal, expected) in [(Decimal::Point, point), (Decimal::Comma, comma)] {
            let options = Options { decimal: Some(decimal), ..SPLIT };
            let found = read_as("a.csv", &format!("key;value\na;{cell}\n"), &options);
            assert_eq!(found, [("a".to_owned(), expected.to_owned())]);
        }
    }
}

#[test]
fn a_version_in_a_table_is_not_a_number() {
    check(
        "a.csv",
        "id,appVersion,price\na,1.10,1.10\n",
        [("a", r#"{"appVersion":"1.10","price":1.10}"#)],
    );
    check(
        "a.csv",
        "key,value\na/version,1.10\nconversion,1.10\n",
        [("a/version", "text 1.10"), ("conversion", "1.10")],
    );
}

/// With a search from the beginning for each line of a value, this would not end.
#[test]
fn a_variable_can_have_many_lines() {
    let value = "line\n".repeat(500_000);
    for quote in ["\"", "'"] {
        let found = read_as(".env", &format!("A={quote}{value}{quote}\nB=1\n"), &SPLIT);
        assert_eq!(found.len(), 2);
        assert_eq!(found[0].1.len(), "text ".len() + value.len());
    }
    let open = format!("A='\n{}", "B=`\nC=\"\n".repeat(100_000));
    assert!(read_as(".env", &open, &SPLIT).len() > 1);
}

/// Names above many members are short, or not repeated for each of them.
#[test]
fn a_small_file_does_not_become_many_long_names() {
    let long = "n".repeat(10_000);
    let members: Vec<_> = (0..2_000).map(|number| format!("\"k{number}\":\"1\"")).collect();
    let members = members.join(",");
    let map = format!(
        r#"{{"apiVersion":"v1","kind":"ConfigMap","metadata":{{"name":"{long}"}},"data":{{{members}}}}}"#
    );
    for (name, text) in [
        ("list.json", format!(r#"{{"apiVersion":"v1","kind":"List","items":[{map},{map}]}}"#)),
        ("a.json", format!("{{\"{long}\":{{{members}}}}}")),
        ("a.yaml", format!("{long}: {{{members}}}")),
        ("a.toml", format!("[{long}]\n{}", members.replace(':', "=").replace(',', "\n"))),
    ] {
        let found = read_as(name, &text, &SPLIT);
        let length: usize = found.iter().map(|(name, value)| name.len() + value.len()).sum();
        assert!(length <= text.len(), "{name}: {length} bytes from {}", text.len());
    }
}

/// A file without an end: its beginning, and then the same again and again.
struct Endless {
    item: &'static [u8],
    at: usize,
}

impl io::Read for Endless {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        for byte in &mut *into {
            *byte = self.item[self.at % self.item.len()];
            self.at += 1;
        }
        Ok(into.len())
    }
}

#[test]
fn a_file_with_a_record_for_each_key_is_not_read_whole() {
    for (format, begin, item) in [
        (Format::Consul, "[", r#"{"key":"a","value":""},"#),
        (Format::Etcd, r#"{"kvs":["#, r#"{"key":"YQ=="},"#),
        (Format::CouchDb, r#"{"rows":["#, r#"{"id":"a","doc":{}},"#),
        (Format::Redis, "{", r#""a:b":"c","#),
        (Format::Json, r#"{"a":{"b":{"#, r#""c":{"d":1,"e":[]},"#),
        (Format::Csv, "key,value\n", "a,b\n"),
        (Format::Env, "", "A=1\n\nB='\n'\n"),
        (Format::Properties, "", "a=\\\n  b\n"),
    ] {
        let file = io::Read::chain(begin.as_bytes(), Endless { item: item.as_bytes(), at: 0 });
        let entries = read(format, TextReader::new(file).unwrap(), &SPLIT);
        let count = 2 * READ_AHEAD / size_of::<Item>();
        let found = entries.take(count).filter(|found| matches!(found, Ok(Item::Entry(_))));
        assert_eq!(found.count(), count, "{}", format.name());
    }
}

#[test]
fn an_empty_object_is_a_value_and_no_key_of_redis() {
    for (name, text) in [("a.json", " { \n}"), ("a.yaml", "{}"), ("a.toml", "")] {
        check(name, text, [("", "{}")]);
    }
    assert_eq!(read(Format::Redis, TextReader::new(&b"{}"[..]).unwrap(), &SPLIT).count(), 0);
}

#[test]
fn what_is_before_an_error_is_left_out_unless_it_is_much() {
    refused(
        "a.json",
        "{\"a\":1,\n\"b\":{\"c\":2\n\"d\":3}}",
        &["line 3: not JSON", "expected `,` or `}`", "in b"],
    );
    refused("a.json", "{\"a\":1,\n\"b\":}", &["line 2", "expected a value but found `}`"]);
    refused("a.json", "{\"a\":[1,\n2,x],\n\"b\":2}", &["line 2: not JSON", "in a"]);
    refused("a.json", "{\"a\" 1}", &["expected `:`"]);
    refused("a.json", "{\"a\":1} {", &["expected the end of the file"]);
    refused("redis.json", "{\"a:b\":\"1\",", &["expected a name", "the end of the file"]);
    let list = read(Format::Redis, TextReader::new(&b"[1]"[..]).unwrap(), &SPLIT).next();
    let Some(Ok(Item::Invalid(message))) = list else { panic!("{list:?}") };
    assert!(message.cause.contains("with a member for each key"), "{message}");

    let many = format!("{{{}x", "\"a:b\":\"1\",".repeat(READ_AHEAD / 64));
    let entries: Vec<_> =
        read(Format::Redis, TextReader::new(many.as_bytes()).unwrap(), &SPLIT).collect();
    assert_eq!(entries.len(), READ_AHEAD / 64 + 1);
    assert!(entries.last().is_some_and(Result::is_err));
}

#[test]
fn a_binary_value_of_redis_does_not_affect_the_others() {
    let text = b"{\"a:1\":\"x\",\n\"a:2\":\"\xff\xfe{\",\n\"\xff\":{\"a\":1},\"a:3\":\"y\"}";
    let entries = read(Format::Redis, TextReader::new(&text[..]).unwrap(), &SPLIT);
    let found: Vec<_> = entries
        .map(|found| match found.unwrap() {
            Item::Entry(entry) => entry.name,
            Item::Invalid(message) | Item::Note(message) => message.to_string(),
            Item::LeftOut { name, .. } => panic!("{name}"),
        })
        .collect();
    assert_eq!(
        found,
        ["a/1", "key a:2: its value is not text", "line 3: a key is not text", "a/3"]
    );
}

/// With a search from the beginning for each line, this would not end.
#[test]
fn a_property_can_have_many_lines() {
    let text = format!("k=\\\n{}x", "\\\\\\\n".repeat(500_000));
    let found = read_as("a.properties", &text, &SPLIT);
    let [(name, value)] = &found[..] else { panic!("{} entries", found.len()) };
    assert_eq!((&**name, value.len()), ("k", "text x".len() + 500_000));
}

#[test]
fn a_format_is_recognised_by_name_or_text() {
    for (name, text, format) in [
        ("-", r#"{"key":"a","data":1}"#, "kvs"),
        ("-", "nonsense\n{\"key\":\"a\",\"data\":1}", "kvs"),
        ("x.json", r#"[{"data":1,"key":"a"}]"#, "kvs"),
        ("x.json", r#"{"key":"a","other":1}"#, "json"),
        ("-", "{\"key\":\"a\",\"value\":1}\n{\"key\":\"b\",\"value\":1}", "kvs"),
        ("-", "{\"items\":[\n{\"key\":\"a\",\"data\":1}\n]}", "json"),
        ("x.json", r#"{"key":"a"}"#, "json"),
        ("x.json", r#"[{"key":"a","text":"Hello"}]"#, "json"),
        ("x.json", r#"[{"key":"a","value":"prod","unit":"s"}]"#, "json"),
        ("consul.json", r#"[{"key":"a","value":"aGk="}]"#, "consul"),
        ("-", "[]", "consul"),
        ("x.json", r#"{"offset":0,"rows":[{"id":"a","doc":{}}]}"#, "couchdb"),
        ("x.json", r#"{"kvs":{"url":"a"},"port":80}"#, "json"),
        ("x.json", r#"{"kvs":[{"key":"host","value":"prod"}]}"#, "json"),
        ("x.json", r#"{"header":{"cluster_id":"a"},"body":1}"#, "json"),
        ("x.json", r#"{"offset":0,"total_rows":1,"rows":[[1,2]]}"#, "json"),
        ("x.json", r#"{"apiVersion":"apps/v1","kind":"Deployment"}"#, "json"),
        ("a.yaml", "apiVersion: a.example/v1\nkind: Secret\n", "yaml"),
        ("a.yaml", "apiVersion: v1\nkind: Pod\nfrom:\n  kind: ConfigMap\n", "yaml"),
        ("-", "", "kvs"),
        ("x.ndjson.gz", "{}", "kvs"),
        ("-", "[server]\nport = 1\n", "toml"),
        ("-", "title=\"x\"\n[server]\n", "toml"),
        ("-", "title = \"x\"\n", "toml"),
        ("-", "TITLE=\"x\"\nnpm_tag=a\n", "env"),
        ("-", "INI='\n[server]\n'\n", "env"),
        ("-", "db.path=C\\:\\\\x\ndb.port: 1\n", "properties"),
        ("-", "[1, 2]", "json"),
        ("-", "a: 1\n", "yaml"),
        ("-", "# values\nimage:\n  tag: 1\n", "yaml"),
        ("a.yaml", "apiVersion: v1\rkind: ConfigMap\r", "kubernetes"),
        ("-", "db.host=a\n", "properties"),
        (".env.production", "a: b\n", "env"),
        ("DIR/app.ENV", "A=b", "env"),
    ] {
        assert_eq!(Format::detect(name, text, true).map(Format::name), Ok(format), "{name} {text}");
    }
    assert_eq!(Format::detect("-", "a,b\u{1a}", true), Ok(Format::Csv));
}

#[test]
fn json_is_an_export_if_no_document_could_be_imported() {
    for (text, format) in [
        (r#"{"session:42":"ann"}"#, Some(Format::Redis)),
        (r#"[{"key":"a","value":"aGk="}]"#, Some(Format::Consul)),
        ("[]", Some(Format::Consul)),
        (r#"[{"key":"a","value":"prod"}]"#, None),
    ] {
        assert_eq!(Format::detect("x.json", text, false).ok(), format, "{text}");
        assert!(Format::detect("x.json", text, true).is_err(), "{text}");
    }
}

#[test]
fn a_text_that_fits_several_formats_or_none_has_no_format() {
    for (name, text, reason) in [
        ("notes.txt", "Hello there\n", "known format"),
        ("photo", "\u{fffd}\u{1e}Q,\u{14}V\n", "known format"),
        ("x.json", "[]", "empty list"),
        ("x.json", r#"[{"key":"host","value":"prod"}]"#, "Consul"),
        ("x.json", r#"[{"Key":"Name","Value":"prod"}]"#, "Consul"),
        ("x.json", r#"[{"key":"a","value":"prod","flags":0,"unit":"s"}]"#, "Consul"),
        ("-", r#"{"kind":"Status","apiVersion":"v1","status":"Failure"}"#, "error response"),
        ("x.json", r#"{"og:title":"a"}"#, "Redis"),
        ("x.json", r#"{"error":"unauthorized","reason":"No."}"#, "error response"),
        ("-", "name=\"x\"\n", "properties"),
        ("-", "port = 1\n", "toml"),
    ] {
        assert!(Format::detect(name, text, true).is_err_and(|why| why.contains(reason)), "{text}");
    }
}

proptest! {
    /// No parser panics, and all come to an end.
    #[test]
    fn any_text_is_read_or_refused(
        text in vec(prop_oneof!["[ -~]{0,6}", "[\\[\\]{}\":,;=\\\\'\n\r\t #-]{0,3}", any::<String>()], 0..20)
    ) {
        let text = text.concat();
        if let Ok(reader) = TextReader::new(text.as_bytes()) {
            drop(reader);
            for format in Format::ALL {
                let reader = TextReader::new(text.as_bytes()).unwrap();
                let most = 2 * text.len() + 2;
                prop_assert!(read(format, reader, &SPLIT).take(most + 1).count() <= most);
            }
        }
    }

    /// What is written by the rules of a format is read back.
    #[test]
    fn values_survive_their_format(value in "[ -~\n\tüß€😀]{0,20}") {
        let one = |name, text: String| {
            let mut found = read_as(name, &text, &SPLIT);
            found.pop().filter(|_| found.is_empty()).map(|(_, value)| value)
        };
        let untyped = Content::text(value.as_str());
        let is_json = matches!(untyped, Content::Json(_) | Content::SpacedJson(_));
        let kind = if is_json { "" } else { "text " };
        let expected = Some(format!("{kind}{}", String::from_utf8_lossy(untyped.as_bytes())));
        let quoted = value.replace('"', "\"\"");
        // In a table, `0,5` gets a notice and `1.200` is refused as ambiguous. The tests of numbers cover those rules.
        let may_have_notation = value.contains(['.', ',', '\''])
            && value.chars().all(|c| c.is_ascii_digit() || "-.,'".contains(c));
        if !may_have_notation {
            prop_assert_eq!(&one("a.csv", format!("key,value\nk,\"{quoted}\"\n")), &expected);
        }
        let escaped = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        prop_assert_eq!(&one(".env", format!("K=\"{escaped}\"\n")), &expected);
        let units = value.encode_utf16().map(|unit| format!("\\u{unit:04x}"));
        prop_assert_eq!(&one("a.properties", format!("k={}", units.collect::<String>())), &expected);
        let json = super::quoted(&value);
        prop_assert_eq!(&one("a.json", format!("{{\"k\":{json}}}")), &Some(json.clone()));
        prop_assert_eq!(&one("a.toml", format!("k = {json}")), &Some(json.clone()));
        prop_assert_eq!(&one("a.yaml", format!("k: {json}")), &Some(json));
    }

    /// A key is valid, and stays the same as a name.
    #[test]
    fn keys_are_stable(name in "[a-z/_.]{0,12}") {
        let keys = Keys { under: "x".to_owned(), ..Keys::default() };
        if let Ok(key) = keys.key(&name) {
            prop_assert_eq!(Keys::default().key(&key), Ok(key));
        }
    }
}
