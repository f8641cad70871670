"""Real nodes on this machine."""

import http.client
import itertools
import json
import os
import re
import subprocess
import time
from base64 import b64encode
from urllib.parse import quote

# Each process has loopback addresses of its own, and ports that the kernel gives to no connection. So no other
# program can take the port of a server while that is down.
PID = os.getpid()
HOST, SECOND_HOST = (f"127.{base + (PID >> 16)}.{PID >> 8 & 255}.{PID & 255}" for base in (64, 128))
PORTS = itertools.count(23000)
ENVIRONMENT = {name: text for name, text in os.environ.items() if not re.match(r"(?i)KVS|.*_proxy$", name)}
DEADLINE = 90


def eventually(probe, expected=True):
    end = time.monotonic() + DEADLINE
    while (found := probe()) != expected:
        assert time.monotonic() < end, f"still {found!r} instead of {expected!r}"
        time.sleep(0.05)


def kvs(folder, *arguments):
    command, environment = [os.environ["KVS_BIN"], *arguments], ENVIRONMENT | {"HOME": str(folder)}
    return subprocess.check_output(command, cwd=folder, env=environment, text=True).strip()


class Node:
    def __init__(self, folder, settings, tls):
        self.folder, self.port, self.peer_port, self.tls, self.root = folder, next(PORTS), next(PORTS), tls, ""
        self.url = f"{'https' if tls else 'http'}://{HOST}:{self.port}"
        self.config = folder / f"node{self.port}.yaml"
        own = {"bind_address": HOST, "port": self.port, "peer_port": self.peer_port, "data_dir": f"data{self.port}"}
        self.config.write_text(json.dumps({"node_id": self.config.stem, "cluster_file": "c.kvs"} | own | settings))

    def start(self):
        with self.config.with_suffix(".log").open("a") as log:
            command, environment = [os.environ["KVS_BIN"], "run", self.config], ENVIRONMENT | {"HOME": str(self.folder)}
            self.process = subprocess.Popen(command, cwd=self.folder, env=environment, stdout=log, stderr=log)
        eventually(lambda: self.serves("GET", "/readyz"))

    def kill(self):
        self.process.kill()
        self.process.wait()

    def serves(self, *request):
        assert self.process.poll() is None, self.config.with_suffix(".log").read_text()
        try:
            return self.request(*request)[0] in (200, 201)
        except OSError:
            return False

    def request(self, method, path, body=None):
        if self.tls:
            connection = http.client.HTTPSConnection(HOST, self.port, timeout=DEADLINE, context=self.tls)
        else:
            connection = http.client.HTTPConnection(HOST, self.port, timeout=DEADLINE)
        headers = {"authorization": f"Bearer {self.root}", "prefer": "wait=25"} if self.root else {}
        try:
            connection.request(method, path, body and body.encode(), headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()


class Cluster:
    """Its writes return once every node has them. Clusters in the same folder have the same cluster file."""

    def __init__(self, folder, size, tls_context=None, **settings):
        self.folder, self.size, self.tls, self.settings, self.nodes = folder, size, tls_context, settings, []

    def __enter__(self):
        try:
            if not (self.folder / "c.kvs").exists():
                kvs(self.folder, "cluster", "new", "--out", "c.kvs")
            for _ in range(self.size):
                seeds = {
                    "seed_nodes": [f"peer://{HOST}:{node.peer_port}" for node in self.nodes],
                    "session_wait": "25s",
                    "digest_leaves": 65536,
                    # The first node would wait five seconds for members that look for it.
                    "seed_timeout": "1m" if self.nodes else "1s",
                }
                self.nodes.append(Node(self.folder, seeds | self.settings, self.tls))
                self.nodes[-1].start()
            file = self.folder / f"data{self.nodes[0].port}/root-token"
            eventually(lambda: file.exists() and bool(file.read_text()))
            for node in self.nodes:
                node.root = file.read_text().strip()
                eventually(lambda node=node: node.serves("PUT", f"/kv/ready?acks={self.size}", "1"))
            self.write("POST", "/api/users", '{"name": "app", "scopes": ["read", "write", "delete"]}')
            self.token = self.new_token()["token"]
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            node.kill()

    def write(self, method, path, body=None, query=""):
        responses = []

        def is_executed():
            responses.append(self.nodes[0].request(method, f"{quote(path)}?acks={self.size}{query}", body))
            return responses[-1][0] != 503

        eventually(is_executed)
        status, text = responses[-1]
        assert status in (200, 201, 204), text
        return text and json.loads(text)

    def put(self, key, value, ttl=None):
        return self.write("PUT", f"/kv/{key}", json.dumps(value), f"&ttl={ttl}s" if ttl else "")

    def put_text(self, key, text, content_type="text/plain"):
        data = b64encode(text if isinstance(text, bytes) else text.encode()).decode()
        self.batch([{"op": "put", "key": key, "content_type": content_type, "data_base64": data}])

    def put_together(self, prefix, **values):
        self.batch([{"op": "put", "key": f"{prefix}/{name}", "value": value} for name, value in values.items()])

    def batch(self, items, **fields):
        results = self.write("POST", "/kv/_batch", json.dumps({"items": items} | fields))["items"]
        assert all(result["status"] < 300 for result in results), results

    def delete(self, key):
        self.write("DELETE", f"/kv/{key}")

    def ca(self) -> str:
        """The certificate of the store's own authority, in PEM."""
        status, pem = self.nodes[0].request("GET", "/ca.crt")
        assert status == 200, pem
        return pem

    def new_token(self, **fields):
        return self.write("POST", "/api/tokens", json.dumps({"user": "app", "ttl": "1d"} | fields))
