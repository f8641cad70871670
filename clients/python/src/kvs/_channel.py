"""A stream of bytes over TCP, with any number of layers of TLS."""

import contextlib
import re
import ssl
from collections.abc import Callable, Iterator
from typing import Protocol

from ._descriptor import Socket
from ._fork import guard
from ._io import READ_SIZE, Io

_CERTIFICATE_ALERT = re.compile("ALERT_.*(CERTIFICATE|UNKNOWN_CA|ACCESS_DENIED|DECRYPT_ERROR)")
# OpenSSL's reasons for a response that is not TLS, which depend on its version.
_NOT_TLS = ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "PACKET_LENGTH_TOO_LONG")
# OpenSSL's codes for a wrong signature, and for a chain that leads to no trusted authority.
_UNKNOWN_AUTHORITY = (7, 18, 19, 20, 21)


class CertificateRefusedError(OSError):
    """The server has ended the handshake, so it has not read a request."""


class Channel(Protocol):
    async def send(self, data: bytes, deadline: float) -> None: ...

    async def receive(self, deadline: float) -> bytes:
        """All that has arrived, or nothing at the end."""


class Tcp:
    def __init__(self, io: Io, sock: Socket) -> None:
        self._io, self._socket = io, sock

    async def send(self, data: bytes, deadline: float) -> None:
        await self._io.send(self._socket, data, deadline)

    async def receive(self, deadline: float) -> bytes:
        return await self._io.receive(self._socket, deadline)

    def is_quiet(self) -> bool:
        return self._io.is_quiet(self._socket)

    def close(self) -> None:
        self._io.close(self._socket)


class Tls:
    def __init__(self, below: Channel, context: ssl.SSLContext, host: str) -> None:
        self._below, self._incoming, self._outgoing = below, ssl.MemoryBIO(), ssl.MemoryBIO()
        self._has_received = False
        # Another thread may be loading a renewed certificate into the context.
        with guard():
            self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host)

    async def shake_hands(self, deadline: float) -> Tls:
        await self._perform(self._tls.do_handshake, deadline)
        return self

    async def send(self, data: bytes, deadline: float) -> None:
        await self._perform(lambda: self._tls.write(data), deadline)
        await self._flush(deadline)

    async def receive(self, deadline: float) -> bytes:
        parts = []
        with contextlib.suppress(ssl.SSLEOFError, ssl.SSLZeroReturnError):  # HTTP notices a truncated message.
            parts.append(await self._perform(lambda: self._tls.read(READ_SIZE), deadline))
            self._has_received = True
            with contextlib.suppress(ssl.SSLWantReadError):
                while parts[-1]:
                    parts.append(self._tls.read(READ_SIZE))
        return b"".join(parts)

    async def _perform[T](self, operation: Callable[[], T], deadline: float) -> T:
        while True:
            try:
                return operation()
            except ssl.SSLWantReadError:
                pass
            except ssl.SSLError as error:
                # In TLS 1.3, the verdict on the client's certificate arrives instead of the first response.
                if not self._has_received and _CERTIFICATE_ALERT.search(reason := str(error.reason)):
                    raise CertificateRefusedError(_refusal(reason)) from error
                raise
            await self._flush(deadline)
            if data := await self._below.receive(deadline):
                self._incoming.write(data)
            else:
                self._incoming.write_eof()

    async def _flush(self, deadline: float) -> None:
        if data := self._outgoing.read():
            await self._below.send(data, deadline)


def relaxed(context: ssl.SSLContext) -> ssl.SSLContext:
    """By default, Python refuses authorities that other clients accept, such as that of a plain `openssl req -x509`."""
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


@contextlib.contextmanager
def advising() -> Iterator[None]:
    """Adds the remedy to a failed handshake with a node."""
    try:
        yield
    except ssl.SSLError as error:
        if error.reason in _NOT_TLS:
            advice = "if it is a node of 0.5 or allows plain HTTP, begin its address with http://"
            error.strerror = f"the server does not use TLS; {advice}"
        elif isinstance(error, ssl.SSLCertVerificationError) and error.verify_code in _UNKNOWN_AUTHORITY:
            error.strerror = f"{error}; name the file of its CA in KVS_CA (on a node, `kvs ca` prints the store's CA)"
        raise


def _refusal(reason: str) -> str:
    if reason.endswith("REQUIRED"):
        return "it requires a client certificate (KVS_CERT)"
    return f"it has refused the client certificate ({reason.partition('ALERT_')[2].lower().replace('_', ' ')})"
