"""Rules of streams and of the way to a node. The complete libraries show them with `watch` and with requests."""

import contextlib
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from cluster import HOST, PORTS, Cluster, eventually
from library import Library, fails, fails_at_timeout, subscribers_only
from names import NameServers
from proxy import Proxy, lose_response, respond
from test_secret import mount
from test_watch import CUT_OFF

Connect = Callable[..., Library]

pytestmark = subscribers_only


def test_values_arrive_as_they_were_written(client: Library, cluster: Cluster, key: str) -> None:
    values = [None, False, 0, "", 'ä<&>"\u2028🧦' * 30_000, [1.5, {"__proto__": {}}], 2**70 + 1, "x" * 900_000]
    for number, value in enumerate(values):
        cluster.put(f"{key}/{number}", value)
    cluster.write("PUT", f"/kv/{key}/digits", "[9007199254740993,\r\n1.10,\n0.10000000000000000001]")
    client.live(key)
    assert [client.values()[str(number)] for number in range(len(values))] == values
    client.send("copy")
    assert client.receive(parse_float=str)["values"]["digits"] == [9007199254740993, "1.10", "0.10000000000000000001"]


def test_a_prefix_stays_text(client: Library, cluster: Cluster, key: str) -> None:
    for name in ["a b+c", "?raw#x", "%2e%2e", "%2F", "a\\b", "ä🧦", "a;b=c&d", "...", " "]:
        cluster.put(f"{key}/{name}/{name}", 1)
        client.live(f"{key}/{name}")
        assert client.values() == {name: 1}
        client.close()


def test_what_would_change_the_meaning_of_a_request_is_not_sent(client: Library, proxy: Proxy) -> None:
    for prefix in ["a//b", "../api/users", "a/./b", "a/_metadata"]:
        with fails("^IllegalArgument.*segment"):
            client.live(prefix)
    assert proxy.paths == []


@pytest.mark.parametrize("fault", ["down", "freeze"])
def test_a_start_leaves_a_node_that_is_away(
    connect: Connect, cluster: Cluster, proxies: list[Proxy], key: str, fault: str
) -> None:
    cluster.put(f"{key}/a", 1)
    getattr(proxies[0], fault)()
    client = connect(*proxies)
    client.live(key)
    assert client.values() == {"a": 1}


def test_a_start_is_repeated_after_any_fault(client: Library, proxy: Proxy, key: str) -> None:
    proxy.faults = [lose_response, respond(502), respond(503, "syncing"), respond(429, "too-many-requests")]
    client.live(key)
    assert proxy.faults == []


def test_without_a_node_the_error_names_the_address(connect: Connect, proxy: Proxy, key: str) -> None:
    proxy.down()
    client = connect(proxy, timeout=1)
    fails_at_timeout(f"Unavailable.*{proxy.port}", lambda: client.live(key))


def test_a_redirect_is_not_followed(client: Library, proxies: list[Proxy], key: str) -> None:
    proxies[0].faults = [respond(307, location=f"{proxies[1].url}/kv/a/_changes")] * 1000
    with fails("Other.*unexpected response"):
        client.live(key)
    assert proxies[1].paths == []


def test_a_slow_lookup_does_not_prevent_a_start(connect: Connect, cluster: Cluster, key: str, tmp_path: Path) -> None:
    cluster.put(f"{key}/a", 1)
    with contextlib.closing(NameServers(tmp_path)) as names:
        # A lookup takes longer than a library waits for a heartbeat.
        client = connect(server=f"http://db.test:{cluster.nodes[0].port}", wrapper=names.wrapper(delay=7), timeout=30)
        client.live(key)
        assert client.values() == {"a": 1}


@pytest.mark.parametrize("fault", ["down", "frozen", "cut off"])
def test_a_copy_continues_on_another_node(
    connect: Connect, cluster: Cluster, proxies: list[Proxy], key: str, fault: str
) -> None:
    first, second = proxies
    second.down()
    client = connect(*proxies)
    client.live(key)
    if fault == "cut off":
        first.rewrite = lambda _: CUT_OFF
    else:
        first.down() if fault == "down" else first.freeze()
    cluster.put(f"{key}/a", 1)
    second.up()
    assert (client.changed(), client.values()) == (["a"], {"a": 1})


def test_a_copy_moves_to_a_new_address(
    connect: Connect, cluster: Cluster, proxies: list[Proxy], key: str, tmp_path: Path
) -> None:
    first, second = proxies
    mount(tmp_path, url=f"http://{HOST}:{next(PORTS)},{first.url}", token=cluster.token)
    client = connect(token="", secret_dir=tmp_path)
    client.live(key)
    mount(tmp_path, url=second.url, token=cluster.token)
    first.down()
    cluster.put(f"{key}/a", 1)
    eventually(client.values, {"a": 1})


def test_a_copy_does_not_go_back_at_a_node_that_lacks_a_write(connect: Connect, tmp_path: Path) -> None:
    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.nodes
        cluster.put("shop/a", "old")
        client = connect(first, second, token=cluster.token)
        second.kill()
        client.live("shop")
        assert first.serves("PUT", "/kv/shop/a", '"new"')
        eventually(client.values, {"a": "new"})
        first.kill()
        second.start()
        eventually(lambda: second.serves("PUT", "/kv/shop/b", "1"))
        eventually(client.values, {"a": "new", "b": 1})


def test_an_event_that_breaks_off_is_not_lost(client: Library, cluster: Cluster, proxy: Proxy, key: str) -> None:
    def break_off(event: bytes) -> bytes:
        if b"event: put" not in event:
            return event
        proxy.rewrite = hang_up
        return event[:-20]

    def hang_up(_: bytes) -> bytes:
        proxy.rewrite = lambda event: event
        raise ConnectionError

    client.live(key)
    proxy.rewrite = break_off
    cluster.put(f"{key}/a", 1)
    assert (client.changed(), client.values()) == (["a"], {"a": 1})


def test_older_changes_and_unknown_events_are_skipped(
    client: Library, cluster: Cluster, proxy: Proxy, key: str
) -> None:
    earlier = [b"event: novelty\ndata: ?\n\n"]

    def repeat(event: bytes) -> bytes:
        if b"event: put" not in event:
            return event
        # The oldest change comes last, so that it would win.
        earlier.insert(0, re.sub(rb"(?m)^id: .*\n", b"", event))
        return event + b"".join(earlier)

    client.live(key)
    proxy.rewrite = repeat
    for value in range(3):
        cluster.put(f"{key}/a", value)
        assert (client.changed(), client.values()) == (["a"], {"a": value})
