"""A relay that makes a server seem far away."""

import contextlib
import queue
import socket
import socketserver
import threading
import time
from collections.abc import Iterator

from cluster import HOST, PORTS


@contextlib.contextmanager
def far_away(port: int, round_trip: float) -> Iterator[str]:
    """Yields the address of a relay to a port, which delays all data by half of `round_trip` seconds."""

    class Relay(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection((HOST, port)) as server:
                threading.Thread(target=copy, args=[server, self.request, round_trip / 2], daemon=True).start()
                copy(self.request, server, round_trip / 2)

    with socketserver.ThreadingTCPServer((HOST, next(PORTS)), Relay) as relay:
        relay.daemon_threads = True
        threading.Thread(target=relay.serve_forever).start()
        try:
            yield f"http://{HOST}:{relay.server_address[1]}"
        finally:
            relay.shutdown()


def copy(source: socket.socket, target: socket.socket, delay: float) -> None:
    """Receives in a thread of its own, so that the delays of successive chunks do not add up."""
    chunks = queue.Queue[tuple[float, bytes]]()

    def receive() -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                chunks.put((time.monotonic() + delay, data))
        chunks.put((time.monotonic() + delay, b""))

    threading.Thread(target=receive, daemon=True).start()
    with contextlib.suppress(OSError):
        while True:
            due, data = chunks.get()
            time.sleep(max(0, due - time.monotonic()))
            if not data:
                break
            target.sendall(data)
        target.shutdown(socket.SHUT_RDWR)
