//! Reads keys and values from files of other programs: recognises their formats, and says what to write. For `kvs import`
//! and the web console.

mod formats;
mod keys;
pub mod layers;
mod record;
mod records;
mod repeats;
mod steps;

#[cfg(test)]
pub use self::formats::read_document;
pub use self::formats::{
    Content, Decimal, Entries, Entry, Format, Found, Interrupted, Options, Position, Syntax,
    check_checkout, is_empty_yaml, members, old_boolean, quoted, repeated_name, sops,
};
pub use self::keys::{Keys, Rename};
pub use self::record::{Effect, Expiry, Record, on_one_line};
pub use self::repeats::Repeats;
pub use self::steps::{Step, place, read, read_below, steps};
