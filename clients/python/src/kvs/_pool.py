"""The connections of a client that wait for their next request."""

import ssl
from time import monotonic

import httpx

from ._connection import Connection, Network
from ._fork import guard
from ._io import Io
from ._proxies import Proxies
from ._resolver import Resolver

_MAX_IDLE_CONNECTIONS, _MAX_IDLE_SECONDS = 20, 30


class Pool:
    def __init__(self, io: Io, urls: list[str], tls: ssl.SSLContext | None) -> None:
        self._io, self.network = io, Network(urls, tls, Proxies(), Resolver())
        # Each has the time of its last use. The oldest is first.
        self._idle: dict[Connection, float] = {}

    def renew(self, urls: list[str], tls: ssl.SSLContext | None) -> None:
        """Later requests use new connections. Running ones keep theirs."""
        self.network = Network(urls, tls, Proxies(), self.network.resolver)

    async def send(self, url: str, request: httpx.Request, connect_by: float, deadline: float) -> httpx.Response:
        connection = self._take(url)
        try:
            response = await connection.complete(await connection.request(request, connect_by, deadline), deadline)
        except BaseException:
            connection.close()
            raise
        self._give_back(connection)
        return response

    def _take(self, url: str) -> Connection:
        with guard():
            self._trim()
            for connection in reversed([idle for idle in self._idle if idle.url == url]):
                del self._idle[connection]
                if connection.is_usable():
                    return connection
                connection.close()
        return Connection(self._io, self.network, url)

    def _give_back(self, connection: Connection) -> None:
        with guard():
            if connection.start_next_request() and not self._io.is_cancelled:
                self._idle[connection] = monotonic()
                self._trim()
            else:
                connection.close()

    def _trim(self) -> None:
        for connection, used_at in list(self._idle.items()):
            is_outdated = connection.network is not self.network or monotonic() - used_at > _MAX_IDLE_SECONDS
            if is_outdated or len(self._idle) > _MAX_IDLE_CONNECTIONS:
                del self._idle[connection]
                connection.close()
