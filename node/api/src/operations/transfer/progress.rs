//! Where a copy or move continues.

use kvs_core::Key;
use kvs_storage::records::Cursor;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    CheckValues,
    /// Of the old key, and of those below it that have their own.
    CheckMetadata,
    WriteMetadata,
    WriteValues,
    /// After a move, no old key may be left.
    CheckRest,
}

impl Stage {
    const ALL: [Self; 5] = [
        Self::CheckValues,
        Self::CheckMetadata,
        Self::WriteMetadata,
        Self::WriteValues,
        Self::CheckRest,
    ];

    pub(super) fn next(self) -> Option<Self> {
        Self::ALL.get(self as usize + 1).copied()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) stage: Stage,
    /// The last old key that the stage has done.
    pub(super) after: Option<Key>,
    /// Whether the check has found any value.
    pub(super) has_values: bool,
    pub(super) transferred: u64,
}

impl Progress {
    pub(super) const START: Self =
        Self { stage: Stage::CheckValues, after: None, has_values: false, transferred: 0 };
}

impl Cursor for Progress {
    const TAG: u8 = b'm';

    fn parts(&self) -> Vec<Vec<u8>> {
        let after = self.after.as_ref().map_or("", Key::as_str);
        let state = vec![self.stage as u8, u8::from(self.has_values)];
        vec![state, self.transferred.to_be_bytes().to_vec(), after.into()]
    }

    fn from_parts(parts: &[&[u8]]) -> Option<Self> {
        let [[stage, has_values], transferred, after] = parts else { return None };
        let transferred = u64::from_be_bytes((*transferred).try_into().ok()?);
        Some(Self {
            stage: *Stage::ALL.get(usize::from(*stage))?,
            after: Some(Key::client(str::from_utf8(after).ok()?).ok()?),
            has_values: *has_values == 1,
            // More would be forged, and could overflow.
            transferred: Some(transferred).filter(|count| *count < 1 << 53)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_cursor_reads_back(
            stage in prop::sample::select(&Stage::ALL[..]),
            key in "[a-zü]{1,9}(/[a-z]{1,9}){0,3}",
            has_values in any::<bool>(),
            transferred in 0..1_u64 << 53,
        ) {
            let progress = Progress { stage, after: Key::client(&key).ok(), has_values, transferred };
            prop_assert_eq!(Progress::from_text(&progress.to_text()), Ok(progress));
        }

        #[test]
        fn any_parts_are_read_or_refused(
            parts in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..10), 0..5),
        ) {
            let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
            if let Some(progress) = Progress::from_parts(&parts) {
                prop_assert_eq!(Progress::from_text(&progress.to_text()), Ok(progress));
            }
        }
    }
}
