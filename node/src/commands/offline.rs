//! `kvs clock repair` and `kvs cluster rejoin CONFIG`: commands that work on the data of a stopped node.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use kvs_cli::config::{SettingFlags, sources};
use kvs_cli::{CommandResult, Failure, output, question};
use kvs_config::Settings;
use kvs_core::Timestamp;
use kvs_core::engine::{Cause, StartOver};
use kvs_core::timekeeper::MAX_LEAD;
use kvs_runtime::node::problems::describe_lead;
use kvs_storage::local;
use kvs_storage::store::{RocksOptions, RocksStore};
use kvs_system::config::Environment;
use kvs_system::data_dir::DataLock;
use kvs_system::time::{Clock as _, SystemClock};

/// Check the timestamps of a node whose clock was wrong.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs clock repair node2")]
pub(super) struct Clock {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    Repair(Repair),
}

/// Check whether a stopped node's timestamps need repair.
///
/// Changes nothing, because timestamps return to the real time automatically once the clock is correct. If they are
/// more than 31 days ahead, other nodes refuse them. The command then prints what to do, and exits with 1.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs stop node2
  kvs clock repair node2
  kvs start node2")]
struct Repair {
    /// Configuration file of the node, with or without .yaml [default: config.yaml]
    #[arg(value_name = "CONFIG")]
    config: Option<PathBuf>,

    #[command(flatten)]
    settings: SettingFlags,
}

impl Clock {
    pub(super) fn run(self, environment: Environment) -> CommandResult {
        match self.action {
            Action::Repair(repair) => repair.run(environment),
        }
    }
}

impl Repair {
    fn run(self, environment: Environment) -> CommandResult {
        let node = StoppedNode::open(self.config.as_deref(), environment, self.settings)?;
        let lead = local::clock_floor(&node.store)?.millis().since(SystemClock.now());
        if lead <= Duration::from(node.settings.max_clock_drift) {
            return output::line("no repair is needed: the timestamps of this node are not ahead");
        }
        let (cause, next_step) = describe_lead(lead);
        if lead > MAX_LEAD {
            return Err(Failure::new(format!("nothing was changed: {cause}; {next_step}")));
        }
        output::line(format_args!("no repair is needed: {cause}; {next_step}"))
    }
}

/// Makes a stopped node a new, empty node of its cluster at its next start.
pub(super) fn reset_identity(
    config: &Path,
    discard: bool,
    yes: bool,
    environment: Environment,
) -> CommandResult {
    let node = StoppedNode::open(Some(config), environment, SettingFlags(Vec::new()))?;
    let StoppedNode { settings, store, .. } = &node;
    let dir = settings.data_dir.display();
    // The first node of a site has no seeds. It dials another site, or waits to be dialled.
    let joins_by_link = !settings.links.is_empty() || settings.site.is_some() && settings.join_only;
    if settings.seed_nodes.is_empty() && !joins_by_link && !discard {
        return Err(Failure::new(
            "the configuration has no `seed_nodes`, so this node might not find its cluster; first \
             add a node of its cluster there",
        ));
    }
    let (consequence, replicated_up_to) = if discard {
        ("writes that only it has are lost", Timestamp::MAX)
    } else {
        let watermarks = local::cluster::read(store)?.watermarks;
        ("its store is kept as a backup", watermarks.shared_with_forgotten(settings.site.is_some()))
    };
    let question =
        format!("{dir} will be emptied when the node starts, and {consequence}. Continue?");
    question::confirm_here(settings, yes, &question)?;
    local::start_over::schedule(store, &StartOver::new(Cause::NewIdentity, replicated_up_to))?;
    output::line(format_args!("{dir} will be a new, empty node at its next start"))?;
    if let Some(identity) = local::identity(store)? {
        output::notice(format_args!(
            "unless another node runs with its former id, remove that afterwards: kvs cluster remove {}",
            identity.node
        ));
    }
    Ok(())
}

/// The settings and the store of a node that does not run.
#[derive(Debug)]
struct StoppedNode {
    settings: Settings,
    store: RocksStore,
    _lock: DataLock,
}

impl StoppedNode {
    /// Fails if the node runs or never ran.
    fn open(
        config: Option<&Path>,
        environment: Environment,
        flags: SettingFlags,
    ) -> Result<Self, Failure> {
        let settings = sources(config, environment, flags.0)?.load()?.settings;
        let dir = &settings.data_dir;
        if !RocksStore::is_in(dir) {
            return Err(Failure::new(format!("there is no data of a node in {}", dir.display())));
        }
        let lock = DataLock::take(dir)?;
        let store = RocksStore::open(dir, &store_options(&settings))?;
        Ok(Self { settings, store, _lock: lock })
    }
}

/// Ignores `disk_reserve`, since these commands free space.
pub(super) fn store_options(settings: &Settings) -> RocksOptions {
    RocksOptions {
        block_cache: settings.block_cache.as_len(),
        write_buffer: settings.write_buffer.as_len(),
        disk_reserve: 0,
    }
}
