"""Bindings and live copies answer roll calls."""

import json
import socket
import time
from collections.abc import Callable

import pytest

from cluster import Cluster, eventually
from library import Library, complete_only, fails
from proxy import Proxy, hang, lose_response, respond
from roll_calls import RollCalls

Connect = Callable[..., Library]

REQUIRED = {"name": "shop", "port": 80}
RUNNING, REFUSED = {"state": "running"}, {"state": "refusing", "reason": "callback"}
both_kinds = pytest.mark.parametrize("kind", ["bind", "live"])


@pytest.fixture
def calls(proxy: Proxy, cluster: Cluster, key: str) -> RollCalls:
    """The roll calls for the key, which has valid content."""
    cluster.put_together(key, **REQUIRED)
    return RollCalls(proxy, key)


def port_of(client: Library, kind: str) -> int:
    return client.setting("port") if kind == "bind" else client.values()["port"]


def preferences_of_last_stream(proxy: Proxy) -> list[str]:
    [header] = proxy.requests[-1][1].get_all("prefer", [""])
    return [preference.strip() for preference in header.split(",")]


@pytest.mark.parametrize(("kind", "name"), [("bind", "web-1"), ("live", "")])
def test_a_subscriber_answers_with_its_name_and_is_counted(
    connect: Connect, proxy: Proxy, calls: RollCalls, key: str, kind: str, name: str
) -> None:
    client, before_start = connect(proxy, instance=name), time.monotonic()
    # The write begins a session, which an answer must not carry.
    client.reach(f"{key}-beside")
    client.call(kind, f"{key}/")
    assert "instance" in preferences_of_last_stream(proxy)
    after_start = time.monotonic()
    assert calls.state() == RUNNING
    before_call = time.monotonic()
    answer = calls.ask()
    uptime, age = answer.pop("uptime"), answer.pop("age")
    assert answer == RUNNING | {"name": name or socket.gethostname(), "prefixes": [key]}
    assert (type(uptime), type(age)) == (int, int)
    assert (before_call - after_start) * 1000 - 1 <= uptime <= (time.monotonic() - before_start) * 1000 + 1
    body, headers = proxy.answers[-1]
    assert body.keys() == {"call", "instances"}
    assert (headers["content-type"], headers["kvs-session"]) == ("application/json", None)
    tally = calls.tally()
    assert (tally["running"], tally["unknown"], tally["silent"]) == (1, 0, 0)
    assert [row["name"] for row in tally["instances"]] == [answer["name"]]


@complete_only
def test_a_watch_is_no_instance(client: Library, proxy: Proxy, calls: RollCalls, key: str) -> None:
    client.watch(key, after="start")
    client.next()
    assert "instance" not in preferences_of_last_stream(proxy)
    assert (calls.tally()["unknown"], proxy.answers) == (1, [])


def test_a_binding_refuses_invalid_content_by_its_path(
    client: Library, cluster: Cluster, calls: RollCalls, key: str
) -> None:
    client.bind(key)
    cluster.put(f"{key}/limits/cart", "hunter2")
    assert calls.state() == {"state": "refusing", "reason": "invalid", "path": f"{key}/limits/cart"}
    cluster.put(f"{key}/limits/cart", 5)
    assert calls.state() == RUNNING


def test_no_report_has_a_value_or_the_key_of_a_map_below_secrets(
    log: Callable[[], str], connect: Connect, cluster: Cluster, proxy: Proxy, key: str
) -> None:
    client, secrets = connect(proxy), f"{key}/secrets"
    cluster.put_together(secrets, **REQUIRED)
    client.bind(secrets)
    cluster.put(f"{secrets}/limits/swordfish", "hunter2")
    assert RollCalls(proxy, key).state() == {"state": "refusing", "reason": "invalid", "path": f"{secrets}/limits/*"}
    eventually(lambda: "limits/*" in log())
    for text in client.bound()["error"], log(), json.dumps([body for body, _ in proxy.answers]):
        assert "limits/*" in text and "swordfish" not in text and "hunter2" not in text


@both_kinds
def test_the_application_can_refuse_only_the_present_value(
    log: Callable[[], str], connect: Connect, cluster: Cluster, proxy: Proxy, calls: RollCalls, key: str, kind: str
) -> None:
    client = connect(proxy)
    client.call(kind, key)
    cluster.put(f"{key}/port", 81)
    eventually(lambda: port_of(client, kind), 81)
    client.refuse(outdated=True)
    assert calls.state() == RUNNING
    client.refuse()
    assert calls.state() == REFUSED
    assert (port_of(client, kind), client.call("bound" if kind == "bind" else "copy")["error"]) == (81, "")
    cluster.put(f"{key}/port", 82)
    assert calls.state() == RUNNING
    assert len([line for line in log().splitlines() if key in line and "refus" in line]) == 1


# Rust has no callbacks, and a panic in Go ends the program.
@both_kinds
@pytest.mark.parametrize("language", ["go", "java", "python", "typescript"])
def test_a_subscriber_is_busy_during_a_callback_and_refuses_if_that_throws(
    client: Library, cluster: Cluster, calls: RollCalls, key: str, language: str, kind: str
) -> None:
    client.call(kind, key)
    client.hold()
    cluster.put(f"{key}/port", 81)
    eventually(lambda: len(client.calls()), 1)
    assert calls.ask()["state"] == "busy"
    client.release()
    assert calls.state() == RUNNING
    if language != "go":
        for port, throws, state in (82, True, REFUSED), (83, False, RUNNING):
            client.throw(on=throws)
            cluster.put(f"{key}/port", port)
            assert calls.state() == state


def test_a_subscriber_is_busy_before_a_reload_and_while_it_is_not_current(
    client: Library, proxy: Proxy, calls: RollCalls, key: str
) -> None:
    def precede_calls_by(event_name: bytes) -> None:
        added = b'event: %s\ndata: {"seconds":9}\n\n' % event_name
        proxy.rewrite = lambda event: added + event if b'"calls"' in event else event

    client.bind(key)
    for event_name in b"stale", b"rights":
        precede_calls_by(event_name)
        assert calls.ask()["state"] == "busy"
        precede_calls_by(b"fresh")
        assert calls.state() == RUNNING


def test_each_roll_call_gets_one_answer_and_nothing_else_is_sent(
    client: Library, proxy: Proxy, calls: RollCalls, key: str
) -> None:
    client.bind(key)
    first, events = calls.start(), []
    eventually(lambda: len(calls.answers(first)), 1)
    # A node repeats an id for only ten seconds, which a slow machine may need to reconnect.
    repeated = f'"calls":["{first}",'.encode()
    proxy.rewrite = lambda event: events.append(event) or event.replace(b'"calls":[', repeated)
    proxy.disconnect()
    assert calls.state() == RUNNING
    paths = proxy.paths.copy()
    events.clear()
    eventually(lambda: events.count(b":\n\n") >= 2)
    assert (len(calls.answers(first)), proxy.paths) == (1, paths)


def test_a_failed_answer_is_neither_repeated_nor_reported(
    log: Callable[[], str], connect: Connect, cluster: Cluster, proxies: list[Proxy], calls: RollCalls, key: str
) -> None:
    client = connect(*proxies)
    client.bind(key)
    [proxy], [other] = ([each for each in proxies if bool(each.requests) == is_used] for is_used in (True, False))
    calls.proxy, streams = proxy, len(proxy.requests)
    proxy.answer_faults = [hang, respond(404), respond(401, "token-invalid"), respond(503, "stopping"), lose_response]
    for port in range(81, 87):
        calls.ask()
        cluster.put(f"{key}/port", port)
        eventually(lambda: client.setting("port"), port)
    assert (client.bound()["error"], log()) == ("", "")
    assert (len(proxy.answers), len(proxy.requests), other.answers, other.requests) == (6, streams, [], [])


def test_a_start_that_fails_for_invalid_content_is_reported(
    client: Library, cluster: Cluster, proxy: Proxy, calls: RollCalls, key: str
) -> None:
    def start() -> None:
        with fails("^InvalidConfig"):
            client.bind(key)

    cluster.put(f"{key}/port", "hunter2")
    client.bind(key, defaults=REQUIRED)
    client.close()
    assert proxy.answers == []
    # A library waits only a second for its report, so a slow machine may need another attempt.
    eventually(lambda: start() or 204 in proxy.statuses)
    failed = {"prefixes": [key], "uptime": 0, "state": "failed", "reason": "invalid", "path": f"{key}/port"}
    body = proxy.answers[-1][0]
    assert body.keys() == {"instances"}
    assert [{name: row[name] for name in row.keys() - {"name", "age"}} for row in body["instances"]] == [failed]
    # The proxy keeps the streams of the closed bindings open for a moment, so this roll call may never be complete.
    calls.tally(until=lambda result: result["users"].get("app", {}).get("failed", 0) > 0)
    proxy.answer_faults = [hang]
    start()
