"""A web service in Go, with the race detector."""

import contextlib
import http.client
import json
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import DEADLINE, ENVIRONMENT, HOST, PORTS, Cluster, eventually

SERVICE = Path(__file__).parent / "applications/go-service"


def page(port: int) -> dict[str, object]:
    with contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=DEADLINE)) as connection:
        connection.request("GET", "/")
        return json.load(connection.getresponse())


@contextlib.contextmanager
def service(folder: Path, cluster: Cluster) -> Iterator[int]:
    """Yields the port. A data race makes the program end with 66."""
    program, port = folder / "service", next(PORTS)
    subprocess.run(["go", "build", "-race", "-o", program], cwd=SERVICE, check=True)
    variables = {"KVS_SERVER": cluster.nodes[0].url, "KVS_TOKEN": cluster.token}

    def responds() -> bool:
        assert process.poll() is None
        with contextlib.suppress(ConnectionRefusedError):
            return bool(page(port))
        return False

    with subprocess.Popen([program, f"{HOST}:{port}"], env=ENVIRONMENT | variables) as process:
        try:
            eventually(responds)
            yield port
            process.terminate()
            assert process.wait(DEADLINE) == 0
        finally:
            process.kill()


@contextlib.contextmanager
def visitors(port: int) -> Iterator[set[object]]:
    """Yields the logins that concurrent requests have seen so far."""
    logins: set[object] = set()
    is_over = threading.Event()

    def visit() -> None:
        while not is_over.wait(0.005):
            logins.add(page(port)["login"])

    with ThreadPoolExecutor(3) as pool:
        visits = [pool.submit(visit) for _ in range(3)]
        try:
            yield logins
        finally:
            is_over.set()
    for finished in visits:
        finished.result()


def test_a_go_service_follows_changes_and_a_restart_of_its_node(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        [node] = cluster.nodes
        node.kill()
        with service(tmp_path, cluster) as port, visitors(port) as logins:
            assert page(port) == {"login": ":", "timeout": "1s", "current": False}
            node.start()
            cluster.put_text("shop/TIMEOUT", "30s")
            for number in range(20):
                cluster.put_together("shop/db", user=str(number), password=str(number))
            eventually(lambda: page(port), {"login": "19:19", "timeout": "30s", "current": True})
            node.kill()
            eventually(lambda: page(port), {"login": "19:19", "timeout": "30s", "current": False})
            node.start()
            cluster.put_together("shop/db", user="20", password="20")
            eventually(lambda: page(port), {"login": "20:20", "timeout": "30s", "current": True})
            eventually(lambda: "20:20" in logins)
    assert logins <= {":"} | {f"{number}:{number}" for number in range(21)}


def test_the_tests_of_a_go_service_need_no_node():
    subprocess.run(["go", "test", "-race", "-vet=off", "-count=1"], cwd=SERVICE, env=ENVIRONMENT, check=True)
