"""A cache file has the position of its content, by which a copy tells deletes from a store that lacks writes."""

import json
import re
import uuid
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path

import pytest

from cluster import Cluster, Node, eventually
from library import Library
from proxy import Proxy, respond

Connect = Callable[..., Library]
PRIVATE, PUBLIC = '{"mode": "cdwr--------"}', '{"mode": "cdwr---r---r"}'


class Application:
    """A binding without a type, or a live copy, with a cache file."""

    def __init__(self, client: Library, key: str, file: Path, kind: str = "bind") -> None:
        self.client, self.key, self.file, self.kind = client, key, file, kind

    def start(self) -> None:
        self.client.call(self.kind, self.key, untyped=True, cache=str(self.file))

    def run_once(self) -> None:
        self.start()
        self.client.close()

    def values(self) -> dict[str, object]:
        return self.client.bound()["value"] if self.kind == "bind" else self.client.values()

    def error(self) -> str:
        return self.client.call("bound" if self.kind == "bind" else "copy")["error"]

    def saved(self) -> dict:
        return json.loads(self.file.read_text())

    def saved_values(self) -> dict[str, object]:
        return {item["key"].removeprefix(f"{self.key}/"): item["data"] for item in self.saved()["items"]}

    def await_values(self, expected: dict[str, object]) -> None:
        eventually(lambda: (self.values(), self.saved_values()), (expected, expected))


@pytest.fixture
def app(client: Library, key: str, tmp_path: Path) -> Application:
    return Application(client, key, tmp_path / "cache")


def route(proxy: Proxy, store: Cluster, node: int = 0) -> None:
    proxy.node = store.nodes[node]
    proxy.tokens[proxy.node] = store.token


def reloads(proxy: Proxy) -> list[str]:
    """Returns the cursors that the requests have had in the preference `reload`."""
    preferences = [text for _, headers in proxy.requests for text in headers.get_all("prefer", [])]
    return re.findall(r"reload=([^,]*)", ",".join(preferences))


def keys_after(node: Node, key: str, cursor: str) -> list[str]:
    status, text = node.request("GET", f"/kv/{key}/_changes?after={cursor}")
    assert status == 200, text
    return [item["key"] for item in json.loads(text)["items"]]


def test_the_position_is_that_of_the_last_valid_content(app: Application, cluster: Cluster, key: str) -> None:
    cluster.put_together(key, name="first", port=80)
    app.client.bind(key, cache=str(app.file))
    cluster.put(f"{key}/name", "second")
    eventually(lambda: app.client.setting("name"), "second")
    cluster.put(f"{key}/port", 0)
    eventually(lambda: app.error().startswith("InvalidConfig"))
    app.client.close()
    assert app.saved_values() == {"name": "second", "port": 80}
    assert keys_after(cluster.nodes[0], key, app.saved()["cursor"]) == [f"{key}/port"]


def test_each_attempt_of_a_start_sends_the_position(app: Application, cluster: Cluster, proxy: Proxy, key: str) -> None:
    cluster.put_together(key, open=1, hidden=1)
    app.run_once()
    cursor = app.saved()["cursor"]
    cluster.write("PUT", f"/kv/{key}/hidden/_metadata", PRIVATE)
    proxy.requests.clear()
    proxy.faults = [respond(502)] * 2
    app.start()
    app.await_values({"open": 1})
    assert set(reloads(proxy)) == {cursor}


def test_the_last_node_of_a_cluster_replaces_the_file(connect: Connect, proxy: Proxy, tmp_path: Path) -> None:
    apps = [Application(connect(proxy), "shop", tmp_path / kind, kind) for kind in ("live", "bind")]
    with Cluster(tmp_path, 2) as store:
        route(proxy, store)
        store.put_together("shop", deleted=1, mode="old")
        for app in apps:
            app.run_once()
        store.delete("shop/deleted")
        store.nodes[1].kill()
        # The node would take several seconds to send this itself.
        proxy.headers["kvs-cut-off"] = "9"
        for app in apps:
            app.start()
        assert proxy.node.serves("PUT", "/kv/shop/mode", '"new"')
        for app in apps:
            app.await_values({"mode": "new"})


def test_a_node_that_lacks_writes_of_the_file_takes_none_back_and_delivers_new_ones(
    app: Application, proxy: Proxy, key: str, tmp_path: Path
) -> None:
    def write(name: str, body: str) -> None:
        eventually(lambda: proxy.node.serves("PUT", f"/kv/{key}/{name}", body))

    def check_new_write(value: int) -> None:
        write("later", str(value))
        app.await_values(expected | {"later": value})

    expected = {"changed": "new", "added": "new", "open": 1}
    with Cluster(tmp_path, 3, serve_while_syncing=True) as store:
        first, second, third = store.nodes
        store.put_together(key, changed="old", deleted="old", open=1)
        store.write("PUT", f"/kv/{key}/open/_metadata", PUBLIC)
        second.kill()
        third.kill()
        route(proxy, store)
        write("changed", '"new"')
        write("added", '"new"')
        assert first.request("DELETE", f"/kv/{key}/deleted")[0] == 204
        app.run_once()
        first.kill()
        second.start()
        third.start()
        route(proxy, store, 1)
        app.start()
        assert app.values() == expected
        check_new_write(1)

        proxy.requests.clear()
        write("later/_metadata", PUBLIC)
        eventually(lambda: bool(reloads(proxy)))
        # Each write takes a while to reach the file, which gives a loop of reloads the time to show.
        for value in (2, 3, 4, 5):
            check_new_write(value)
        assert len(reloads(proxy)) == 1
        assert all(call["value"] | {"later": 0} == expected | {"later": 0} for call in app.client.calls())


def test_a_purged_delete_of_the_last_key_empties_a_binding(connect: Connect, proxy: Proxy, tmp_path: Path) -> None:
    away, stopped = (Application(connect(proxy), "shop", tmp_path / name) for name in ("away", "stopped"))
    with Cluster(tmp_path, 1, tombstone_retention="1s") as store:
        route(proxy, store)
        store.put("shop/a", 1)
        stopped.run_once()
        away.start()
        proxy.down()
        cursor = json.loads(proxy.node.request("GET", "/kv/shop/_changes?after=now")[1])["cursor"]
        store.delete("shop/a")
        eventually(lambda: proxy.node.request("GET", f"/kv/shop/_changes?after={cursor}")[0], 409)
        proxy.up()
        stopped.start()
        for app in (stopped, away):
            app.await_values({})
            eventually(app.error, "")


def test_a_delete_of_the_last_key_empties_a_binding_at_its_start(app: Application, cluster: Cluster, key: str) -> None:
    cluster.put(f"{key}/a", 1)
    app.run_once()
    cluster.delete(f"{key}/a")
    app.start()
    app.await_values({})
    eventually(app.error, "")


def test_a_delete_of_the_last_key_empties_a_binding_although_its_node_stays_cut_off(
    app: Application, cluster: Cluster, proxy: Proxy, key: str
) -> None:
    cluster.put(f"{key}/a", 1)
    app.run_once()
    cluster.delete(f"{key}/a")
    proxy.headers["kvs-cut-off"] = "9"
    app.start()
    app.await_values({})


@pytest.mark.parametrize("case", ["another cluster", "the same cluster file"])
def test_an_empty_replacement_does_not_empty_a_binding_at_its_start(
    app: Application, cluster: Cluster, other_store: Cluster, proxy: Proxy, key: str, case: str
) -> None:
    cluster.put(f"{key}/a", 1)
    app.run_once()
    with Cluster(cluster.folder, 1) if case == "the same cluster file" else nullcontext(other_store) as store:
        route(proxy, store)
        # The first start must not save the position of the empty store, which the second would then trust.
        app.run_once()
        app.start()
        assert (app.values(), app.saved_values()) == ({"a": 1}, {"a": 1})
        eventually(lambda: app.error().startswith("InvalidConfig"))
        store.put(f"{key}/b", 2)
        app.await_values({"b": 2})
        eventually(app.error, "")


def test_an_empty_replacement_empties_a_live_copy_at_its_start(
    app: Application, cluster: Cluster, other_store: Cluster, proxy: Proxy, key: str
) -> None:
    app.kind = "live"
    cluster.put(f"{key}/a", 1)
    app.run_once()
    route(proxy, other_store)
    app.start()
    app.await_values({})


def test_a_file_with_invalid_content_does_not_hold_up_the_defaults(
    app: Application, cluster: Cluster, other_store: Cluster, proxy: Proxy, key: str
) -> None:
    cluster.put(f"{key}/port", 0)
    app.run_once()
    route(proxy, other_store)
    app.client.bind(key, cache=str(app.file), defaults={"name": "shop", "port": 80})
    eventually(lambda: (app.client.setting("port"), app.error()), (80, ""))


def test_a_missing_or_malformed_position_is_ignored(app: Application, proxy: Proxy, key: str) -> None:
    item = {"key": f"{key}/a", "uuid": str(uuid.uuid4()), "timestamp": 1, "data": 1}
    malformed = [None, 7, ["a"], "", "a, b", "a\n", "ä", "a" * 4097]
    for member in [{}, *({"cursor": cursor} for cursor in malformed)]:
        app.file.write_text(json.dumps({"prefix": key, "current_at": 1, "items": [item]} | member))
        proxy.requests.clear()
        app.start()
        app.await_values({})
        app.client.close()
        assert reloads(proxy) == [], member


def test_a_file_with_a_malformed_position_still_starts_a_copy(
    app: Application, cluster: Cluster, proxy: Proxy, key: str
) -> None:
    cluster.put(f"{key}/a", 1)
    app.run_once()
    app.file.write_text(json.dumps(app.saved() | {"cursor": 7}))
    proxy.faults = [respond(404)] * 1000
    app.start()
    assert app.values() == {"a": 1}
