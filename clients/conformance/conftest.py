import uuid

import pytest

from cluster import Cluster
from library import DRIVERS, Library
from proxy import Proxy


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


@pytest.fixture
def connect(language, cluster):
    """Starts the library with some proxies or nodes, and with variables such as `token_file` for KVS_TOKEN_FILE."""
    started = []

    def connect(*servers, timeout=60, language=language, **variables):
        defaults = {"server": ",".join(server.url for server in servers), "token": cluster.token}
        started.append(Library(language, **defaults | variables))
        started[-1].connect(timeout=timeout)
        return started[-1]

    yield connect
    for library in started:
        library.kill()


@pytest.fixture
def client(connect, proxy):
    """It has one address, so that it meets every fault of that proxy even on a slow machine."""
    return connect(proxy)


@pytest.fixture
def log(capfd):
    """Returns all that the libraries have logged so far."""
    parts = []

    def log():
        parts.append(capfd.readouterr().err)
        return "".join(parts)

    return log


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
