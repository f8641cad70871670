"""The connections of a client that wait for their next request."""

import ssl
from time import monotonic

import httpx

from ._connection import Connection, Network
from ._errors import KvsError
from ._fork import guard
from ._io import Io
from ._proxies import Proxies
from ._resolver import Resolver

_MAX_IDLE_CONNECTIONS, _MAX_IDLE_SECONDS = 20, 30
# Some proxies, such as tinyproxy, close a connection after each response without announcing it. A write that is sent
# just before that has an unknown outcome. A connection that stays open for so many seconds rules out such a proxy.
_CLOSING_SECONDS = 0.5


class Pool:
    def __init__(self, io: Io, urls: list[str], tls: ssl.SSLContext | None) -> None:
        self._io, self.network = io, Network(urls, tls, Proxies(), Resolver())
        # Each has the time of its last use. The oldest is first.
        self._idle: dict[Connection, float] = {}
        # Whether the connections to a URL stay open. It is assumed until there is a sign of a proxy, or a failure.
        self._stays_open: dict[str, bool] = {}

    def renew(self, urls: list[str], tls: ssl.SSLContext | None) -> None:
        """Later requests use new connections. Running ones keep theirs."""
        self.network = Network(urls, tls, Proxies(), self.network.resolver)

    async def send(self, url: str, request: httpx.Request, connect_by: float, deadline: float) -> httpx.Response:
        idle = self._take(url)
        connection = idle or Connection(self._io, self.network, url)
        try:
            response = await connection.complete(await connection.request(request, connect_by, deadline), deadline)
        except BaseException as error:
            connection.close()
            if idle and isinstance(error, KvsError):
                self._stays_open[url] = False
            raise
        self._give_back(connection)
        return response

    def _take(self, url: str) -> Connection | None:
        with guard():
            self._trim()
            for connection in reversed(self._idle_for(url)):
                if self._is_in_doubt(url) and connection.is_usable():
                    if monotonic() - self._idle[connection] < _CLOSING_SECONDS:
                        continue
                    self._stays_open[url] = True
                del self._idle[connection]
                if connection.is_usable():
                    return connection
                connection.close()
        return None

    def _idle_for(self, url: str) -> list[Connection]:
        return [idle for idle in self._idle if idle.url == url]

    def _is_in_doubt(self, url: str) -> bool:
        return not self._stays_open.get(url, True)

    def _give_back(self, connection: Connection) -> None:
        with guard():
            if connection.has_intermediary:
                self._stays_open.setdefault(connection.url, False)
            # Further connections would displace the first one before it has shown that it stays open.
            is_surplus = self._is_in_doubt(connection.url) and self._idle_for(connection.url)
            if connection.start_next_request() and not self._io.is_cancelled and not is_surplus:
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
