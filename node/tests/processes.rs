//! Tests that run the program `kvs`. They are one test program, since each takes seconds to link.
//! `make test` runs those of `cli` and those in `first-tier.txt`, and `make test-cluster` runs the others.
//!
//! Random choices depend on a seed, which is printed. `KVS_SEED` repeats them, and `KVS_ROUNDS` sets the number of
//! rounds. A test that needs root, a server or another tool is ignored by default and says what it needs;
//! `make test-system` runs these. `KVS_PAUSES=1` stops the nodes now and then, which reveals races in the tests.

#![expect(clippy::print_stdout, reason = "tests print their seeds and results")]

mod cli;
mod cluster;
mod faults;
mod support;
