"""Connects to the first address of a name that responds, as in RFC 8305 ("Happy Eyeballs")."""

import itertools
from collections.abc import Sequence
from functools import partial
from time import monotonic

from ._descriptor import Socket
from ._fork import guard
from ._io import ClosedError, Io
from ._resolver import Address

# The seconds after which the next attempt begins beside the earlier ones.
_HEAD_START = 0.25


class Race:
    def __init__(self, io: Io, deadline: float) -> None:
        self._io, self._deadline = io, deadline
        self._connecting: set[Socket] = set()
        self._failures: list[Exception] = []
        self._winner: Socket | None = None
        self._is_over = False

    async def connect(self, addresses: Sequence[Address]) -> Socket:
        try:
            if len(addresses) == 1:
                await self._attempt(addresses[0])
            else:
                await self._attempt_all(addresses)
            self._io.check()
            with guard():
                winner, self._winner = self._winner, None
        finally:
            self._end()
        if winner:
            return winner
        raise self._failures[-1] if self._failures else TimeoutError

    async def _attempt_all(self, addresses: Sequence[Address]) -> None:
        for count, address in enumerate(_alternate_families(addresses), 1):
            self._io.spawn(partial(self._attempt, address))
            limit = self._deadline if count == len(addresses) else min(self._deadline, monotonic() + _HEAD_START)
            await self._io.until(partial(self._is_decided, count), limit)
            if self._winner:
                return

    def _is_decided(self, attempts: int) -> bool:
        return bool(self._winner) or len(self._failures) == attempts

    async def _attempt(self, address: Address) -> None:
        sock = None
        try:
            with guard():
                if self._is_over:
                    return
                self._connecting.add(sock := self._io.open(address[0]))
            await self._io.connect(sock, address[1], self._deadline)
            with guard():
                if not self._is_over:
                    self._connecting.remove(sock)
                    self._winner, self._is_over, sock = sock, True, None
        except (OSError, ClosedError) as error:
            self._failures.append(error)
        finally:
            if sock:
                self._io.close(sock)
            self._io.notify()

    def _end(self) -> None:
        with guard():
            self._is_over = True
            if self._winner:
                self._io.close(self._winner)
            # Each attempt closes its own socket, since the number must not be reused during a wait.
            for sock in self._connecting:
                self._io.interrupt(sock)


def _alternate_families(addresses: Sequence[Address]) -> list[Address]:
    """A broken route usually affects all addresses of a family."""
    preferred = [address for address in addresses if address[0] == addresses[0][0]]
    others = [address for address in addresses if address not in preferred]
    return [address for pair in itertools.zip_longest(preferred, others) for address in pair if address]
