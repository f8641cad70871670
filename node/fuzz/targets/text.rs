//! Any bytes as a file: they are text or refused, read at once or in pieces, and nothing but a
//! byte-order mark is lost of UTF-8.
#![no_main]

use std::io::{BufReader, Read as _};

use libfuzzer_sys::fuzz_target;

use self::node::text::{TextReader, decode};

/// Only this part of the node, which is too large to be fuzzed as a whole.
#[path = "../../system/src"]
mod node {
    #[expect(dead_code, reason = "the target needs no more of it")]
    pub(crate) mod text;
}

fuzz_target!(|data: &[u8]| {
    let whole = decode(data);
    let mut pieces = Vec::new();
    if let Ok(mut reader) = TextReader::new(BufReader::with_capacity(7, data))
        && reader.read_to_end(&mut pieces).is_ok()
    {
        assert_eq!(reader.text(&pieces, 1).ok(), whole.as_deref().ok());
    } else {
        assert!(whole.is_err());
    }
    // What begins like an archive is refused, and zeros at the beginning are UTF-16 or UTF-32.
    let is_other = data.starts_with(b"PK") || data.starts_with(b"BZh") || data.contains(&0);
    if let Some(plain) = std::str::from_utf8(data).ok().filter(|_| !is_other) {
        assert_eq!(whole.unwrap(), plain.strip_prefix('\u{feff}').unwrap_or(plain));
    }
});
