//! Reads keys and values from files of other programs: recognises their formats, and says what to write. For `kvs import`
//! and the web console.

mod formats;
mod keys;
pub mod layers;
mod record;
mod records;
mod released;
mod repeats;
mod steps;

#[cfg(test)]
pub use self::formats::read_document;
pub use self::formats::{
    Content, Decimal, Entry, Format, Interrupted, Options, Position, Syntax, is_empty_yaml,
    members, old_boolean, quoted, sops,
};
pub use self::formats::{
    Item, Part, References, Selection, checkout_fault, differences, expand_references,
    first_repeated_name, ignored_by_merge, referrers, select, without_comments,
};
pub use self::keys::{Keys, Rename};
pub use self::record::{Effect, Expiry, Record, on_one_line};
pub use self::released::{
    Entries, Found, Step, check_checkout, place, read, read_below, repeated_name, steps,
};
pub use self::repeats::Repeats;
pub use self::steps::{KeyWrite, Writes, write_of, writes};
