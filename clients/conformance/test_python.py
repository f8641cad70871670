"""What only the library for Python has: asyncio, threads and forks."""

import asyncio
import queue
import subprocess
import sys

import pytest

import kvs
from cluster import DEADLINE, ENVIRONMENT, eventually

START = """
import os, queue, sys, threading, kvs
client, changed = kvs.Client(), queue.SimpleQueue()
client.put(sys.argv[1], 0)
config = client.live(sys.argv[1], on_change=lambda config, _: changed.put(config["a"]))
def check(value):
    client.put(sys.argv[1] + "/a", value)
    while changed.get(timeout=60) != value:
        pass
"""
FORK = """
if child := os.fork():
    assert os.waitpid(child, 0)[1] == 0
check(child)
"""
AFTER_MAIN = """
threading.excepthook = lambda _: os._exit(1)
threading.Thread(target=lambda: threading.main_thread().join() or check(1)).start()
"""


@pytest.mark.parametrize("program", [FORK, AFTER_MAIN], ids=["on both sides of a fork", "after the main thread"])
def test_a_client_and_its_copy_keep_working(cluster, key, program):
    environment = ENVIRONMENT | {"KVS_SERVER": cluster.nodes[0].url, "KVS_TOKEN": cluster.token}
    subprocess.run([sys.executable, "-c", START + program, key], env=environment, check=True, timeout=DEADLINE)


def test_a_callback_can_use_the_client_and_can_fail(cluster, key):
    seen = queue.Queue()

    def on_change(_, names):
        seen.put(client.get(f"{key}/{names[0]}").value)
        raise ValueError

    with kvs.Client(cluster.nodes[0].url, token=cluster.token) as client:
        client.live(key, on_change=on_change)
        for value in range(2):
            client.put(f"{key}/a", value)
            assert seen.get(timeout=DEADLINE) == value
        with pytest.raises(TypeError, match="if_absnet"):
            client.put(key, 1, if_absnet=True)


def test_leaving_a_watch_closes_its_stream(other_store, key):
    [node] = other_store.nodes
    with kvs.Client(node.url, token=other_store.token) as client:
        for _ in client.watch(key, after="start"):
            break
        eventually(lambda: "\nkvs_streams_open 0" in node.request("GET", "/metrics")[1])


def test_asyncio_awaits_callbacks_and_leaves_no_task(cluster, key):
    async def main():
        changed = asyncio.Queue()
        async with asyncio.timeout(DEADLINE), kvs.AsyncClient(cluster.nodes[0].url, token=cluster.token) as client:
            config = await client.live(key, on_change=lambda _, names: changed.put(names))
            await client.put(f"{key}/a", b"\0")
            assert (await changed.get(), dict(config)) == (["a"], {"a": kvs.Blob(b"\0")})
        if others := asyncio.all_tasks() - {asyncio.current_task()}:
            assert not (await asyncio.wait(others, timeout=DEADLINE))[1]

    asyncio.run(main())


def test_a_watch_outlasts_a_timeout_of_its_reader(cluster, key):
    async def main():
        async with asyncio.timeout(DEADLINE), kvs.AsyncClient(cluster.nodes[0].url, token=cluster.token) as client:
            changes = await client.watch(key)
            for value in range(2):
                await client.put(key, value)
                assert (await anext(changes)).entry.value == value
                with pytest.raises(TimeoutError):
                    await asyncio.wait_for(anext(changes), 0.01)
            await changes.aclose()
            assert await anext(changes, None) is None

    asyncio.run(main())


def test_modifying_a_value_does_not_change_the_copy(cluster, key):
    cluster.write("PUT", f"/kv/{key}/a", "[[1.10]]")
    with kvs.Client(cluster.nodes[0].url, token=cluster.token) as client:
        config = client.live(key)
        config["a"][0].append(2)
        config.snapshot()["a"][0].append(3)
        assert str(config["a"]) == "[[1.10]]"
