"""Programs in Python answer roll calls after a fork, under gevent and with asyncio."""

import asyncio
import subprocess
import sys
import time
from pathlib import Path

import pytest

import kvs
from cluster import DEADLINE, ENVIRONMENT, Cluster, eventually
from proxy import Proxy, hang
from roll_calls import RollCalls
from test_python import PATCH

# Each process runs until a line arrives. The parent forks after the first one, and the child ends without closing.
SERVER = """
import os, select, sys, kvs
def wait():
    select.select([0], [], [])
    return os.read(0, 1)
config = kvs.Client().bind(sys.argv[1])
wait()
if os.fork():
    assert os.wait()[1] == 0
else:
    os.environ["KVS_INSTANCE"] = "child"
    config.value
    wait()
"""


@pytest.mark.parametrize("patch", ["", PATCH], ids=["threads", "gevent"])
def test_a_forked_process_is_a_new_instance(cluster: Cluster, proxy: Proxy, key: str, patch: str) -> None:
    def answers(call: str) -> dict[str, int]:
        return {answer["name"]: answer["uptime"] for answer in calls.answers(call)}

    calls = RollCalls(proxy, key)
    environment = ENVIRONMENT | {"KVS_SERVER": proxy.url, "KVS_TOKEN": cluster.token, "KVS_INSTANCE": "parent"}
    with subprocess.Popen(
        [sys.executable, "-c", patch + SERVER, key], env=environment, stdin=subprocess.PIPE
    ) as server:
        eventually(lambda: proxy.statuses[:1], [200])
        assert calls.state() == {"state": "running"}
        # This answer is still on its way during the fork, and at the end of the program.
        proxy.answer_faults = [hang]
        first = calls.start()
        eventually(lambda: list(answers(first)), ["parent"])
        repeated = f'"calls":["{first}",'.encode()
        proxy.rewrite, before_fork = lambda event: event.replace(b'"calls":[', repeated), time.monotonic()
        server.stdin.write(b"!")
        server.stdin.flush()
        eventually(lambda: proxy.statuses.count(200), 2)
        calls.start()
        eventually(lambda: "child" in answers(first))
        assert answers(first)["child"] <= (time.monotonic() - before_fork) * 1000
        server.stdin.close()
        assert (server.wait(DEADLINE), len(calls.answers(first))) == (0, 2)


def test_asyncio_answers_with_the_present_token_and_leaves_no_task(
    cluster: Cluster, proxy: Proxy, key: str, tmp_path: Path
) -> None:
    async def on_change(_: object) -> None:
        raise ValueError

    async def main() -> None:
        async with asyncio.timeout(DEADLINE), kvs.AsyncClient(proxy.url, token_file=file) as client:
            await client.bind(key, on_change=on_change)
            await asyncio.to_thread(cluster.put, f"{key}/a", 1)
            file.write_text(renewed)
            proxy.headers["set-cookie"] = "node=other; Path=/"
            assert await asyncio.to_thread(calls.state) == {"state": "refusing", "reason": "callback"}
            proxy.answer_faults = [hang]
            await asyncio.to_thread(calls.ask)
        assert asyncio.all_tasks() == {asyncio.current_task()}

    calls, file, renewed = RollCalls(proxy, key), tmp_path / "token", cluster.new_token()["token"]
    cluster.put(f"{key}/a", 0)
    file.write_text(cluster.token)
    asyncio.run(main())
    headers = proxy.answers[-1][1]
    assert (headers["authorization"], headers["cookie"]) == (f"Bearer {renewed}", None)
