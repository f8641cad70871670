//! The three ways to fill an empty node, with two builds of KVS in turn.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Write as _},
    path::{Path, PathBuf},
};

use rand::{SeedableRng, rngs::SmallRng};
use tokio::time::Instant;

use super::{Collector, TIMEOUT, figure, stop_all};
use crate::{
    cluster::{ClusterError, Node},
    load::key_name,
    number::{float, grouped},
    results::Unit,
    scenario::{SEED, ScenarioError, Section, Settings, VALUE_SIZE},
    workload::ValuePool,
};

/// What [`one_turn`] measures, and the names of the ratios.
const STEPS: [(&str, &str); 3] = [
    ("import", figure::IMPORT_RATIO),
    ("initial sync", figure::SYNC_RATIO),
    ("restore", figure::RESTORE_RATIO),
];

pub(in crate::scenario) async fn measure_bulk(
    settings: &Settings,
) -> Result<Section, ScenarioError> {
    let keys = settings.keys();
    let asked = format!(
        "`kvs import` of a file with {} keys of 256 B into an empty node, the initial sync of a second node \
         until it is ready, and `kvs backup restore` of the same data, beside the program of `--baseline`",
        grouped(float(keys))
    );
    let (builds, mut section) = settings.two_builds(asked)?;
    let folder = tempfile::Builder::new().prefix("kvs-bench-").tempdir_in(&settings.disk)?;
    let file = folder.path().join("keys.ndjson");
    write_records(&file, keys)?;
    let mut collector = Collector::default();
    for round in 0..settings.rounds {
        let mut seconds = [[0.0; STEPS.len()]; 2];
        for build in [round % 2, (round + 1) % 2] {
            seconds[build] = one_turn(&builds[build].1, &settings.disk, &file).await?;
        }
        for (at, (step, ratio)) in STEPS.into_iter().enumerate() {
            for ((name, _), seconds) in builds.iter().zip(seconds) {
                collector.add(format!("{step}: {name}"), Unit::Seconds, seconds[at]);
            }
            collector.add(ratio, Unit::Times, seconds[1][at] / seconds[0][at]);
        }
    }
    section.readings = collector.finish();
    Ok(section)
}

fn write_records(path: &Path, keys: u64) -> io::Result<()> {
    let (values, mut rng) = (ValuePool::new(VALUE_SIZE, SEED), SmallRng::seed_from_u64(SEED));
    let mut file = BufWriter::new(File::create(path)?);
    for key in (0..keys).map(key_name) {
        let value = values.draw(&mut rng);
        writeln!(file, r#"{{"key":"{key}","data":{}}}"#, String::from_utf8_lossy(&value))?;
    }
    file.into_inner()?.sync_all()
}

/// Returns the seconds of each of [`STEPS`].
async fn one_turn(program: &Path, place: &Path, file: &Path) -> Result<[f64; 3], ClusterError> {
    let mut full = Node::start(program, place, None)?;
    full.wait_until_ready(TIMEOUT).await?;
    let import = full.command(&["import", &file.to_string_lossy()]).await?;

    let start = Instant::now();
    let mut new = Node::start(program, place, Some(&full))?;
    new.wait_until_ready(TIMEOUT).await?;
    let sync = start.elapsed();
    stop_all([new]).await;

    full.command(&["backup", "create"]).await?;
    full.stop().await;
    let backup = only_backup(&full.backups())?;
    let restore = ["backup", "restore", &backup.to_string_lossy(), "--data-dir", "restored"];
    let restore = full.command(&restore).await?;
    Ok([import, sync, restore].map(|duration| duration.as_secs_f64()))
}

fn only_backup(folder: &Path) -> io::Result<PathBuf> {
    let files = fs::read_dir(folder)?.filter_map(Result::ok);
    let mut archives =
        files.map(|file| file.path()).filter(|path| path.extension() == Some("zst".as_ref()));
    archives.next().ok_or_else(|| io::Error::other("the node wrote no backup"))
}
