"""The timers that applications get. All other tests shorten the pauses of the libraries."""

import time
from collections.abc import Callable

from cluster import Cluster, eventually
from library import SPEEDUP, Library
from proxy import Exchange, Proxy, respond


def test_a_library_has_its_real_timers_without_the_speedup(
    connect: Callable[..., Library], cluster: Cluster, proxy: Proxy, key: str
) -> None:
    def refuse(exchange: Exchange) -> None:
        attempts.append(time.monotonic())
        respond(502)(exchange)

    client, attempts = connect(proxy, environment={SPEEDUP: ""}), list[float]()
    cluster.put(f"{key}/a", 1)
    client.live(key)
    assert proxy.requests[0][1]["kvs-heartbeat"] == "2"

    proxy.faults, changed_at = [refuse] * 4, time.monotonic()
    cluster.write("PUT", f"/kv/{key}/a/_metadata", '{"mode": "cdwr---r---r"}')
    eventually(lambda: len(attempts), 4)
    # A slow machine only makes these times longer: the delay of a reload, and the pauses between its attempts.
    assert attempts[0] - changed_at >= 1
    assert attempts[-1] - attempts[0] >= 0.05 + 0.1 + 0.2
