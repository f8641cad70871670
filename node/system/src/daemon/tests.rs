use std::path::Path;

use super::*;

fn name(text: &str) -> InstanceName {
    InstanceName::of(Path::new(text)).unwrap()
}

#[test]
fn a_name_is_the_file_name_without_yaml() {
    for path in ["node1", "node1.yaml", "/etc/kvs/node1.yml", "../node1.yaml"] {
        assert_eq!(name(path).as_str(), "node1", "{path}");
    }
    assert_eq!(name("a.b.yaml").as_str(), "a.b");
}

#[test]
fn a_path_without_a_file_name_has_no_name() {
    for path in ["", "/", "..", ".yaml", "a\nb.yaml"] {
        assert!(InstanceName::of(Path::new(path)).is_err(), "{path:?}");
    }
}

#[test]
fn files_are_at_the_documented_paths() {
    let registry = Registry::below(Path::new("/home/me"));
    let name = name("node1.yaml");
    assert_eq!(registry.pid_file(&name), Path::new("/home/me/.kvs/pids/node1.pid"));
    assert_eq!(registry.log_file(&name), Path::new("/home/me/.kvs/logs/kvs_node1.yaml.log"));
}

#[test]
fn an_instance_without_a_lock_has_crashed_until_its_files_are_removed() {
    let home = tempfile::tempdir().unwrap();
    let (registry, name) = (Registry::below(home.path()), name("node1"));
    assert_eq!(registry.state(&name).unwrap(), State::Absent);
    std::fs::create_dir_all(registry.pid_file(&name).parent().unwrap()).unwrap();
    // A running process has this pid, but no lock.
    std::fs::write(registry.pid_file(&name), format!("{}\n", std::process::id())).unwrap();
    assert_eq!(registry.state(&name).unwrap(), State::Crashed { record: None });
    assert_eq!(registry.names().unwrap(), std::slice::from_ref(&name));
    registry.remove(&name).unwrap();
    assert_eq!(registry.state(&name).unwrap(), State::Absent);
}

fn record() -> InstanceRecord {
    InstanceRecord {
        config: "/a/node1.yaml".into(),
        data_dir: "/a/data".into(),
        url: "http://127.0.0.1:1".into(),
        started: 7,
        longest_drain: 10_000,
    }
}

#[test]
fn a_released_lock_leaves_no_files() {
    let home = tempfile::tempdir().unwrap();
    let (registry, name) = (Registry::below(home.path()), name("node1"));
    let mut lock = InstanceLock::acquire(&registry, &name).unwrap();
    lock.publish(&record()).unwrap();
    lock.release().unwrap();
    assert!(registry.names().unwrap().is_empty());
    assert!(!registry.record_file(&name).exists());
}

#[test]
fn deleted_files_are_restored_unless_the_home_folder_is_gone() {
    let home = tempfile::tempdir().unwrap();
    let (registry, name) = (Registry::below(home.path()), name("node1"));
    let mut lock = InstanceLock::acquire(&registry, &name).unwrap();
    lock.publish(&record()).unwrap();
    std::fs::remove_dir_all(home.path().join(".kvs")).unwrap();
    lock.restore().unwrap();
    assert!(registry.record_file(&name).exists());
    assert_eq!(registry.names().unwrap(), std::slice::from_ref(&name));
    std::fs::remove_dir_all(home.path()).unwrap();
    let _failed = lock.restore();
    assert!(!home.path().exists());
}
