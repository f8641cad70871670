"""A copy cannot tell where a batch ends unless its node applies the preference `settle`."""

from collections.abc import Callable
from pathlib import Path

import pytest

from cluster import Cluster, eventually
from library import Library, fails_at_timeout
from proxy import Exchange, Proxy, events_in, respond

ADVICE = "upgrade the nodes to 0.5 or later, or let the proxy pass the headers Prefer and Preference-Applied"


def drop_preferences(exchange: Exchange) -> None:
    del exchange.headers["prefer"]
    exchange.forward()


def drop_applied_preferences(exchange: Exchange) -> None:
    with exchange.upstream() as response:
        del response.headers["preference-applied"]
        exchange.begin(response.status, response.getheaders())
        exchange.wfile.writelines(events_in(response))


@pytest.mark.parametrize(
    ("start", "state", "field", "fault"),
    [("live", "copy", "values", drop_preferences), ("bind", "bound", "value", drop_applied_preferences)],
)
def test_a_stream_without_settle_is_explained_and_the_copy_loses_nothing(
    log: Callable[[], str],
    connect: Callable[..., Library],
    cluster: Cluster,
    proxy: Proxy,
    key: str,
    tmp_path: Path,
    language: str,
    start: str,
    state: str,
    field: str,
    fault: Callable[[Exchange], None],
) -> None:
    def check_failing() -> None:
        eventually(lambda: ADVICE in client.call(state)["error"])
        assert (client.call(state)[field], client.calls()) == ({"a": 1}, [])

    client, file = connect(proxy), tmp_path / "cache"
    cluster.put(f"{key}/a", 1)
    client.call(start, key, cache=str(file), untyped=True)
    # An outage precedes a new configuration of the proxy, and must not keep the advice out of the log.
    proxy.faults = [respond(502), *[fault] * 1000]
    proxy.disconnect()
    eventually(lambda: ADVICE in log())
    cluster.delete(f"{key}/a")
    cluster.put(f"{key}/b", 2)
    check_failing()
    client.close()

    saved = file.read_text()
    client.call(start, key, cache=str(file), untyped=True)
    check_failing()
    assert file.read_text() == saved
    # Rust takes any unexpected response with the status 200 for a broken stream, and tries until its timeout.
    other = connect(proxy, timeout=1 if language == "rust" else 3600)
    fails_at_timeout(ADVICE, lambda: other.call(start, key, untyped=True))

    proxy.faults = []
    eventually(lambda: (client.call(state)[field], client.call(state)["error"]), ({"b": 2}, ""))
