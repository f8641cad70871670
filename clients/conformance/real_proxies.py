"""Real nginx, HAProxy and tinyproxy in front of real nodes, with the settings that people commonly give them."""

import contextlib
import select
import socket
import socketserver
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from string import Template

from cluster import ENVIRONMENT, HOST, PORTS, Node, eventually

NGINX = """
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
    access_log off;
    client_body_temp_path body;
    proxy_temp_path responses;
    upstream kvs { server $first; server $second; keepalive 8; }
    server {
        listen $host:$port %s;
        %s
        location / { proxy_pass http://kvs; }
    }
}
"""
NGINX_KEEP_ALIVE = 'proxy_http_version 1.1; proxy_set_header Connection "";'
NGINX_GZIP = "gzip on; gzip_proxied any; gzip_types *; gzip_min_length 1;"
NGINX_TLS = "ssl_certificate $tls/node.crt; ssl_certificate_key $tls/node.key;"

HAPROXY = """
global
    maxconn 200
listen kvs
    bind $host:$port
    mode http
    timeout connect 5s
    timeout client 50s
    timeout server 50s
    balance roundrobin
    server first $first
    server second $second
"""

TINYPROXY = """
Listen $host
Port $port
Timeout 600
LogLevel Critical
"""


@dataclass(frozen=True)
class Setup:
    command: str
    config: str
    scheme: str = "http"
    # Clients name a forward proxy in HTTP_PROXY, and any other one as their server.
    is_forward: bool = False

    @contextlib.contextmanager
    def run(self, folder: Path, nodes: list[Node], tls: Path, wrapper: list[str]) -> Iterator[int]:
        """Yields the port of the running proxy."""
        port, (first, second) = next(PORTS), (f"{HOST}:{node.port}" for node in nodes)
        config = Template(self.config).substitute(host=HOST, port=port, first=first, second=second, tls=tls)
        (folder / "proxy.conf").write_text(config + "\n")
        process = subprocess.Popen([*wrapper, *self.command.split()], cwd=folder, env=ENVIRONMENT)

        def listens() -> bool:
            assert process.poll() is None, "the proxy has ended"
            with socket.socket() as probe:
                return probe.connect_ex((HOST, port)) == 0

        try:
            eventually(listens)
            yield port
        finally:
            process.kill()
            process.wait()


@contextlib.contextmanager
def closing_late(url: str) -> Iterator[str]:
    """Yields the address of a relay that delays the end of each connection, as a busy proxy sometimes does."""

    class Relay(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection((HOST, int(url.rpartition(":")[2]))) as proxy, contextlib.suppress(OSError):
                peers = {self.request: proxy, proxy: self.request}
                while data := (source := select.select(peers, [], [])[0][0]).recv(65536):
                    peers[source].sendall(data)
                select.select([self.request], [], [], 0.1)

    with socketserver.ThreadingTCPServer((HOST, 0), Relay) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://{HOST}:{server.server_address[1]}"
        finally:
            server.shutdown()


def nginx(*settings: str) -> Setup:
    protocols, scheme = ("ssl http2", "https") if NGINX_TLS in settings else ("", "http")
    return Setup("nginx -e stderr -p . -c proxy.conf", NGINX % (protocols, " ".join(settings)), scheme)


def haproxy(*settings: str) -> Setup:
    return Setup("haproxy -db -f proxy.conf", HAPROXY + "\n".join(settings))


def tinyproxy(scheme: str) -> Setup:
    return Setup("tinyproxy -d -c proxy.conf", TINYPROXY, scheme, is_forward=True)


SETUPS = {
    # By default, nginx buffers requests and responses, and speaks HTTP/1.0 to the nodes.
    "nginx-default": nginx(),
    "nginx-gzip": nginx(NGINX_KEEP_ALIVE, NGINX_GZIP),
    "nginx-http2": nginx(NGINX_KEEP_ALIVE, NGINX_GZIP, NGINX_TLS),
    "nginx-closing": nginx("keepalive_timeout 0;", "proxy_buffering off;", "proxy_request_buffering off;"),
    "haproxy-default": haproxy(),
    # Without a list of types, HAProxy compresses all of them.
    "haproxy-gzip": haproxy("compression algo gzip", "option http-buffer-request"),
    "haproxy-closing": haproxy("option httpclose"),
    "tinyproxy-plain": tinyproxy("http"),
    "tinyproxy-tunnel": tinyproxy("https"),
}
