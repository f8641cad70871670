"""Looks up names. A lookup outlasts the attempt that began it, so a later attempt succeeds even if DNS is slow."""

import contextlib
import ipaddress
import math
import socket
from collections.abc import Iterable
from time import monotonic
from typing import Any

from ._fork import guard, register
from ._io import Io
from ._threads import calls, start_thread

Endpoint = tuple[str, int]
Address = tuple[int, Any]

# The result of a lookup that took more than `_SLOW` seconds is used for `_KEPT` seconds. Others are used once.
_SLOW, _KEPT = 1, 30


class _Lookup:
    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint, self.usable_until = endpoint, math.inf
        self.result: list[Address] | OSError | None = None
        self.waiters: list[Io] = []

    def run(self) -> None:
        began = monotonic()
        try:
            found = calls().getaddrinfo(*self.endpoint, type=socket.SOCK_STREAM)
            self.result = [(family, address) for family, *_, address in found]
        except Exception as error:
            self.result = OSError(f"cannot look up {self.endpoint[0]}: {error}")
        self.usable_until = monotonic() + (_KEPT if monotonic() - began > _SLOW else 0)
        for io in self.waiters.copy():
            io.notify()


class Resolver:
    def __init__(self) -> None:
        self._lookups: dict[Endpoint, _Lookup] = {}
        register(self)

    async def resolve(self, io: Io, endpoint: Endpoint, deadline: float, others: Iterable[Endpoint]) -> list[Address]:
        """If the time is not enough, this begins to look up `others`, which the next attempts will need."""
        lookup = self._begin(endpoint)
        lookup.waiters.append(io)
        try:
            await io.until(lambda: lookup.result is not None, deadline)
        finally:
            lookup.waiters.remove(io)
        if lookup.result is None:
            for other in others:
                self._begin(other)
            raise TimeoutError(f"the lookup of {endpoint[0]} has not finished")
        if isinstance(lookup.result, OSError):
            self.forget(endpoint)
            raise lookup.result
        return lookup.result

    def forget(self, endpoint: Endpoint) -> None:
        with guard():
            self._lookups.pop(endpoint, None)

    def after_fork(self) -> None:
        self._lookups = {
            endpoint: lookup for endpoint, lookup in self._lookups.items() if lookup.usable_until < math.inf
        }

    def _begin(self, endpoint: Endpoint) -> _Lookup:
        lookup = _Lookup(endpoint)
        with contextlib.suppress(ValueError):
            # An address with a zone needs the system to find the number of its interface.
            if "%" not in endpoint[0]:
                is_ipv4 = ipaddress.ip_address(endpoint[0]).version == 4
                lookup.result = [(socket.AF_INET if is_ipv4 else socket.AF_INET6, endpoint)]
                return lookup
        with guard():
            if (earlier := self._lookups.get(endpoint)) and monotonic() < earlier.usable_until:
                return earlier
            self._lookups[endpoint] = lookup
        try:
            start_thread(lookup.run)
        except BaseException:
            self.forget(endpoint)
            raise
        return lookup
