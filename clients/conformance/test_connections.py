"""Names, proxies and certificates on the way to a node."""

import contextlib
import socket
import socketserver
import ssl
import subprocess
import threading
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest

from certificates import Authority
from cluster import HOST, PORTS, Cluster, eventually
from library import Library, complete_only, fails, fails_at_timeout
from names import NameServers
from proxy import Proxy

# TypeScript uses a proxy only with this variable.
USE_PROXY = {"NODE_USE_ENV_PROXY": "1"}


@pytest.fixture
def names(tmp_path):
    with contextlib.closing(NameServers(tmp_path)) as names:
        yield names


@pytest.fixture
def plain_port() -> Iterator[int]:
    """The port of a server that responds to a handshake as a node of 0.5 without TLS does."""

    class Refusal(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError):
                self.rfile.read(1)
                self.wfile.write(b"HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n")
                self.rfile.read()

    with socketserver.ThreadingTCPServer((HOST, 0), Refusal) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        yield server.server_address[1]
        server.shutdown()


@complete_only
def test_a_slow_lookup_does_not_prevent_a_connection(connect, cluster, names, key):
    cluster.put(f"{key}/a", 1)
    # A lookup takes longer than a library waits for a frozen node, or for a heartbeat.
    settings = {"server": f"http://db.test:{cluster.nodes[0].port}", "wrapper": names.wrapper(delay=7), "timeout": 30}
    reader, writer, follower = (connect(**settings) for _ in range(3))
    reader.send("get", f"{key}/a")
    writer.send("put", f"{key}/b", value=2, if_absent=True)
    follower.send("live", key)
    assert reader.receive()["value"] == 1
    writer.receive()
    follower.receive()
    eventually(follower.values, {"a": 1, "b": 2})


def test_the_authority_of_the_store_vouches_for_any_name_of_a_node(
    connect: Callable[..., Library], cluster: Cluster, names: NameServers, key: str, tmp_path: Path
) -> None:
    variables = {"secret_dir": tmp_path, "secret_token": cluster.token, "secret_ca": cluster.ca()}
    client = connect(token="", wrapper=names.wrapper(), **variables)
    # Python's own defaults are stricter than the library's.
    strict = ssl.create_default_context(cadata=cluster.ca())
    for host in "db", "db.shop.svc", HOST:
        (tmp_path / "url").write_text(f"https://{host}:{cluster.nodes[0].port}")
        client.reach(key)
        strict.wrap_socket(socket.create_connection((HOST, cluster.nodes[0].port)), server_hostname=host).close()


def test_an_address_without_a_scheme_has_tls_unless_the_secret_has_it_without(
    connect: Callable[..., Library], cluster: Cluster, names: NameServers, plain_port: int, key: str, tmp_path: Path
) -> None:
    node = f"db.test:{cluster.nodes[0].port}"
    client = connect(server=node, secret_dir=tmp_path, wrapper=names.wrapper(), timeout=5)
    fails_at_timeout("(?s)certificate.*`kvs ca`", partial(client.reach, key, "get"))
    (tmp_path / "url").write_text(f"http://{node}")
    client.reach(key)
    # Only the Secret's own address loses TLS.
    client = connect(server=f"db.test:{plain_port}", secret_dir=tmp_path, wrapper=names.wrapper(), timeout=1)
    fails_at_timeout("(?s)does not use TLS.*with http://", partial(client.reach, key, "get"))


def test_no_proxy_excepts_names(connect, cluster, proxy, names, key):
    port = cluster.nodes[1].port
    for entry, uses_proxy in [
        ("", True),
        ("*", False),
        ("a.example, db.shop.test", False),
        ("shop.test", False),
        (".SHOP.test", False),
        ("hop.test", True),
        (f"db.shop.test:{port}", False),
        ("db.shop.test:1", True),
    ]:
        proxy.requests.clear()
        environment = USE_PROXY | {"http_proxy": proxy.url, "no_proxy": entry}
        client = connect(server=f"http://db.shop.test:{port}", environment=environment, wrapper=names.wrapper())
        client.reach(key)
        assert proxy.count(client.method) == uses_proxy, entry
        proxy.requests.clear()
        client.live(key)
        assert bool(proxy.count("GET")) == uses_proxy, entry
        client.kill()


def test_no_proxy_excepts_addresses_and_networks(connect, cluster, proxy, key):
    # Linux connects 0.0.0.0 to 127.0.0.1, but it is no loopback address.
    direct = Proxy(cluster.nodes[0], "127.0.0.1", 0)
    for entry, uses_proxy in [
        ("0.0.0.0/8", False),
        ("fd00::/8, ::1, [fd00::1]:80, 1.2.3.4/99,, 0.0.0.0", False),
        (f"0.0.0.0:{direct.port}", False),
        ("10.0.0.0/8,fd00::/8", True),
    ]:
        proxy.requests.clear()
        environment = USE_PROXY | {"HTTP_PROXY": proxy.url, "NO_PROXY": entry}
        client = connect(server=f"http://0.0.0.0:{direct.port}", environment=environment)
        client.reach(key)
        assert proxy.count(client.method) == uses_proxy, entry
        client.kill()
    direct.down()


def test_loopback_is_reached_directly_beside_other_servers(connect, cluster, proxy, key):
    environment = USE_PROXY | {"HTTP_PROXY": proxy.url}
    connect(server=f"{cluster.nodes[0].url},http://db.test:8080", environment=environment).reach(key)
    assert proxy.requests == []


def test_a_failing_proxy_is_named_without_its_password(connect, key):
    address = f"{HOST}:{next(PORTS)}"
    client = connect(
        server="http://db.test:8080", environment=USE_PROXY | {"HTTP_PROXY": f"http://ann:hunter2@{address}"}, timeout=2
    )
    assert "hunter2" not in fails_at_timeout(f"(?s)^Unavailable(?=.*proxy).*{address}", lambda: client.reach(key))


@pytest.mark.parametrize("address", ["ann:hun#ter2@{}", "ann:12#ter2@{}", "ann:ter2@127.0.0.1:99999"])
def test_an_invalid_proxy_is_neither_bypassed_nor_shown(connect, cluster, names, key, address):
    # Even a library that took the first part for the proxy's name would stay on this machine.
    environment = USE_PROXY | {"HTTP_PROXY": "http://" + address.format(f"{HOST}:{next(PORTS)}")}
    # Otherwise, Node.js itself refuses to start, and the library is never asked.
    environment["NODE_OPTIONS"] = "--no-use-env-proxy"
    settings = {"server": f"http://db.test:{cluster.nodes[0].port}", "wrapper": names.wrapper(), "timeout": 2}
    with fails("(?is)^(?!.*ter2)(?!.*ann:12).*HTTP_PROXY"):
        connect(environment=environment, **settings).reach(key)


def test_a_self_signed_certificate_is_its_own_authority(connect, tmp_path):
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=db"
    for name in "own", "other":
        files = f"-keyout {name}.key -out {name}.crt -addext subjectAltName=IP:{HOST}"
        subprocess.run(f"{command} {files}".split(), cwd=tmp_path, check=True)
    context, tls = (
        ssl.create_default_context(cafile=tmp_path / "own.crt"),
        {"cert_file": "own.crt", "key_file": "own.key"},
    )
    with Cluster(tmp_path, 1, context, tls=tls) as cluster:
        connect(*cluster.nodes, token=cluster.token, ca=tmp_path / "own.crt").reach("a")
        connect(*cluster.nodes, token=cluster.token, ca=tmp_path / "other.crt").check_distrust("a")


def test_a_refused_client_certificate_is_named(connect, tmp_path):
    authority = Authority(tmp_path / "authority")
    (tmp_path / "app.pem").write_text(Authority(tmp_path / "stranger").issue("app"))
    with Cluster(tmp_path, 1, authority.context, tls=authority.tls) as cluster:
        client = connect(*cluster.nodes, token="", ca=authority.file, cert=tmp_path / "app.pem", timeout=5)
        for op in "get", "live":
            fails_at_timeout("(?i)client certificate", partial(client.reach, "a", op))
