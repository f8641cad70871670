//! A package needs a target. Neither `cargo build` nor `cargo test` builds a benchmark, or its dependencies.
