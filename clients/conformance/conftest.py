import os
import sys
import uuid
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing

import pytest

from cluster import ENVIRONMENT, Cluster
from drivers import Drivers
from library import DRIVERS, SPEEDUP
from proxy import Proxy

# Some tests use the library for Python in this process, and import it after this.
os.environ[SPEEDUP] = ENVIRONMENT[SPEEDUP] = "5"


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("nodes"), 2) as cluster:
        yield cluster


@pytest.fixture
def proxies(cluster):
    proxies = [Proxy(node) for node in cluster.nodes]
    yield proxies
    for proxy in proxies:
        proxy.down()
        proxy.running.set()


@pytest.fixture
def proxy(proxies):
    return proxies[0]


@pytest.fixture(params=DRIVERS)
def language(request):
    return request.param


@pytest.fixture(scope="session")
def drivers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Drivers]:
    with closing(Drivers(tmp_path_factory.mktemp("drivers") / "log")) as drivers:
        yield drivers


@pytest.fixture
def connect(language, cluster, drivers, log):
    """Starts the library with some proxies or nodes, and with variables such as `token_file` for KVS_TOKEN_FILE.

    `in_code` has addresses that the driver passes to the library as an argument.
    """

    def connect(*servers, timeout=60, language=language, in_code="", **variables):
        defaults = {"server": ",".join(server.url for server in servers), "token": cluster.token}
        library = drivers.take(language, **defaults | variables)
        with ExitStack() as taken:
            taken.callback(drivers.give_back, library)
            library.connect(timeout=timeout, servers=in_code)
            started.push(taken.pop_all())
        return library

    with ExitStack() as started:
        yield connect


@pytest.fixture
def client(connect, proxy):
    """It has one address, so that it meets every fault of that proxy even on a slow machine."""
    return connect(proxy)


@pytest.fixture
def log(drivers: Drivers) -> Iterator[Callable[[], str]]:
    """Returns all that the libraries have logged in this test."""

    def log() -> str:
        with drivers.log.open("rb") as file:
            file.seek(start)
            return file.read().decode(errors="replace")

    start = drivers.log.stat().st_size
    yield log
    # pytest shows this if the test has failed.
    sys.stderr.write(log())


@pytest.fixture
def key():
    return uuid.uuid4().hex


@pytest.fixture(scope="session")
def other_cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("other"), 1) as cluster:
        yield cluster


@pytest.fixture
def other_store(other_cluster, proxy):
    """A separate cluster. The proxy replaces the token for it, as if both trusted the same issuer."""
    proxy.tokens[other_cluster.nodes[0]] = other_cluster.token
    return other_cluster
