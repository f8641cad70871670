"""The library for Python inside of web servers. pytest finds the unit tests in `applications/` by itself."""

import contextlib
import re
import subprocess
import sys
from pathlib import Path

import httpx
import pytest

from cluster import DEADLINE, ENVIRONMENT, HOST, PORTS, Cluster, eventually

APPLICATIONS = Path(__file__).parent / "applications"
# This patches each worker after Django is imported, which breaks its database even without the library.
LATE_PATCH = "--preload -k gevent"


@pytest.fixture
def store(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        cluster.put("shop", {"greeting": "Hello"})
        yield cluster


class Server:
    def __init__(self, store, folder, command):
        self.port, self.log = next(PORTS), store.folder / "server.log"
        arguments = [sys.executable, "-m", *command.format(host=HOST, port=self.port).split()]
        variables = {"KVS_SERVER": store.nodes[0].url, "KVS_TOKEN": store.token, "HOME": str(store.folder)}
        environment = ENVIRONMENT | variables | {"PYTHONDONTWRITEBYTECODE": "1"}
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                arguments, cwd=APPLICATIONS / folder, env=environment, stdout=log, stderr=log
            )

    def get(self, path="/"):
        assert self.process.poll() is None, self.log.read_text()
        with contextlib.suppress(httpx.ConnectError):
            url = f"http://{HOST}:{self.port}{path}"
            return httpx.get(url, timeout=DEADLINE, trust_env=False, verify=False).raise_for_status().json()

    def await_page(self, **expected):
        eventually(lambda: {name: value for name, value in (self.get() or {}).items() if name in expected}, expected)

    def close(self):
        self.process.terminate()
        self.process.wait(DEADLINE)
        assert "Traceback" not in self.log.read_text()


def check_restart(store, server):
    store.nodes[0].kill()
    server.await_page(greeting="Sale", is_current=False)
    store.nodes[0].start()
    store.put_text("shop/discount", "25")
    server.await_page(price=75, is_current=True)


@pytest.mark.parametrize(
    ("options", "processes"),
    [
        ("--preload", 3),
        ("--preload -k gthread --threads 2", 3),
        (LATE_PATCH, 3),
        ("-c green.conf.py", 3),
        ("-k gevent", 2),
    ],
)
def test_django_under_gunicorn(store, options, processes):
    command = f"gunicorn {options} --workers 2 --timeout {DEADLINE} --bind {{host}}:{{port}} shop:application"
    with contextlib.closing(Server(store, "django", command)) as server:
        server.await_page(greeting="Hello", price=100)
        greetings = iter(range(10**6))

        def count_callbacks():
            """A worker that is still starting has no callback for a change, so there are ever new ones."""
            store.put("shop/greeting", str(next(greetings)))
            return len(set(re.findall(r"process (\d+) now greets", server.log.read_text())))

        # Only one worker has had a request.
        eventually(count_callbacks, processes)
        store.put("shop/greeting", "Sale")
        eventually(lambda: server.log.read_text().count("now greets with Sale"), processes)
        assert server.get()["greeting"] == "Sale"
        store.put("stock", 7)
        assert server.get("/stock") == [7, 7]
        assert options == LATE_PATCH or server.get("/query") == ["SALE"]
        check_restart(store, server)


def test_fastapi_under_uvicorn(store):
    command = "uvicorn --factory service:create_app --host {host} --port {port}"
    with contextlib.closing(Server(store, "fastapi", command)) as server:
        server.await_page(greeting="Hello", price=100)
        store.put("shop/greeting", "Sale")
        server.await_page(greeting="Sale")
        check_restart(store, server)
