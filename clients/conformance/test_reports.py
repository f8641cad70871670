"""Faults on the way to a node are reported by their cause, and never pass for a value."""

import socket
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest

from cluster import HOST, PORTS, SECOND_HOST, Cluster, eventually
from library import Library, complete_only, fails, fails_at_timeout
from names import NameServers
from proxy import Proxy, respond

Connect = Callable[..., Library]


def errors(client: Library, key: str) -> list[str]:
    """Returns the errors of a read, two kinds of writes and a stream, which must all fail."""
    requests = [("get", {}), ("put", {"value": 1}), ("delete", {})] if client.is_complete else []
    attempts = [partial(client.call, op, key, **arguments) for op, arguments in [*requests, ("live", {})]]
    return [fails_at_timeout("unexpected response", attempt) for attempt in attempts]


def test_a_redirect_is_reported_by_its_location_without_credentials(
    client: Library, proxies: list[Proxy], key: str
) -> None:
    target = f"{HOST}:{proxies[1].port}/login"
    for location, shown in [(f"http://alice:hunter2@{target}", target), ("/sign-in", "/sign-in")]:
        proxies[0].faults = [respond(302, location=location)] * 1000
        for text in errors(client, key):
            assert shown in text and not any(part in text for part in ("alice", "hunter2", "<h1>")), text


@pytest.mark.parametrize("status", [200, 404])
def test_a_web_page_is_no_value_and_is_not_quoted(connect: Connect, proxy: Proxy, key: str, status: int) -> None:
    proxy.faults = [respond(status, content_type="text/html; charset=utf-8")] * 1000
    for text in errors(connect(proxy, timeout=3), key):
        assert "<h1>" not in text


def test_a_refusal_of_plain_http_is_reported_and_costs_no_values(
    log: Callable[[], str], connect: Connect, cluster: Cluster, proxy: Proxy, key: str, tmp_path: Path
) -> None:
    cluster.put(f"{key}/a", 1)
    client, cache = connect(proxy), str(tmp_path / "cache.json")
    client.live(key, cache=cache)
    # A node refuses only other machines. It has restarted to do so, which is the first error of the outage.
    proxy.faults = [respond(502), respond(502), *[respond(503, "tls-required", "use https")] * 1000]
    proxy.disconnect()
    eventually(lambda: log().count("use https"), 1)
    assert client.values() == {"a": 1}
    client.close()
    client.live(key, cache=cache)
    assert client.values() == {"a": 1}
    if client.is_complete:
        # Each further attempt would send the token in clear again.
        with fails(r"^Other \[tls-required].*use https"):
            client.put(key, value=1, if_absent=True)
        assert proxy.count("PUT") == 1


@complete_only
def test_a_stored_web_page_is_a_value(client: Library, cluster: Cluster, key: str) -> None:
    cluster.put_text(key, "<h1>Sorry</h1>", "text/html")
    assert client.decode(key) == "<h1>Sorry</h1>"


@complete_only
def test_a_watch_logs_each_outage_once_unless_it_reconnects_at_once(
    log: Callable[[], str], connect: Connect, cluster: Cluster, proxy: Proxy, key: str
) -> None:
    client = connect(proxy)
    client.watch(key)
    cluster.put(f"{key}/a", "first")
    client.next()
    for failures, outages in [(0, 0), (3, 1), (1, 2)]:
        proxy.faults = [respond(503, "stopping", "the injected cause")] * failures
        proxy.disconnect()
        cluster.put(f"{key}/a", failures)
        assert client.event() == ("put", "a", failures)
        lines = [line for line in log().splitlines() if "is interrupted" in line]
        assert len(lines) == outages, lines
        assert all(part in line for line in lines for part in ("the watch of", key, "the injected cause")), lines


def test_a_silent_first_address_of_a_name_does_not_make_a_start_fall_back(
    connect: Connect, cluster: Cluster, key: str, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    cluster.put(f"{key}/a", "stored")
    port = next(PORTS)
    request.addfinalizer(Proxy(cluster.nodes[0], SECOND_HOST, port).down)
    # Linux ignores attempts to connect while the backlog is full. Resolvers that sort addresses keep HOST first,
    # since it is closer to 127.0.0.1.
    with (
        socket.create_server((HOST, port), backlog=0),
        socket.create_connection((HOST, port)),
        closing(NameServers(tmp_path, (HOST, SECOND_HOST))) as names,
    ):
        client = connect(server=f"http://db.test:{port}", wrapper=names.wrapper())
        client.live(key, defaults={"a": "default"})
        assert client.values() == {"a": "stored"}
