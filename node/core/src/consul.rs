//! The KV API of Consul, as far as it is a function of its arguments: which index stands for which
//! content, which key a path means, where flags are kept, and the JSON of responses.

mod index;
mod key_path;
mod parameters;
mod prefix_map;
mod render;

pub use index::{Content, MISSING, create_index, modify_index, provisional, written_before};
pub use key_path::KeyPath;
pub use kvs_types::flags::{flags, has_double_slash, with_double_slash, with_flags};
pub use parameters::parse_duration;
pub use prefix_map::PrefixMap;
pub use render::{PairList, key_list};
