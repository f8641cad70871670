//! Warns of files that show a secret to all users of a machine. Their modes stay, since other programs may rely on them.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crate::output;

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
