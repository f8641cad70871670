//! Tests of the program `kvs` with real processes. Each test has its own home directory.

mod accounts;
mod audit;
mod backup;
mod backup_s3;
mod client;
mod cluster;
mod daemon;
mod growth;
mod import;
mod machine;
mod merge;
mod nearby;
mod offline;
mod programs;
mod released;
mod run;
mod texts;
mod transfer;
