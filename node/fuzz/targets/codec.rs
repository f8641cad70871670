//! Bytes as a version or a row: nothing panics, what decodes survives its encoding, the head alone
//! agrees with the whole, and a damaged value is an error when it is read.
#![no_main]

use bytes::Bytes;
use kvs_core::{Body, Format, Version, codec};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let bytes = Bytes::copy_from_slice(data);
    // Earlier formats have fewer fields.
    let format = codec::format_of(&bytes);
    let formats = || Format::ALL.into_iter().filter(|later| Some(*later) >= format);
    if let Ok(version) = codec::decode(&bytes) {
        read(&version);
        for format in formats() {
            assert_eq!(
                codec::decode(&codec::encode(&version, format).into()).as_ref(),
                Ok(&version)
            );
        }
    }
    let row = codec::RowHead::decode(&bytes);
    let _ = row.as_ref().map(|row| (row.plain_value(), row.decompressed_len()));
    if let Ok((local, version)) = codec::decode_row_value(&bytes) {
        assert_eq!(row.map(|row| row.head), Ok(version.head()));
        assert_eq!(codec::decode_row_head(&bytes), Ok((local.clone(), version.head())));
        for format in formats() {
            let again = codec::encode_row_value(&local, &version, format);
            assert_eq!(
                codec::decode_row_value(&again.into()),
                Ok((local.clone(), version.clone()))
            );
        }
    }
});

/// Reading a value gives as many bytes as it says, or an error.
fn read(version: &Version) {
    if let Body::Value(value) = &version.body
        && let Ok(bytes) = value.bytes()
    {
        assert_eq!(bytes.len(), value.len());
    }
}
