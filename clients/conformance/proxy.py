"""An HTTP proxy before a node, which injects faults."""

import contextlib
import http.client
import json
import re
import socket
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler

from cluster import HOST, PORTS


class Proxy:
    def __init__(self, node, host=HOST, port=None):
        self.node, self.host, self.port = node, host, next(PORTS) if port is None else port
        # Each of these handles one request about keys, instead of `Exchange.forward`.
        self.faults = []
        # The requests about keys, and the statuses of the node's responses.
        self.requests, self.statuses = [], []
        # The paths of all requests.
        self.paths = []
        # The bodies and headers of the answers to roll calls, and the faults that each handle one of them.
        self.answers, self.answer_faults = [], []
        # These are added to each response.
        self.headers = {}
        # The tokens that replace that of the client, by node.
        self.tokens = {}
        # This can change each event of a stream.
        self.rewrite = lambda event: event
        self.running, self.connections, self.lock = threading.Event(), [], threading.Lock()
        self.running.set()
        self.up()
        self.url = f"http://{host}:{self.port}"

    def up(self):
        self.listener = socket.create_server((self.host, self.port), backlog=1024)
        self.port = self.listener.getsockname()[1]
        self.accepting = threading.Thread(target=self.accept, daemon=True)
        self.accepting.start()

    def down(self):
        with contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
        self.accepting.join()
        self.listener.close()
        self.disconnect()

    def disconnect(self):
        # A client may reconnect during the loop, and must keep that connection.
        for _ in range(len(self.connections)):
            with contextlib.suppress(OSError):
                self.connections.pop(0).shutdown(socket.SHUT_RDWR)

    def freeze(self):
        self.running.clear()

    def count(self, method):
        return sum(sent == method for sent, _ in self.requests)

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                connection, _ = self.listener.accept()
                self.connections.append(connection)
                threading.Thread(target=self.serve, args=[connection], daemon=True).start()

    def serve(self, connection):
        with connection, contextlib.suppress(OSError, http.client.HTTPException):
            Exchange(connection, None, self)


class Exchange(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        # A client that uses this as its HTTP_PROXY names the server too.
        self.path = re.sub("^http://[^/]+", "", self.path)
        self.body, handle = self.rfile.read(int(self.headers.get("content-length", 0))), Exchange.forward
        self.server.paths.append(self.path)
        if self.path == "/api/instances":
            with self.server.lock:
                handle = self.server.answer_faults.pop(0) if self.server.answer_faults else handle
                self.server.answers.append((json.loads(self.body), self.headers))
        if self.path.startswith("/kv/"):
            with self.server.lock:
                self.server.requests.append((self.command, self.headers))
                handle = self.server.faults.pop(0) if self.server.faults else handle
        self.server.running.wait()
        handle(self)

    do_PUT = do_PATCH = do_POST = do_DELETE = do_GET

    def do_CONNECT(self):
        self.begin(200, [])
        self.close_connection = False

    @contextlib.contextmanager
    def upstream(self):
        with contextlib.closing(http.client.HTTPConnection(HOST, self.server.node.port)) as connection:
            headers = {name.lower(): ",".join(self.headers.get_all(name)) for name in self.headers}
            if token := self.server.tokens.get(self.server.node):
                headers["authorization"] = f"Bearer {token}"
            # Copies act on their timers when an event arrives. More heartbeats make that happen sooner.
            if heartbeat := headers.get("kvs-heartbeat"):
                headers["kvs-heartbeat"] = "1"
            connection.request(self.command, self.path, self.body, headers)
            with connection.getresponse() as response:
                self.server.statuses.append(response.status)
                # The library for Rust takes its limit for silence from this header.
                if "kvs-heartbeat" in response.headers:
                    response.headers.replace_header("kvs-heartbeat", heartbeat)
                yield response

    def forward(self):
        with self.upstream() as response:
            self.begin(response.status, response.getheaders())
            if response.getheader("content-type") != "text/event-stream":
                self.wfile.write(response.read())
                return
            for event in events_in(response):
                self.server.running.wait()
                self.wfile.write(self.server.rewrite(event))

    def begin(self, status, headers):
        self.send_response_only(status)
        for name, value in [*headers, *self.server.headers.items()]:
            self.send_header(*(("connection", "close") if name == "transfer-encoding" else (name, value)))
        self.end_headers()


def events_in(response: http.client.HTTPResponse) -> Iterator[bytes]:
    event = b""
    for line in response:
        event += line
        if line == b"\n":
            yield event
            event = b""


def respond(status, code=None, detail="injected", **headers):
    """With a code, the response is a problem of a node, and otherwise the page of a proxy."""
    problem = {"type": f"urn:kvs:problem:{code}", "title": "Fault", "status": status, "detail": detail}
    body, kind = (json.dumps(problem), "application/problem+json") if code else ("<h1>Sorry</h1>", "text/html")
    headers = {"content_type": kind, "content_length": len(body)} | headers

    def fault(exchange):
        exchange.begin(status, [(name.replace("_", "-"), value) for name, value in headers.items()])
        exchange.wfile.write(body.encode())

    return fault


def lose_response(exchange):
    with exchange.upstream():
        exchange.close_connection = True


def truncate_body(exchange):
    with exchange.upstream() as response:
        exchange.begin(response.status, response.getheaders())
        exchange.wfile.write(response.read()[:10])
        exchange.close_connection = True


def hang(exchange):
    exchange.rfile.read()


def too_few_acks(exchange):
    with exchange.upstream() as response:
        exchange.begin(202, response.getheaders())
        exchange.wfile.write(response.read())
