"""Sends each request to a node that can serve it. The client stays with a node until that fails or is cut off."""

import contextlib
import itertools
import math
import re
from _thread import RLock
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from time import monotonic
from typing import Any

import httpx

from . import _json
from ._errors import (
    KvsError,
    NotFoundError,
    OutcomeUnknownError,
    UnacknowledgedError,
    UnavailableError,
    from_response,
    log,
)
from ._fork import guard, register
from ._hook import Attempt, observed
from ._io import Io
from ._pace import paced
from ._pool import Pool
from ._request import Effect, Request, check_names
from ._resumption import Resumption
from ._retry import Remedy, backoff, is_misrouted, is_refusal, is_timeout, remedy_for
from ._settings import Connector, Servers, Settings

# A node that takes more seconds for a read counts as frozen. The time doubles with each such attempt.
FIRST_PATIENCE = 3.0
# How long a node that is cut off is used before another one is tried.
CUT_OFF_TURN = paced(5)
# Proxies commonly allow 8 KiB for a header.
_MAX_SESSION_BYTES = 6000
_TOKEN_ADVICE = "the token in KVS_SECRET_TOKEN is never renewed, so mount the Secret at /var/run/kvs"
_WITHHELD_ADVICE = (
    "the Secret's token was not sent, since it came with another address; if both are of one store, "
    "use that address, or name the token in KVS_TOKEN_FILE or KVS_TOKEN"
)
_HEADERS = {"accept": "*/*", "accept-encoding": "gzip, deflate", "user-agent": f"python-httpx/{httpx.__version__}"}

Sender = Callable[[httpx.Request], Awaitable[httpx.Response]]


class Transport:
    def __init__(self, io: Io, servers: Servers, settings: Settings) -> None:
        check_names(settings, Settings)
        self._connector, self.timeout = Connector(servers, settings), settings.get("timeout", 30.0)
        self.io, self.urls = io, self._connector.urls
        self.pool, self._reloading = Pool(io, self.urls, self._connector.tls), RLock()
        self.resumption = Resumption(settings.get("resume_after_fork"))
        self._hook = settings.get("request_hook")
        # A load balancer may keep a client with one node by a cookie.
        self._cookies = httpx.Cookies()
        self.node = self._searches = 0
        self._heard_at = self._search_at = -math.inf
        self._is_cut_off = False
        # Each Kvs-Session header covers what its request had sent, so there is one for each concurrent request.
        self._session: set[str] = set()
        register(self)

    def after_fork(self) -> None:
        self._reloading = RLock()

    def reload(self) -> None:
        """Applies changed files.

        This precedes each attempt instead of following a failure, since a write in plain HTTP to a port with TLS fails
        in a way that leaves its outcome unknown.
        """
        with guard():
            self.io.check()
        with self._reloading:
            if self._connector.reload():
                self.pool.renew(self._connector.urls, self._connector.tls)
                if self.urls != self._connector.urls:
                    self.urls = self._connector.urls
                    self._move(self.node, 0)

    def url(self, node: int) -> str:
        """The list may have become shorter since the caller chose the node."""
        urls = self.urls
        return urls[node % len(urls)]

    def error_for(self, url: str, response: httpx.Response) -> KvsError:
        error = from_response(response)
        if error.status == 401 and self._connector.withholds_token(url):
            error.args = (f"{error}; {_WITHHELD_ADVICE}",)
        elif error.status == 401 and self._connector.is_token_from_variable:
            error.args = (f"{error}; {_TOKEN_ADVICE}",)
        return error

    async def call(self, request: Request) -> Any:
        """Repeats a request as long as that is safe and can help, and returns the JSON of the response."""
        self.resumption.note_use()
        deadline, patience, may_be_applied = monotonic() + self.timeout, FIRST_PATIENCE, False
        refusals: set[int] = set()
        cause = KvsError("")
        for failures in itertools.count(1):
            self.reload()
            node, is_sent = self.node, False
            try:
                while not await self._stays_with(node, request, patience, deadline):
                    node = self.node
                limit = min(monotonic() + patience, deadline)
                session = await self.session_for(node, limit)
                if request.effect == Effect.READS:
                    return _decode(await self._exchange(node, request, session, limit))
                is_sent = True
                return _decode(await self._exchange(node, request, session, deadline, monotonic() + patience))
            except UnacknowledgedError:
                raise
            except KvsError as failure:
                error, remedy = failure, remedy_for(failure)
            except BaseException:
                # A caller with a short timeout of its own would never get past a frozen node.
                if not self._is_alive():
                    self._move(node, node + 1)
                raise
            if may_be_applied and request.method == "DELETE" and isinstance(error, NotFoundError):
                return None
            # The reason that one node gives is more useful than the silence of another.
            cause = error if error.status or not cause.status else cause
            if remedy in (Remedy.ANY_NODE, Remedy.OTHER_NODE) or is_misrouted(error):
                self._move(node, node + 1)
            # A page or a redirect may have replaced the response to a write that was applied.
            if is_misrouted(error) and (not is_sent or error.status >= 400):
                remedy = Remedy.OTHER_NODE
            if is_sent and not is_refusal(error):
                may_be_applied = True
                # A frozen node executes the write when it resumes, and would undo what followed the repetition.
                if request.effect == Effect.ONCE or is_timeout(error):
                    break
            patience *= 2 if is_timeout(error) else 1
            if remedy == Remedy.GIVE_UP or (remedy == Remedy.OTHER_NODE and self._all_refuse(refusals, node, error)):
                if may_be_applied:
                    break
                error.args = (f"{request.method} {request.path}: {error}",)
                raise error
            await self.io.sleep(backoff(failures, len(self.urls), error), deadline)
            if monotonic() >= deadline:
                break
        details = cause.code, cause.status, cause.request_id
        if may_be_applied:
            raise OutcomeUnknownError(f"the write may or may not be applied: {cause}", *details) from cause
        raise UnavailableError(f"no node could serve the request: {cause}", *details) from cause

    async def session_for(self, node: int, deadline: float) -> list[str]:
        """The tokens of the session, which the node merges until they fit into one header."""
        tokens = list(self._session)
        while len(tokens) > 1 and len(header := ",".join(tokens)) > _MAX_SESSION_BYTES:
            count = max(2, header.count(",", 0, _MAX_SESSION_BYTES))
            response = await self._exchange(node, Request("GET", "/health"), tokens[:count], deadline)
            tokens[:count] = merged = response.headers.get_list("kvs-session", split_commas=True)
            if len(merged) != 1:
                raise KvsError("the node cannot merge sessions yet")
        return tokens

    async def send(self, url: str, request: Request, session: Sequence[str], sender: Sender) -> httpx.Response:
        """Sends a request once, to the node with this base URL."""
        with observed(self._hook, Attempt(request.method, url + request.path)) as attempt:
            built = self._build(url, request, session, attempt.headers)
            response = await sender(built)
            attempt.status = response.status_code
        if "set-cookie" in response.headers:
            response.request = built
            with guard():
                self._cookies.extract_cookies(response)
        return response

    def _build(self, url: str, request: Request, session: Sequence[str], added: dict[str, str]) -> httpx.Request:
        headers = {name.lower(): value for name, value in added.items()} | _HEADERS | request.headers
        for name, value in headers.items():
            if not re.fullmatch("[ -~]*", value):
                raise KvsError(f"{name} must be printable ASCII, not {value!r}", "header-malformed", 400)
        if (token := self._connector.token) and not self._connector.withholds_token(url):
            headers["authorization"] = f"Bearer {token}"
        if session:
            headers["kvs-session"] = ",".join(session)
        # Another node may have what this one lacks. For a write, this would also shorten the wait for acknowledgements.
        if request.effect == Effect.READS:
            headers["prefer"] = ", ".join(filter(None, ["wait=1", headers.get("prefer")]))
        url += request.path
        built = httpx.Request(request.method, url, params=request.query or None, headers=headers, content=request.body)
        with guard():
            if self._cookies:
                self._cookies.set_cookie_header(built)
        return built

    async def _exchange(
        self, node: int, request: Request, session: Sequence[str], deadline: float, connect_by: float = math.inf
    ) -> httpx.Response:
        sender = partial(self.pool.send, url := self.url(node), connect_by=connect_by, deadline=deadline)
        response = await self.send(url, request, session, sender)
        if lost := response.headers.get("kvs-session-lost"):
            log.warning("members were removed with writes that this client has seen: %s", lost)
        with guard():
            if node == self.node:
                self._heard_at, self._is_cut_off = monotonic(), "kvs-cut-off" in response.headers
                if not self._is_cut_off:
                    self._search_at = -math.inf
            if (received := response.headers.get_list("kvs-session", split_commas=True)) or lost:
                self._session = self._session.difference(session).union(received)
        if not response.is_success:
            raise self.error_for(url, response)
        return response

    async def _stays_with(self, node: int, request: Request, patience: float, deadline: float) -> bool:
        """A write cannot be taken back from a frozen node, and a read can tie the session to one that is cut off."""
        is_new = self._heard_at == -math.inf and len(self.urls) > 1
        try:
            if is_new or (request.effect != Effect.READS and not self._is_alive()):
                await self._exchange(node, Request("GET", "/livez"), (), min(monotonic() + patience, deadline))
        except KvsError as error:
            # A proxy may refuse this route, which shows nothing.
            if remedy_for(error) != Remedy.GIVE_UP:
                raise
        await self._leave_cut_off_node(deadline)
        return node == self.node

    async def _leave_cut_off_node(self, deadline: float) -> None:
        """At first, every request asks all other nodes. Later, one request in each turn asks one of them."""
        with guard():
            node, others = self.node, self.others(self.node)
            if not self._is_cut_off or not others or monotonic() < self._search_at:
                return
            if self._search_at > -math.inf:
                self._search_at, self._searches = monotonic() + CUT_OFF_TURN, self._searches + 1
                others = [others[self._searches % len(others)]]
        try:
            if (other := await self.find_in_contact(others, deadline)) is not None:
                self._move(node, other)
        finally:
            self._search_at = monotonic() + CUT_OFF_TURN

    def others(self, node: int) -> list[int]:
        return [other for other in range(len(self.urls)) if other != node]

    async def find_in_contact(self, nodes: list[int], deadline: float = math.inf) -> int | None:
        """The first node that reaches other members and has what the session has seen."""
        # An empty batch waits for the session, and needs no permission.
        probe = Request("POST", "/kv/_batch", body=b'{"items":[]}')
        for node in nodes:
            with contextlib.suppress(KvsError):
                response = await self._exchange(node, probe, list(self._session), min(monotonic() + 1, deadline))
                if "kvs-cut-off" not in response.headers:
                    return node
        return None

    def _all_refuse(self, refusals: set[int], node: int, error: KvsError) -> bool:
        refusals.add(node)
        if len(refusals) >= len(self.urls) and error.code == "session-invalid":
            log.warning("the servers have another store than before; starting a new session")
            with guard():
                self._session = set()
            refusals.clear()
        return len(refusals) >= len(self.urls)

    def _is_alive(self) -> bool:
        return monotonic() - self._heard_at < 1

    def _move(self, node: int, to: int) -> None:
        """Does nothing if a concurrent request has already left the node."""
        with guard():
            if node == self.node:
                self.node, self._heard_at, self._is_cut_off = to % len(self.urls), -math.inf, False


def _decode(response: httpx.Response) -> Any:
    if response.status_code == 202:
        message = "the write was applied, but too few nodes or sites confirmed it"
        raise UnacknowledgedError(f"{message} (nodes that have it: {response.headers.get('kvs-acks')})", status=202)
    if response.status_code == 204:
        return None
    with contextlib.suppress(ValueError):
        if isinstance(fields := _json.loads(response.content), dict):
            return fields
    raise from_response(response)
