//! The encoding of [`FieldWrites`]: the latest write; a byte that is 1 if a write of all fields follows; the number
//! of edits; and for each its field, the timestamp that it ranks at, its write, and the metadata above. A write is
//! encoded like a version without its body.

use super::{
    DecodeError, Reader, decode_meta, decode_plain_head, encode_head, encode_meta, kind_flags,
};
use crate::clock::Timestamp;
use crate::fields::{Edit, Field, FieldWrites};
use crate::format::Format;
use crate::version::Head;

pub(super) fn encode(writes: &FieldWrites, out: &mut Vec<u8>) {
    let encode_write =
        |write: &Head, out: &mut _| encode_head(write, kind_flags(write.body), Format::Four, out);
    encode_write(&writes.latest, out);
    out.push(writes.whole.is_some().into());
    if let Some(whole) = &writes.whole {
        encode_write(whole, out);
    }
    out.push(u8::try_from(writes.edits.len()).unwrap_or(u8::MAX));
    for (field, edit) in &writes.edits {
        out.push(*field as u8);
        out.extend_from_slice(&edit.ranks_at.bits().to_le_bytes());
        encode_write(&edit.write, out);
        encode_meta(&edit.above, Format::Four, out);
    }
}

pub(super) fn decode(reader: &mut Reader<'_>) -> Result<FieldWrites, DecodeError> {
    let latest = decode_write(reader)?;
    let whole = (reader.u8()? != 0).then(|| decode_write(reader)).transpose()?;
    let count = reader.u8()?;
    let edit = |_| {
        let field = Field::from_byte(reader.u8()?).ok_or(DecodeError::Field("a field's number"))?;
        let ranks_at = Timestamp::from_bits(reader.u64()?);
        Ok((field, Edit { write: decode_write(reader)?, ranks_at, above: decode_meta(reader)? }))
    };
    let edits = (0..count).map(edit).collect::<Result<_, DecodeError>>()?;
    Ok(FieldWrites { latest, whole, edits })
}

fn decode_write(reader: &mut Reader<'_>) -> Result<Head, DecodeError> {
    decode_plain_head(reader).map(|(_, head)| head)
}
