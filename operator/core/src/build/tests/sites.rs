use super::*;
use crate::crd::MOVED_TO;
use crate::observed::{ObservedState, SiteNamespace, StoreState};

pub(super) fn joined() -> Value {
    json!({ "identitySecret": "mine", "site": {
        "name": "iad", "join": true, "links": ["fra:443"], "allowedNetworks": ["203.0.113.0/24"],
        "service": { "type": "LoadBalancer", "annotations": { "lb": "x" }, "loadBalancerClass": "nlb", "nodePort": 30_981 },
    } })
}

fn built<T>(spec: Value, build: impl FnOnce(&ResourceBuilder<'_>) -> T) -> T {
    build(&ResourceBuilder::new(&cluster(spec), &environment()))
}

#[test]
fn only_becoming_a_site_restarts_pods() {
    let template = |spec| built(spec, |builder| builder.template(builder.config().unwrap()));
    let bare = json!({ "identitySecret": "mine", "site": { "name": "iad", "join": true } });
    assert_eq!(template(bare), template(joined()));
    let (plain, first) = (template(json!({})), template(json!({ "site": { "name": "fra" } })));
    assert_ne!(plain.spec_hash, first.spec_hash);
    assert!(first.config.text.contains(r#""site": "fra""#));
    let env = |template: &Template| template.pod["spec"]["containers"][0]["env"].clone();
    assert_eq!(env(&plain)[0], env(&first)[0]);
    assert_eq!(env(&template(joined()))[1]["value"], "$(POD_NAME).iad");
}

#[test]
fn allowed_networks_reach_only_the_link_port_but_also_on_unready_pods() {
    let service = built(joined(), |builder| builder.link_service().unwrap())["spec"].take();
    assert_eq!(service["publishNotReadyAddresses"], true);
    assert_eq!(service["loadBalancerSourceRanges"], json!(["203.0.113.0/24"]));
    assert_eq!(service["externalTrafficPolicy"], "Local");
    let policy = built(joined(), network::policy)["spec"].take();
    let tcp = |port: u16| json!({ "port": port, "protocol": "TCP" });
    let from = json!([{ "ipBlock": { "cidr": "203.0.113.0/24" } }]);
    assert_eq!(policy["ingress"][3], json!({ "from": from, "ports": [tcp(9081)] }));
    assert_eq!(policy["egress"][2], json!({ "ports": [tcp(443), tcp(9081)] }));
}

#[test]
fn the_link_service_has_the_class_and_the_node_port_of_the_spec() {
    let service = built(joined(), |builder| builder.link_service().unwrap())["spec"].take();
    assert_eq!(service["loadBalancerClass"], "nlb");
    assert_eq!(service["ports"][0]["nodePort"], 30_981);
}

#[test]
fn join_only_restarts_no_pod_and_reaches_nodes_only_as_the_state_of_the_store() {
    let template = |spec| built(spec, |builder| builder.template(builder.config().unwrap()));
    for value in [true, false] {
        let spec = json!({ "config": { "join_only": value } });
        assert_eq!(template(spec.clone()), template(json!({})));
        assert!(built(spec, |builder| builder.live_settings().is_empty()));
    }
}

#[test]
fn the_live_config_map_of_a_site_is_read_as_it_was_written() {
    let live = LiveConfig {
        fenced: [1].into(),
        store: StoreState::Shared,
        links: vec!["fra:443".into()],
        home: Some("uid".into()),
        ..LiveConfig::default()
    };
    built(joined(), |builder| {
        let map = builder.live_config_map(&live);
        let has = |file: &str, text: &str| map["data"][file].as_str().unwrap().contains(text);
        assert!(has("site.apps.yaml", "db-1.iad") && has("site.apps.yaml", "fra:443"));
        assert!(!has("live.yaml", "links"));
        assert_eq!(LiveConfig::read(&map, &builder.names), live);
    });
}

#[test]
fn a_copy_dials_only_after_a_person_declares_that_the_site_has_moved() {
    let links = |recorded: &str, moved_to: &str| {
        let mut cluster = cluster(joined());
        cluster.metadata.annotations = Some([(MOVED_TO.into(), moved_to.into())].into());
        let namespace =
            Some(SiteNamespace::new(&cluster, "here", &["here".into(), recorded.into()]));
        let observed = ObservedState { namespace, ..ObservedState::default() };
        ResourceBuilder::new(&cluster, &environment()).links(&observed, vec!["old:1".into()])
    };
    assert_eq!(links("here", ""), ["fra:443"]);
    assert!(links("there", "").is_empty() && links("there", "there").is_empty());
    assert_eq!(links("there", "here"), ["fra:443"]);
}

#[test]
fn closing_the_link_service_changes_no_other_object() {
    let (open, mut closed) = (objects(joined()), objects(joined()));
    built(joined(), |builder| builder.close_link_service(&mut closed));
    closed.retain(|object| !open.contains(object));
    let [service] = &closed[..] else { panic!("{closed:?}") };
    assert_eq!(service["metadata"]["name"], "db-link");
}
