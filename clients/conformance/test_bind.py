"""Typed configuration. The README describes the type that the drivers bind."""

import json

import pytest

from cluster import Cluster, eventually
from library import DRIVERS, Library, complete_only, fails

REQUIRED = {"name": "shop", "port": 80}
SHOP = REQUIRED | {"ratio": 0, "debug": False, "tags": [], "db": {"user": "", "password": ""}}
SHOP |= {"routes": {}, "limits": {}}


@pytest.mark.parametrize(
    "values",
    [
        {"": REQUIRED | {"db": {"user": "ann"}, "unknown": 1}},
        {"/name": "shop", "/port": 80, "/db/user": "ann", "/unknown/a": 1},
        {"": {"name": "shop", "port": 1, "db": {"user": "bob"}}, "/port": 80, "/db": {"user": "ann"}},
    ],
    ids=["one document", "a tree of keys", "deeper keys win"],
)
def test_a_key_and_those_below_it_are_one_value(client, cluster, key, values):
    for name, value in (values | {"-beside/port": 1}).items():
        cluster.put(key + name, value)
    client.bind(key)
    bound = client.bound()
    assert bound["value"] == SHOP | {"db": {"user": "ann", "password": ""}}
    assert (bound["error"], bound["shared"], bound["age"] < 60) == ("", True, True)


def test_keys_below_a_value_replace_it(client, cluster, key):
    cluster.put(key, REQUIRED | {"db": {"password": "1"}})
    cluster.put_together(key, **{"db": "old", "db/user": "ann", "unknown": [1], "unknown/note": 1})
    client.bind(key)
    assert client.bound()["value"] == SHOP | {"db": {"user": "ann", "password": "1"}}


def test_defaults_complete_a_document_in_text(client, cluster, key):
    cluster.put_text(key, '{"port": 81, "db": {"user": "ann"}}')
    client.bind(key, defaults=REQUIRED | {"db": {"password": "default"}})
    assert client.bound()["value"] == SHOP | {"port": 81, "db": {"user": "ann", "password": "default"}}


def test_a_binding_reports_each_new_value_once(client, cluster, key):
    cluster.put(key, REQUIRED)
    client.bind(f"{key}/")
    cluster.put_together(f"{key}/db", user="ann", password="1")
    first = SHOP | {"db": {"user": "ann", "password": "1"}}
    eventually(client.calls, [{"value": first}])
    cluster.put(f"{key}/db/user", "ann")
    cluster.put(key, REQUIRED | {"port": 81})
    eventually(client.calls, [{"value": first}, {"value": first | {"port": 81}}])


# A bound type need not implement PartialEq, so Rust compares only documents.
@pytest.mark.parametrize("language", [language for language in DRIVERS if language != "rust"])
def test_a_change_that_leaves_the_typed_value_alone_calls_no_callback(client: Library) -> None:
    client.fake(values={"shop": REQUIRED | {"db": SHOP["db"]}})
    client.bind("shop")
    for name, value in {"unknown": 1, "db/unknown": 1, "debug": False, "port": 81}.items():
        client.update(values={f"shop/{name}": value})
    eventually(lambda: client.calls()[-1:], [{"value": SHOP | {"port": 81}}])
    assert len(client.calls()) == 1


def test_a_slow_callback_gets_only_the_newest_value(client, cluster, key):
    cluster.put(key, REQUIRED)
    client.bind(key)
    client.hold()
    for port in 81, 82, 83:
        cluster.put(f"{key}/port", port)
        eventually(lambda: (client.setting("port"), len(client.calls())), (port, 1))
    client.release()
    eventually(lambda: [call["value"]["port"] for call in client.calls()], [81, 83])


def test_text_becomes_what_the_type_asks_for(client, cluster, key):
    texts = {"name": "5432", "port": "5432\n", "ratio": "0.50", "debug": "True", "tags": '["a"]', "db/user": "true"}
    for name, text in texts.items():
        cluster.put_text(f"{key}/{name}", text)
    cluster.put_text(f"{key}/db/password", '"pä"', "application/octet-stream")
    client.bind(key)
    expected = {"name": "5432", "port": 5432, "ratio": 0.5, "debug": True, "tags": ["a"]}
    assert client.bound()["value"] == SHOP | expected | {"db": {"user": "true", "password": '"pä"'}}


@pytest.mark.parametrize("text", ["839201", "1.10", "12345e7", "-0", "1e400", "123456789012345678901234567890", "true"])
def test_a_number_or_boolean_in_a_key_of_its_own_can_be_a_string(connect, cluster, proxy, key, tmp_path, text):
    """An import of a .env file and a Consul client store such text as JSON."""
    cluster.put(key, REQUIRED)
    cluster.write("PUT", f"/kv/{key}/db/password", text)
    # The second client has only the cache file.
    for timeout in 60, 1:
        client = connect(proxy, timeout=timeout)
        client.bind(key, cache=str(tmp_path / "cache"))
        assert client.setting("db") == {"user": "", "password": text}
        client.close()
        proxy.down()


def test_a_number_inside_a_document_is_no_string(client, cluster, key):
    cluster.put(key, {"name": 5, "port": 80})
    with fails("(?is)^InvalidConfig.*name"):
        client.bind(key)


@pytest.mark.parametrize("mark", ["", "\ufeff"], ids=["", "with a byte order mark"])
def test_a_document_in_text_is_bound(client, cluster, key, mark):
    cluster.put_text(key, mark + json.dumps(REQUIRED), "application/octet-stream")
    client.bind(key)
    assert client.bound()["value"] == SHOP


def test_without_a_type_the_value_is_the_plain_document(client, cluster, key):
    client.bind(key, untyped=True)
    assert client.bound()["value"] == {}
    cluster.put_text(f"{key}/a/text", "5432")
    cluster.put(key, {"__proto__": {"b": [None, 2**62 + 1]}})
    eventually(lambda: client.bound()["value"], {"a": {"text": "5432"}, "__proto__": {"b": [None, 2**62 + 1]}})


@complete_only
def test_an_entry_is_decoded_to_a_plain_value(client, cluster, key):
    for data, plain in [("db1", "db1"), ("1.10", "1.10"), (b"\0\xff", {"base64": "AP8="})]:
        cluster.put_text(key, data)
        assert client.decode(key) == plain
    cluster.write("PUT", f"/kv/{key}", '{"a": [0.50, "b"]}')
    assert client.decode(key) == {"a": [0.5, "b"]}


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("port", "hunter2"),
        ("ratio", None),
        ("port", 70_000),
        ("port", 80.5),
        ("tags", [["hunter2"]]),
        ("name/below", "hunter2"),
    ],
)
def test_an_invalid_change_keeps_the_last_value_and_is_reported(log, connect, cluster, proxy, key, name, value):
    cluster.put_together(key, **REQUIRED)
    client = connect(proxy)
    client.bind(key)
    cluster.put_together(key, debug=True, **{name: value})
    eventually(lambda: client.bound()["error"].partition(" ")[0], "InvalidConfig")
    field, bound = name.partition("/")[0], client.bound()
    assert (bound["value"], client.calls()) == (SHOP, [])
    eventually(lambda: field in log().lower())
    for text in bound["error"], log():
        assert key in text and field in text.lower() and "hunter2" not in text
    cluster.delete(f"{key}/{name}")
    cluster.put(f"{key}/port", 80)
    eventually(client.calls, [{"value": SHOP | {"debug": True}}])
    assert client.bound()["error"] == ""


def test_an_emptied_prefix_keeps_the_last_value_which_ages(client, cluster, key):
    cluster.put(key, REQUIRED)
    client.bind(key)
    cluster.delete(key)
    eventually(lambda: client.bound()["age"] > 4)
    assert (client.bound()["value"], client.bound()["error"].partition(" ")[0]) == (SHOP, "InvalidConfig")


def test_invalid_content_fails_the_start(client, cluster, key):
    cluster.put(key, {"name": "shop"})
    with fails(f"(?is)^InvalidConfig(?=.*{key})(?=.*port)"):
        client.bind(key)


def test_the_cache_keeps_the_last_valid_content_for_any_library(connect, cluster, proxy, key, language, tmp_path):
    file = str(tmp_path / "cache")
    cluster.put(key, REQUIRED)
    cluster.put_text(f"{key}/port", "81")
    writer = connect(proxy)
    writer.bind(key, cache=file)
    cluster.put(f"{key}/port", 0)
    eventually(lambda: bool(writer.bound()["error"]))
    writer.close()
    reader = connect(proxy, language=list(DRIVERS)[list(DRIVERS).index(language) - 1])
    reader.bind(key, cache=file, defaults=REQUIRED)
    assert reader.setting("port") == 81
    eventually(lambda: reader.bound()["error"].partition(" ")[0], "InvalidConfig")
    reader.close()
    proxy.down()
    reader = connect(proxy, timeout=1)
    reader.bind(key, cache=file)
    assert reader.bound()["value"] == SHOP | {"port": 81}


def test_defaults_lie_beneath_the_store(client, cluster, key, tmp_path):
    file = tmp_path / "cache"
    cluster.put_together(key, port=81, tags=["stored"], db={"user": "ann"})
    defaults = {"name": "shop", "tags": ["a", "b"], "db": {"user": "bob"}, "db/password": "default"}
    client.bind(key, cache=str(file), defaults=defaults)
    expected = SHOP | {"port": 81, "tags": ["stored"], "db": {"user": "ann", "password": "default"}}
    assert client.bound()["value"] == expected
    cluster.delete(f"{key}/tags")
    eventually(lambda: client.setting("tags"), ["a", "b"])
    client.close()
    assert "default" not in json.dumps(json.loads(file.read_text())["items"])


@pytest.mark.parametrize("layout", ["document", "text", "tree"])
def test_null_removes_a_default_unless_the_type_accepts_it(
    client: Library, cluster: Cluster, key: str, layout: str
) -> None:
    stored = {"routes": {"a": None, "c": ["stored"]}, "limits": {"a": None}, "ratio": None}
    if layout == "tree":
        cluster.put_together(key, **{"routes/a": None, "routes/c": ["stored"], "limits/a": None, "ratio": None})
    elif layout == "text":
        cluster.put_text(key, json.dumps(stored))
    else:
        cluster.put(key, stored)
    client.bind(key, defaults=REQUIRED | {"routes": {"a": ["1"], "b": ["2"]}, "limits": {"a": 1}, "ratio": 0.5})
    assert client.bound()["value"] == SHOP | {"routes": {"b": ["2"], "c": ["stored"]}, "limits": {"a": None}}
    cluster.put_together(key, **{"routes/b": None})
    eventually(lambda: client.setting("routes"), {"c": ["stored"]})
    cluster.delete(f"{key}/routes/b")
    eventually(lambda: client.setting("routes"), {"b": ["2"], "c": ["stored"]})


@pytest.mark.parametrize("name", ["port", "debug"], ids=["required", "without a default"])
def test_null_removes_only_an_optional_default(client: Library, cluster: Cluster, key: str, name: str) -> None:
    cluster.put(key, {name: None})
    client.bind(key, defaults=REQUIRED)
    eventually(lambda: client.bound()["error"].partition(" ")[0], "InvalidConfig")
    assert name in client.bound()["error"]


@pytest.mark.parametrize("fault", ["down", "freeze"])
def test_defaults_start_an_application_while_the_store_is_away(log, connect, cluster, proxy, key, fault):
    cluster.put(f"{key}/port", 81)
    getattr(proxy, fault)()
    # The start must not wait for this timeout, which is beyond the deadline of a test.
    client = connect(proxy, timeout=600)
    client.bind(key, defaults=REQUIRED)
    bound = client.bound()
    assert (bound["value"], bool(bound["error"]), bound["age"]) == (SHOP, True, 1e9)
    eventually(lambda: key in log())
    proxy.up() if fault == "down" else proxy.running.set()
    eventually(client.calls, [{"value": SHOP | {"port": 81}}])
    eventually(lambda: client.bound()["error"], "")


def test_defaults_start_an_application_whose_stored_content_is_invalid(client, cluster, key):
    cluster.put(f"{key}/port", 0)
    client.bind(key, defaults=REQUIRED)
    assert client.bound()["value"] == SHOP
    eventually(lambda: client.bound()["error"].partition(" ")[0], "InvalidConfig")


def test_defaults_help_neither_if_they_are_incomplete_nor_with_a_wrong_token(connect, proxy, key):
    with fails("^Unauthenticated"):
        connect(proxy, token="wrong").bind(key, defaults=REQUIRED)
    proxy.down()
    with fails("(?is)^Unavailable.*defaults.*port"):
        connect(proxy, timeout=1).bind(key, defaults={"name": "shop"})


def test_a_fake_store_serves_a_binding_without_a_node(client, proxy):
    proxy.down()
    client.fake(values={"shop": REQUIRED, "shopping/port": 1})
    client.bind("shop", defaults={"debug": True})
    assert client.bound() == {
        "value": SHOP | {"debug": True},
        "age": pytest.approx(0, abs=3),
        "error": "",
        "shared": True,
    }
    client.update(values={"shop/db/user": "ann", "shop/db/password": "1"})
    changed = SHOP | {"debug": True, "db": {"user": "ann", "password": "1"}}
    assert client.bound()["value"] == changed
    client.update(values={"shop/port": 0})
    assert (client.bound()["value"], client.bound()["error"].partition(" ")[0]) == (changed, "InvalidConfig")
    eventually(client.calls, [{"value": changed}])
    with fails("^InvalidConfig"):
        client.bind("shop")


def test_a_fake_store_serves_a_live_copy_without_a_node(client, proxy):
    proxy.down()
    client.fake(values={"shop/a": 1, "other/a": 2})
    client.live("shop")
    assert (client.values(), client.copy()["error"]) == ({"a": 1}, "")
    client.update(values={"shop/b": 2, "shop/c": 3, "other/d": 4})
    assert (client.values(), client.changed()) == ({"a": 1, "b": 2, "c": 3}, ["b", "c"])
    client.update("shop/a")
    assert (client.values(), client.changed()) == ({"b": 2, "c": 3}, ["a"])
