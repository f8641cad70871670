use std::io::{BufReader, Write as _};

use encoding_rs::{GBK, SHIFT_JIS, WINDOWS_1251, WINDOWS_1252};
use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

const TEXT: &str = "{\"key\":\"stra\u{df}e/\u{1f9e6}\",\r\n \"data\":\"a\u{300}\"}\n";

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(to_bytes).collect()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn refused(bytes: &[u8]) -> TextError {
    let error = decode(bytes).unwrap_err();
    error.get_ref().and_then(|error| error.downcast_ref::<TextError>()).unwrap().clone()
}

/// A text in all supported formats.
fn forms(text: &str) -> [Vec<u8>; 5] {
    let marked = format!("\u{feff}{text}");
    [
        text.as_bytes().to_vec(),
        marked.as_bytes().to_vec(),
        utf16(&marked, u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
        // Two members, as `cat a.gz b.gz` makes them.
        [gzip(&marked.as_bytes()[..2]), gzip(&marked.as_bytes()[2..])].concat(),
    ]
}

#[test]
fn all_supported_formats_are_read() {
    for form in forms(TEXT) {
        assert_eq!(decode(&form).unwrap(), TEXT, "{form:?}");
    }
    for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
        assert_eq!(decode(&utf16(TEXT, to_bytes)).unwrap(), TEXT, "without a mark");
        assert_eq!(decode(&gzip(&utf16(TEXT, to_bytes))).unwrap(), TEXT, "in gzip");
    }
    for text in ["", "7", "\n"] {
        assert_eq!(decode(text.as_bytes()).unwrap(), text);
    }
}

#[test]
fn an_older_encoding_is_named_with_the_line_and_a_command_that_converts_it() {
    let name = |encoding: &'static Encoding, text: &str| {
        let (bytes, ..) = encoding.encode(text);
        refused(&[b"# ascii\n\n", &*bytes, b"\nascii \xff"].concat())
    };
    for (encoding, text, word) in [
        (WINDOWS_1252, "{\"data\":\"Grüße aus Köln\"}", "Grüße"),
        (WINDOWS_1251, "Добро пожаловать", "Добро"),
        (SHIFT_JIS, "こんにちは、世界", "こんにちは、世界"),
        (GBK, "欢迎使用分布式存储系统", "欢迎使用分布式存储系统"),
    ] {
        let expected =
            TextError::Encoding { line: 3, encoding: encoding.name(), word: word.to_owned() };
        assert_eq!(name(encoding, text), expected);
    }
    let refusal = refused(b"caf\xe9").to_string();
    assert!(
        refusal.contains("line 1 is not UTF-8 but probably windows-1252, in which it has \"café\""),
        "{refusal}"
    );
    assert!(refusal.contains("iconv -f windows-1252 -t UTF-8"), "{refusal}");
}

#[test]
fn the_format_of_other_files_is_named() {
    let malformed = |line, encoding| TextError::Malformed { line, encoding };
    assert_eq!(
        refused("Grüße aus Köln ü".as_bytes().split_last().unwrap().1),
        malformed(1, "UTF-8")
    );
    let half = [utf16("a\nb", u16::to_le_bytes), vec![0x3d, 0xd8], utf16("c", u16::to_le_bytes)];
    assert_eq!(refused(&half.concat()), malformed(2, "UTF-16LE"));
    assert_eq!(refused(b"\xff\xfea\0b"), malformed(1, "UTF-16LE"));
    assert_eq!(
        refused(b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR"),
        TextError::Binary { line: 2, byte: 0x1a }
    );
    assert_eq!(refused(b"a\0\0\0b\0\0\0"), TextError::Utf32);
    for (bytes, unpack) in [
        (&b"\x28\xb5\x2f\xfd\x04"[..], "zstd"),
        (b"PK\x03\x04\x14\0\0\0", "unzip"),
        (b"\xfd7zXZ\0\0\x04", "xz"),
        (b"BZh91AY&SY\xcc", "bzip2"),
        (&gzip(&gzip(b"{}")), "zcat"),
    ] {
        assert!(refused(bytes).to_string().contains(unpack), "{unpack}");
    }
}

#[test]
fn damaged_gzip_is_reported_as_such() {
    let mut packed = gzip(TEXT.repeat(50).as_bytes());
    assert_eq!(refused(&packed[..packed.len() / 2]), TextError::Gzip);
    let checksum = packed.len() - 8;
    packed[checksum] ^= 1;
    assert_eq!(refused(&packed), TextError::Gzip);
}

#[test]
fn a_small_file_cannot_unpack_into_all_memory() {
    let packed = gzip(&[b' '; 10_000]);
    let unpack = |most| read_all(TextReader::new(&*packed).unwrap(), most);
    assert_eq!(unpack(10_000).unwrap().len(), 10_000);
    assert_eq!(unpack(9_999).unwrap_err().to_string(), TextError::TooLarge.to_string());
}

#[test]
fn an_invalid_line_does_not_affect_the_others() {
    for (form, from) in [
        (b"one\ntw\xf6\nthree\n".to_vec(), "windows-1252"),
        (
            [utf16("one\n", u16::to_le_bytes), vec![0, 0xdc], utf16("\nthree\n", u16::to_le_bytes)]
                .concat(),
            "UTF-16LE",
        ),
    ] {
        let mut reader = TextReader::new(&*form).unwrap();
        let mut lines = Vec::new();
        for number in 1.. {
            let mut line = Vec::new();
            if reader.read_until(b'\n', &mut line).unwrap() == 0 {
                break;
            }
            lines.push(reader.text(&line, number).map(str::to_owned));
        }
        let [one, two, three] = &lines[..] else { panic!("{lines:?}") };
        assert_eq!((one.as_deref(), three.as_deref()), (Ok("one\n"), Ok("three\n")));
        let refusal = two.as_ref().unwrap_err().to_string();
        assert!(refusal.contains("line 2") && refusal.contains(from), "{refusal}");
    }
}

#[test]
fn control_characters_and_those_that_reorder_text_are_shown_escaped() {
    let shown = escaped("a\u{1b}[2J\r\n\u{202e}b\u{9b}\\ \"ü\" e\u{301}").to_string();
    assert_eq!(shown, "a\\u{1b}[2J\\r\\n\\u{202e}b\\u{9b}\\ \"ü\" e\u{301}");
    assert_eq!(escaped_lines("a\n\tb\r").to_string(), "a\n\tb\\r");
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::with_cases(256)
    })]

    #[test]
    fn any_text_is_read_from_all_formats_and_with_any_buffer_size(
        text in "[a-z{\"]\\PC{0,40}(\n\\PC{0,40}){0,3}",
        piece in 1_usize..20,
    ) {
        for form in forms(&text) {
            prop_assert_eq!(&decode(&form).unwrap(), &text);
            let mut reader = TextReader::new(BufReader::with_capacity(piece, &*form)).unwrap();
            let mut read = String::new();
            reader.read_to_string(&mut read).unwrap();
            prop_assert_eq!(&read, &text);
        }
    }

    #[test]
    fn bytes_without_nul_or_mark_are_text_exactly_if_they_are_utf8(bytes in vec(1_u8.., 0..30)) {
        prop_assume!(!bytes.starts_with(b"\xff\xfe") && !bytes.starts_with(b"\xfe\xff"));
        let text = std::str::from_utf8(&bytes).ok();
        let unmarked = text.map(|text| text.strip_prefix('\u{feff}').unwrap_or(text));
        let read = decode(&bytes).ok();
        prop_assert_eq!(read.as_deref(), unmarked);
    }
}
