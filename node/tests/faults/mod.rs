//! Tests with `kill -9`, power cuts, full disks, I/O errors and damaged files.
//!
//! They run the real program on a real file system.

mod clients;
mod inspect;
mod small_disk;
mod stalled_log;
mod trial;

mod backup;
mod crash;
mod damage;
mod disk;
mod flushes;
mod io_errors;
mod large_values;
mod lost_files;
mod lost_write;
mod many_streams;
mod matrix;
mod memory_limit;
mod open_files;
mod power;
mod sealed_log;
