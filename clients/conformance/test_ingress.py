"""Another server responds in place of a node, as an ingress does while it lacks its route."""

from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from cluster import Cluster, eventually
from library import Library, complete_only, fails, fails_at_timeout
from proxy import Proxy, respond

Connect = Callable[..., Library]
SETTINGS = {"name": "shop", "port": 1}

pytestmark = pytest.mark.parametrize("status", [404, 200])


@pytest.mark.parametrize(("start", "state", "field"), [("bind", "bound", "value"), ("live", "copy", "values")])
def test_a_copy_starts_with_its_fallback_and_catches_up(
    connect: Connect,
    cluster: Cluster,
    proxy: Proxy,
    key: str,
    tmp_path: Path,
    status: int,
    start: str,
    state: str,
    field: str,
) -> None:
    first, second, file = connect(proxy), connect(proxy), str(tmp_path / "cache")
    cluster.put_together(key, name="shop", port=2)
    first.call(start, key, cache=file)
    first.close()
    cluster.put(f"{key}/port", 3)
    proxy.faults = [respond(status)] * 1000
    first.call(start, key, cache=file)
    second.call(start, key, defaults=SETTINGS)

    def ports() -> list[int]:
        return [client.call(state)[field]["port"] for client in (first, second)]

    assert ports() == [2, 1]
    assert first.call(state)["error"]
    proxy.faults = []
    eventually(ports, [3, 3])


def test_a_copy_without_a_valid_fallback_fails(
    connect: Connect, proxy: Proxy, key: str, status: int, language: str
) -> None:
    # Rust takes a page with the status 200 for a broken stream, and tries until its timeout.
    waits = (language, status) == ("rust", 200)
    client = connect(proxy, timeout=1 if waits else 3600)
    proxy.faults = [respond(status)] * 1000
    for start, options in [("live", {}), ("bind", {}), ("bind", {"defaults": {"name": "shop"}})]:
        attempt = partial(client.call, start, key, **options)
        fails_at_timeout(f"^{'Unavailable' if waits else 'Other'}.*unexpected response", attempt)


def test_a_copy_starts_at_the_next_address(
    connect: Connect, cluster: Cluster, proxies: list[Proxy], key: str, status: int
) -> None:
    cluster.put(key, SETTINGS)
    proxies[0].faults = [respond(status)] * 1000
    for op in ("live", "bind"):
        connect(*proxies).call(op, key)


@complete_only
def test_a_watch_goes_on(client: Library, cluster: Cluster, proxy: Proxy, key: str, status: int) -> None:
    client.watch(key)
    cluster.put(f"{key}/a", 1)
    assert client.event() == ("put", "a", 1)
    proxy.down()
    cluster.put(f"{key}/a", 2)
    proxy.faults = [respond(status)] * 2
    proxy.up()
    assert client.event() == ("put", "a", 2)


@complete_only
def test_a_read_goes_to_the_next_address(connect: Connect, proxies: list[Proxy], key: str, status: int) -> None:
    client = connect(*proxies)
    client.put(key, value=SETTINGS, acks="2")
    proxies[0].faults = [respond(302, content_type="text/plain")] * 1000
    connect(*proxies).get(key)
    proxies[0].faults = [respond(status)] * 1000
    for op in ("get", "watch"):
        connect(*proxies).call(op, key)
    proxies[1].faults = proxies[0].faults.copy()
    with fails("Other.*unexpected response"):
        client.get(key)


@complete_only
def test_a_write_is_repeated_only_if_it_was_refused(
    connect: Connect, proxies: list[Proxy], key: str, status: int
) -> None:
    client = connect(*proxies)
    proxies[0].faults = [respond(status)] * 1000
    if status == 200:
        with fails("Other.*unexpected response"):
            client.put(key, value=1)
    client.put(key, value=1, if_absent=True)
    assert [proxy.count("PUT") for proxy in proxies] == [1, 1]


@complete_only
def test_a_delete_fails(client: Library, proxy: Proxy, key: str, status: int) -> None:
    for kind in ("text/html", "text/plain"):
        proxy.faults = [respond(status, content_type=kind)]
        with fails("Other.*unexpected response"):
            client.delete(key)
