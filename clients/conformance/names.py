"""Name servers that only the process of one library uses. They need root."""

import contextlib
import socket
import threading
from pathlib import Path

from cluster import HOST, SECOND_HOST


class NameServers:
    """The second one resolves every name to the given addresses. The first one never responds."""

    def __init__(self, folder: Path, addresses: tuple[str, ...] = (HOST,)) -> None:
        self.file, self.addresses = folder / "resolv.conf", addresses
        self.silent, self.working = (socket.socket(type=socket.SOCK_DGRAM) for _ in range(2))
        self.silent.bind((SECOND_HOST, 53))
        self.working.bind((HOST, 53))
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def wrapper(self, delay: int = 0) -> list[str]:
        """A command that runs its arguments with these servers, so that each lookup takes `delay` seconds."""
        servers = [self.silent, self.working] if delay else [self.working]
        lines = [f"nameserver {server.getsockname()[0]}" for server in servers] + [f"options timeout:{delay or 5}"]
        self.file.write_text("\n".join(lines) + "\n")
        return ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/resolv.conf && exec "$@"', str(self.file)]

    def serve(self) -> None:
        with contextlib.suppress(OSError, ValueError):
            while True:
                query, sender = self.working.recvfrom(512)
                question = query[12 : query.index(0, 12) + 5]
                is_ipv4 = question[-3] == 1
                answers = [b"\xc0\x0c\0\1\0\1\0\0\0\5\0\4" + socket.inet_aton(ip) for ip in self.addresses if is_ipv4]
                header = query[:2] + b"\x81\x80\0\1\0" + bytes([len(answers), 0, 0, 0, 0])
                self.working.sendto(header + question + b"".join(answers), sender)

    def close(self) -> None:
        self.silent.close()
        # This fails for a socket without a peer, but still ends the wait for a query.
        with contextlib.suppress(OSError):
            self.working.shutdown(socket.SHUT_RDWR)
        self.thread.join(10)
        self.working.close()
