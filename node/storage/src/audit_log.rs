//! The tamper-evident log on disk: what [`kvs_core::audit`] defines, stored, archived and proven.
//!
//! Reading order: [`layout`] (rows), [`Appender`] (writes entries in the batch of the change that they describe),
//! [`NodeKey`] (signs tree heads) and [`verify_response`] (checks those of other nodes), [`archive`] (files with older
//! entries), [`LogReader`] (reads both), [`Deletion`] (what remains of deleted archives), [`mod@retire`] (ends the log
//! of a replaced node).

mod appender;
pub mod archive;
mod deletion;
mod heads;
pub mod layout;
mod reader;
mod retire;

pub use self::appender::leaf_of;
pub use self::appender::{Appender, AuditEvent, EntryContent};
pub use self::deletion::Deletion;
pub use self::heads::{
    Alarm, HeadRequest, HeadResponse, InvalidResponse, NodeKey, ObservedLog, PublicKey, Rewritten,
    is_signed, verify_response,
};
pub use self::layout::ResumePoint;
pub use self::layout::{broken_head, json, last_head, observed_logs};
pub use self::reader::is_broken;
pub use self::reader::{LogReader, ProofError, Sizes};
pub use self::retire::{RetireError, retire};

/// Encodes bytes as lower-case hexadecimal digits.
pub fn hex(bytes: &[u8]) -> String {
    use std::fmt::Write as _;
    bytes.iter().fold(String::with_capacity(2 * bytes.len()), |mut text, byte| {
        // Writing to a string does not fail.
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// Decodes hexadecimal digits.
pub fn bytes_of(digits: &str) -> Option<Vec<u8>> {
    let pairs = digits.as_bytes().chunks(2);
    let byte = |pair: &[u8]| {
        let pair = std::str::from_utf8(pair).ok().filter(|_| pair.len() == 2)?;
        pair.bytes().all(|digit| digit.is_ascii_hexdigit()).then_some(pair)?;
        u8::from_str_radix(pair, 16).ok()
    };
    pairs.map(byte).collect()
}

/// Decodes 64 hexadecimal digits.
pub fn from_hex(digits: &str) -> Option<[u8; 32]> {
    bytes_of(digits)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hexadecimal_digits_are_decoded_as_they_were_encoded() {
        assert_eq!(bytes_of(&hex(&[0, 255, 16])), Some(vec![0, 255, 16]));
        for wrong in ["0", "0g", "+1", " 1", "é"] {
            assert_eq!(bytes_of(wrong), None, "{wrong}");
        }
        assert_eq!(from_hex(&hex(&[7; 32])), Some([7; 32]));
        assert_eq!(from_hex(&hex(&[7; 31])), None);
    }
}
