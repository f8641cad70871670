"""Programs in Python that become daemons or start pools of processes."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

import kvs
from cluster import DEADLINE, ENVIRONMENT, Cluster
from test_python import RAW_FORK, START

Run = Callable[..., str]

DAEMON = """
import socket
if child := {fork}():
    os._exit(bool(os.waitpid(child, 0)[1]))
{before}
os.closerange(3, 1024)
"""
FILES = """
files = [open(f"file{number}", "w") for number in range(6)]
for file in files:
    file.write("record")
"""
SOCKETS = """
ends = [end for _ in range(3) for end in socket.socketpair()]
for end in ends:
    end.send(b"a")
{after}
for end in ends:
    end.send(b"b")
assert [end.recv(100) for end in ends] == [b"ab"] * 6
"""
POOL = """
import multiprocessing, os, sys, threading, kvs
context = multiprocessing.get_context("fork")
client, calls = kvs.Client({settings}), context.Queue()
config = client.live(sys.argv[1], on_change=lambda *_: calls.put(os.getpid()))
def use():
    {use}
    return os.getpid()
def callers(count):
    client.put(sys.argv[1] + "/a", 1)
    return {{calls.get(timeout=60) for _ in range(count)}}
with context.Pool(4) as pool:
"""


@pytest.fixture
def run(cluster: Cluster, key: str, tmp_path: Path) -> Run:
    def run(program: str) -> str:
        environment = ENVIRONMENT | {"KVS_SERVER": cluster.nodes[0].url, "KVS_TOKEN": cluster.token}
        command = [sys.executable, "-c", program, key]
        ended = subprocess.run(
            command, env=environment, cwd=tmp_path, timeout=DEADLINE, capture_output=True, text=True, check=False
        )
        assert ended.returncode == 0, ended.stderr
        return ended.stderr

    return run


@pytest.mark.parametrize(("fork", "before"), [("os.fork", ""), ("os.fork", "check(1)"), ("fork", "")])
def test_a_daemon_keeps_its_files_and_its_copy(run: Run, tmp_path: Path, fork: str, before: str) -> None:
    end = "check(2)\nclient.close()\nfor file in files: file.close()\nos._exit(0)"
    run(START + RAW_FORK + DAEMON.format(fork=fork, before=before) + FILES + end)
    assert [file.read_text() for file in tmp_path.iterdir()] == ["record"] * 6


def test_collecting_a_client_closes_no_file_of_a_daemon(run: Run, tmp_path: Path) -> None:
    before = "client = kvs.AsyncClient()\nasyncio.run(client.put(sys.argv[1], 1))"
    end = "del client\ngc.collect()\nfor file in files: file.close()"
    run("import asyncio, gc, os, sys, kvs" + DAEMON.format(fork="os.fork", before=before) + FILES + end)
    assert [file.read_text() for file in tmp_path.iterdir()] == ["record"] * 6


@pytest.mark.parametrize("after", ["check(2)", "client.close()"])
def test_a_daemon_keeps_its_sockets(run: Run, after: str) -> None:
    run(START + DAEMON.format(fork="os.fork", before="check(1)") + SOCKETS.format(after=after))


@pytest.mark.parametrize(("settings", "warnings"), [("", 4), ("resume_after_fork='always'", 0)])
def test_each_process_of_a_pool_calls_back(run: Run, settings: str, warnings: int) -> None:
    log = run(POOL.format(settings=settings, use="") + "    assert len(callers(5)) == len(callers(5)) == 5")
    assert log.count("has not used") == warnings


@pytest.mark.parametrize("use", ["config.snapshot()", "list(client.tree(sys.argv[1]))"])
def test_copies_can_resume_only_where_the_client_is_used(run: Run, use: str) -> None:
    checks = """
    assert pool.apply(threading.active_count) == 1
    assert {os.getpid(), pool.apply(use)} == callers(2) == callers(2)
    """
    assert "has not used" not in run(POOL.format(settings="resume_after_fork='on-use'", use=use) + checks)


def test_a_misspelt_choice_is_refused(cluster: Cluster) -> None:
    with pytest.raises(ValueError, match="on-use"):
        kvs.Client(cluster.nodes[0].url, resume_after_fork="on_use")
