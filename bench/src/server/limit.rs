//! Nodes that see a machine with little memory.

use std::{
    fs::{self, Permissions},
    os::unix::fs::{PermissionsExt, symlink},
};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

use super::{Product, Server};
use crate::cli::Options;

const KIBIBYTES: u32 = 256 << 10;

/// Runs the `kvs` of its folder in the same process, with the `meminfo` of that folder.
const LAUNCHER: &str = r#"#!/bin/sh
exec unshare -rm sh -c 'mount --bind "$0/meminfo" /proc/meminfo && exec "$0/kvs" "$@"' "${0%/*}" "$@"
"#;

/// Starts nodes of one build that see 256 MiB. They need it for their commands, so it must outlive them.
#[derive(Debug)]
pub struct MemoryLimit {
    build: Product,
    options: Options,
    _folder: TempDir,
}

impl MemoryLimit {
    pub fn new(build: Product, options: &Options) -> Result<Self> {
        let folder = tempfile::tempdir_in(options.disk.canonicalize()?)?;
        symlink(build.program(options)?, folder.path().join("kvs"))?;
        fs::write(folder.path().join("meminfo"), format!("MemTotal: {KIBIBYTES} kB\n"))?;
        let launcher = folder.path().join("launcher");
        fs::write(&launcher, LAUNCHER)?;
        fs::set_permissions(&launcher, Permissions::from_mode(0o700))?;
        let options =
            Options { kvs: launcher.clone(), baseline: Some(launcher), ..options.clone() };
        Ok(Self { build, options, _folder: folder })
    }

    pub async fn start_node(&self) -> Result<Server> {
        let node = Server::start(self.build, &self.options).await;
        let node = node.context("cannot start a node in a mount namespace with `unshare -rm`")?;
        let fits = node.memory_when_full().await? < 1024.0 * f64::from(KIBIBYTES);
        ensure!(fits, "the settings exceed the memory limit");
        Ok(node)
    }
}
