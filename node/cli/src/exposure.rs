//! Warns of files that show a secret to all users of a machine. Their modes stay, since other programs may rely on them.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use kvs_client::Value;

use crate::difference::{has_secret, is_named_secret};
use crate::output;

/// Searching values can take thirty times as long as exporting them. Beyond this size, only the names of keys count.
const SEARCHED_BYTES: usize = 1 << 20;

/// Looks for a secret among any number of values.
#[derive(Default)]
pub(crate) struct Search {
    bytes: usize,
}

impl Search {
    pub(crate) fn finds(&mut self, key: &str, value: &Value) -> bool {
        if self.bytes >= SEARCHED_BYTES {
            return is_named_secret(key);
        }
        self.bytes += value.as_bytes().len();
        has_secret(key, value)
    }
}

/// Whether the mode of a file or folder lets everyone read it. Devices and pipes keep nothing.
pub(crate) fn is_open(path: &Path) -> bool {
    path.metadata().is_ok_and(|it| (it.is_file() || it.is_dir()) && it.mode() & 0o004 != 0)
}

pub(crate) fn warn(path: &Path, key: &str, remedy: &str) {
    output::notice(format_args!(
        "{} is readable for all users, and is made from {key}, which has a secret; {remedy}",
        path.display()
    ));
}
