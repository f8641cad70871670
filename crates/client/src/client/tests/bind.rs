//! Bindings and copies of a fake store.

use std::sync::Arc;

use futures_util::FutureExt as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;

use crate::{BindError, Bound, ClientError, FakeStore, Source, Value};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Settings {
    name: String,
    port: u16,
}

fn json(value: impl Serialize) -> Value {
    Value::json(&value).expect("JSON")
}

fn shop() -> (FakeStore, Bound<Settings>) {
    let store = FakeStore::new([("shop", json(json!({"name": "a", "port": 80})))]).expect("keys");
    let config = store.bind("/shop/").now().expect("valid");
    (store, config)
}

/// The port that `changed` returns without waiting.
fn changed_port(config: &Bound<Settings>) -> Option<u16> {
    config.changed().now_or_never().flatten().map(|value| value.port)
}

#[test]
fn a_value_is_shared_until_the_document_changes() {
    let (store, config) = shop();
    let first = config.value();
    store.update([("shop/port", json(80)), ("shopping/port", json(1))]).expect("keys");
    assert!(Arc::ptr_eq(&first, &config.value()));
    assert_eq!(changed_port(&config), None);
    store.put("shop/port", json(81)).expect("a key");
    assert_eq!([changed_port(&config), changed_port(&config)], [Some(81), None]);
    store.delete("shop/port").expect("a key");
    assert_eq!(config.value(), first);
}

#[test]
fn an_invalid_change_keeps_the_value_until_it_is_corrected() {
    let (store, config) = shop();
    store.update([("shop/name", json("b")), ("shop/port", json("secret"))]).expect("keys");
    let Some(BindError::InvalidConfig(invalid)) = config.error() else { panic!("{config:?}") };
    let expected = r#"the configuration is invalid at "shop/port": expected u16, found a string"#;
    assert_eq!((invalid.to_string().as_str(), invalid.field.as_str()), (expected, "port"));
    assert_eq!((config.value().name.as_str(), changed_port(&config)), ("a", None));
    assert!(matches!(store.bind::<Settings>("shop").now(), Err(BindError::InvalidConfig(_))));
    store.delete("shop/port").expect("a key");
    assert_eq!((config.value().name.as_str(), config.error().is_none()), ("b", true));
}

#[test]
fn a_panic_of_the_type_counts_as_invalid_content() {
    struct Even(u8);
    impl<'de> Deserialize<'de> for Even {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let number = u8::deserialize(deserializer)?;
            assert!(number.is_multiple_of(2));
            Ok(Self(number))
        }
    }
    let store = FakeStore::new([("n", json(2))]).expect("a key");
    let config = store.bind::<Even>("n").now().expect("valid");
    store.put("n", json(3)).expect("a key");
    assert!(matches!(config.error(), Some(BindError::InvalidConfig(_))));
    store.put("n", json(4)).expect("a key");
    assert_eq!(config.value().0, 4);
}

#[test]
fn defaults_may_be_a_value_of_the_type_even_if_that_is_no_object() {
    let store = FakeStore::new([("shop/port", json(81))]).expect("a key");
    let defaults = Settings { name: "default".to_owned(), port: 80 };
    let config = store.bind::<Settings>("shop").defaults(&defaults).now().expect("valid");
    assert_eq!(*config.value(), Settings { port: 81, ..defaults });
    let port = store.bind::<u16>("shop/port").defaults(80).now().expect("valid");
    store.delete("shop/port").expect("a key");
    assert_eq!((*port.value(), port.error().is_none()), (80, true));
}

#[test]
fn a_stored_variant_or_alias_replaces_the_default() {
    #[derive(Debug, PartialEq, Deserialize)]
    enum Plain {
        File { path: u8, mode: u8 },
        S3 { bucket: u8 },
    }
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(tag = "kind", deny_unknown_fields)]
    enum Tagged {
        File { path: u8, mode: u8 },
        S3 { bucket: u8, mode: u8 },
    }
    #[derive(Debug, PartialEq, Deserialize)]
    struct All {
        plain: Plain,
        tagged: Tagged,
        #[serde(alias = "old")]
        new: u8,
    }
    let (plain, tagged) =
        (json!({"File": {"path": 1, "mode": 1}}), json!({"kind": "File", "path": 1, "mode": 1}));
    let store = FakeStore::new([("k/plain/File/path", json(2))]).expect("a key");
    let defaults = json!({"plain": plain, "tagged": tagged, "new": 1});
    let config = store.bind::<All>("k").defaults(defaults).now().expect("valid");
    assert_eq!(config.value().plain, Plain::File { path: 2, mode: 1 });
    let stored =
        json!({"plain": {"S3": {"bucket": 3}}, "tagged": {"kind": "S3", "bucket": 3}, "old": 3});
    store.put("k", json(stored)).expect("a key");
    assert!(matches!(config.error(), Some(BindError::InvalidConfig(it)) if it.field == "plain"));
    store.delete("k/plain/File/path").expect("a key");
    let tagged = Tagged::S3 { bucket: 3, mode: 1 };
    assert_eq!(*config.value(), All { plain: Plain::S3 { bucket: 3 }, tagged, new: 3 });
}

#[test]
fn all_waiting_tasks_and_all_clones_get_a_change_until_the_binding_is_closed() {
    fn shared<T: Send + Sync>(value: T) -> Arc<T> {
        Arc::new(value)
    }
    let (store, config) = shop();
    let (busy, config) = (config.clone(), shared(config));
    let mut waiting = [config.changed().boxed(), config.changed().boxed()];
    assert!(waiting.iter_mut().all(|wait| wait.now_or_never().is_none()));
    store.put("shop/port", json(81)).expect("a key");
    assert!(waiting.iter_mut().all(|wait| wait.now_or_never().flatten().is_some()));
    assert_eq!(changed_port(&busy), Some(81));
    config.close().now_or_never().expect("no task to wait for");
    store.put("shop/port", json(82)).expect("a key");
    assert_eq!((busy.changed().now_or_never(), busy.value().port), (Some(None), 81));
    assert!(matches!(busy.error(), Some(BindError::Stopped(_))));
}

#[test]
fn a_copy_has_defaults_and_text_but_not_the_value_of_its_prefix() {
    let host = Value::bytes("text/plain", "db1");
    let store = FakeStore::new([("shop", json(1)), ("shop/host", host)]).expect("keys");
    let defaults = [("host", json("localhost")), ("port", json(80))];
    let live = Source::live(&store, "shop").defaults(defaults).now().expect("a prefix");
    assert_eq!(live.json::<String>("host").ok(), Some(Some("db1".to_owned())));
    assert!(live.json::<u16>("host").is_err());
    let keys: Vec<_> = live.snapshot().into_values().map(|item| item.key).collect();
    assert_eq!((keys, live.get("")), (vec!["shop/host".to_owned(), "shop/port".to_owned()], None));
    store.update([("shop", json(2)), ("shop/brief", json(1))]).expect("keys");
    store.delete("shop/brief").expect("a key");
    store.delete("shop/host").expect("a key");
    assert_eq!(live.changed().now_or_never(), Some(["host".to_owned()].into()));
    assert_eq!(live.get("host"), Some(json("localhost")));
}

#[test]
fn a_fake_store_refuses_invalid_keys() {
    let (store, config) = shop();
    let written = store.update([("shop/port", json(81)), ("shop//port", json(81))]);
    assert!(matches!(written, Err(ClientError::Key { .. })));
    assert_eq!(config.value().port, 80);
    for prefix in ["//", "shop//", "//shop"] {
        assert!(matches!(store.live(prefix).now(), Err(ClientError::Key { .. })), "{prefix}");
    }
}
