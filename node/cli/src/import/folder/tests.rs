use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixListener;

use kvs_formats::import::Format;
use tempfile::TempDir;

use super::*;

const LIMITS: Limits = Limits { keys: 8, bytes: 200 };

/// A temporary folder with the folder `config` in it.
struct Tree(TempDir);

impl Tree {
    fn new(files: &[(&str, &str)]) -> Self {
        let tree = Self(TempDir::new().unwrap());
        fs::create_dir(tree.path("")).unwrap();
        for (name, text) in files {
            tree.write(name, text);
        }
        tree
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("config").join(name)
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), bytes).unwrap();
    }

    fn link(&self, name: &str, target: &str) {
        symlink(target, self.path(name)).unwrap();
    }

    fn read(&self, name: &str, options: &ReadOptions) -> Result<Loaded, String> {
        let (path, excluded) = (&self.path(name), &[self.path("kvs-apply.yaml")]);
        let files = load(Request {
            path,
            prefix: "/shop/",
            options,
            limits: LIMITS,
            excluded,
            layer: &Layer::default(),
        });
        files.map_err(|fault| crate::Failure::from(fault).to_string())
    }

    fn values(&self, options: &ReadOptions) -> Vec<String> {
        let values = self.read("", options).unwrap().values.into_iter();
        let show = |(key, FileValue { value, .. })| {
            format!("{key}={}", String::from_utf8_lossy(Value::as_bytes(&value)))
        };
        values.map(show).collect()
    }

    #[track_caller]
    fn refuses(&self, options: &ReadOptions, parts: &[&str]) {
        let message = self.read("", options).unwrap_err();
        assert!(parts.iter().all(|part| message.contains(part)), "{parts:?}: {message}");
    }
}

fn stored() -> ReadOptions {
    ReadOptions::default()
}

fn parsed() -> ReadOptions {
    ReadOptions { parse: true, ..stored() }
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn files_are_stored_with_their_types_unless_they_are_parsed() {
    let files =
        [("a.json", "5\n"), ("b/c.yml", "d: 1\n"), ("e.toml", "f = 2"), ("g.conf", ""), ("_", "h")];
    let tree = Tree::new(&files);
    tree.write("kvs-apply.yaml", "stages: []");
    let values = tree.read("", &stored()).unwrap().values;
    let types = ["a.json", "b/c.yml", "e.toml"].map(|key| values[key].value.content_type());
    assert_eq!(types, ["application/json", "application/yaml", "application/toml"]);
    assert_eq!(
        tree.values(&stored()),
        ["=h", "a.json=5\n", "b/c.yml=d: 1\n", "e.toml=f = 2", "g.conf="]
    );
    assert_eq!(tree.values(&parsed()), ["=h", "a=5", r#"b/c={"d":1}"#, r#"e={"f":2}"#, "g.conf="]);
    let split = ReadOptions { split: true, rename: vec!["/b/c=x".parse().unwrap()], ..stored() };
    assert_eq!(tree.values(&split), ["=h", "a=5", "e/f=2", "g.conf=", "x/d=1"]);
    assert_eq!(tree.read("e.toml", &split).unwrap().values.into_keys().collect::<Vec<_>>(), ["f"]);
    let env = ReadOptions { from: Some(Format::Env), ..stored() };
    assert_eq!(Tree::new(&[("db.prod", "A=1")]).values(&env), ["db.prod/A=1"]);
}

#[test]
fn each_invalid_file_is_named_with_its_cause() {
    let conflict = "a\n<<<<<<< HEAD\nb\n=======\nc\n>>>>>>> main\n";
    for (name, text, cause) in [
        ("a.json", "{\n\"a\" 1}", "line 2"),
        ("a.JSON", "", "empty"),
        ("a.json", "{\"a\": 1,\n\"a\": 2}", "line 2: the name a occurs twice"),
        ("a.yaml", "a: 1\nb: c: d", "line 2"),
        ("a.yaml", "a: 1\na: 2", "line 2: the name a occurs twice"),
        ("a.toml", "a = 1\nb =", "line 2"),
        ("a.properties", conflict, "line 2: a merge conflict"),
        ("a.conf", conflict, "line 2: a merge conflict"),
        ("a.png", "version https://git-lfs.github.com/spec/v1\noid sha256:1\n", "git lfs pull"),
        ("_a.json", "1", "--rename _a"),
        ("a.json", &"1".repeat(201), "limit of 200 bytes"),
    ] {
        let tree = Tree::new(&[(name, text), (&format!("b/{name}"), text), ("good", "1")]);
        for options in [stored(), parsed()] {
            tree.refuses(&options, &[&format!("config/{name}: "), &format!("b/{name}: "), cause]);
        }
    }
}

#[test]
fn a_key_may_be_given_only_once() {
    let tree = Tree::new(&[("a.json", "1"), ("a.yaml", "2")]);
    tree.refuses(&parsed(), &["a.yaml: key shop/a", "a.json gives the same key"]);
    Tree::new(&[("a.env", "A=1\nA=2")]).refuses(&parsed(), &["a.env: line 2", "same key"]);
    let expiring = r#"{"key":"a","data":1,"ttl":"1h"}"#;
    Tree::new(&[("a.ndjson", expiring)]).refuses(&parsed(), &["line 1", "expiry"]);
}

#[test]
fn files_from_windows_are_read_or_refused_with_the_cause() {
    let tree = Tree::new(&[("a.json", "\u{feff}[1]\r\n"), ("c", "\u{feff}5")]);
    tree.write("b.yaml", utf16("a: é\r\n"));
    assert_eq!(tree.values(&stored()), ["a.json=[1]\r\n", "b.yaml=a: é\r\n", "c=5"]);
    assert_eq!(tree.values(&parsed()), ["a=[1]", r#"b={"a":"é"}"#, "c=5"]);
    tree.write("c", utf16("5"));
    tree.write("b.yaml", b"a: 1\nb: gr\xfcn\n");
    tree.refuses(&stored(), &["c: it is UTF-16", "b.yaml: line 2 is not UTF-8"]);
}

#[test]
fn a_mounted_config_map_has_its_items_and_no_notes() {
    let tree = Tree::new(&[("..2026_01_02/a", "1"), ("..2026_01_02/b/c", "2")]);
    tree.link("..data", "..2026_01_02");
    tree.link("a", "..data/a");
    tree.link("b", "..data/b");
    assert_eq!(tree.values(&stored()), ["a=1", "b/c=2"]);
    assert_eq!(tree.read("", &stored()).unwrap().notes, []);
}

#[test]
fn links_stay_within_the_folder_or_its_repository() {
    let tree = Tree::new(&[("../base/a", "1")]);
    tree.link("file", "../base/a");
    tree.link("folder", "../base");
    tree.refuses(&stored(), &["file: it is a link", "folder: it is a link", "--follow-links"]);
    assert_eq!(
        tree.values(&ReadOptions { follow_links: true, ..stored() }),
        ["file=1", "folder/a=1"]
    );
    tree.write("../.git/config", "");
    assert_eq!(tree.values(&stored()), ["file=1", "folder/a=1"]);
    tree.link("git", "../.git/config");
    tree.refuses(&stored(), &["git: it is a link"]);
}

#[test]
fn what_cannot_be_read_is_an_error() {
    let tree = Tree::new(&[("a/b", "1")]);
    tree.link("dangling", "gone");
    tree.link("itself", "itself");
    tree.link("a/up", "..");
    let _socket = UnixListener::bind(tree.path("socket")).unwrap();
    fs::write(tree.path("").join(OsStr::from_bytes(b"gr\xfcn")), "1").unwrap();
    let causes = [
        "dangling: its link to gone",
        "itself: its link to itself",
        "a/up: it is a link to a folder that contains it",
        "socket: it is a pipe, socket",
        "n: its name is not UTF-8",
    ];
    tree.refuses(&stored(), &causes);
    assert!(tree.read("missing", &stored()).unwrap_err().contains("missing: No such file"));
}

#[test]
fn what_is_left_out_is_named() {
    let tree = Tree::new(&[(".env", "A=1"), ("a.json~", "{"), (".gitkeep", "")]);
    fs::create_dir(tree.path("module")).unwrap();
    let notes = [".env: left out (hidden", "a.json~: left out (backup", "module: left out (empty"];
    let files = tree.read("", &stored()).unwrap();
    let shown: Vec<_> = files.notes.iter().map(ToString::to_string).collect();
    assert!(notes.iter().all(|note| shown.concat().contains(note)), "{shown:?}");
    assert!(files.values.is_empty());
    tree.write("a", "1");
    assert_eq!(tree.read("", &stored()).unwrap().notes.len(), notes.len());
}

#[test]
fn listed_files_are_stored_without_a_check() {
    let tree =
        Tree::new(&[(".kvs-verbatim", "a.json\r\nb/\r\n"), ("a.json", "{"), ("b/c.yaml", "[")]);
    assert_eq!(tree.values(&parsed()), ["a.json={", "b/c.yaml=["]);
}

#[test]
fn limits_hold_at_their_values() {
    let tree = Tree::new(&[]);
    (0..8).for_each(|number| tree.write(&number.to_string(), "a".repeat(25)));
    assert_eq!(tree.values(&stored()).len(), 8);
    tree.write("8", "");
    tree.refuses(&stored(), &["limit of 8 keys"]);
    tree.write("0", "a".repeat(26));
    tree.refuses(&stored(), &["limit of 200 bytes"]);
    (9..33).for_each(|number| tree.write(&number.to_string(), ""));
    tree.refuses(&stored(), &["more than 32 files"]);

    let huge = Tree::new(&[]);
    File::create(huge.path("disk")).unwrap().set_len(1 << 36).unwrap();
    huge.refuses(&stored(), &["disk: it is larger than the limit"]);
}
