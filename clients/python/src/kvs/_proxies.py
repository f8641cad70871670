"""Chooses the proxy for a server from the environment, by the rules of golang.org/x/net/http/httpproxy."""

import contextlib
import ipaddress
import os
import re
from urllib.request import getproxies

import httpx

DEFAULT_PORTS = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}

_ENTRY = re.compile(
    r"(?:(?P<scheme>\w+)://)?(?:\[(?P<literal>.*)](?P<bits>/\d+)?|(?P<host>.*?))(?::(?P<port>\d{1,5}))?/?"
)


class Proxies:
    def __init__(self) -> None:
        self._urls = getproxies()
        # A token must not reach a proxy that either spelling excludes.
        self._exceptions = f"{os.getenv('NO_PROXY', '')},{os.getenv('no_proxy', '')}"

    def choose(self, server: httpx.URL) -> httpx.URL | None:
        """Raises a `ValueError` if the proxy for this server is invalid."""
        kind = server.scheme if self._urls.get(server.scheme) else "all"
        if not (text := self._urls.get(kind, "").strip()) or is_direct(server, self._exceptions):
            return None
        url = text if "://" in text else f"http://{text}"
        with contextlib.suppress(httpx.InvalidURL, ValueError):
            proxy = httpx.URL(url)
            # With one of these signs in a password, the user's name would pass for the host.
            is_torn = re.search("[/?#].*@", url.partition("://")[2])
            if proxy.scheme in DEFAULT_PORTS and proxy.host and 0 < endpoint(proxy)[1] < 65536 and not is_torn:
                return proxy
        # The text may have a password.
        name = f"{kind}_proxy" if os.getenv(f"{kind}_proxy") else f"{kind.upper()}_PROXY"
        raise ValueError(f"{name} is not a valid URL with http, https or socks5")


def endpoint(url: httpx.URL) -> tuple[str, int]:
    return url.raw_host.decode(), url.port or DEFAULT_PORTS[url.scheme]


def is_direct(server: httpx.URL, no_proxy: str) -> bool:
    address = _address(server.host)
    if server.host.partition(".")[0] == "localhost" or (address and address.is_loopback):
        return True
    return any(_matches(entry.strip().lower(), server) for entry in no_proxy.split(","))


def _matches(entry: str, server: httpx.URL) -> bool:
    host, port = endpoint(server)
    # The end of an IPv6 address looks like a port.
    if _network(entry):
        return _matches_host(entry, host)
    parts = _ENTRY.fullmatch(entry)
    if not parts or parts["scheme"] not in (None, "all", server.scheme) or int(parts["port"] or port) != port:
        return False
    pattern = parts["host"] or f"{parts['literal'] or ''}{parts['bits'] or ''}"
    return _matches_host(pattern, host) or _matches_host(pattern, server.host)


def _matches_host(pattern: str, host: str) -> bool:
    if pattern == "*":
        return True
    if address := _address(host):
        return address in (_network(pattern) or ())
    name, host = pattern.removeprefix("*").removesuffix("."), host.removesuffix(".")
    return bool(name) and (host == name or host.endswith(name if name.startswith(".") else f".{name}"))


def _address(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


def _network(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network | None:
    try:
        return ipaddress.ip_network(text, strict=False)
    except ValueError:
        return None
