//! The memory of a node whose clients read large responses slowly.

use std::{
    fs::{self, Permissions},
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;

use super::{
    BUSY, LISTED, Team, all_rounds,
    crowd::{Crowd, EVENTS, JSON},
};
use crate::{
    cli::Options,
    machine::peak_resident_bytes,
    number::grouped,
    results::{Section, Unit},
    server::{Product, Server},
};

const MIB: f64 = 1_048_576.0;
const LIMIT: f64 = 256.0 * MIB;

/// What a node may use beyond its configured memory.
const ALLOWANCE: f64 = 128.0 * MIB;

/// Bytes per second of each reader.
const RATE: f64 = 1e6;

/// Runs the `kvs` of its folder in the same process, with the `meminfo` of that folder.
const LAUNCHER: &str = r#"#!/bin/sh
exec unshare -rm sh -c 'mount --bind "$0/meminfo" /proc/meminfo && exec "$0/kvs" "$@"' "${0%/*}" "$@"
"#;

pub async fn measure(options: &Options) -> Result<Section> {
    // By default, this exceeds the 20 s after which a node refuses the requests that still wait.
    let length = all_rounds(options) * 3 / 2;
    let method = format!(
        "{} clients of one team keep reading responses of 15 MB for {length:?}, each at up to 1 MB per \
         second. Each kind of request gets two new nodes at the same time, one of which sees a \
         machine with 256 MiB. The kernel does not enforce that limit. The allowed memory is the \
         configured memory, including the program and the digest tree, plus 128 MiB.",
        grouped(options.readers.into())
    );
    let mut section = Section::new("Memory with slow readers", method);
    let folder = tempfile::tempdir_in(options.disk.canonicalize()?)?;
    let limited = Options { kvs: with_limit(&options.kvs, folder.path())?, ..options.clone() };
    for (kind, values, path, accept) in [
        ("`_tree`", LISTED, format!("/kv/{BUSY}/_tree"), JSON),
        // Base64 makes these values a third longer.
        ("Consul's `?recurse`", LISTED * 3 / 4, format!("/v1/kv/{BUSY}/?recurse"), JSON),
        ("`_export`", LISTED, format!("/kv/{BUSY}/_export?as=json"), "*/*"),
        ("`_changes`", LISTED, format!("/kv/{BUSY}/_changes?after=start&values=true"), EVENTS),
    ] {
        let small = Server::start(Product::Kvs, &limited).await;
        let small = small.context("cannot start a node in a mount namespace with `unshare -rm`")?;
        ensure!(small.memory_when_full().await? < LIMIT, "the settings exceed the memory limit");
        let usual = Server::start(Product::Kvs, options).await?;
        let mut cases = Vec::new();
        for (limit, node) in [("no limit", &usual), ("256 MiB", &small)] {
            let team = Team::create(node, BUSY).await?;
            team.fill_with_large_values(values).await?;
            cases.push((
                format!("{kind}, {limit}"),
                team,
                node.memory_when_full().await? + ALLOWANCE,
            ));
        }
        let crowds = cases.iter().map(|(_, team, _)| {
            Crowd::readers(team.endpoint, options.readers, &path, accept, Some(RATE))
        });
        let crowds: Vec<_> = crowds.collect();
        sleep(length).await;
        for ((name, team, allowed), crowd) in cases.into_iter().zip(crowds) {
            crowd.stop(&mut section, &name).await?;
            let peak = peak_resident_bytes(team.node.process()).context("the node has exited")?;
            for (what, unit, value) in [
                ("peak memory", Unit::Bytes, peak),
                ("allowed memory", Unit::Bytes, allowed),
                ("peak relative to the allowed memory", Unit::Times, peak / allowed),
            ] {
                section.add(Product::Kvs, format!("{name}: {what}"), unit, value);
            }
        }
    }
    Ok(section)
}

/// Writes a program into `folder` that behaves like `kvs` on a machine with [`LIMIT`] bytes.
fn with_limit(kvs: &Path, folder: &Path) -> Result<PathBuf> {
    symlink(kvs.canonicalize()?, folder.join("kvs"))?;
    fs::write(folder.join("meminfo"), format!("MemTotal: {} kB\n", LIMIT / 1024.0))?;
    let launcher = folder.join("launcher");
    fs::write(&launcher, LAUNCHER)?;
    fs::set_permissions(&launcher, Permissions::from_mode(0o700))?;
    Ok(launcher)
}
