//! Renders the chart `kvs-edge`, and checks what keeps a faulty update from the machines.

use serde_json::{Value, json};

use super::{path, render};

const REQUIRED: &str = "hub.secretName=hub,anonymousReaders[0].podSelector.matchLabels.app=web";

/// The `DaemonSet`, and all other objects.
fn objects(values: &str) -> (Value, Vec<Value>) {
    let mut all = render(&path("kvs-edge"), &format!("{REQUIRED},{values}")).unwrap();
    let at = all.iter().position(|object| object["kind"] == "DaemonSet").unwrap();
    (all.remove(at), all)
}

#[test]
#[ignore = "needs Helm"]
fn an_update_waits_for_the_hub_at_a_machine_that_keeps_serving() {
    for (host_path, stopped_pods, serves_unready) in [("/edge", 1, true), ("", 0, false)] {
        let (set, others) = objects(&format!("hostPath={host_path}"));
        assert_eq!(set["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"], stopped_pods);
        let probe = &set["spec"]["template"]["spec"]["containers"][0]["startupProbe"];
        assert_eq!(probe["exec"]["command"], json!(["kvs", "edge", "status"]));
        assert_eq!(probe["failureThreshold"], i32::MAX, "a restart would interrupt its readers");
        let service = others.iter().find(|object| object["kind"] == "Service").unwrap();
        assert_eq!(service["spec"]["publishNotReadyAddresses"], serves_unready);
    }
}

#[test]
#[ignore = "needs Helm"]
fn changed_settings_reach_only_new_pods() {
    let [(old_set, old_others), (new_set, new_others)] =
        ["info", "debug"].map(|level| objects(&format!("config.log_level={level}")));
    assert_ne!(old_set["spec"]["template"], new_set["spec"]["template"]);
    assert_eq!(old_others, new_others);
}
