//! Renders the charts with a version as Flux gives it, as subcharts of one release.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{path, read, render, run};

const VERSION: &str = "0.3.0+4fda46fd8c4e";
const SUBCHARTS: [&str; 5] =
    ["kvs-operator", "kvs-cluster", "kvs-edge", "spareCluster", "spareEdge"];
const ALL_OBJECTS: &str = "kvs-operator.monitoring.serviceMonitor=true,kvs-operator.monitoring.dashboard=true,\
                           kvs-operator.monitoring.prometheusRule=true,kvs-edge.monitoring.serviceMonitor=true";

/// A folder with the umbrella chart and its subcharts.
struct Umbrella(PathBuf);

impl Umbrella {
    fn new(version: &str) -> Self {
        let name = format!("umbrella-{}", rand::random::<u64>());
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        let charts = SUBCHARTS[..3].iter().map(|chart| path(chart));
        let package = ["package", "--version", version, "--destination"];
        run(Command::new("helm").args(package).arg(folder.join("charts")).args(charts)).unwrap();
        for file in ["Chart.yaml", "values.yaml"] {
            let fixture = path("../e2e/kubernetes/fixtures/umbrella");
            fs::copy(fixture.join(file), folder.join(file)).unwrap();
        }
        Self(folder)
    }
}

impl Drop for Umbrella {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.0).unwrap();
    }
}

#[test]
fn shared_definitions_are_the_same_in_all_charts() {
    let copies =
        SUBCHARTS[..3].iter().map(|chart| read(&format!("{chart}/templates/_release.tpl")));
    assert_eq!(copies.collect::<BTreeSet<_>>().len(), 1);
}

#[test]
#[ignore = "needs Helm"]
fn the_version_changes_only_a_valid_label() {
    // The limit of 63 characters cuts the second version behind a dot in some labels.
    let [first, second] =
        [VERSION.to_owned(), format!("0.3.0+{}1", "1.".repeat(30))].map(|version| {
            let mut objects = render(&Umbrella::new(&version).0, ALL_OBJECTS).unwrap();
            for object in &mut objects {
                let label = object["metadata"]["labels"]["helm.sh/chart"].take();
                let label = label.as_str().unwrap();
                assert!(label.len() <= 63 && label.ends_with(char::is_alphanumeric), "{label}");
                assert!(label.contains("-0.3.0_"), "{label}");
            }
            objects
        });
    assert_eq!(first, second);
}

#[test]
#[ignore = "needs Helm"]
fn subcharts_with_names_share_no_object() {
    let values = format!("{ALL_OBJECTS},kvs-cluster.name=db");
    let mut seen = BTreeSet::new();
    for object in render(&Umbrella::new(VERSION).0, &values).unwrap() {
        assert!(
            seen.insert(format!("{} {}", object["kind"], object["metadata"]["name"])),
            "{object}"
        );
        // Selectors, references and folders have to follow the name.
        assert!(!object.to_string().contains("shop"), "{object}");
        assert!(object["spec"].get("enabled").is_none(), "{object}");
    }
    assert!(
        seen.contains(r#""DaemonSet" "spare-edge""#) && seen.contains(r#""KvsCluster" "spare""#)
    );
}

#[test]
#[ignore = "needs Helm"]
fn subcharts_with_the_same_name_are_refused() {
    let umbrella = Umbrella::new(VERSION);
    for values in
        ["kvs-operator.name=", "kvs-edge.name=", "spareCluster.name=", "spareEdge.name=edge"]
    {
        let error = render(&umbrella.0, values).unwrap_err();
        assert!(error.contains("set the value `name`"), "{values}: {error}");
    }
}

/// Releases exist that have one of the charts as a subchart. Other names would replace their objects.
#[test]
#[ignore = "needs Helm"]
fn a_subchart_without_a_name_has_that_of_the_release() {
    let umbrella = Umbrella::new(VERSION);
    for chart in SUBCHARTS {
        let switches = SUBCHARTS.map(|one| format!("{one}.enabled={}", one == chart)).join(",");
        let named = |name| render(&umbrella.0, &format!("{switches},{chart}.name={name}")).unwrap();
        let objects = named("");
        assert!(objects.iter().any(|object| object["metadata"]["name"] == "shop"), "{chart}");
        assert_eq!(objects, named("shop"));
    }
}
