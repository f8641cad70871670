//! Damaged backups, and restores into directories that are in use.

use kvs_system::config::CLUSTER_FILE;

use super::*;

/// Paths and contents.
type Files = Vec<(String, Vec<u8>)>;

struct Copied {
    home: Home,
    name: BackupName,
}

impl Copied {
    async fn new() -> Self {
        let home = Home::new();
        let (running, made) = backed_up(&home, 20).await;
        running.stop().await.unwrap();
        Self { name: BackupName::parse(&made.name).unwrap(), home }
    }

    fn archive(&self) -> PathBuf {
        self.home.path("backups").join(self.name.archive())
    }

    fn manifest(&self) -> Manifest {
        let bytes = std::fs::read(self.home.path("backups").join(self.name.manifest())).unwrap();
        Manifest::read(&self.name, &bytes).unwrap()
    }

    fn verify(&self) -> Result<Manifest, RestoreError> {
        verify(&self.home.storage(), &self.name, self.home.dir.path(), &Progress::default())
    }

    /// Verifying and restoring fail with the same error, and no store is left.
    fn refused(&self) -> String {
        let error = self.verify().unwrap_err().to_string();
        let restored = self.home.restore(self.name.as_str(), "restored").unwrap_err();
        assert_eq!(restored.to_string(), error);
        assert!(!self.home.path("restored/store").exists());
        error
    }

    /// Replaces the archive by one with changed files.
    fn repack(&self, change: impl FnOnce(&mut Files)) {
        let packed = std::fs::read(self.archive()).unwrap();
        let plain = zstd::stream::decode_all(&packed[..]).unwrap();
        let mut archive = tar::Archive::new(&plain[..]);
        let mut files = Vec::new();
        for entry in archive.entries().unwrap() {
            let mut entry = entry.unwrap();
            let mut bytes = Vec::new();
            let path = String::from_utf8(entry.path_bytes().to_vec()).unwrap();
            std::io::Read::read_to_end(&mut entry, &mut bytes).unwrap();
            files.push((path, bytes));
        }
        change(&mut files);
        let mut builder = tar::Builder::new(Vec::new());
        for (path, bytes) in &files {
            let mut header = tar::Header::new_gnu();
            header.set_size(bytes.len() as u64);
            header.set_mode(0o600);
            builder.append_data(&mut header, path, &bytes[..]).unwrap();
        }
        let plain = builder.into_inner().unwrap();
        std::fs::write(self.archive(), zstd::encode_all(&plain[..], 1).unwrap()).unwrap();
    }
}

#[tokio::test]
async fn an_intact_backup_is_verified() {
    let copied = Copied::new().await;
    assert_eq!(copied.verify().unwrap(), copied.manifest());
}

#[tokio::test]
async fn a_flipped_byte_anywhere_in_the_data_is_detected() {
    let copied = Copied::new().await;
    let whole = std::fs::read(copied.archive()).unwrap();
    let step = (whole.len() / 60).max(1);
    for at in (0..whole.len()).step_by(step).chain([whole.len() - 1]) {
        flip(&copied.archive(), at);
        let error = copied.verify().unwrap_err().to_string();
        assert!(error.contains("damaged"), "byte {at}: {error}");
        std::fs::write(copied.archive(), &whole).unwrap();
    }
    copied.verify().unwrap();
}

#[tokio::test]
async fn the_error_for_a_damaged_file_names_it() {
    let copied = Copied::new().await;
    let whole = std::fs::read(copied.archive()).unwrap();
    for (at, file) in copied.manifest().files.iter().enumerate().filter(|(_, file)| file.size > 0) {
        copied.repack(|files| files[at].1[0] ^= 1);
        let error = copied.refused();
        assert!(error.contains(&format!("{} in its archive is damaged", file.name)), "{error}");
        std::fs::write(copied.archive(), &whole).unwrap();
    }
}

#[tokio::test]
async fn missing_added_and_misplaced_files_are_named() {
    let copied = Copied::new().await;
    let whole = std::fs::read(copied.archive()).unwrap();
    let refused = |change: &dyn Fn(&mut Files)| {
        copied.repack(|files| change(files));
        let error = copied.refused();
        std::fs::write(copied.archive(), &whole).unwrap();
        error
    };
    let last = copied.manifest().files.last().unwrap().name.clone();
    let error = refused(&|files| drop(files.pop()));
    assert!(error.contains(&last) && error.contains("missing"), "{error}");
    let error = refused(&|files| files.push(("store/more".into(), b"x".to_vec())));
    assert!(error.contains("more files"), "{error}");
    let error = refused(&|files| files[0].0 = "store/x".into());
    assert!(error.contains("is in its place"), "{error}");
    let error = refused(&|files| files[0].1.push(0));
    assert!(error.contains("in the manifest"), "{error}");
    let error = refused(&|_| {});
    assert!(error.contains("length or hash"), "compressed again: {error}");
}

#[tokio::test]
async fn a_truncated_backup_is_refused_and_listed_as_damaged() {
    let copied = Copied::new().await;
    let whole = std::fs::read(copied.archive()).unwrap();
    for length in [0, 1, whole.len() / 2, whole.len() - 1] {
        std::fs::write(copied.archive(), &whole[..length]).unwrap();
        assert!(copied.refused().contains("damaged"), "{length}");
        let found = find(&copied.home.storage()).unwrap();
        assert!(found[0].view().damaged.unwrap().contains("bytes of"), "{length}");
    }
    std::fs::write(copied.archive(), [&whole[..], b"x"].concat()).unwrap();
    assert!(copied.refused().contains("damaged"));
    std::fs::remove_file(copied.archive()).unwrap();
    assert!(copied.refused().contains("there is no"));
}

#[tokio::test]
async fn a_damaged_manifest_is_refused_and_an_archive_without_one_is_listed() {
    let copied = Copied::new().await;
    let manifest = copied.home.path("backups").join(copied.name.manifest());
    flip(&manifest, 200);
    assert!(copied.refused().contains("manifest is damaged"));
    assert!(find(&copied.home.storage()).unwrap()[0].view().damaged.is_some());
    std::fs::remove_file(manifest).unwrap();
    assert!(copied.refused().contains("there is no"));
    let alone = find(&copied.home.storage()).unwrap()[0].view();
    assert_eq!((alone.created, alone.records, alone.damaged), (Some(NOW), None, None));
}

#[tokio::test]
async fn a_manifest_with_a_wrong_number_of_records_is_detected() {
    let copied = Copied::new().await;
    let manifest = Manifest { records: 7, ..copied.manifest() };
    let path = copied.home.path("backups").join(copied.name.manifest());
    std::fs::write(path, manifest.to_bytes().unwrap()).unwrap();
    let error = copied.home.restore(copied.name.as_str(), "restored").unwrap_err();
    assert!(matches!(error, RestoreError::Content { records: 7, .. }), "{error}");
    assert!(!copied.home.path("restored/store").exists());
}

/// Earlier releases made such backups.
#[tokio::test]
async fn a_backup_of_a_damaged_table_is_refused_although_its_hashes_match() {
    let copied = Copied::new().await;
    let (store, progress) = (copied.home.path("unpacked"), Progress::default());
    std::fs::create_dir(&store).unwrap();
    let whole = unpack(&copied.home.storage(), &copied.name, Some(&store), &progress).unwrap();
    let tables: Vec<_> = whole.files.iter().filter(|file| file.name.contains(".sst")).collect();
    assert!(tables.len() > 3, "{tables:?}");
    for table in tables {
        flip(&store.join(&table.name), 10);
        let mut file = std::fs::File::create(copied.archive()).unwrap();
        let archive::Packed { archive, files } =
            archive::pack(&store, &mut file, &progress).unwrap();
        let manifest = Manifest { archive, files, ..whole.clone() }.to_bytes().unwrap();
        std::fs::write(copied.home.path("backups").join(copied.name.manifest()), manifest).unwrap();
        let error = copied.verify().unwrap_err().to_string();
        assert!(error.contains("damaged store") && error.contains(&table.name), "{error}");
        flip(&store.join(&table.name), 10);
    }
}

#[tokio::test]
async fn a_backup_is_only_restored_into_an_empty_directory() {
    let copied = Copied::new().await;
    std::fs::create_dir(copied.home.path("full")).unwrap();
    std::fs::write(copied.home.path("full/file"), "").unwrap();
    let error = copied.home.restore(copied.name.as_str(), "full").unwrap_err().to_string();
    assert!(error.contains("has file in it") && error.contains("empty"), "{error}");
    let error = copied.home.restore(copied.name.as_str(), "data").unwrap_err().to_string();
    assert!(error.contains("in it"), "{error}");
}

#[tokio::test]
async fn a_repeated_restore_succeeds_until_a_node_starts() {
    let copied = Copied::new().await;
    let restore = || copied.home.restore(copied.name.as_str(), "restored");
    let once = restore().unwrap();
    let again = restore().unwrap();
    assert_eq!((again.node, again.cluster, again.records), (once.node, once.cluster, once.records));
    assert!(once.new_cluster && again.new_cluster);
    let settings = copied.home.settings("restored");
    let other = ClusterFile::new([1; 16], [2; 32], [3; 32]);
    let error = copied.home.restore_as(copied.name.as_str(), "restored", Some(other)).unwrap_err();
    assert!(matches!(error, RestoreError::OtherFile { .. }), "{error}");
    Running::start(settings, copied.home.clock.clone()).unwrap().stop().await.unwrap();
    let error = restore().unwrap_err();
    assert!(matches!(error, RestoreError::HasStore { .. }), "{error}");
}

#[tokio::test]
async fn after_an_interrupted_restore_no_node_starts_and_the_backup_can_be_restored_again() {
    let copied = Copied::new().await;
    let half = copied.home.path("half");
    let restoring = half.join(restore::RESTORING);
    std::fs::create_dir_all(restoring.join("store")).unwrap();
    std::fs::write(restoring.join("store/CURRENT"), "half").unwrap();
    let settings = copied.home.settings("half");
    let started = Running::start(settings.clone(), copied.home.clock.clone());
    let error = started.unwrap_err().to_string();
    assert!(error.contains("was interrupted"), "{error}");
    copied.home.restore(copied.name.as_str(), "half").unwrap();
    assert!(!restoring.exists());
    Running::start(settings, copied.home.clock.clone()).unwrap().stop().await.unwrap();
}

/// Restores a backup, and undoes the last steps: `moved` is what they moved.
async fn undo_steps(moved: &[&str]) -> (Copied, PathBuf) {
    let copied = Copied::new().await;
    copied.home.restore(copied.name.as_str(), "half").unwrap();
    let half = copied.home.path("half");
    let restoring = half.join(restore::RESTORING);
    std::fs::create_dir(&restoring).unwrap();
    for name in moved {
        std::fs::rename(half.join(name), restoring.join(name)).unwrap();
    }
    (copied, half)
}

#[tokio::test]
async fn a_restore_that_was_interrupted_in_its_last_steps_can_be_repeated() {
    let all = ["store", "restored", CLUSTER_FILE];
    for moved in [&all[..], &all[1..], &all[2..]] {
        let (copied, half) = undo_steps(moved).await;
        let settings = copied.home.settings("half");
        let start = || Running::start(settings.clone(), copied.home.clock.clone());
        let error = start().unwrap_err().to_string();
        assert!(error.contains("was interrupted"), "{moved:?}: {error}");
        copied.home.restore(copied.name.as_str(), "half").unwrap();
        assert!(!half.join(restore::RESTORING).exists(), "{moved:?}");
        start().unwrap().stop().await.unwrap();
    }
}

#[tokio::test]
async fn a_restored_node_without_its_cluster_file_does_not_create_another_cluster() {
    let (copied, half) = undo_steps(&[]).await;
    let of = || ClusterFile::load(&half.join(CLUSTER_FILE)).unwrap().cluster().to_string();
    let before = of();
    std::fs::rename(half.join(CLUSTER_FILE), copied.home.path("kept")).unwrap();
    let settings =
        kvs_config::Settings { clustering_enabled: true, ..copied.home.settings("half") };
    let start = || Running::start(settings.clone(), copied.home.clock.clone());
    let error = start().unwrap_err().to_string();
    assert!(error.contains(&before) && error.contains("is gone: restore it"), "{error}");
    std::fs::rename(copied.home.path("kept"), half.join(CLUSTER_FILE)).unwrap();
    start().unwrap().stop().await.unwrap();
    assert_eq!(of(), before);
}

#[tokio::test]
async fn a_restore_without_its_last_step_counts_as_finished() {
    let (copied, half) = undo_steps(&[]).await;
    copied.home.restore(copied.name.as_str(), "half").unwrap();
    assert!(!half.join(restore::RESTORING).exists());
    let settings = copied.home.settings("half");
    Running::start(settings, copied.home.clock.clone()).unwrap().stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_is_deleted_during_a_listing_is_not_called_damaged() {
    let Copied { home, name } = Copied::new().await;
    let folder = home.storage();
    let listed = storage::BackupStorage::list(&folder).unwrap();
    assert_eq!(catalog::find_among(&folder, listed.clone()).len(), 1);
    catalog::delete(&folder, &name).unwrap();
    assert!(catalog::find_among(&folder, listed).is_empty());
}
