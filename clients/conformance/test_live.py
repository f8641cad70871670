import json
import re
import time

import pytest

from cluster import eventually
from library import DRIVERS, check_search, complete_only, fails


def test_a_copy_has_the_content_and_reports_each_change(client, cluster, key):
    for name in ("", "-beside", "/db/host"):
        cluster.put(key + name, "db1")
    client.live(key)
    assert client.values() == {"db/host": "db1"}
    cluster.put(f"{key}/port", 5432)
    assert (client.changed(), client.values()) == (["port"], {"db/host": "db1", "port": 5432})
    cluster.delete(f"{key}/db/host")
    assert (client.changed(), client.values()) == (["db/host"], {"port": 5432})


def test_a_copy_outlasts_an_outage_and_ages(client, cluster, proxy, key):
    cluster.put(f"{key}/a", 1)
    cluster.put(f"{key}/brief", 1, ttl=2)
    client.live(key)
    proxy.down()
    cluster.delete(f"{key}/a")
    cluster.put(f"{key}/b", 2)
    eventually(client.values, {"a": 1})
    eventually(lambda: client.copy()["failing"] and client.copy()["age"] > 3)
    proxy.up()
    eventually(client.values, {"b": 2})
    eventually(lambda: not client.copy()["failing"] and client.copy()["age"] < 3)


@pytest.mark.parametrize("hours", [2, -2])
def test_values_expire_by_the_time_of_the_node(connect, cluster, proxy, key, hours):
    """The proxy moves the times in the stream, which is as if the clock of the library were wrong."""
    shift = hours * 3_600_000
    proxy.rewrite = lambda event: re.sub(
        rb'("(?:now|expires)":)(\d+)', lambda found: b"%s%d" % (found[1], int(found[2]) + shift), event
    )
    client = connect(proxy)
    cluster.put(f"{key}/lasting", 1, ttl=3600)
    client.live(key)
    assert client.values() == {"lasting": 1}
    cluster.put(f"{key}/brief", 1, ttl=5)
    assert client.changed() == ["brief"]
    proxy.down()
    eventually(client.values, {"lasting": 1})


def test_a_copy_is_as_old_as_the_last_contact_of_its_node(client, cluster, proxy, key):
    proxy.headers["kvs-cut-off"] = "5000"
    client.live(key)
    cluster.put(f"{key}/a", 1)
    eventually(client.values, {"a": 1})
    eventually(lambda: client.copy()["failing"] and client.copy()["age"] > 4000)


def test_a_reset_replaces_the_content_at_once_but_not_while_the_node_is_cut_off(
    client, cluster, proxy, other_store, key
):
    for store, names, value in [(other_store, "bc", "older"), (cluster, "ab", "newer")]:
        for name in names:
            store.put(f"{key}/{name}", value)
    client.live(key)
    proxy.down()
    eventually(lambda: client.copy()["failing"])
    events = []
    proxy.node, proxy.headers = other_store.nodes[0], {"kvs-cut-off": "9"}
    proxy.rewrite = lambda event: events.append(event) or event
    proxy.up()
    eventually(lambda: b"caught-up" in b"".join(events[:-1]))
    assert client.values() == {"a": "newer", "b": "newer"}
    proxy.headers = {}
    proxy.down()
    proxy.up()
    assert (client.changed(), client.values()) == (["a", "b", "c"], {"b": "older", "c": "older"})


def test_a_copy_gets_the_keys_that_a_new_mode_reveals(client, cluster, key):
    cluster.write("PUT", f"/kv/{key}/secret/_metadata", '{"mode": "cdwr--------"}')
    cluster.put(f"{key}/secret/a", 1)
    client.live(key)
    assert client.values() == {}
    cluster.write("PUT", f"/kv/{key}/secret/_metadata", '{"mode": "cdwr---r---r"}')
    assert (client.changed(), client.values()) == (["secret/a"], {"secret/a": 1})


def test_another_library_starts_from_the_cache_while_the_store_is_away(
    connect, cluster, proxy, key, language, tmp_path
):
    file, blob = tmp_path / "cache", {"type": "image/png", "base64": "AP8="}
    values = {"a": [2**70 + 1, "ä"], "b": blob, "c": None}
    writer = connect(proxy)
    writer.live(key, cache=str(file))
    cluster.put_together(key, a=values["a"], c=None)
    cluster.put_text(f"{key}/b", b"\0\xff", blob["type"])
    eventually(writer.values, values)
    writer.close()
    assert (list(tmp_path.iterdir()), file.stat().st_mode & 0o777) == ([file], 0o600)
    saved = json.loads(file.read_text()) | {"current_at": int(time.time() - 5000) * 1000}
    saved["items"].append(saved["items"][0] | {"key": f"{key}/expired", "expires": 1})
    file.write_text(json.dumps(saved, indent=1), "utf-8-sig", newline="\r\n")
    proxy.down()
    cluster.delete(f"{key}/b")
    reader = connect(proxy, timeout=1, language=list(DRIVERS)[list(DRIVERS).index(language) - 1])
    reader.live(key, cache=str(file))
    assert reader.values() == values
    assert reader.copy()["age"] > 4000
    proxy.up()
    assert reader.changed() == ["b"]


def test_an_unusable_cache_is_named_and_replaced(connect, cluster, proxy, key, tmp_path):
    file = tmp_path / "cache"
    proxy.down()
    client = connect(proxy, timeout=1)
    for text in ['{"prefix": "other", "current_at": 1, "items": []}', '{"prefix": "']:
        file.write_text(text)
        with fails(f"(?s)Unavailable.*the cache file {file} is unusable"):
            client.live(key, cache=str(file))
    proxy.up()
    connect(proxy).live(key, cache=str(file))
    cluster.put(f"{key}/a", 1)
    eventually(lambda: len(json.loads(file.read_text())["items"]), 1)


def test_a_cache_that_cannot_be_written_is_logged_and_does_not_stop_a_copy(log, connect, cluster, proxy, key, tmp_path):
    (tmp_path / "file").touch()
    client = connect(proxy)
    client.live(key, cache=str(tmp_path / "file/cache"))
    cluster.put(f"{key}/a", 1)
    assert client.changed() == ["a"]
    client.close()
    assert log().count("cannot write the cache file") == 1


def test_the_folder_of_a_cache_is_created(client, cluster, key, tmp_path):
    file = tmp_path / "new/folder/cache"
    cluster.put(f"{key}/a", 1)
    client.live(key, cache=str(file))
    eventually(file.exists)
    assert file.parent.stat().st_mode & 0o777 == 0o700


def test_a_prefix_may_end_with_a_slash(client, cluster, key):
    cluster.put(f"{key}/a", 1)
    client.live(f"{key}/")
    assert client.values() == {"a": 1}


@complete_only
def test_the_prefix_of_a_request_may_end_with_a_slash(client, cluster, key):
    cluster.put(f"{key}/a", 1)
    client.watch(f"{key}/", after="start")
    assert client.event() == ("put", "a", 1)
    assert (client.list(f"{key}/"), client.tree(f"{key}/")) == (client.list(key), client.tree(key))


def test_a_copy_of_a_single_document_advises_to_bind_it(log, connect, cluster, proxy, key):
    cluster.put(key, {"host": "db1"})
    client = connect(proxy)
    client.live(key)
    assert client.values() == {}
    eventually(lambda: "bind" in log().lower())


def test_defaults_stand_for_missing_keys_also_while_the_store_is_away(connect, cluster, proxy, key):
    cluster.put(f"{key}/a", "stored")
    proxy.down()
    client = connect(proxy, timeout=1)
    client.live(key, defaults={"a": "default", "b/c": 2})
    copy = client.copy()
    assert (copy["values"], copy["failing"], copy["age"]) == ({"a": "default", "b/c": 2}, True, 1e9)
    proxy.up()
    assert (client.changed(), client.values()) == (["a"], {"a": "stored", "b/c": 2})
    cluster.delete(f"{key}/a")
    assert (client.changed(), client.values()) == (["a"], {"a": "default", "b/c": 2})


def test_an_event_that_cannot_be_decoded_shows_in_the_error_and_the_log(log, connect, cluster, proxy, key):
    client = connect(proxy)
    client.live(key)
    proxy.rewrite = lambda event: b"event: put\ndata: [1]\n\n" if b"event: put" in event else event
    cluster.put(f"{key}/a", 1)
    eventually(lambda: client.copy()["failing"] and key in log())
    proxy.rewrite = lambda event: event
    eventually(client.values, {"a": 1})


def test_a_copy_starts_from_a_node_in_contact(connect, proxies, other_store, key):
    other_store.put(f"{key}/a", "stale")
    proxies[0].node, proxies[0].headers = other_store.nodes[0], {"kvs-cut-off": "9"}

    def avoids_node(client):
        client.live(key)
        return client.values() == {}

    check_search(lambda: connect(*proxies), avoids_node)


def test_a_node_that_is_cut_off_replaces_only_an_older_cache(client, cluster, proxy, other_store, key, tmp_path):
    file = tmp_path / "cache"
    other_store.put(f"{key}/a", "older")
    cluster.put(f"{key}/a", "newer")
    client.live(key, cache=str(file))
    client.close()
    proxy.node, proxy.headers = other_store.nodes[0], {"kvs-cut-off": "0"}
    client.live(key, cache=str(file))
    assert client.values() == {"a": "newer"}
    assert "newer" in file.read_text()
    other_store.put(f"{key}/a", "newest")
    eventually(client.values, {"a": "newest"})


def test_a_node_that_regains_contact_gets_time_to_catch_up_with_the_cache(
    client, cluster, proxy, other_store, key, tmp_path
):
    file, events = str(tmp_path / "cache"), []
    other_store.put(f"{key}/a", "older")
    cluster.put(f"{key}/a", "newer")
    client.live(key, cache=file)
    client.close()
    proxy.node, proxy.headers = other_store.nodes[0], {"kvs-cut-off": "0"}
    client.live(key, cache=file)
    proxy.down()
    proxy.headers, proxy.rewrite = {}, lambda event: events.append(event) or event
    proxy.up()
    eventually(lambda: b":\n\n" in events)
    assert (client.values(), client.copy()["failing"]) == ({"a": "newer"}, True)
    other_store.put(f"{key}/a", "newest")
    eventually(lambda: (client.values(), client.copy()["failing"]), ({"a": "newest"}, False))


def test_a_node_that_is_cut_off_brings_back_no_key_that_the_cache_has_lost(
    client, cluster, proxy, other_store, key, tmp_path
):
    file = str(tmp_path / "cache")
    other_store.put(f"{key}/deleted", 1)
    cluster.put(f"{key}/a", 1)
    other_store.put(f"{key}/a", 1)
    client.live(key, cache=file)
    client.close()
    proxy.node, proxy.headers = other_store.nodes[0], {"kvs-cut-off": "0"}
    client.live(key, cache=file)
    assert client.values() == {"a": 1}
    other_store.delete(f"{key}/deleted")
    other_store.put(f"{key}/later", 1)
    eventually(client.values, {"a": 1, "later": 1})


def test_a_number_beyond_the_range_of_floats_is_saved(client, cluster, key, tmp_path):
    file = tmp_path / "cache"
    cluster.write("PUT", f"/kv/{key}/a", "[1e400, -1e400]")
    client.live(key, cache=str(file))
    client.close()
    assert json.loads(file.read_text())["items"][0]["data"] == [float("inf"), float("-inf")]
