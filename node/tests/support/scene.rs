//! The scenes that `scripts/released` has recorded: data directories of a release, with the files that belong to them.

use std::fs::{self, File};
use std::path::Path;

use flate2::read::GzDecoder;
use kvs_system::time::{Clock as _, SystemClock};
use kvs_testing::releases;

use super::{Home, Site, TestClock};

/// How many milliseconds after the recording the nodes start again.
const PAUSE: u64 = 3_600_000;

/// An unpacked scene. Its nodes get new addresses, and their clocks continue shortly after the recording, so that nothing in
/// it ever expires.
#[derive(Debug)]
pub(crate) struct Scene {
    pub(crate) site: Site,
    /// The clock offset of its nodes.
    pub(crate) offset: i64,
}

impl Scene {
    /// Unpacks the scene of each release that has it. The last release must be among them.
    pub(crate) fn of_each_release(name: &str) -> impl Iterator<Item = Self> {
        let is_recorded = move |release: &Path| release.join(format!("{name}.tar.gz")).exists();
        assert!(is_recorded(&releases::last()), "the last release lacks the scene {name}");
        let releases = releases::all().into_iter().filter(move |release| is_recorded(release));
        releases.map(move |release| Self::of(&release, name))
    }

    pub(crate) fn of(release: &Path, name: &str) -> Self {
        let (site, archive) = (Site::new(), release.join(format!("{name}.tar.gz")));
        println!("unpacking {}", archive.display());
        let content = GzDecoder::new(File::open(archive).unwrap());
        tar::Archive::new(content).unpack(site.path("")).unwrap();
        let folders = fs::read_dir(site.path("")).unwrap().map(|entry| entry.unwrap().path());
        for data in folders.map(|folder| folder.join("data")).filter(|data| data.is_dir()) {
            // An upgrade leaves a store in its place, so the node must not take it for a copy.
            fs::write(data.join("birthplace.state"), "").unwrap();
        }
        let time: u64 = fs::read_to_string(site.path("time")).unwrap().trim().parse().unwrap();
        let offset = (time + PAUSE).checked_signed_diff(SystemClock.now().0).unwrap();
        Self { site, offset }
    }

    /// The home of the recorded node with this number.
    pub(crate) fn home(&self, number: u8, settings: &str) -> Home {
        self.in_time(self.site.home(number, settings))
    }

    /// The homes of the recorded cluster.
    pub(crate) fn members<const N: usize>(&self, settings: &str) -> [Home; N] {
        self.site.members(settings).map(|home| self.in_time(home))
    }

    fn in_time(&self, home: Home) -> Home {
        let clock = TestClock::new(home);
        clock.set(self.offset);
        clock.home
    }
}
