//! The three ways to fill an empty node.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Write as _},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use kvs_load::workload::ValuePool;
use rand::{SeedableRng, rngs::SmallRng};
use tokio::time::Instant;

use super::{MANY_KEYS, rounds::turns};
use crate::{
    cli::Options,
    load::{SEED, VALUE_SIZE, key_name},
    number::count,
    results::{Section, Unit},
    server::{Product, Server},
};

pub(super) async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    let keys = options.keys.unwrap_or(MANY_KEYS);
    let method = format!(
        "`kvs import` loads a file with {} keys into an empty node. A second node then copies them, \
         and `kvs backup restore` restores a backup of them.",
        count(keys)
    );
    let mut section = Section::new("Import, initial sync and restore", method);
    let folder = tempfile::tempdir_in(options.disk.canonicalize()?)?;
    let file = folder.path().join("keys.ndjson");
    write_records(&file, keys, SEED)?;
    for place in turns(options.rounds, builds.len()) {
        one_turn(options, builds[place], &file, &mut section).await?;
    }
    Ok(section)
}

pub(super) fn write_records(path: &Path, keys: u64, seed: u64) -> io::Result<()> {
    let (values, mut rng) = (ValuePool::new(VALUE_SIZE, seed), SmallRng::seed_from_u64(seed));
    let mut file = BufWriter::new(File::create(path)?);
    for key in (0..keys).map(key_name) {
        let value = values.draw(&mut rng);
        writeln!(file, r#"{{"key":"{key}","data":{}}}"#, String::from_utf8_lossy(&value))?;
    }
    file.into_inner()?.sync_all()
}

async fn one_turn(
    options: &Options,
    build: Product,
    file: &Path,
    section: &mut Section,
) -> Result<()> {
    let mut add = |name, start: Instant| {
        section.add(build, name, Unit::Seconds, start.elapsed().as_secs_f64());
    };
    let mut full = Server::start(build, options).await?;

    let start = Instant::now();
    full.command_as_user(&["import", &file.to_string_lossy()]).await?;
    add("Import", start);

    let start = Instant::now();
    let mut new = full.add_node(options).await?;
    add("Initial sync", start);
    new.stop().await?;

    full.command(&["backup", "create"]).await?;
    full.stop().await?;
    let backup = only_backup(&full.backups())?;
    let start = Instant::now();
    full.command(&["backup", "restore", &backup.to_string_lossy(), "--data-dir", "restored"])
        .await?;
    add("Restore", start);
    Ok(())
}

fn only_backup(folder: &Path) -> Result<PathBuf> {
    let mut files = fs::read_dir(folder)?.filter_map(Result::ok).map(|file| file.path());
    files.find(|path| path.extension() == Some("zst".as_ref())).context("the node wrote no backup")
}
