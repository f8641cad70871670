//! Any bytes as a file of another program, the first one being its format: it is read or refused and comes to an end, and
//! what is JSON in it is JSON. A name from it is a key, or refused as one. A document stays JSON when it is merged
//! and split, and the lines of its fields can be looked up. The checks of SOPS files take any text.
#![no_main]

use libfuzzer_sys::fuzz_target;

use self::formats::diagnostic;
use self::import::formats::{Content, Format, Item, Options, Syntax, read, sops};
use self::import::keys::Keys;
use self::import::layers;
use self::node::text::{self, TextReader};

// The parsers find `text` under the name of its crate.
extern crate self as kvs_system;

/// Only this part of the node, which is too large to be fuzzed as a whole.
#[path = "../../system/src"]
mod node {
    #[expect(dead_code, reason = "the target needs no more of it")]
    pub(crate) mod text;
}

#[path = "../../formats/src"]
mod formats {
    pub(crate) mod diagnostic;
}

#[path = "../../formats/src/import"]
mod import {
    #[expect(dead_code, unused_imports, reason = "the target needs no more of it")]
    pub(crate) mod formats;
    #[expect(dead_code, reason = "the target needs no more of it")]
    pub(crate) mod keys;
    #[expect(dead_code, reason = "the target needs no more of it")]
    pub(crate) mod layers;
    mod records;

    use kvs_formats::import::KeyWrite;
}

fuzz_target!(|data: &[u8]| {
    let Some((first, data)) = data.split_first() else { return };
    let Ok(text) = TextReader::new(data) else { return };
    let format = Format::ALL[usize::from(*first) % Format::ALL.len()];
    let options = Options { split: first & 0x80 != 0, ..Options::default() };
    let most = 2 * data.len() + 2;
    let mut count = 0;
    for found in read(format, text, &options).take(most + 1) {
        count += 1;
        let Ok(Item::Entry(entry)) = found else { continue };
        if let Content::Json(json) = &entry.content {
            assert!(kvs_core::json::check(json.get().as_bytes(), usize::MAX).is_ok());
            if let Some(syntax) = Syntax::of_format(format).filter(|_| !options.split) {
                check_layer(json.get(), syntax, &String::from_utf8_lossy(data));
            }
        }
        if let Ok(key) = Keys::default().key(&entry.name) {
            assert_eq!(Keys::default().key(&key).as_ref(), Ok(&key));
        }
    }
    assert!(count <= most);
    let _ = Format::detect("-", &String::from_utf8_lossy(data), options.split);
    check_sops(&String::from_utf8_lossy(data));
});

fn check_sops(text: &str) {
    assert!(!sops::is_encrypted(text) || text.contains(sops::ENCRYPTED));
    assert!(sops::is_encrypted(&format!("{text}\nsops_mac={}", sops::ENCRYPTED)));
    for name in ["a.env", "a.ini", "a.json", "a.yaml"] {
        assert!(sops::plain_value(name, text).is_none_or(|place| !place.contains('\n')));
    }
}

fn check_layer(json: &str, syntax: Syntax, text: &str) {
    let Ok(Some(merged)) = layers::merge(&[json, json]) else { return };
    for (key, part) in layers::split("top".to_owned(), &merged).into_iter().take(8) {
        assert!(kvs_core::json::check(part.as_bytes(), usize::MAX).is_ok());
        let path: Vec<_> = key.split('/').skip(1).map(str::to_owned).collect();
        assert!(syntax.position(text, &path).is_none_or(|found| found.depth <= path.len()));
    }
}
