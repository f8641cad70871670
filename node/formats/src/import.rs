//! Reads keys and values from files of other programs: recognises their formats, and says what to write. For `kvs import`
//! and the web console.

mod formats;
mod keys;
pub mod layers;
mod record;
mod records;
mod repeats;
mod steps;

pub use self::formats::{
    Content, Decimal, Entry, Format, Interrupted, Item, Options, Part, Position, References,
    Selection, Syntax, checkout_fault, differences, expand_references, first_repeated_name,
    ignored_by_merge, is_empty_yaml, members, quoted, referrers, select, sops, without_comments,
};
pub use self::keys::{Keys, Rename};
pub use self::record::{Effect, Expiry, Record, on_one_line};
pub use self::repeats::Repeats;
pub use self::steps::{KeyWrite, Writes, write_of, writes};
