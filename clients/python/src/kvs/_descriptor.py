"""A socket that notices if the program has closed its descriptor.

A program that becomes a daemon closes all descriptors, and its next files get the same numbers.
"""

import _socket
import contextlib
import os
import socket
import stat


class Socket(_socket.socket):
    """Its base is not patched by gevent, whose sockets belong to one thread, whereas threads share the pool."""

    _identity: tuple[int, int] | None = None

    def __init__(self, family: int) -> None:
        super().__init__(family, socket.SOCK_STREAM)
        self._identity = _identify(self.fileno())

    def is_owned(self) -> bool:
        """Whether the descriptor is still that of this socket. On Windows, sockets have no such descriptors."""
        return os.name == "nt" or (self._identity is not None and _identify(self.fileno()) == self._identity)

    def interrupt(self) -> None:
        """Ends the connection and all waits for it, but keeps the descriptor."""
        if self.is_owned():
            with contextlib.suppress(OSError):
                self.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        if self.is_owned():
            with contextlib.suppress(OSError):
                super().close()
        else:
            self.detach()

    def __del__(self) -> None:
        self.close()


def _identify(descriptor: int) -> tuple[int, int] | None:
    try:
        status = os.fstat(descriptor)
    except OSError:
        return None
    return (status.st_dev, status.st_ino) if stat.S_ISSOCK(status.st_mode) else None
