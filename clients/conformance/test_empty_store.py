"""The store of a copy is replaced by one that has none of its keys."""

from collections.abc import Callable
from pathlib import Path

from cluster import Cluster, eventually
from library import Library
from proxy import Proxy

WARNING = "has none of the values"


def switch(proxy: Proxy, store: Cluster) -> None:
    proxy.down()
    proxy.node = store.nodes[0]
    proxy.up()


def test_a_binding_keeps_its_value_and_cache_until_the_new_store_has_content(
    client: Library, cluster: Cluster, proxy: Proxy, other_store: Cluster, key: str, tmp_path: Path
) -> None:
    file = tmp_path / "cache"
    cluster.put(f"{key}/a", "former")
    client.bind(key, untyped=True, cache=str(file))
    switch(proxy, other_store)
    eventually(lambda: bool(client.calls()) or client.bound()["error"].startswith("InvalidConfig"))
    assert (client.bound()["value"], client.calls()) == ({"a": "former"}, [])
    eventually(lambda: client.bound()["age"] > 4)
    assert "reset" in client.bound()["error"] and "former" in file.read_text()
    other_store.put(f"{key}/b", 1)
    eventually(lambda: (client.calls(), client.bound()["error"]), ([{"value": {"b": 1}}], ""))
    other_store.delete(f"{key}/b")
    eventually(lambda: (client.bound()["value"], client.bound()["error"]), ({}, ""))


def test_a_live_copy_becomes_empty_with_a_warning(
    log: Callable[[], str],
    connect: Callable[..., Library],
    cluster: Cluster,
    proxy: Proxy,
    other_store: Cluster,
    key: str,
) -> None:
    cluster.put(f"{key}/a", 1)
    client = connect(proxy)
    client.live(key)
    switch(proxy, other_store)
    assert (client.changed(), client.values()) == (["a"], {})
    other_store.put(f"{key}/b", 1)
    assert (client.changed(), log().count(WARNING)) == (["b"], 1)


def test_a_start_that_empties_the_cache_is_logged(
    log: Callable[[], str], connect: Callable[..., Library], cluster: Cluster, proxy: Proxy, key: str, tmp_path: Path
) -> None:
    client, file = connect(proxy), str(tmp_path / "cache")
    cluster.put(f"{key}/a", 1)
    client.bind(key, untyped=True, cache=file)
    client.close()
    cluster.delete(f"{key}/a")
    client.bind(key, untyped=True, cache=file)
    eventually(lambda: client.bound()["value"], {})
    client.close()
    assert log().count(WARNING) == 1
