//! What tells one place of a store from another: its folder, its disk and its machine.
//!
//! A copy of the files has another folder. A copy of a disk's blocks has the same folder, and often the same machine id and
//! host name, so only the hardware shows it. Nothing here changes with a reboot, a new name or a recreated container.

mod file_system;

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

pub(super) use self::file_system::{is_mounted, was_copied};

/// Only root can read the second one.
const BOARD_SERIALS: [&str; 2] =
    ["sys/firmware/devicetree/base/serial-number", "sys/class/dmi/id/product_uuid"];
/// Those of SD cards and SSDs, of virtio, and of SCSI.
const DISK_SERIALS: [&str; 3] = ["device/serial", "serial", "device/wwid"];
const OF_CONTAINERS: [&str; 4] =
    [".dockerenv", "run/.containerenv", "run/systemd/container", "dev/termination-log"];

/// Hashes of identifiers. A set is empty if the system does not provide them, and then proves nothing.
type Marks = BTreeSet<String>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Place {
    folder_created: Marks,
    folder_inode: Marks,
    disk: Marks,
    board: Marks,
    network_cards: Marks,
    machine_id: Marks,
}

impl Place {
    /// `root` is the folder that has `sys` and `etc`.
    pub fn of(folder: &Path, root: &Path) -> Self {
        let volume = Self {
            folder_created: marks(file_system::created(folder).map(|at| at.as_nanos().to_string())),
            folder_inode: marks(lasting_inode(folder)),
            disk: marks(disk_serials(folder, root)),
            ..Self::default()
        };
        // A container may be recreated from another image, or follow its volume to another machine.
        if is_container(root) {
            return volume;
        }
        Self {
            board: marks(BOARD_SERIALS.iter().filter_map(|file| read(&root.join(file)))),
            network_cards: marks(permanent_addresses(root)),
            machine_id: marks(lasting_machine_id(root)),
            ..volume
        }
    }

    pub fn differs_from(&self, other: &Self) -> bool {
        let differs = |part: fn(&Self) -> &Marks| {
            let (own, other) = (part(self), part(other));
            (!own.is_empty() && !other.is_empty()).then(|| own.is_disjoint(other))
        };
        let folder = differs(|at| &at.folder_created).or(differs(|at| &at.folder_inode));
        let hardware = differs(|at| &at.board).max(differs(|at| &at.network_cards));
        // A system that is installed again on the same hardware has a new id.
        let machine = hardware.or(differs(|at| &at.machine_id));
        [folder, differs(|at| &at.disk), machine].contains(&Some(true))
    }
}

pub(super) fn is_container(root: &Path) -> bool {
    OF_CONTAINERS.iter().any(|file| root.join(file).exists())
}

fn lasting_inode(folder: &Path) -> Option<String> {
    let inode = folder.metadata().ok()?.ino();
    file_system::is_local_disk(folder).then(|| inode.to_string())
}

/// With a read-only system, systemd keeps the id in memory, and makes a new one at each boot.
fn lasting_machine_id(root: &Path) -> Option<String> {
    let path = root.join("etc/machine-id");
    read(&path).filter(|_| file_system::is_local_disk(&path))
}

fn disk_serials(folder: &Path, root: &Path) -> Vec<String> {
    let Some((major, minor)) = file_system::device(folder) else { return Vec::new() };
    let device = root.join(format!("sys/dev/block/{major}:{minor}"));
    let disk = if device.join("partition").exists() { device.join("..") } else { device };
    DISK_SERIALS.iter().filter_map(|file| read(&disk.join(file))).collect()
}

/// The MAC addresses of real cards that are neither random nor set by a program.
fn permanent_addresses(root: &Path) -> impl Iterator<Item = String> {
    // Linux also reports an address as permanent that the boot loader of such a board has made up.
    let may_be_made_up = root.join("sys/firmware/devicetree/base").exists();
    let is_permanent = |card: &PathBuf| {
        card.join("device").exists() && read(&card.join("addr_assign_type")).as_deref() == Some("0")
    };
    let cards = fs::read_dir(root.join("sys/class/net")).into_iter().flatten().flatten();
    let cards = cards.map(|card| card.path()).filter(is_permanent);
    let addresses = cards.filter_map(|card| read(&card.join("address")));
    addresses.filter(move |address| !may_be_made_up || is_of_vendor(address))
}

/// The second bit of its first byte marks an address as locally administered.
fn is_of_vendor(address: &str) -> bool {
    let first = address.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
    first.is_some_and(|byte| byte & 2 == 0)
}

fn read(path: &Path) -> Option<String> {
    let text = fs::read_to_string(path).ok()?;
    Some(text.trim_matches(['\0', '\n', ' ']).to_owned()).filter(|text| !text.is_empty())
}

/// Hashed, since a machine id is confidential.
fn marks(identifiers: impl IntoIterator<Item = String>) -> Marks {
    let hash = |text: String| blake3::derive_key("kvs 2026-12-31 place", text.as_bytes());
    let digits = |hash| blake3::Hash::from_bytes(hash).to_hex()[..16].to_owned();
    identifiers.into_iter().map(hash).map(digits).collect()
}
