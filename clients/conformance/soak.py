"""Runs all libraries against three nodes that are killed and frozen in turn, after measuring their live copies."""

import contextlib
import itertools
import json
import signal
import statistics
import sys
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import Cluster, eventually
from library import DRIVERS, Library, LibraryError

OUTAGE, RECOVERY = 12, 6


def measure(language, client, node):
    """From before a write to another node until the driver has reported the callback."""
    times, writes = [], []
    for number in range(300):
        client.send("changed")
        began = time.perf_counter()
        node.request("PUT", f"/kv/latency/{language}/a", str(number))
        writes.append((time.perf_counter() - began) * 1000)
        client.receive()
        times.append((time.perf_counter() - began) * 1000)
        time.sleep(0.02)
    return f"median {statistics.median(times):.1f} ms, and {statistics.median(writes):.1f} ms for the write alone"


def work(language, client, stop):
    """Each key has one writer, so a read has only one correct result. A mere subscriber checks only its copy."""
    counts, written, copy = Counter(rounds=0, stale_reads=0, copy_went_back=0, errors=0), {}, {}
    while not stop.wait(0.05):
        counts["rounds"] += 1
        number = counts["rounds"]
        key = f"soak/{language}/{number % 10}"
        if client.is_complete:
            try:
                if number % 7 == 0 and written.pop(key, None):
                    client.delete(key)
                else:
                    client.put(key, value=number)
                    written[key] = number
                    counts["stale_reads"] += client.value(key) != number
                tree = {key: entry["value"] for key, entry in client.tree(f"soak/{language}")}
                counts["stale_reads"] += tree != written
            except LibraryError as error:
                counts["errors"] += 1
                print(f"{language}: {error}", flush=True)
        values = client.values()
        counts["copy_went_back"] += any(value < copy.get(name, 0) for name, value in values.items())
        copy |= values
    return counts


def disturb(nodes, seconds):
    end, faults = time.monotonic() + seconds, Counter()
    for node, fault in zip(itertools.cycle(nodes), itertools.cycle(["killed", "frozen"])):
        if time.monotonic() > end:
            break
        faults[fault] += 1
        node.kill() if fault == "killed" else node.process.send_signal(signal.SIGSTOP)
        time.sleep(OUTAGE)
        node.start() if fault == "killed" else node.process.send_signal(signal.SIGCONT)
        time.sleep(RECOVERY)
    return faults


def content(node):
    items = json.loads(node.request("GET", "/kv/soak/_tree")[1])["items"]
    return {item["key"].removeprefix("soak/"): item["data"] for item in items}


def main(minutes):
    with (
        tempfile.TemporaryDirectory() as folder,
        Cluster(Path(folder), 3, session_wait="5s") as cluster,
        contextlib.ExitStack() as stack,
    ):
        clients, stop = {}, threading.Event()
        for language in DRIVERS:
            servers = ",".join(node.url for node in cluster.nodes)
            client = clients[language] = Library(language, server=servers, token=cluster.token)
            stack.callback(client.kill)
            client.connect(timeout=30)
            client.live(f"latency/{language}")
            print(f"{language}: {measure(language, client, cluster.nodes[1])}", flush=True)
            client.close()
            client.live("soak")
        with ThreadPoolExecutor(len(clients)) as threads:
            workers = {language: threads.submit(work, language, client, stop) for language, client in clients.items()}
            try:
                print(f"nodes: {dict(disturb(cluster.nodes, minutes * 60))}")
            finally:
                stop.set()
        for language, worker in workers.items():
            print(f"{language}: {dict(worker.result())}")
        eventually(lambda: all(c.values() == content(node) for c in clients.values() for node in cluster.nodes))
        print("every live copy equals the content of every node")
        return any(worker.result().total() > worker.result()["rounds"] for worker in workers.values())


sys.exit(main(float(sys.argv[1])))
