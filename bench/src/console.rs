//! Output of the benchmark.

use std::io::{self, Write};

/// Prints progress to stderr, which may be closed.
pub fn note(line: &str) {
    writeln!(io::stderr().lock(), "{line}").ok();
}

/// Prints a result to stdout.
pub fn print_result(line: &str) {
    writeln!(io::stdout().lock(), "{line}").ok();
}
