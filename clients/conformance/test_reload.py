"""A live copy loads its content again to notice changed permissions."""

import json
import re
from collections.abc import Callable

import pytest

from cluster import Cluster, eventually
from library import DRIVERS, Library, all_together, fails
from proxy import Exchange, Proxy, events_in

PRIVATE, PUBLIC = '{"mode": "cdwr--------"}', '{"mode": "cdwr---r---r"}'


def test_a_copy_loses_and_regains_the_keys_that_a_mode_hides(client, cluster, key):
    cluster.put_together(key, **{"open": 1, "secret/a": 1})
    client.live(key)
    for mode, values in [(PRIVATE, {"open": 1}), (PUBLIC, {"open": 1, "secret/a": 1})]:
        cluster.write("PUT", f"/kv/{key}/secret/_metadata", mode)
        assert (client.changed(), client.values()) == (["secret/a"], values)


def values_of(clients: dict[str, Library]) -> dict[str, object]:
    return {language: client.values() for language, client in clients.items()}


def await_values(clients: dict[str, Library], expected: dict[str, object]) -> None:
    eventually(lambda: values_of(clients), dict.fromkeys(clients, expected))


@all_together
def test_a_reload_at_a_node_that_lacks_writes_takes_none_back(connect, tmp_path):
    with Cluster(tmp_path, 3, serve_while_syncing=True) as cluster:
        first, second, third = cluster.nodes
        cluster.write("PUT", "/kv/shop/secret/_metadata", PRIVATE)
        cluster.put_together("shop", **{"changed": "old", "deleted": "old", "secret/a": 1})
        clients = {language: connect(first, second, token=cluster.token, language=language) for language in DRIVERS}
        second.kill()
        third.kill()
        for client in clients.values():
            client.live("shop")
        for request in [("PUT", "/kv/shop/changed", '"new"'), ("PUT", "/kv/shop/added", '"new"')]:
            assert first.serves(*request)
        assert first.request("DELETE", "/kv/shop/deleted")[0] == 204
        expected = {"changed": "new", "added": "new"}
        await_values(clients, expected)
        first.kill()
        second.start()
        third.start()
        eventually(lambda: second.serves("PUT", "/kv/shop/secret/_metadata", PUBLIC))
        eventually(lambda: all("secret/a" in client.values() for client in clients.values()))
        assert values_of(clients) == dict.fromkeys(clients, expected | {"secret/a": 1})


@all_together
@pytest.mark.parametrize("case", ["running", "restarted", "cut off"])
def test_a_copy_follows_permissions_at_a_node_that_lacks_writes(connect, proxy, tmp_path, case):
    def set_mode(name, mode):
        eventually(lambda: second.serves("PUT", f"/kv/shop/{name}/_metadata", mode))

    def start_copies() -> dict[str, Library]:
        clients = {language: connect(proxy, token=cluster.token, language=language) for language in DRIVERS}
        for language, client in clients.items():
            client.live("shop", cache=str(tmp_path / language))
        return clients

    with Cluster(tmp_path, 3, serve_while_syncing=True) as cluster:
        first, second, third = cluster.nodes
        cluster.put_together("shop", deleted=1, hidden=1, revealed=1)
        cluster.write("PUT", "/kv/shop/revealed/_metadata", PRIVATE)
        second.kill()
        third.kill()
        assert first.serves("PUT", "/kv/shop/added", "1")
        assert first.request("DELETE", "/kv/shop/deleted")[0] == 204
        proxy.node = first
        clients = start_copies()
        if case == "restarted":
            for client in clients.values():
                client.close()
        first.kill()
        second.start()
        third.start()
        proxy.node, proxy.headers = second, {"kvs-cut-off": "9"} if case == "cut off" else {}
        if case == "restarted":
            clients = start_copies()
        eventually(lambda: second.serves("PUT", "/kv/shop/later", "1"))
        await_values(clients, {"added": 1, "hidden": 1, "later": 1})
        for hidden, revealed in [("hidden", "revealed"), ("revealed", "hidden")]:
            set_mode(hidden, PRIVATE)
            set_mode(revealed, PUBLIC)
            await_values(clients, {"added": 1, revealed: 1, "later": 1})


def scopes_of(cluster, user, scopes):
    cluster.write("PATCH", f"/api/users/{user}", json.dumps({"scopes": scopes}))


@pytest.fixture
def reader(cluster, key):
    """The token of a user with the name of the key, who may read below it and below `other`."""
    cluster.write("POST", "/api/users", json.dumps({"name": f"u{key}", "scopes": [f"read:{key}", "read:other"]}))
    return cluster.new_token(user=f"u{key}")["token"]


def test_a_removed_scope_is_reported_and_the_values_stay(log, connect, cluster, proxy, key, reader):
    cluster.put(f"{key}/a", 1)
    client = connect(proxy, token=reader)
    client.live(key)
    scopes_of(cluster, f"u{key}", ["read:other"])
    eventually(lambda: "scope" in client.copy()["error"] and "scope" in log())
    cluster.put(f"{key}/b", 2)
    assert client.values() == {"a": 1}
    scopes_of(cluster, f"u{key}", [f"read:{key}"])
    eventually(lambda: (client.values(), client.copy()["error"]), ({"a": 1, "b": 2}, ""))


def test_a_copy_follows_a_change_of_scopes_within_its_prefix_at_once(connect, cluster, proxy, key, reader):
    cluster.put_together(key, a=1, b=1)
    client = connect(proxy, token=reader)
    client.live(key)
    scopes_of(cluster, f"u{key}", [f"read:{key}/a"])
    eventually(client.values, {"a": 1})
    cluster.put(f"{key}/b", 2)
    scopes_of(cluster, f"u{key}", [f"read:{key}"])
    eventually(client.values, {"a": 1, "b": 2})


def events_of_reload(proxy: Proxy, cause: Callable[[], object]) -> list[str]:
    """Returns the names of the events about keys, from the cause of a reload to its end."""
    events, rewrite = [], proxy.rewrite

    def record(event: bytes) -> bytes:
        events.extend(re.findall(r"^event: (put|unchanged|caught-up)$", event.decode(), re.MULTILINE))
        return rewrite(event)

    proxy.rewrite = record
    cause()
    eventually(lambda: "caught-up" in events)
    proxy.rewrite = rewrite
    return events[: events.index("caught-up")]


def test_a_reload_downloads_the_keys_only_if_the_copy_has_other_ones(
    connect: Callable[..., Library], cluster: Cluster, proxy: Proxy, key: str, reader: str
) -> None:
    # The order of these names differs from that of their bytes.
    values = {"a": 1, "a/b": 1, "a-b": 1, "B": 1, "é": 1, "lost": 1}
    cluster.write("PUT", f"/kv/{key}/gained/_metadata", PRIVATE)
    cluster.put_together(key, **values, gained=1, deleted=1)
    cluster.put(key, {})
    client = connect(proxy, token=reader)
    client.live(key)
    cluster.delete(f"{key}/deleted")
    cluster.write("PUT", f"/kv/{key}/a", "2", "&ttl=1h")
    eventually(client.values, values := values | {"a": 2})
    for cause in [
        lambda: scopes_of(cluster, f"u{key}", [f"read:{key}"]),
        lambda: cluster.write("PUT", f"/kv/{key}/a/_metadata", PUBLIC),
    ]:
        assert events_of_reload(proxy, cause) == ["unchanged"]
        assert client.values() == values
    cluster.write("PUT", f"/kv/{key}/lost/_metadata", PRIVATE)
    cluster.write("PUT", f"/kv/{key}/gained/_metadata", PUBLIC)
    values["gained"] = values.pop("lost")
    eventually(client.values, values)


def test_a_skipped_listing_loses_no_key_if_the_connection_breaks(
    client: Library, cluster: Cluster, proxy: Proxy, key: str
) -> None:
    def forward(exchange: Exchange) -> None:
        with exchange.upstream() as response:
            exchange.begin(response.status, response.getheaders())
            for event in events_in(response):
                exchange.wfile.write(proxy.rewrite(event))
                if b"event: unchanged" in event:
                    return

    cluster.put_together(key, a=1, b=1)
    client.live(key)
    proxy.faults = [forward]
    assert events_of_reload(proxy, lambda: cluster.write("PUT", f"/kv/{key}/a/_metadata", PUBLIC)) == ["unchanged"]
    cluster.put(f"{key}/c", 1)
    assert (client.changed(), client.values()) == (["c"], {"a": 1, "b": 1, "c": 1})


def test_a_prefix_beyond_the_scopes_is_reported(connect, proxy, reader):
    client = connect(proxy, token=reader)
    with fails(r"Forbidden \[scope-missing]"):
        client.bind("forbidden", defaults={"name": "shop", "port": 80})
    client.live("forbidden")
    assert client.values() == {}
    eventually(lambda: "scope" in client.copy()["error"])
