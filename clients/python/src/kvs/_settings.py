"""The settings of a client: from arguments, environment variables or a mounted Secret."""

import contextlib
import logging
import os
import re
import ssl
from collections.abc import Sequence
from pathlib import Path
from typing import TypedDict
from urllib.parse import urlsplit

from ._errors import KvsError

File = str | os.PathLike[str]
Servers = str | Sequence[str] | None


class Settings(TypedDict, total=False):
    token: str
    """Authenticates the client (KVS_TOKEN)."""
    token_file: File
    """Has the token, and is read again for each request (KVS_TOKEN_FILE)."""
    ca: File
    """A PEM file with the authorities to trust instead of those of the system (KVS_CA)."""
    cert: File
    """A PEM file with a client certificate and its key (KVS_CERT)."""
    timeout: float
    """Limits a request with all of its retries. The default is 30 seconds."""


class Token:
    def __init__(self, settings: Settings) -> None:
        text, file = settings.get("token"), settings.get("token_file")
        if not text and not file:
            text, file = os.getenv("KVS_TOKEN"), os.getenv("KVS_TOKEN_FILE")
        self._file = None if text else file or (None if _cert(settings) else _mounted("token"))
        self._last = _checked(text.strip(), "the token") if text else ""
        self._is_failing = False
        self._reload()

    def current(self) -> str:
        """While the file is being replaced, this is the last token that it had."""
        try:
            self._reload()
            self._is_failing = False
        except KvsError as error:
            if not self._is_failing:
                logging.getLogger("kvs").warning("using the last token: %s", error)
            self._is_failing = True
        return self._last

    def _reload(self) -> None:
        if self._file:
            self._last = _checked(_read(self._file), f"the token file {self._file}")


def base_urls(servers: Servers) -> list[str]:
    servers = servers or os.getenv("KVS_SERVER") or (_read(file) if (file := _mounted("url")) else "127.0.0.1")
    return [_base_url(server.strip()) for server in (servers.split(",") if isinstance(servers, str) else servers)]


def tls(settings: Settings) -> ssl.SSLContext:
    ca = settings.get("ca") or os.getenv("KVS_CA") or _mounted("ca.crt")
    try:
        context = ssl.create_default_context(cafile=ca)
    except OSError as error:
        raise KvsError(f"{ca} has no certificate in PEM: {error}") from error
    if cert := _cert(settings):
        try:
            context.load_cert_chain(cert, password="")
        except OSError as error:
            raise KvsError(f"{cert} needs a certificate and its key in PEM: {error}") from error
    return context


def _base_url(server: str) -> str:
    with contextlib.suppress(ValueError):
        url = urlsplit(server if "://" in server else f"http://{server}")
        if url.scheme in ("http", "https") and url.hostname and not re.search(r"^unix:|[?#@\s]", server):
            port = "" if url.port or "://" in server else ":8080"
            return f"{url.scheme}://{url.netloc}{port}{url.path.rstrip('/')}"
    raise KvsError(f"{server!r} is not an address such as db1:8080 or https://db1")


def _cert(settings: Settings) -> File | None:
    return settings.get("cert") or os.getenv("KVS_CERT")


def _mounted(name: str) -> Path | None:
    path = Path(os.getenv("KVS_SECRET_DIR") or "/var/run/kvs", name)
    return path if os.path.exists(path) else None


def _read(file: File) -> str:
    try:
        return Path(file).read_text("utf-8-sig", "replace").strip()
    except OSError as error:
        raise KvsError(f"cannot read {file}: {error.strerror}") from error


def _checked(token: str, source: str) -> str:
    if not re.fullmatch("[!-~]+", token):
        raise KvsError(f"{source} has characters other than visible ASCII" if token else f"{source} is empty")
    return token
