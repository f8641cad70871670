"""Two sites behind a load balancer, a distant edge, and applications whose configuration is deployed there."""

import contextlib
import json
import os
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from cluster import ENVIRONMENT, HOST, PORTS, Cluster, Node, eventually, kvs
from latency import far_away
from library import Library
from real_proxies import haproxy

# `Cluster` has a longer wait than nodes have by default.
DEFAULTS = {"session_wait": "5s"}
# The edge pulls this prefix.
ROOT = "teams"
# Seconds, as over a satellite link. Such an edge is often between two requests when a roll call begins.
EDGE_ROUND_TRIP = 0.6

HEALTH_CHECKS = """
defaults
    option redispatch 1
    option httpchk GET /readyz
    default-server check
"""


@dataclass(frozen=True)
class Place:
    """Where applications connect."""

    name: str
    url: str
    token: str


@dataclass(frozen=True)
class Fleet:
    folder: Path
    members: list[Node]
    edge: Node
    places: tuple[Place, Place]
    # The variables with which `kvs apply` reaches the load balancer as a user of its own.
    deployer: dict[str, str]


@contextlib.contextmanager
def run_fleet(folder: Path) -> Iterator[Fleet]:
    with contextlib.ExitStack() as stack:
        for name in ("hub", "edge"):
            (folder / name).mkdir()
        hub = stack.enter_context(run_sites(folder / "hub"))
        balancer = haproxy(*(f"server {node.config.stem} {HOST}:{node.port}" for node in hub.nodes[2:]))
        balancer, log = replace(balancer, config=HEALTH_CHECKS + balancer.config), logging_to(folder / "haproxy.log")
        port = stack.enter_context(balancer.run(folder, hub.nodes[:2], folder, log))
        url, distant_url = f"http://{HOST}:{port}", stack.enter_context(far_away(port, EDGE_ROUND_TRIP))

        hub.write("POST", "/api/users", json.dumps({"name": "deployer", "scopes": ["read", "write", "delete"]}))
        deployer = {"KVS_SERVER": url, "KVS_TOKEN": hub.new_token(user="deployer")["token"], "HOME": str(folder)}
        first, invitation = hub.nodes[0], folder / "invitation"
        options = ["--pull", ROOT, "--hub", distant_url, "--server", first.url, "--token", first.root]
        invitation.write_text(kvs(folder, "edge", "invite", "shop", *options))
        edge = stack.enter_context(Cluster(folder / "edge", 1, edge_file=str(invitation), **DEFAULTS))
        places = Place("proxy", url, hub.token), Place("edge", edge.nodes[0].url, edge.token)
        yield Fleet(folder, hub.nodes, edge.nodes[0], places, deployer)


@contextlib.contextmanager
def run_sites(folder: Path) -> Iterator[Cluster]:
    """The sites fra and iad have two nodes each, and iad dials both nodes of fra."""
    link_ports = [next(PORTS) for _ in range(4)]
    with Cluster(folder, 1, site="fra", link_port=link_ports[0], **DEFAULTS) as hub:

        def add(site: str, seeds: list[Node], links: list[int]) -> None:
            settings = {
                "site": site,
                "link_port": link_ports[len(hub.nodes)],
                "links": [f"{HOST}:{port}" for port in links],
                "seed_nodes": [f"peer://{HOST}:{seed.peer_port}" for seed in seeds],
            }
            hub.nodes.append(node := Node(folder, settings, None))
            node.start()
            node.root = hub.nodes[0].root

        add("fra", hub.nodes[:1], [])
        add("iad", [], link_ports[:2])
        add("iad", hub.nodes[2:], link_ports[:2])
        for node in hub.nodes:
            eventually(lambda node=node: node.serves("PUT", "/kv/ready?acks=2&sites=2", "1"))
        yield hub


def logging_to(file: Path) -> list[str]:
    """A wrapper that appends the standard error of a command to a file."""
    return ["sh", "-c", 'exec "$@" 2>>"$0"', str(file)]


class Application:
    """A driver with one binding."""

    def __init__(self, folder: Path, prefix: str, language: str, place: Place) -> None:
        self.folder, self.prefix, self.language, self.place = folder, prefix, language, place
        self.name = f"{prefix.removeprefix(ROOT + '/').replace('/', '-')}-{place.name}-{language}"
        self.log = logging_to(folder / f"{self.name}.log")
        self.library: Library | None = None

    def start(self) -> None:
        variables = {"server": self.place.url, "token": self.place.token, "instance": self.name}
        self.library = Library(self.language, wrapper=self.log, **variables)
        self.library.connect(timeout=30)
        self.library.bind(self.prefix)

    def kill(self) -> None:
        if self.library:
            self.library.kill()

    def release(self) -> str:
        """The setting `name`, which differs in each deployment."""
        assert self.library
        return self.library.setting("name")

    def history(self) -> list[object]:
        """The versions of its keys in the store, including those that a binding would refuse."""
        options = ["--json", "--server", self.place.url, "--token", self.place.token]
        lines = (kvs(self.folder, "history", f"{self.prefix}/{key}", *options) for key in ("name", "port"))
        return [[json.loads(line)["uuid"] for line in text.splitlines()] for text in lines]


@dataclass(frozen=True)
class Rollout:
    """A finished `kvs apply`."""

    code: int
    # Its standard output and error, with the time at which each line came.
    lines: list[tuple[float, str]]

    def time_of(self, event: str) -> float | None:
        """When the first stage reported this event."""
        events = ((at, json.loads(line).get("event")) for at, line in self.lines if line.startswith("{"))
        return next((at for at, found in events if found == event), None)

    def __str__(self) -> str:
        return "\n".join([*(f"    {clock(at)} {line}" for at, line in self.lines), f"    exit code {self.code}"])


def clock(at: float) -> str:
    """A monotonic time as the time of day in UTC, which the logs of nodes have too."""
    wall = time.time() - time.monotonic() + at
    return f"{time.strftime('%H:%M:%S', time.gmtime(wall))}.{int(wall * 10) % 10}"


class Team:
    """A manifest with two stages. Each has one application behind the load balancer, and one at the edge."""

    def __init__(self, fleet: Fleet, name: str, languages: list[str]) -> None:
        self.fleet, self.name, self.folder = fleet, name, fleet.folder / name
        prefixes, unused = [f"{ROOT}/{name}/{stage}" for stage in ("canary", "main")], iter(languages)
        self.canary, self.main = (
            [Application(fleet.folder, prefix, next(unused), place) for place in fleet.places] for prefix in prefixes
        )
        self.applications = self.canary + self.main
        stages = [{"prefix": at, "from": ["base"], "instances": {"app": "100%", "edge:app": "100%"}} for at in prefixes]
        (self.folder / "base").mkdir(parents=True)
        (self.folder / "kvs-apply.yaml").write_text(json.dumps({"stages": stages, "merge": True}))

    def apply(self, release: str, *options: str, port: object = 80) -> Rollout:
        for key, value in {"name": release, "port": port}.items():
            (self.folder / f"base/{key}.json").write_text(json.dumps(value))
        command = [os.environ["KVS_BIN"], "apply", str(self.folder), "--yes", "--json", *options]
        environment, pipe = ENVIRONMENT | self.fleet.deployer, subprocess.PIPE
        with subprocess.Popen(command, env=environment, stdout=pipe, stderr=subprocess.STDOUT, text=True) as process:
            assert process.stdout
            lines = [(time.monotonic(), line.rstrip()) for line in process.stdout]
        rollout = Rollout(process.returncode, lines)
        with self.folder.with_suffix(".log").open("a") as log:
            print(f"{release}\n{rollout}", file=log)
        return rollout
