//! Imports from other programs, and exports for them.

use std::io::Write as _;

use serde_json::{Value, json};

use crate::support::{OneNode, one_line, stderr, stdout, text};

/// `consul kv export`: a folder marker, text, numbers, bytes, and a name that is reserved here.
const CONSUL: &str = r#"[
\t{"key": "app/", "flags": 0, "value": ""},
\t{"key": "app/db/host", "flags": 0, "value": "ZGIuZXhhbXBsZS5vcmc="},
\t{"key": "app/greeting", "flags": 0, "value": "R3LDvMOfIEdvdHQK"},
\t{"key": "app/id", "flags": 0, "value": "MTIzNDU2Nzg5MDEyMzQ1Njc4OTA="},
\t{"key": "app/logo", "flags": 0, "value": "iVBORw0KGgoA/w=="},
\t{"key": "app//zip", "flags": 0, "value": "MDEyMzQ="},
\t{"key": "_internal/lock", "flags": 0, "value": "aGVsZA=="}
]"#;

/// The fields of a summary in JSON that are not zero.
fn summary(output: &str) -> Value {
    let mut summary: Value = serde_json::from_str(output).unwrap();
    summary.as_object_mut().unwrap().retain(|_, value| *value != 0);
    summary
}

#[test]
fn an_export_of_consul_keeps_its_bytes_and_leads_back() {
    let node = OneNode::new();
    let file = node.machine.file("consul.json", &CONSUL.replace("\\t", "\t"));
    let import = ["import", text(&file), "--under", "old", "--json"];
    let refused = node.kvs(import).assert().code(1);
    let expected = json!({"written": 5, "failed": 1, "left_out": {"folder marker": 1}});
    assert_eq!(summary(&stdout(&refused)), expected);
    let advice = "line 8: key _internal/lock: segment 2 of the key is \"_internal\"";
    let message = stderr(&refused);
    assert!(
        message.contains(advice) && message.contains("--rename _internal=internal"),
        "{message}"
    );

    let rename =
        ["import", text(&file), "--under", "old", "--rename", "_internal=internal", "--json"];
    let expected = json!({"written": 1, "unchanged": 5, "left_out": {"folder marker": 1}});
    assert_eq!(summary(&node.run(rename)), expected);
    for (key, value) in [
        ("old/app/db/host", "db.example.org"),
        ("old/app/greeting", "Grüß Gott\n"),
        ("old/app/id", "12345678901234567890\n"),
        ("old/app/zip", "01234"),
        ("old/internal/lock", "held"),
    ] {
        assert_eq!(node.run(["get", key]), value, "{key}");
    }

    let exported = node.run(["export", "old", "--as", "consul"]);
    node.run(["delete", "-r", "old", "--yes"]);
    let again = node.kvs(["import", "-", "--json"]).write_stdin(exported).assert().success();
    assert_eq!(summary(&stdout(&again)), json!({"written": 6}));
    assert_eq!(node.run(["get", "old/app/id"]), "12345678901234567890\n");
}

#[test]
fn flags_of_consul_survive_import_and_export() {
    let node = OneNode::new();
    let pair = |key, flags: u64, value| {
        format!(
            "\t{{\n\t\t\"key\": \"{key}\",\n\t\t\"flags\": {flags},\n\t\t\"value\": \"{value}\"\n\t}}"
        )
    };
    let pairs = [
        // {"a": 1.50} with a line break, as files have it.
        pair("app/conf", 0, "eyJhIjogMS41MH0K"),
        pair("app/host", 3_304_740_253_564_472_344, "YQ=="),
        pair("app/port", 0, "ODA="),
        pair("app/zip", u64::MAX, "MDEyMzQ="),
    ];
    let exported = format!("[\n{}\n]\n", pairs.join(",\n"));
    let file = node.machine.file("consul.json", &exported);
    assert_eq!(summary(&node.run(["import", text(&file), "--json"])), json!({"written": 4}));
    assert_eq!(summary(&node.run(["import", text(&file), "--json"])), json!({"unchanged": 4}));
    assert_eq!(node.run(["export", "--as", "consul"]), exported);

    let records = node.run(["export"]);
    node.run(["delete", "-r", "app", "--yes"]);
    node.kvs(["import", "-"]).write_stdin(records).assert().success();
    // A record is one line, so it has JSON without the line break.
    let exported = exported.replace("eyJhIjogMS41MH0K", "eyJhIjogMS41MH0=");
    assert_eq!(node.run(["export", "--as", "consul"]), exported);

    let changed =
        node.machine.file("changed.json", &exported.replace("\"flags\": 0", "\"flags\": 7"));
    let changes = node.run(["import", text(&changed), "--dry-run"]);
    assert_eq!(
        changes,
        "app/conf: flags 0 -> 7\napp/port: flags 0 -> 7\n4 keys: 2 to write, 2 unchanged\n"
    );
}

#[test]
fn a_dry_run_prints_the_changes_and_writes_nothing() {
    let node = OneNode::new();
    node.run(["put", "app/port", "80"]);
    let file = node.machine.file("values.yaml", "port: 8080\nhost: a\n");
    let output = node.run(["import", text(&file), "--under", "app", "--split", "--dry-run"]);
    assert_eq!(output, "app/port: 80 -> 8080\napp/host: new, \"a\"\n2 keys: 2 to write\n");
    assert_eq!(node.run(["export", "app"]).lines().count(), 1);
    assert_eq!(node.run(["get", "app/port"]), "80\n");
    assert!(!node.machine.path("home/.kvs/imports").exists());
}

#[test]
fn a_dry_run_shows_the_fields_that_change() {
    let node = OneNode::new();
    let cart = |replicas| json!({"image": "a".repeat(100), "replicas": replicas}).to_string();
    node.run(["put", "cart", &cart(3)]);
    node.machine.file("cart.json", &cart(7777));
    let shown = node.run(["import", "cart.json", "--under", "cart", "--dry-run"]);
    assert_eq!(shown, "cart: .replicas: 3 -> 7777\n1 key: 1 to write\n");
    let hidden = node.run(["import", "cart.json", "--under", "cart", "--dry-run", "--no-values"]);
    assert_eq!(hidden, "cart: .replicas: (hidden) -> (hidden)\n1 key: 1 to write\n");
}

#[test]
fn a_broken_file_in_a_folder_does_not_replace_a_value() {
    let node = OneNode::new();
    let files = [
        ("a.json", "[1]", "[1,\n2,]"),
        ("b.yaml", "a: 1", "a: 1\n]"),
        ("c.toml", "a = 1", "\na ="),
    ];
    for (name, good, _) in files {
        node.machine.file(&format!("config/{name}"), good);
    }
    node.run(["import", "config"]);
    let before = node.run(["export"]);
    for (name, _, broken) in files {
        node.machine.file(&format!("config/{name}"), broken);
    }
    let messages = stderr(&node.kvs(["import", "config"]).assert().code(1));
    for (name, ..) in files {
        assert!(
            messages.lines().any(|line| line.contains(name) && line.contains("line 2")),
            "{messages}"
        );
    }
    assert_eq!(node.run(["export"]), before);
}

#[test]
fn options_apply_to_the_files_of_a_folder() {
    let node = OneNode::new();
    node.machine.file("config/db.yaml", "port: 5432\n");
    node.run(["import", "config", "--split"]);
    assert_eq!(node.run(["get", "db/port"]), "5432\n");
    node.kvs(["import", "config", "--from", "json"]).assert().code(1);
    node.machine.file("config/db.json", "{}");
    let twice = node.kvs(["import", "config", "--parse"]).assert().code(1);
    one_line(&twice, ["db.yaml", "db.json gives the same key"]);
}

#[test]
fn values_that_do_not_fit_their_names_return_from_a_folder() {
    let node = OneNode::new();
    let values =
        [("a.json", "not JSON"), ("a.json/b", "c"), ("d.yaml", "{{ if }}: ["), ("e~", "\u{feff}f")];
    for (key, value) in values {
        node.run(["put", &format!("old/{key}"), value, "--text"]);
    }
    node.run(["export", "old", "--as", "dir", "-o", "out"]);
    node.run(["import", "out", "--under", "new"]);
    for (key, _) in values {
        assert_eq!(
            node.run(["get", &format!("new/{key}")]),
            node.run(["get", &format!("old/{key}")])
        );
    }
}

#[test]
fn an_ambiguous_number_in_a_table_is_not_guessed() {
    let node = OneNode::new();
    node.machine.file("a.csv", "key;value\nlimit;1.200\n");
    let refused = node.kvs(["import", "a.csv"]).assert().code(1);
    assert!(stderr(&refused).contains("line 2, column 2: the number is ambiguous"), "{refused}");
    node.run(["import", "a.csv", "--decimal", "comma"]);
    assert_eq!(node.run(["get", "limit"]), "1200\n");
}

#[test]
fn a_merge_conflict_in_a_single_file_is_refused() {
    let node = OneNode::new();
    node.machine.file("a.properties", "<<<<<<< HEAD\na=1\n=======\na=2\n>>>>>>> main\n");
    let refused = node.kvs(["import", "a.properties"]).assert().code(1);
    assert!(stderr(&refused).contains("line 1: a merge conflict"), "{refused}");
    assert_eq!(node.run(["export"]), "");
}

#[test]
fn a_document_needs_a_key_or_is_split() {
    let node = OneNode::new();
    let file = node.machine.file("values.toml", "[image]\ntag = \"1.10\"\nsize = 0.10\n");
    let refused = node.kvs(["import", text(&file)]).assert().code(1);
    let message = stderr(&refused);
    assert!(message.contains("--under KEY") && message.contains("--split"), "{message}");
    node.run(["import", text(&file), "--under", "app"]);
    assert_eq!(node.run(["get", "app"]), "{\"image\":{\"tag\":\"1.10\",\"size\":0.10}}\n");
    let refused = node.kvs(["import", "-"]).write_stdin("Hello there").assert().code(2);
    assert!(stderr(&refused).contains("--from"));
}

#[test]
fn a_repeated_import_keeps_what_others_have_changed_since_it_began() {
    let node = OneNode::new();
    node.run(["put", "k/1", "\"before\""]);
    let record = |number| format!("{{\"key\":\"k/{number}\",\"data\":\"{number:0200}\"}}\n");
    let records = |numbers: std::ops::Range<u32>| numbers.map(record).collect::<String>();
    let import = ["import", "-", "--json", "--server", &node.url];
    let mut interrupted = node.machine.spawn_with_input(import);
    let mut input = interrupted.stdin.take().unwrap();
    input.write_all(records(0..900).as_bytes()).unwrap();
    node.machine.wait_for(&node.url, "k/499", &format!("\"{:0200}\"", 499));
    interrupted.kill().unwrap();
    interrupted.wait().unwrap();

    node.run(["put", "k/1", "\"changed\""]);
    node.run(["delete", "k/2"]);
    node.run(["put", "k/950", "\"new\""]);
    let again =
        node.kvs(["import", "-", "--json"]).write_stdin(records(0..1000)).assert().success();
    let counts = summary(&stdout(&again));
    assert_eq!(counts["kept"], 3, "{counts}");
    assert!(counts["written"].as_u64() >= Some(99) && counts["unchanged"].as_u64() >= Some(498));
    assert!(stderr(&again).contains("--overwrite"));
    assert_eq!(node.run(["get", "k/1"]), "\"changed\"\n");
    node.kvs(["get", "k/2"]).assert().code(1);

    // That import is complete, so this is a new one.
    let new = node.kvs(["import", "-", "--json"]).write_stdin(records(0..1000)).assert().success();
    assert_eq!(summary(&stdout(&new)), json!({"written": 3, "unchanged": 997}));
}

#[test]
fn the_last_record_of_a_key_counts_however_far_the_others_are() {
    let node = OneNode::new();
    // Batches have 500 records: the second one of a key is in the same batch, the next one, or a later one.
    for distance in [1, 499, 500, 501, 999, 1000, 1001] {
        let record = |number| {
            let key = if number == distance { 0 } else { number };
            format!("{{\"key\":\"{distance}/{key}\",\"data\":{number}}}\n")
        };
        let records: String = (0..=distance).map(record).collect();
        let import = node.kvs(["import", "-", "--json"]).write_stdin(records).assert().success();
        assert_eq!(summary(&stdout(&import)), json!({"written": distance + 1, "repeated": 1}));
        assert_eq!(node.run(["get", &format!("{distance}/0")]), format!("{distance}\n"));
    }
}

#[test]
fn keys_are_exported_as_documents_variables_and_files() {
    let node = OneNode::new();
    let file = node.machine.file(
        "values.json",
        r#"{"db": {"": "main", "host": "a b", "port": 5432}, "list": [1, {"a": 0.10}], "yes": "yes"}"#,
    );
    node.run(["import", text(&file), "--under", "app", "--split"]);
    let exported = node.run(["export", "app"]);
    let keys = |under: &str| {
        let records = node.run(["export", under]);
        let fields = records.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let keys = fields.map(|record| {
            (record["key"].as_str().unwrap().replacen(under, "app", 1), record["data"].clone())
        });
        keys.collect::<Vec<_>>()
    };
    assert_eq!(exported.lines().count(), 5, "{exported}");
    for format in ["json", "yaml"] {
        let path = node.machine.path(&format!("out.{format}"));
        node.run(["export", "app", "--as", format, "-o", text(&path)]);
        node.run(["import", text(&path), "--under", format, "--split"]);
        assert_eq!(keys(format), keys("app"), "{}", std::fs::read_to_string(&path).unwrap());
    }
    let folder = node.machine.path("folder");
    node.run(["export", "app", "--as", "dir", "-o", text(&folder)]);
    assert_eq!(std::fs::read_to_string(folder.join("db/port")).unwrap(), "5432");
    node.run(["import", text(&folder), "--under", "dir"]);
    assert_eq!(keys("dir"), keys("app"));
    let refused = node.kvs(["export", "app", "--as", "dir", "-o", text(&folder)]).assert().code(1);
    assert!(stderr(&refused).contains("has files already"));
    let variables = "DB=main\nDB_HOST='a b'\nDB_PORT=5432\nLIST='[1, {\"a\": 0.10}]'\nYES=yes\n";
    assert_eq!(node.run(["export", "app", "--as", "env"]), variables);

    std::fs::write(node.machine.path("logo"), b"\x89PNG").unwrap();
    node.run(["put", "app/logo", "@logo", "--content-type", "image/png"]);
    let partial = node.kvs(["export", "app", "--as", "json"]).assert().code(1);
    assert!(stderr(&partial).contains("left out app/logo: its value is not text"));
}

#[test]
fn a_format_is_guessed_only_if_it_is_certain_and_the_guess_is_printed() {
    let node = OneNode::new();
    node.machine.file("app.json", r#"{"kvs":{"url":"a"},"port":80}"#);
    let imported = node.kvs(["import", "app.json", "--under", "app"]).assert().success();
    one_line(&imported, ["reading app.json as json"]);
    assert_eq!(node.run(["get", "app"]), "{\"kvs\":{\"url\":\"a\"},\"port\":80}\n");
    node.machine.file("tags.json", r#"[{"key":"host","value":"prod"}]"#);
    let refused = node.kvs(["import", "tags.json", "--under", "tags"]).assert().code(2);
    one_line(&refused, ["Consul", "--from"]);
}

#[test]
fn an_import_without_keys_warns_and_fails_unless_the_input_is_an_empty_export() {
    let node = OneNode::new();
    for (format, input, code, message) in [
        ("kvs", "", 0, "nothing was imported"),
        ("consul", "[]", 0, "nothing was imported"),
        ("etcd", r#"{"header":{"revision":1}}"#, 0, "nothing was imported"),
        ("consul", "", 1, "not an export of Consul"),
        ("couchdb", r#"{"error":"not_found"}"#, 1, "not an export of CouchDB"),
    ] {
        let empty = node.kvs(["import", "--from", format]).write_stdin(input).assert().code(code);
        one_line(&empty, [message]);
    }
}

#[test]
fn an_entry_that_another_one_replaces_is_named() {
    let node = OneNode::new();
    // The first entry is unchanged, so that the import does not write it.
    for option in ["--json", "--overwrite", "--dry-run", "--if-absent"] {
        node.run(["put", "A", "1"]);
        let mut import = node.kvs(["import", "--from", "env", option]);
        one_line(&import.write_stdin("A=1\nA=2\n").assert(), ["line 2: key A", "the same key"]);
    }
}

#[test]
fn an_error_that_repeats_is_printed_once() {
    let node = OneNode::new();
    // The command finds the first error, and the node the second one.
    let lines = |number| {
        format!("{{\"key\":\"a{number}\",\"value\":1}}\n{{\"key\":\"b//{number}\",\"data\":1}}\n")
    };
    node.machine.file("a.ndjson", &(0..600).map(lines).collect::<String>());
    let messages = stderr(&node.kvs(["import", "a.ndjson"]).assert().code(1));
    assert_eq!(messages.lines().count(), 5, "{messages}");
    assert_eq!(messages.matches("applies to 599 more").count(), 2, "{messages}");
    let all = node.kvs(["import", "a.ndjson", "--all-errors"]).assert().code(1);
    assert_eq!(stderr(&all).lines().count(), 1_200);
}

/// Runs a text in a shell, and returns what that prints for it and for the variable `V`.
fn in_shell(text: &str) -> String {
    let script = format!("{text}printf %s \"$V\"");
    let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn imported_text_comes_out_as_it_went_in() {
    let node = OneNode::new();
    node.machine.file("v.j2", "{{ get('d/V') }}");
    for value in ["\"hello\"", "1.10", "12e3", r#"{"b": 1, "a": 2}"#, "it's `echo RAN` $5"] {
        let (format, file) = match value {
            "1.10" => ("env", format!("V={value}\n")),
            "12e3" => ("csv", format!("key,value\nV,{value}\n")),
            _ => ("properties", format!("V={value}\n")),
        };
        node.kvs(["import", "--from", format, "--under", "d"]).write_stdin(file).assert().success();
        assert_eq!(node.run(["render", "v.j2", "--once"]), value);
        assert_eq!(in_shell(&node.run(["env", "d"])), value);
        assert_eq!(in_shell(&node.run(["export", "d", "--as", "env", "--dialect", "sh"])), value);
    }
}

#[test]
fn an_export_without_a_dialect_has_what_earlier_releases_wrote_for_a_shell() {
    let node = OneNode::new();
    node.run(["put", "d/V", "it's $5", "--text"]);
    let exported = node.kvs(["export", "d", "--as", "env"]).assert().success();
    one_line(&exported, ["the quotes of V", "--dialect"]);
    assert_eq!(in_shell(&stdout(&exported)), "it's $5");
}

#[test]
fn what_a_shell_would_run_is_named_and_left_out() {
    let node = OneNode::new();
    node.run(["put", "d/V", "it's `echo RAN`", "--text"]);
    let exported = node.kvs(["export", "d", "--as", "env"]).assert().code(1);
    one_line(&exported, ["d/V", "--dialect"]);
    assert_eq!(stdout(&exported), "");
    node.run(["put", "d/x;echo RAN;y", "1"]);
    let printed = node.kvs(["env", "d", "--raw-names"]).assert().code(1);
    one_line(&printed, ["x;echo RAN;y is left out"]);
    assert_eq!(in_shell(&stdout(&printed)), "it's `echo RAN`");
}

#[test]
fn a_key_that_is_too_long_for_a_file_does_not_stop_an_export() {
    let node = OneNode::new();
    let long = format!("d/{}", "l".repeat(300));
    for key in [long.as_str(), "d/z"] {
        node.run(["put", key, "1"]);
    }
    let exported = node.kvs(["export", "d", "--as", "dir", "-o", "out"]).assert().code(1);
    one_line(&exported, [long.as_str(), "too long"]);
    assert_eq!(std::fs::read_to_string(node.machine.path("out/z")).unwrap(), "1");
}

#[test]
fn an_expiry_that_an_import_adds_or_an_export_omits_is_reported() {
    let node = OneNode::new();
    node.run(["put", "app/a", "1"]);
    node.run(["export", "-o", "all.ndjson"]);
    node.kvs(["export", "--as", "json"]).assert().success().stderr("");
    let cache =
        super::growth::start(&node.machine, "cache", "auth_enabled: false\ndefault_ttl: 2h\n");
    let imported = node.kvs(["import", "all.ndjson", "--server", &cache]).assert().success();
    assert!(stderr(&imported).contains("app/a was permanent"), "{}", stderr(&imported));
    let exported = node.kvs(["export", "--as", "json", "--server", &cache]).assert().success();
    assert!(stderr(&exported).contains("omits the expiry"), "{}", stderr(&exported));
}

#[test]
fn only_the_first_file_that_exceeds_a_batch_is_sent() {
    let node = OneNode::new();
    let large = "a".repeat(17 << 20);
    for (name, text) in [("files/a", large.as_str()), ("files/b", &large), ("files/c", "1")] {
        node.machine.file(name, text);
    }
    let errors = stderr(&node.kvs(["import", "files", "--all-errors"]).assert().code(1));
    let requests: Vec<_> =
        errors.lines().filter_map(|line| line.split("(request ").nth(1)).collect();
    assert!(matches!(requests[..], [first, second] if first == second), "{errors}");
    assert_eq!(node.run(["get", "c"]).trim_end(), "1");
}

#[test]
fn a_deployment_of_an_exported_folder_keeps_keys_that_look_like_backup_files() {
    let node = OneNode::new();
    for key in ["shop/name", "shop/billing/settings.bak"] {
        node.run(["put", key, "1"]);
    }
    node.run(["export", "shop", "--as", "dir", "-o", "config"]);
    node.machine.file("config/name.bak", "2");
    node.run(["apply", "config", "--under", "shop", "--yes"]);
    let keys = node.run(["tree", "shop"]);
    assert!(keys.contains("settings.bak") && !keys.contains("name.bak"), "{keys}");
}
