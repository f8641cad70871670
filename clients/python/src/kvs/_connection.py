"""One connection to a node.

httpx provides the requests and responses, but not the connections. Its pool keeps a connection forever if asyncio
cancels a task at one of the pool's locks, and its blocking form can neither be interrupted nor keep a total deadline.
Here, the user of a connection owns its socket, and closes that without waiting.
"""

import contextlib
import ssl
import zlib
from collections.abc import Iterator
from dataclasses import dataclass
from typing import cast

import h11
import httpx

from . import _tunnel
from ._channel import CertificateRefusedError, Channel, Tcp, Tls, advising, relaxed
from ._errors import KvsError, NetworkError
from ._http import Http
from ._io import Io
from ._proxies import Proxies, endpoint
from ._race import Race
from ._resolver import Endpoint, Resolver


@dataclass(frozen=True)
class Network:
    """How nodes are reached with the present settings."""

    urls: list[str]
    tls: ssl.SSLContext | None
    """It exists at least if a URL has the scheme https."""
    proxies: Proxies
    resolver: Resolver

    def first_hops(self) -> Iterator[Endpoint]:
        for url in self.urls:
            with contextlib.suppress(ValueError, httpx.InvalidURL):
                yield endpoint(self.proxies.choose(httpx.URL(url)) or httpx.URL(url))


class Connection:
    def __init__(self, io: Io, network: Network, url: str) -> None:
        self._io, self.network, self.url = io, network, url
        self._proxy: httpx.URL | None = None
        self._tcp: Tcp | None = None
        self._is_forwarded = self._is_sent = self.has_intermediary = False

    async def request(self, request: httpx.Request, connect_by: float, deadline: float) -> httpx.Response:
        """Returns the response without its body."""
        with self._translating_errors():
            self._is_sent = False
            if not self._tcp:
                self._http = Http(await self._open(request.url, min(connect_by, deadline)))
            target, headers = request.url.raw_path, request.headers.raw
            if self._proxy and self._is_forwarded:
                target, headers = b"http://" + request.url.netloc + target, headers + _tunnel.authorization(self._proxy)
            self._is_sent = True
            head = await self._http.request(request.method, target, headers, request.content, deadline)
        response = httpx.Response(head.status_code, headers=list(head.headers))
        self.has_intermediary = self._is_forwarded or "via" in response.headers
        is_compressed = response.headers.get("content-encoding", "").lower() in ("gzip", "deflate")
        # With 32 added, zlib detects both formats.
        self._inflater = zlib.decompressobj(32 + zlib.MAX_WBITS) if is_compressed else None
        return response

    async def read(self, deadline: float) -> bytes:
        """The next part of a stream, or nothing at its end. A proxy may have compressed it against the request."""
        with self._translating_errors():
            while (part := await self._http.read(deadline)) and self._inflater:
                if part := self._inflater.decompress(part):
                    break
            return part

    async def complete(self, head: httpx.Response, deadline: float) -> httpx.Response:
        """Returns the response with its body, which httpx decompresses."""
        parts = []
        with self._translating_errors():
            while part := await self._http.read(deadline):
                parts.append(part)
            body, extensions = b"".join(parts), {"route": self._route}
            return httpx.Response(head.status_code, headers=head.headers, content=body, extensions=extensions)

    def start_next_request(self) -> bool:
        return self._http.start_next_request()

    def is_usable(self) -> bool:
        return bool(self._tcp and self._tcp.is_quiet())

    def close(self) -> None:
        if self._tcp:
            self._tcp.close()

    @property
    def _route(self) -> str:
        return f" (through the proxy {self._proxy.scheme}://{self._proxy.netloc.decode()})" if self._proxy else ""

    async def _open(self, server: httpx.URL, deadline: float) -> Channel:
        proxy = self._proxy = self.network.proxies.choose(server)
        channel: Channel = await self._connect(endpoint(proxy or server), deadline)
        if proxy and proxy.scheme == "https":
            channel = await Tls(channel, _public_authorities(), endpoint(proxy)[0]).shake_hands(deadline)
        if proxy and proxy.scheme.startswith("socks"):
            await _tunnel.connect_by_socks(channel, proxy, server, deadline)
        elif proxy and server.scheme == "https":
            await _tunnel.connect_by_http(channel, proxy, server, deadline)
        else:
            self._is_forwarded = bool(proxy)
        if server.scheme == "https":
            tls = Tls(channel, cast("ssl.SSLContext", self.network.tls), endpoint(server)[0])
            with advising():
                channel = await tls.shake_hands(deadline)
        return channel

    async def _connect(self, hop: Endpoint, deadline: float) -> Tcp:
        addresses = await self.network.resolver.resolve(self._io, hop, deadline, self.network.first_hops())
        try:
            self._tcp = Tcp(self._io, await Race(self._io, deadline).connect(addresses))
        except ConnectionError:
            self.network.resolver.forget(hop)
            raise
        return self._tcp

    @contextlib.contextmanager
    def _translating_errors(self) -> Iterator[None]:
        try:
            yield
        except (OSError, ValueError, h11.ProtocolError, httpx.DecodingError, zlib.error) as error:
            is_refused = isinstance(error, CertificateRefusedError)
            # The messages of h11 quote the bytes that it could not parse.
            reason = "the response is incomplete or invalid" if isinstance(error, h11.ProtocolError) else str(error)
            cause = NetworkError(
                reason or type(error).__name__,
                is_sent=self._is_sent and not is_refused,
                is_timeout=isinstance(error, TimeoutError),
                # These are an invalid proxy and a certificate of the server that is not trusted.
                is_lasting=is_refused or isinstance(error, ValueError),
            )
            cause.__cause__ = error
            raise KvsError(f"no response from {self.url}{self._route}: {cause}") from cause


def _public_authorities() -> ssl.SSLContext:
    context = httpx.create_ssl_context()
    context.load_default_certs()
    return relaxed(context)
