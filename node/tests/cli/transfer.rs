//! Export and import.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};

use assert_cmd::Command;
use serde_json::Value;

use crate::support::{Machine, NO_AUTH, one_line, stderr, stdout, text};

fn to(machine: &Machine, url: &str, lines: &str) -> Command {
    let mut command = machine.kvs(["import", "--json", "--server", url]);
    command.write_stdin(lines);
    command
}

fn counts(output: &str) -> [u64; 4] {
    let counts: Value = serde_json::from_str(output).unwrap();
    ["written", "unchanged", "expired", "failed"].map(|name| counts[name].as_u64().unwrap())
}

/// Parses an export, and removes fields that differ for each write.
fn content(exported: &str) -> Vec<Value> {
    let mut lines: Vec<Value> =
        exported.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    for line in &mut lines {
        line.as_object_mut().unwrap().retain(|name, _| name != "uuid" && name != "timestamp");
    }
    lines
}

const LINES: &str = r#"
{"key":"a","data":null}
{"key":"a/b","data":{ "z": 1.0, "a": [1,2] }}
{"key":"bytes","content_type":"image/png","data_base64":"iVBORw0KGgo="}
{"key":"ümlaut/スペース x","data":"…"}
"#;

#[test]
fn an_export_is_imported_into_another_node() {
    let machine = Machine::new();
    let (first, second) = (machine.start("node1"), machine.start("node2"));
    assert_eq!(counts(&stdout(&to(&machine, &first, LINES).assert().success())), [4, 0, 0, 0]);
    let file = machine.path("all.ndjson");
    let export = ["export", "--server", &first, "-o", text(&file)];
    let output = machine.run(export);
    assert!(output.contains("exported 4 keys"), "{output}");
    let exported = std::fs::read_to_string(&file).unwrap();
    assert!(exported.contains(r#"{ "z": 1.0, "a": [1,2] }"#), "byte for byte: {exported}");
    assert_eq!(content(&exported), content(LINES.trim()));

    let import = ["import", text(&file), "--server", &second];
    machine.run(import);
    let again = machine.kvs(["export", "--server", &second]).assert().success();
    assert_eq!(content(&stdout(&again)), content(&exported));
}

#[test]
fn a_repeated_import_writes_only_missing_keys() {
    let machine = Machine::new();
    let url = machine.start("node1");
    to(&machine, &url, r#"{"key":"a","data":null}"#).assert().success();
    assert_eq!(counts(&stdout(&to(&machine, &url, LINES).assert().success())), [3, 1, 0, 0]);
    assert_eq!(counts(&stdout(&to(&machine, &url, LINES).assert().success())), [0, 4, 0, 0]);
    let history = machine.kvs(["history", "a/b", "--json", "--server", &url]).assert().success();
    assert_eq!(stdout(&history).lines().count(), 1);
}

#[test]
fn the_last_line_of_a_key_takes_precedence() {
    let machine = Machine::new();
    let url = machine.start("node1");
    to(&machine, &url, r#"{"key":"a","data":2}"#).assert().success();
    let lines = "{\"key\":\"a\",\"data\":1}\n{\"key\":\"a\",\"data\":2}\n";
    assert_eq!(counts(&stdout(&to(&machine, &url, lines).assert().success())), [2, 0, 0, 0]);
    let read = machine.kvs(["get", "a", "--server", &url]).assert().success();
    assert_eq!(stdout(&read), "2\n");
}

#[test]
fn an_invalid_line_is_reported_and_the_others_are_imported() {
    let machine = Machine::new();
    let url = machine.start("node1");
    let lines = r#"{"key":"good","data":1}
nonsense
{"key":"none"}
{"key":"bad//key","data":1}

{"key":"64","content_type":"text/plain","data_base64":"?"}
{"key":"good/too","data":1}"#;
    let imported = to(&machine, &url, lines).assert().code(1);
    assert_eq!(counts(&stdout(&imported)), [2, 0, 0, 4]);
    let output = stderr(&imported);
    for part in ["line 2", "line 3: key none", "line 4: key bad//key: 400", "line 6: key 64"] {
        assert!(output.contains(part), "{part} in {output}");
    }
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn gzip(text: &str) -> Vec<u8> {
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(text.as_bytes()).unwrap();
    packed.finish().unwrap()
}

#[test]
fn files_are_imported_in_several_encodings_and_layouts() {
    let machine = Machine::new();
    let url = machine.start("node1");
    let records = [r#"{"key":"NAME/1","data":"ü"}"#, r#"{"key":"NAME/2","data":{"a":[1]}}"#];
    let lines = records.join("\r\n");
    let indented = "{\n  \"key\": \"NAME/1\",\n  \"data\": \"ü\"\n}\n\
                    {\n  \"key\": \"NAME/2\",\n  \"data\": {\n    \"a\": [1]\n  }\n}\n";
    for (name, bytes) in [
        ("marked", (|text| format!("\u{feff}{text}").into_bytes()) as fn(&str) -> Vec<u8>),
        ("utf16", utf16),
        ("gz", gzip),
        ("plain", |text| text.as_bytes().to_vec()),
    ] {
        for layout in [&lines, &format!("[{}]", records.join(",\n")), indented] {
            let file = machine.path(name);
            std::fs::write(&file, bytes(&layout.replace("NAME", name))).unwrap();
            let import = ["import", text(&file), "--server", &url];
            machine.run(import);
        }
        assert_eq!(machine.get(&url, &format!("{name}/1")), r#""ü""#);
        assert_eq!(machine.get(&url, &format!("{name}/2")), r#"{"a":[1]}"#);
        let history = ["history", &format!("{name}/2"), "--json", "--server", &url];
        let history = machine.run(history);
        assert_eq!(history.lines().count(), 1, "the same record in every layout: {history}");
    }
}

#[test]
fn a_line_in_another_encoding_is_reported_and_the_others_are_imported() {
    let machine = Machine::new();
    let url = machine.start("node1");
    let text = b"{\"key\":\"a\",\"data\":1}\n{\"key\":\"b\",\"data\":\"Gr\xfc\xdfe\"}\n\
                 {\"key\":\"c\",\"data\":3}";
    let mut import = machine.kvs(["import", "--json", "--server", &url]);
    let imported = import.write_stdin(&text[..]).assert().code(1);
    assert_eq!(counts(&stdout(&imported)), [2, 0, 0, 1]);
    one_line(&imported, ["line 2", "windows-1252", "iconv"]);
}

#[test]
fn a_damaged_archive_is_imported_up_to_the_damage() {
    let machine = Machine::new();
    let url = machine.start("node1");
    let line = |number| format!("{{\"key\":\"k/{number}\",\"data\":\"{:x}\"}}\n", number * number);
    let mut packed = gzip(&(0..5_000_u64).map(line).collect::<String>());
    packed.truncate(packed.len() / 2);
    let mut import = machine.kvs(["import", "--json", "--server", &url]);
    let imported = import.write_stdin(packed).assert().code(1);
    let [written, _, _, failed] = counts(&stdout(&imported));
    assert!(written > 1_000, "{written}");
    assert!(failed > 0 && stderr(&imported).contains("gzip data is damaged or incomplete"));
}

#[test]
fn the_expiry_of_a_record_is_accepted_in_several_forms() {
    let machine = Machine::new();
    let url = machine.start("node1");
    let lines = r#"{"key":"ttl","data":1,"ttl":"15m"}
{"key":"seconds","data":1,"expires":4102444800}
{"key":"time","data":1,"expires":"2100-01-01T00:00:00Z"}
{"key":"unit","data":1,"ttl":900}
{"key":"\u001b[2Jflags","data":1,"flags":0}"#;
    let imported = to(&machine, &url, lines).assert().code(1);
    assert_eq!(counts(&stdout(&imported)), [3, 0, 0, 2]);
    let output = stderr(&imported);
    for part in ["line 2: `expires` is taken as seconds, until 2100", "line 4: key unit", "`flags`"]
    {
        assert!(output.contains(part), "{part} in {output}");
    }
    let exported = machine.run(["export", "--server", &url]);
    let expires: Vec<_> = content(&exported).iter().map(|line| line["expires"].as_u64()).collect();
    let [Some(seconds), Some(time), Some(ttl)] = expires[..] else { panic!("{exported}") };
    // Nodes receive the time to live, not the time of expiry.
    assert!(seconds.abs_diff(4_102_444_800_000) < 60_000 && time.abs_diff(seconds) < 60_000);
    assert!(ttl < seconds);
}

#[test]
fn a_value_is_read_from_files_in_several_encodings() {
    let machine = Machine::new();
    let url = machine.start("node1");
    let json = "{\"a\": \"ü\"}";
    for bytes in [format!("\u{feff}{json}").into_bytes(), utf16(json), gzip(json)] {
        std::fs::write(machine.path("value.json"), bytes).unwrap();
        machine.run(["put", "k", "@value.json", "--server", &url]);
        assert_eq!(machine.get(&url, "k"), json);
        machine.run(["delete", "k", "--server", &url]);
    }
    std::fs::write(machine.path("value.json"), b"\"Gr\xfc\xdfe\"").unwrap();
    let refused = machine.kvs(["put", "k", "@value.json", "--server", &url]).assert().code(1);
    one_line(&refused, ["windows-1252", "--content-type"]);
}

#[test]
fn an_export_of_a_key_includes_its_own_value() {
    let machine = Machine::new();
    let url = machine.start("node1");
    to(&machine, &url, LINES).assert().success();
    let exported = machine.run(["export", "a", "--server", &url]);
    let keys: Vec<_> = content(&exported).iter().map(|line| line["key"].clone()).collect();
    assert_eq!(keys, ["a", "a/b"]);
    assert_eq!(counts(&stdout(&to(&machine, &url, &exported).assert().success())), [0, 2, 0, 0]);
}

#[test]
fn an_import_respects_the_batch_limits_of_the_node() {
    let machine = Machine::new();
    for (name, limits) in [
        ("bytes", "limits:\n  value_size: 1KiB\n  batch_size: 1KiB\n"),
        ("items", "limits:\n  batch_items: 3\n"),
    ] {
        let url = machine.start_with(name, &format!("{NO_AUTH}{limits}"));
        let line = |number| format!("{{\"key\":\"k/{number}\",\"data\":\"{:100}\"}}\n", "x");
        let large = format!("{{\"key\":\"large\",\"data\":\"{:1100}\"}}\n", "x");
        let lines = (0..40).map(line).chain([large]).collect::<String>();
        let large_fails = u64::from(name == "bytes");
        let imported = to(&machine, &url, &lines).output().unwrap();
        let imported = counts(std::str::from_utf8(&imported.stdout).unwrap());
        assert_eq!(imported, [41 - large_fails, 0, 0, large_fails], "{name}");
    }
}

#[test]
fn an_import_keeps_the_expiry() {
    let machine = Machine::new();
    let (first, second) = (machine.start("node1"), machine.start("node2"));
    machine.run(["put", "a", "1", "--ttl", "1h", "--server", &first]);
    machine.run(["put", "b", "1", "--server", &first]);
    let exported = machine.run(["export", "--server", &first]);
    let [a, b] = &content(&exported)[..] else { panic!("{exported}") };
    let expires = a["expires"].as_u64().unwrap();
    assert!(b.get("expires").is_none());
    to(&machine, &second, &exported).assert().success();
    let again = machine.run(["export", "--server", &second]);
    assert!(content(&again)[0]["expires"].as_u64().unwrap().abs_diff(expires) < 60_000, "{again}");

    let past = r#"{"key":"c","data":1,"expires":1}"#;
    assert_eq!(counts(&stdout(&to(&machine, &second, past).assert().success())), [0, 0, 1, 0]);
}

#[test]
fn an_export_into_a_closed_pipe_ends_without_an_error() {
    let machine = Machine::new();
    let url = machine.start("node1");
    // More than a pipe holds.
    let value = "x".repeat(10_000);
    let line = |number| format!("{{\"key\":\"k/{number}\",\"data\":\"{value}\"}}\n");
    to(&machine, &url, &(0..100).map(line).collect::<String>()).assert().success();
    let mut export = machine.spawn(["export", "--server", &url]);
    let mut first = String::new();
    BufReader::new(export.stdout.take().unwrap()).read_line(&mut first).unwrap();
    let mut output = String::new();
    export.stderr.take().unwrap().read_to_string(&mut output).unwrap();
    assert!(export.wait().unwrap().success());
    assert_eq!(output, "");
}
