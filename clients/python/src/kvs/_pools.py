"""The connections of a client."""

import contextlib
import re
import ssl
from collections.abc import AsyncIterator

import httpx


class Pools:
    """New requests use the pool of the present settings. An earlier one is closed once its last request has ended."""

    def __init__(self, urls: list[str], tls: ssl.SSLContext) -> None:
        self._users: dict[httpx.AsyncClient, int] = {}
        self.renew(urls, tls)

    def renew(self, urls: list[str], tls: ssl.SSLContext) -> None:
        is_local = all(re.match(r"\w+://(localhost\b|127\.|\[::1])", url) for url in urls)
        self.current = httpx.AsyncClient(
            verify=tls,
            trust_env=not is_local,
            timeout=None,
            limits=httpx.Limits(max_connections=None, max_keepalive_connections=20, keepalive_expiry=30),
        )
        self._users[self.current] = 0

    @contextlib.asynccontextmanager
    async def use(self) -> AsyncIterator[httpx.AsyncClient]:
        while unused := [pool for pool, users in self._users.items() if not users and pool is not self.current]:
            del self._users[unused[0]]
            await unused[0].aclose()
        pool = self.current
        self._users[pool] += 1
        try:
            yield pool
        finally:
            self._users[pool] -= 1

    async def aclose(self) -> None:
        for pool in list(self._users):
            await pool.aclose()
