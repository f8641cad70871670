"""Asks a proxy for a connection to a server."""

import ipaddress
from base64 import b64encode

import httpx

from ._channel import Channel
from ._http import Http
from ._proxies import endpoint


def authorization(proxy: httpx.URL) -> list[tuple[bytes, bytes]]:
    credentials = b64encode(f"{proxy.username}:{proxy.password}".encode())
    return [(b"proxy-authorization", b"Basic " + credentials)] if proxy.userinfo else []


async def connect_by_http(channel: Channel, proxy: httpx.URL, server: httpx.URL, deadline: float) -> None:
    host, port = endpoint(server)
    target = (f"[{host}]:{port}" if ":" in host else f"{host}:{port}").encode()
    response = await Http(channel).request("CONNECT", target, [(b"host", target), *authorization(proxy)], b"", deadline)
    if response.status_code >= 300:
        raise ConnectionError(f"the proxy has refused a tunnel with the status {response.status_code}")


async def connect_by_socks(channel: Channel, proxy: httpx.URL, server: httpx.URL, deadline: float) -> None:
    """Follows RFC 1928, and RFC 1929 for a password. The proxy looks up the name."""
    received = bytearray()

    async def read(count: int) -> bytes:
        while len(received) < count:
            if not (data := await channel.receive(deadline)):
                raise ConnectionError("the proxy has closed the connection")
            received.extend(data)
        taken, received[:count] = bytes(received[:count]), b""
        return taken

    async def ask(message: bytes, expected: int, subject: str) -> None:
        await channel.send(message, deadline)
        if (code := (await read(2))[1]) != expected:
            raise ConnectionError(f"the proxy has refused {subject} with the SOCKS code {code}")

    method = 2 if proxy.userinfo else 0
    await ask(bytes([5, 1, method]), method, "the method of authentication")
    if proxy.userinfo:
        await ask(b"\1" + _counted(proxy.username) + _counted(proxy.password), 0, "the password")
    host, port = endpoint(server)
    await ask(b"\5\1\0" + _socks_address(host) + port.to_bytes(2), 0, "a tunnel")
    # The reply ends with the proxy's own address and port.
    kind = (await read(2))[1]
    await read(({1: 4, 4: 16}.get(kind) or (await read(1))[0]) + 2)


def _socks_address(host: str) -> bytes:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return b"\3" + _counted(host)
    return (b"\1" if address.version == 4 else b"\4") + address.packed


def _counted(text: str) -> bytes:
    if len(data := text.encode()) > 255:
        raise ConnectionError("SOCKS allows at most 255 bytes for a name or a password")
    return bytes([len(data)]) + data
