"""The settings of a client: from arguments, environment variables or a mounted Secret."""

import contextlib
import ipaddress
import os
import re
import ssl
from collections.abc import Sequence
from typing import TypedDict
from urllib.parse import urlsplit

from ._channel import relaxed
from ._errors import KvsError
from ._fork import guard
from ._hook import RequestHook
from ._resumption import ResumeAfterFork
from ._setting import File, Secret, Setting

Servers = str | Sequence[str] | None


class Settings(TypedDict, total=False):
    token: str
    """Authenticates the client (KVS_TOKEN)."""
    token_file: File
    """A file with the token (KVS_TOKEN_FILE)."""
    ca: File
    """A PEM file with the authorities to trust instead of those of the system (KVS_CA)."""
    cert: File
    """A PEM file with a client certificate and its key (KVS_CERT)."""
    timeout: float
    """Limits a request with all of its retries. The default is 30 seconds."""
    request_hook: RequestHook
    """Returns a context manager that surrounds one HTTP request, for example a span of a trace."""
    resume_after_fork: ResumeAfterFork
    """Whether the copies of a `Client` resume in every forked process (the default), or only once that uses it."""


class Connector:
    """What requests are sent with, as of the last reading of the files."""

    def __init__(self, servers: Servers, settings: Settings) -> None:
        secret, cert = Secret(), settings.get("cert") or os.getenv("KVS_CERT")
        ca, servers = settings.get("ca") or os.getenv("KVS_CA"), servers or os.getenv("KVS_SERVER")
        # Each named server, and whether it was written with a scheme.
        self._named = [(_base_url(server), "://" in server) for server in _split(servers)] if servers else []
        # The addresses that the Secret came with: its own, or else those in KVS_SERVER.
        self._addresses, self._token = Setting("address", _parse_servers), Setting("token", _parse_token)
        # A server that is named apart from the Secret may have a public certificate.
        parse_authorities = _parse_authorities_beside_system if self._named and not ca else _parse_authorities
        self._ca = Setting("certificate authority", parse_authorities)
        self._cert = Setting("client certificate", _parse_certificate)
        self._open_addresses(secret)
        self._limits_token = False
        self._open_token(settings, None if cert else secret)
        self._ca.open(ca, secret, "ca.crt")
        self._cert.open(cert)
        self.tls: ssl.SSLContext | None = None
        try:
            self._apply_certificates()
        except ValueError as fault:
            raise KvsError(f"the file {cert} {fault}") from fault

    @property
    def urls(self) -> list[str]:
        addresses = self._addresses.value or []
        named = [_resolve(url, addresses, has_scheme=has_scheme) for url, has_scheme in self._named]
        return named or addresses or ["http://127.0.0.1:8080"]

    @property
    def token(self) -> str | None:
        return self._token.value

    @property
    def is_token_from_variable(self) -> bool:
        return self._token.is_from_variable

    def withholds_token(self, url: str) -> bool:
        """Whether there is a token that is not for the node with this base URL.

        The scheme does not count, since a node gets plain HTTP only if the Secret allows that.
        """
        recipients = self._addresses.value if self._limits_token else None
        return bool(self.token) and recipients is not None and _with_tls(url) not in map(_with_tls, recipients)

    def reload(self) -> bool:
        """Reads all files again, and returns whether requests need new connections."""
        last = self.urls, self._applied
        # The address comes first: if the Secret changes in between, a new address still gets its authority and token.
        for setting in self._addresses, self._ca, self._cert, self._token:
            setting.reload()
        if last != (self.urls, (self._ca.value, self._cert.value)):
            # A context takes a client certificate only from its file, so a new authority waits until that is valid.
            with contextlib.suppress(ValueError):
                self._apply_certificates()
        return last != (self.urls, self._applied)

    def _open_token(self, settings: Settings, secret: Secret | None) -> None:
        text, file = settings.get("token"), settings.get("token_file")
        if not text and not file:
            text, file = os.getenv("KVS_TOKEN"), os.getenv("KVS_TOKEN_FILE")
        if not text:
            self._token.open(file, secret, "token")
            self._limits_token = bool(secret and not file and self._named)
            return
        try:
            self._token.value = _parse_token(text.strip(), None)
        except ValueError as fault:
            raise KvsError(f"the token {fault}") from None

    def _open_addresses(self, secret: Secret) -> None:
        if listed := os.getenv("KVS_SERVER"):
            try:
                self._addresses.value = base_urls(listed)
            except KvsError:
                self._addresses.value = []
        self._addresses.open(None, secret, "url")

    def _apply_certificates(self) -> None:
        context = self._ca.value or self.tls
        # Loading the authorities of the system takes long, and plain HTTP needs none.
        if not context and (self._cert.file or any(url.startswith("https:") for url in self.urls)):
            context = relaxed(ssl.create_default_context())
        if context and self._cert.file:
            # Other threads may be opening connections with this context.
            with guard():
                _load_certificate(context, self._cert.file)
        self.tls, self._applied = context, (self._ca.value, self._cert.value)


def base_urls(servers: str | Sequence[str]) -> list[str]:
    return [_base_url(server) for server in _split(servers)]


def _split(servers: str | Sequence[str]) -> list[str]:
    listed = servers.split(",") if isinstance(servers, str) else list(servers)
    # No address has this sign. What precedes it may be a password, even across commas.
    if "@" in (text := ",".join(listed)):
        listed = [f"***@{text.rpartition('@')[2].partition(',')[0]}"]
    return [server.strip() for server in listed]


def _base_url(server: str) -> str:
    with contextlib.suppress(ValueError):
        url = urlsplit(server if "://" in server else f"http://{server}")
        if url.scheme in ("http", "https") and url.hostname and not re.search(r"^unix:|[?#@\s]", server):
            port = "" if url.port or "://" in server else ":8080"
            # A node can refuse plain HTTP only after the token has crossed the network.
            scheme = url.scheme if "://" in server or _is_loopback(url.hostname) else "https"
            return f"{scheme}://{url.netloc}{port}{url.path.rstrip('/')}"
    raise KvsError(f"{server!r} is not an address such as db1:8080 or https://db1")


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _resolve(url: str, addresses: list[str], *, has_scheme: bool) -> str:
    """A named server gets TLS if the Secret has it so, which keeps the token from going out in clear.

    One without a scheme also follows the Secret to plain HTTP.
    """
    if _with_tls(url) in addresses:
        return _with_tls(url)
    plain = f"http://{url.partition('://')[2]}"
    return plain if not has_scheme and plain in addresses else url


def _with_tls(url: str) -> str:
    return f"https://{url.partition('://')[2]}"


def _parse_servers(text: str, _: File | None) -> list[str]:
    text = ",".join(line.strip().removesuffix(",") for line in text.splitlines() if line.strip())
    # The beginning of a half-written `https://db` would pass for the name of a host.
    if any(scheme.startswith(server.strip()) for server in text.split(",") for scheme in ("http://", "https://")):
        raise ValueError("has no complete address")
    try:
        return base_urls(text)
    except KvsError as error:
        raise ValueError(f"is invalid: {error}") from error


def _parse_token(text: str, _: File | None) -> str:
    if not re.fullmatch("[!-~]+", text):
        raise ValueError(
            "has characters other than visible ASCII, such as line breaks or spaces" if text else "is empty"
        )
    return text


def _parse_authorities(text: str, file: File | None) -> ssl.SSLContext:
    try:
        # Without any text, the context would trust the authorities of the system.
        return relaxed(ssl.create_default_context(cafile=file, cadata=None if file else text or "none"))
    except (OSError, TypeError) as error:
        raise ValueError(f"has no certificate in PEM, or a damaged one: {error}") from error


def _parse_authorities_beside_system(text: str, file: File | None) -> ssl.SSLContext:
    context = _parse_authorities(text, file)
    context.load_default_certs()
    return context


def _parse_certificate(text: str, file: File | None) -> str:
    # A failure can leave a context without its key, so the one that is in use gets only a certificate that was checked.
    _load_certificate(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), file or os.devnull)
    return text


def _load_certificate(context: ssl.SSLContext, file: File) -> None:
    is_encrypted = False

    def passphrase() -> str:
        """OpenSSL calls this for an encrypted key, instead of prompting."""
        nonlocal is_encrypted
        is_encrypted = True
        return ""

    try:
        context.load_cert_chain(file, password=passphrase)
    except OSError as error:
        if is_encrypted:
            advice = "decrypt the key with `openssl pkey`"
            raise ValueError(f"has a key with a passphrase, which is not supported; {advice}") from error
        raise ValueError(f"needs a certificate and its key in PEM: {error}") from error
