"""The main rules, behind real proxies. `scripts/clients proxies` runs them, as root."""

import contextlib
import json
import os
import subprocess
import time
from base64 import b64encode
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from certificates import Authority
from cluster import DEADLINE, ENVIRONMENT, HOST, Cluster, eventually
from library import Library, complete_only, fails, subscribers_only
from names import NameServers
from real_proxies import SETUPS, closing_late
from roll_calls import start_roll_call

# Clients reach a loopback address directly, whatever HTTP_PROXY says.
NAME = "db.test"


@dataclass
class Route:
    """How a client reaches a cluster through a proxy."""

    cluster: Cluster
    environment: dict[str, str]
    wrapper: list[str]

    @contextlib.contextmanager
    def connect(self, language: str) -> Iterator[Library]:
        library = Library(language, self.environment, self.wrapper)
        try:
            library.connect(timeout=15)
            yield library
        finally:
            library.kill()


@pytest.fixture(scope="session")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    authority = Authority(tmp_path_factory.mktemp("tls") / "authority")
    extensions = f"-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:{HOST},DNS:{NAME}"
    authority.create("node", f"-subj /CN=node -CA ca.crt -CAkey ca.key {extensions}")
    return authority


@pytest.fixture(scope="session")
def tls_cluster(tmp_path_factory: pytest.TempPathFactory, authority: Authority) -> Iterator[Cluster]:
    with Cluster(tmp_path_factory.mktemp("nodes"), 2, authority.context, tls=authority.tls) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def wrappers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, list[str]]]:
    """Only a proxy can resolve NAME in time, so a client that bypasses it fails."""
    with contextlib.closing(NameServers(tmp_path_factory.mktemp("names"))) as names:
        prompt = names.wrapper()
        names.file = names.file.with_name("slow.conf")
        yield {"proxy": prompt, "client": names.wrapper(delay=30)}


@pytest.fixture(params=SETUPS)
def route(
    request: pytest.FixtureRequest, authority: Authority, wrappers: dict[str, list[str]], tmp_path: Path
) -> Iterator[Route]:
    setup = SETUPS[request.param]
    cluster = request.getfixturevalue("tls_cluster" if setup.is_forward and setup.scheme == "https" else "cluster")
    with setup.run(tmp_path, cluster.nodes, authority.folder, wrappers["proxy"]) as port:
        server = f"{setup.scheme}://{HOST}:{port}"
        environment = {"KVS_TOKEN": cluster.token, "KVS_SECRET_DIR": os.devnull}
        if setup.scheme == "https":
            environment["KVS_CA"] = str(authority.file)
        if setup.is_forward:
            server = ",".join(node.url.replace(HOST, NAME) for node in cluster.nodes)
            environment |= {f"{setup.scheme.upper()}_PROXY": f"http://{HOST}:{port}", "NODE_USE_ENV_PROXY": "1"}
        yield Route(cluster, environment | {"KVS_SERVER": server}, wrappers["client"])


@pytest.fixture
def client(route: Route, language: str) -> Iterator[Library]:
    with route.connect(language) as library:
        yield library


def check_prompt_changes(cluster: Cluster, key: str, read: Callable[[], object], limit: float = 1) -> None:
    """Checks the median delay in seconds. A proxy that holds changes back makes them wait for a reconnection."""
    delays = []
    for port in range(2, 7):
        cluster.put(f"{key}/port", port)
        began = time.monotonic()
        eventually(lambda: str(read()), str(port))
        delays.append(time.monotonic() - began)
    assert sorted(delays)[2] < limit, delays


@complete_only
def test_values(client: Library, key: str) -> None:
    # A proxy must not decode this name.
    name = f"{key}/a b?%2F+ä"
    for value in ({"a": 1}, os.urandom(450_000).hex()):
        written = client.put(name, value=value)
        assert client.get(name) == {"uuid": written["uuid"], "value": value}
    page = {"type": "text/html", "base64": b64encode(os.urandom(500_000)).decode()}
    client.put(name, **page)
    assert [(found, entry["value"]) for found, entry in client.tree(key)] == [(name, page)]
    client.delete(name)
    with fails(r"NotFound \[key-absent]"):
        client.get(name)


@complete_only
def test_conditions(client: Library, key: str) -> None:
    """A proxy that compresses the value makes its entity tag weak."""
    client.put(key, value={"text": "x" * 5000}, if_absent=True)
    old = client.get(key)["uuid"]
    new = client.patch(key, value={"a": 1}, if_match=old)["uuid"]
    for condition in ({"if_match": old}, {"if_absent": True}):
        with fails("ConditionFailed"):
            client.put(key, value=1, **condition)
    client.delete(key, if_match=new)


@pytest.mark.parametrize("route", ["tinyproxy-plain"], indirect=True)
@complete_only
def test_no_write_meets_a_closing_connection(route: Route, language: str, key: str) -> None:
    """tinyproxy closes the connection after each response, and does not announce that."""
    with closing_late(route.environment["HTTP_PROXY"]) as url:
        route.environment["HTTP_PROXY"] = url
        with route.connect(language) as client:
            for number in range(10):
                client.put(key, value=number)
                assert client.value(key) == number


@complete_only
def test_a_session_reads_its_writes(client: Library, key: str) -> None:
    """nginx and HAProxy send requests to the two nodes in turn."""
    for number, write in enumerate([client.parallel, client.batch, client.atomic] * 3):
        write(items=[{"op": "put", "key": f"{key}/{name}", "value": number} for name in "abcd"])
        assert [entry["value"] for _, entry in client.tree(key)] == [number] * 4


@complete_only
def test_watch(client: Library, route: Route, key: str) -> None:
    client.watch(key)
    check_prompt_changes(route.cluster, key, lambda: client.next()["value"])


def test_bind(client: Library, route: Route, key: str) -> None:
    # This is larger than the buffers of the proxies.
    name = os.urandom(50_000).hex()
    route.cluster.put_together(key, name=name, port=1)
    client.bind(key)
    assert client.setting("name") == name
    check_prompt_changes(route.cluster, key, lambda: client.setting("port"))
    assert not client.bound()["error"]


@subscribers_only
def test_a_live_copy_answers_roll_calls(client: Library, route: Route, key: str) -> None:
    # A proxy must not decode this name.
    prefix, node = f"{key}/a b?%2F+ä", route.cluster.nodes[0]
    route.cluster.put(f"{prefix}/a", 1)
    client.live(prefix)
    assert client.values() == {"a": 1}
    path = f"/kv/{key}/_roll-calls"
    # The second answer may meet the connection of the first, which a proxy may have closed.
    for _ in range(2):
        result = f"{path}?id={start_roll_call(node, path)}"

        def running(result: str = result) -> int:
            return json.loads(node.request("GET", result)[1])["users"].get("app", {}).get("running")

        eventually(running, 1)


@pytest.mark.parametrize("command", ["env", "render"])
def test_commands(route: Route, key: str, tmp_path: Path, command: str) -> None:
    route.cluster.put(f"{key}/port", 1)
    (tmp_path / "template").write_text(f"{{{{ get('{key}/port') }}}}")
    output = tmp_path / "output"
    output.touch()
    arguments = {
        "env": [key, "--", "sh", "-c", "printf $PORT >output; exec tail -f /dev/null"],
        "render": ["template:output"],
    }
    process = subprocess.Popen(
        [*route.wrapper, os.environ["KVS_BIN"], command, "--timeout=15s", *arguments[command]],
        cwd=tmp_path,
        env=ENVIRONMENT | route.environment | {"HOME": str(tmp_path)},
    )

    def read() -> str:
        assert process.poll() is None, "the command has ended"
        return output.read_text()

    try:
        eventually(read, "1")
        # The restart of a program takes seconds on a busy machine.
        check_prompt_changes(route.cluster, key, read, limit=5 if command == "env" else 1)
    finally:
        process.terminate()
        process.wait(DEADLINE)
