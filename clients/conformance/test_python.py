"""What only the library for Python has: asyncio, threads and forks."""

import asyncio
import contextlib
import gc
import json
import logging
import os
import queue
import select
import socket
import ssl
import subprocess
import sys
import threading
import weakref
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import anyio
import pytest

import kvs
from certificates import Authority
from cluster import DEADLINE, ENVIRONMENT, HOST, PORTS, Cluster, eventually
from proxy import hang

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
# The child never touches the client. The parent's stream must not notice the child.
UNTOUCHED_CHILD = """
import logging, multiprocessing
logging.getLogger("kvs").addFilter(lambda _: os._exit(1))
def wait():
    while changed.get(timeout=60) != 1:
        pass
    client.close()
child = multiprocessing.get_context("fork").Process(target=wait)
child.start()
check(1)
child.join()
assert child.exitcode == 0
check(2)
"""
RAW_FORK = """
import ctypes, time
def fork():
    # Python itself hangs in the child if another thread has been waiting for the interpreter's lock.
    sys.setswitchinterval(100)
    while sum(frame.f_code.co_name != "_poll" for frame in sys._current_frames().values()) > 1:
        time.sleep(0.01)
    return ctypes.PyDLL(None).fork()
"""
WITHOUT_HOOKS = """
reader, writer = os.pipe()
if child := fork():
    check(1)
    os.write(writer, b"!")
    assert os.waitpid(child, 0)[1] == 0
else:
    os.read(reader, 1)
    assert config.error or config["a"] == 1
check(child)
os._exit(0)
"""
UWSGI = """
import sys, types
sys.modules["uwsgi"] = uwsgi = types.SimpleNamespace(post_fork_hook=lambda: hooks.append("earlier"))
hooks = []
"""
UWSGI_FORK = """
if child := fork():
    check(1)
    assert os.waitpid(child, 0)[1] == 0
else:
    uwsgi.post_fork_hook()
    assert (changed.get(timeout=60), hooks) == (1, ["earlier"])
os._exit(0)
"""
BUSY_FORKS = """
def write():
    for value in range(10**9):
        client.batch([kvs.Put(f"{sys.argv[1]}/{name}", value) for name in "ab"])
threading.Thread(target=write, daemon=True).start()
for _ in range(20):
    first = changed.get(timeout=60)
    if not (child := os.fork()):
        while changed.get(timeout=60) < first + 2:
            assert config.snapshot().keys() == {"a", "b"} and len(set(config.values())) == 1
        client.get(sys.argv[1])
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
"""
PATCH = """
from gevent import monkey
monkey.patch_all()
"""
GREEN_FORK = """
import logging
logging.getLogger("kvs").addFilter(lambda _: os._exit(1))
child = os.fork()
for value in range(20):
    check(value) if child else client.get(sys.argv[1])
if child:
    check(-1)
    assert os.waitpid(child, 0)[1] == 0
else:
    while changed.get(timeout=60) != -1:
        pass
client.close()
"""
LATE_PATCH = """
threading.excepthook = sys.unraisablehook = lambda _: os._exit(1)
import gevent
client.bind(sys.argv[1] + "/a", on_change=lambda value: client.put(sys.argv[1] + "-echo", value))
echoes = client.watch(sys.argv[1] + "-echo")
for value in range(5):
    gevent.joinall([gevent.spawn(client.put, sys.argv[1] + "/a", value) for _ in range(3)], raise_error=True)
    while next(echoes).entry.value != value:
        pass
client.close()
while len(os.listdir("/proc/self/task")) > 1:
    gevent.sleep(0.01)
"""
SLOW_VALIDATION = """
import dataclasses
begun, patched, values = threading.Event(), threading.Lock(), []
patched.acquire()
@dataclasses.dataclass
class Slow:
    a: int = 0
    def __post_init__(self):
        if self.a:
            begun.set()
            patched.acquire()
client.bind(sys.argv[1] + "-slow", Slow, on_change=values.append)
client.put(sys.argv[1] + "-slow/a", 1)
begun.wait()
"""
AFTER_VALIDATION = """
import gevent
patched.release()
while not values:
    gevent.sleep(0.01)
"""
# The worker of gunicorn for eventlet replaces the hub after the fork, which discards the greenlets that have not begun.
LOST_READER = """
from kvs import _blocking_io
start_thread, _blocking_io.start_thread = _blocking_io.start_thread, lambda _: None
child = os.fork()
_blocking_io.start_thread = start_thread
if child:
    assert os.waitpid(child, 0)[1] == 0
config.snapshot()
check(child)
"""
INTERRUPT = """
import signal
signal.signal(signal.SIGALRM, signal.default_int_handler)
changes = client.watch(sys.argv[1])
try:
    signal.setitimer(signal.ITIMER_REAL, 0.2)
    next(changes)
    sys.exit(1)
except KeyboardInterrupt:
    check(1)
"""
PROGRAMS = {
    "on both sides of a fork": START + FORK,
    "after the main thread": START + AFTER_MAIN,
    "in a child that does not use them": START + UNTOUCHED_CHILD,
    "after a fork without hooks": START + RAW_FORK + WITHOUT_HOOKS,
    "after a fork as in uWSGI": UWSGI + START + RAW_FORK + UWSGI_FORK,
    "after forks amid changes": START + BUSY_FORKS,
    "after a fork under gevent": PATCH + START.replace("SimpleQueue", "Queue") + GREEN_FORK,
    "after a fork that loses the new reader": START + LOST_READER,
    "after a late monkey patch": START + PATCH + LATE_PATCH,
    "after a monkey patch during a validation": START + SLOW_VALIDATION + PATCH + AFTER_VALIDATION,
    "after an interrupt": START + INTERRUPT,
}


def count_sockets():
    gc.collect()
    return len(os.listdir("/proc/self/fd"))


def count_streams(cluster):
    return int(cluster.nodes[0].request("GET", "/metrics")[1].partition("\nkvs_streams_open ")[2].split()[0])


@pytest.mark.parametrize("program", PROGRAMS.values(), ids=PROGRAMS)
def test_a_client_and_its_copy_keep_working(cluster, key, program):
    environment = ENVIRONMENT | {"KVS_SERVER": cluster.nodes[0].url, "KVS_TOKEN": cluster.token}
    subprocess.run([sys.executable, "-c", program, key], env=environment, check=True, timeout=DEADLINE)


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
        eventually(lambda: count_streams(other_store), 0)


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


def test_the_asynchronous_client_writes_atomic_batches(cluster, key):
    async def main():
        async with asyncio.timeout(DEADLINE), kvs.AsyncClient(cluster.nodes[0].url, token=cluster.token) as client:
            version, deleted = await client.atomic_batch([kvs.Put(key, 1), kvs.Delete(f"{key}/a")])
            with pytest.raises(kvs.ConditionFailedError):
                await client.atomic_batch([kvs.Delete(key), kvs.Put(f"{key}/a", 1, if_match=version.uuid)])
            assert ((await client.get(key)).uuid, deleted) == (version.uuid, None)

    asyncio.run(main())


def test_modifying_a_value_does_not_change_the_copy(cluster, key):
    cluster.write("PUT", f"/kv/{key}/a", "[[1.10]]")
    with kvs.Client(cluster.nodes[0].url, token=cluster.token) as client:
        config = client.live(key)
        config["a"][0].append(2)
        config.snapshot()["a"][0].append(3)
        assert str(config["a"]) == "[[1.10]]"


@pytest.mark.parametrize("limit", ["wait_for", "anyio"])
def test_requests_that_are_cancelled_at_any_step_leave_no_sockets(cluster, key, limit):
    async def cancel_after(steps, call):
        scope = anyio.CancelScope()

        async def scoped():
            with scope:
                await call()

        task = asyncio.create_task(scoped() if limit == "anyio" else asyncio.wait_for(call(), DEADLINE))
        for _ in range(steps):
            await asyncio.sleep(0)
        scope.cancel() if limit == "anyio" else task.cancel()
        await asyncio.wait([task])

    async def main():
        async def follow():
            await (await client.live(key)).aclose()

        async with kvs.AsyncClient(cluster.nodes[0].url, token=cluster.token) as client:
            await client.put(key, 1)
            before = count_sockets()
            for steps in range(1, 60):
                for call in lambda: client.get(key), lambda: client.get(key), follow:
                    await cancel_after(steps, call)
                await client.get(key)
            await asyncio.to_thread(eventually, lambda: count_sockets() <= before)
            assert asyncio.all_tasks() == {asyncio.current_task()}

    asyncio.run(main())


def test_closing_ends_the_calls_of_other_threads(cluster, proxy, key):
    with ThreadPoolExecutor(2) as threads, kvs.Client(proxy.url, token=cluster.token, timeout=600) as client:
        calls = [threads.submit(next, client.watch(key))]
        eventually(lambda: len(proxy.statuses), 2)
        proxy.faults = [hang]
        calls.append(threads.submit(client.put, key, 1))
        eventually(lambda: proxy.faults, [])
    for call in [*(call.result for call in calls), lambda: client.get(key), lambda: client.live(key)]:
        with pytest.raises(RuntimeError, match="the client is closed"):
            call()


def test_the_timeout_limits_a_response_that_trickles(cluster, proxy, key):
    def trickle(exchange):
        exchange.begin(200, [("content-length", 10**12)])
        while not select.select([exchange.connection], [], [], 0.05)[0]:
            exchange.wfile.write(b" ")

    proxy.faults = [trickle]
    with kvs.Client(proxy.url, token=cluster.token, timeout=1) as client, pytest.raises(kvs.UnavailableError):
        client.get(key)


def test_the_synchronous_client_is_independent_of_an_event_loop(cluster, key):
    async def begin():
        client.put(f"{key}/a", 1)
        changes = client.watch(key, after="start")
        return next(changes), changes

    with kvs.Client(cluster.nodes[0].url, token=cluster.token) as client:
        first, changes = asyncio.run(begin())
        assert (first.op, next(changes).op) == ("put", "caught-up")


def test_an_unclosed_client_ends_with_its_last_user(other_store, key):
    def connect():
        return kvs.Client(other_store.nodes[0].url, token=other_store.token)

    config = connect().bind(key)
    gc.collect()
    other_store.put(f"{key}/a", 1)
    eventually(lambda: config.value, {"a": 1})
    config = None
    gc.collect()
    eventually(lambda: count_streams(other_store), 0)
    eventually(lambda: [thread for thread in threading.enumerate() if thread.name == "kvs"], [])


def test_a_callback_keeps_its_binding_alive_and_can_close_it(cluster, key):
    def on_change(value):
        clients.pop()().close()
        seen.put(value)

    client, seen = kvs.Client(cluster.nodes[0].url, token=cluster.token), queue.Queue()
    client.bind(key, on_change=on_change)
    clients = [weakref.ref(client)]
    del client
    gc.collect()
    cluster.put(key, 1)
    assert seen.get(timeout=DEADLINE) == 1


def test_a_coroutine_can_close_its_own_copy(cluster, key):
    async def main():
        async def on_change(live, _):
            await asyncio.wait_for(live.aclose(), DEADLINE)
            await errors.put(str(live.error))

        errors = asyncio.Queue()
        async with asyncio.timeout(DEADLINE), kvs.AsyncClient(cluster.nodes[0].url, token=cluster.token) as client:
            await client.live(key, on_change=on_change)
            await client.put(f"{key}/a", 1)
            assert await errors.get() == "the copy is closed"

    asyncio.run(main())


def test_what_stops_a_copy_shows_in_its_error_and_the_log(cluster, key, caplog):
    caplog.set_level(logging.INFO, "kvs")
    with kvs.Client(cluster.nodes[0].url, token=cluster.token) as client:
        closed = client.bind(key)
    orphan = asyncio.run(kvs.AsyncClient(cluster.nodes[0].url, token=cluster.token).bind(key))
    for config, cause in (closed, "its client is closed"), (orphan, "CancelledError"):
        assert cause in str(config.error) and cause in caplog.text


def test_a_copy_outlasts_a_fault_of_its_reader(cluster, key, caplog, monkeypatch):
    with kvs.Client(cluster.nodes[0].url, token=cluster.token) as client:
        config = client.bind(key)
        with monkeypatch.context() as patch:
            patch.setattr("kvs._content.Content.collect", lambda *_: 1 / 0)
            cluster.put(f"{key}/a", 1)
            eventually(lambda: "ZeroDivisionError" in str(config.error) and "ZeroDivisionError" in caplog.text)
        eventually(lambda: (config.value, config.error), ({"a": 1}, None))


def test_a_hanging_validator_shows_in_the_age_and_the_error(cluster, key, monkeypatch):
    @dataclass
    class Slow:
        a: int = 0

        def __post_init__(self):
            assert not self.a or released.wait(DEADLINE)

    released = threading.Event()
    monkeypatch.setattr("kvs._bound.MAX_VALIDATION", 1)
    with kvs.Client(cluster.nodes[0].url, token=cluster.token) as client:
        config = client.bind(key, Slow)
        cluster.put(f"{key}/a", 1)
        eventually(lambda: "has not returned" in str(config.error))
        assert config.age > 1
        cluster.put(f"{key}/a", 2)
        released.set()
        eventually(lambda: (config.value.a, config.error), (2, None))


def test_a_change_of_rights_during_the_load_causes_a_reload(cluster, proxy, key):
    def rewrite(event):
        if b"event: caught-up" not in event:
            return event
        loads.append(event)
        return b"event: rights\ndata: {}\n\n" + event if len(loads) < 3 else event

    loads, proxy.rewrite = [], rewrite
    with kvs.Client(proxy.url, token=cluster.token) as client:
        client.bind(key)
        eventually(lambda: len(loads), 3)


def test_a_node_that_has_had_time_to_catch_up_replaces_the_cache(cluster, proxy, key, tmp_path, monkeypatch):
    monkeypatch.setattr("kvs._follower._CATCH_UP_SECONDS", 3, raising=False)
    cluster.put(f"{key}/a", 1)
    with kvs.Client(proxy.url, token=cluster.token) as client:
        client.bind(key, cache_file=tmp_path / "cache").close()
        # With its position, the node would prove at once that the key was deleted.
        saved = json.loads((tmp_path / "cache").read_text())
        (tmp_path / "cache").write_text(json.dumps(saved | {"cursor": None}))
        cluster.delete(f"{key}/a")
        proxy.headers["kvs-cut-off"] = "0"
        config = client.bind(key, cache_file=tmp_path / "cache")
        proxy.headers.clear()
        eventually(lambda: (config.value, "catching up" in str(config.error)), ({"a": 1}, True))
        eventually(lambda: (config.value, config.error), ({}, None))


def test_plain_http_loads_no_authorities(cluster, key, monkeypatch):
    monkeypatch.delattr("ssl.create_default_context")
    with kvs.Client(cluster.nodes[0].url, token=cluster.token) as client:
        assert client.put(key, 1).uuid == client.get(key).uuid


@pytest.mark.parametrize("servers", ["ftp://ann:hunter,2@db", "db1,ann:hunter@2@db", ["db1", "http://ann:hunter/2@db"]])
def test_no_part_of_a_password_in_an_address_is_shown(servers):
    with pytest.raises(kvs.KvsError, match=r"^(?!.*(hunter|2@)).*@db.* is not an address"):
        kvs.Client(servers)


def test_a_cookie_of_a_load_balancer_is_returned(cluster, proxy, key):
    proxy.headers["set-cookie"] = "node=1; Path=/"
    with kvs.Client(proxy.url, token=cluster.token) as client:
        client.put(key, 1)
    assert proxy.requests[0][1]["cookie"] == "node=1"


def accept_tunnel(connection, scheme):
    """Checks the request for a tunnel to db.test:443 with the credentials ann:pw, and grants it."""
    if scheme == "socks5":
        for expected, reply in [
            (b"\5\1\2", b"\5\2"),
            (b"\1\3ann\2pw", b"\1\0"),
            (b"\5\1\0\3\7db.test\1\xbb", b"\5\0\0\1" + bytes(6)),
        ]:
            assert connection.recv(1000) == expected
            connection.sendall(reply)
    else:
        request = connection.recv(1000)
        assert request.startswith(b"CONNECT db.test:443 ") and b64encode(b"ann:pw") in request
        connection.sendall(b"HTTP/1.1 200 OK\r\n\r\n")


def serve_tunnel(listener, scheme, tls, node):
    connection = listener.accept()[0]
    connection = tls.wrap_socket(connection, server_side=True) if scheme == "https" else connection
    with connection, socket.create_connection((HOST, node.port)) as upstream, contextlib.suppress(OSError):
        accept_tunnel(connection, scheme)
        while data := (source := select.select([connection, upstream], [], [])[0][0]).recv(65536):
            (upstream if source is connection else connection).sendall(data)


@pytest.mark.parametrize("scheme", ["http", "https", "socks5"])
def test_tls_passes_through_a_proxy(tmp_path, monkeypatch, scheme):
    authority, port, value = Authority(tmp_path / "authority"), next(PORTS), "x" * 300_000
    names = f"-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:{HOST},DNS:db.test"
    authority.create("node", f"-subj /CN=node -CA ca.crt -CAkey ca.key {names}")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(authority.tls["cert_file"], authority.tls["key_file"])
    for name in os.environ.keys() - ENVIRONMENT.keys() - {"KVS_BIN", "PYTEST_CURRENT_TEST"}:
        monkeypatch.delenv(name)
    monkeypatch.setenv("ALL_PROXY", f"{scheme}://ann:pw@{HOST}:{port}")
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.file))
    with (
        Cluster(tmp_path, 1, authority.context, tls=authority.tls) as cluster,
        socket.create_server((HOST, port)) as listener,
        kvs.Client("https://db.test", token=cluster.token, ca=authority.file, timeout=DEADLINE) as client,
    ):
        threading.Thread(target=serve_tunnel, args=[listener, scheme, tls, *cluster.nodes], daemon=True).start()
        client.put("a", value)
        assert client.get("a").value == value
