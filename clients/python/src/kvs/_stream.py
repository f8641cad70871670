"""Follows the changes of a prefix from node to node."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from time import monotonic
from typing import Any, Literal

import httpx

from . import _json
from ._errors import KvsError
from ._request import Request, key_path
from ._retry import Remedy, backoff, remedy_for
from ._sse import Event, Parser
from ._transport import CUT_OFF_TURN, Transport
from ._values import Change, to_entry

CUT_OFF = "the node reaches no other member"
# The seconds of three heartbeats.
_MAX_SILENCE = 6
# A stream remembers the order of at least so many keys, and at most twice as many.
_REMEMBERED_KEYS = 50_000

Update = Change | Literal["metadata", "alive"]


class Watch(AsyncGenerator[Change, None]):
    """Unlike a plain generator, this goes on after a wait for the next change is cancelled."""

    def __init__(self, changes: AsyncGenerator[Change, None]) -> None:
        self._changes = changes
        self._next: asyncio.Future[Change] | None = None

    async def asend(self, _: None) -> Change:
        pending = self._next = self._next or asyncio.ensure_future(anext(self._changes))
        await asyncio.wait([pending])
        self._next = None
        return pending.result()

    async def athrow(self, error: Any, *_: Any) -> Change:
        # httpx can swallow a cancellation that coincides with the end of a connection attempt.
        while self._next and self._next.cancel():
            await asyncio.wait([self._next], timeout=0.1)
        self._next = None
        await self._changes.aclose()
        raise error

    def __del__(self) -> None:
        if self._next:
            with suppress(RuntimeError):  # The loop is closed.
                self._next.get_loop().call_soon_threadsafe(self._next.cancel)


class Stream:
    def __init__(self, transport: Transport, prefix: str, cursor: str) -> None:
        self._transport, self._path, self.cursor = transport, key_path(prefix, "/_changes"), cursor
        self._node, self._needs_session = transport.node, cursor == "start"
        self._has_searched = False
        # The node's last contact with another member, or None while it has contact.
        self.cut_off_at: float | None = None
        # The order of the newest change of each key. After a change of nodes, older ones may follow.
        self._recent: dict[str, str] = {}
        self._earlier: dict[str, str] = {}

    async def changes(self) -> AsyncGenerator[Change, None]:
        async with aclosing(self.follow()) as updates:
            async for update in updates:
                if isinstance(update, Change):
                    yield update
                elif isinstance(update, KvsError) and remedy_for(update) == Remedy.GIVE_UP:
                    raise update

    async def follow(self) -> AsyncGenerator[Update | KvsError, None]:
        """Yields an update for each event, and an error for each failed connection."""
        failures = 0
        while True:
            self._transport.reload()
            began, parser, error = monotonic(), Parser(), KvsError(CUT_OFF)
            try:
                async with self._transport.pools.use() as http, aclosing(await self._open(http)) as response:
                    chunks, turn_end = response.aiter_bytes(), monotonic() + CUT_OFF_TURN
                    while self.cut_off_at is None or monotonic() < turn_end:
                        async with self._transport.within(self._node, _MAX_SILENCE):
                            chunk = await anext(chunks)
                        for event in parser.feed(chunk):
                            update, self.cursor = self._decode(event), event.id or self.cursor
                            yield update
            except StopAsyncIteration:
                error = KvsError(f"the stream from {self._transport.url(self._node)} has ended")
            except (ValueError, LookupError, TypeError) as failure:
                error = KvsError(f"invalid event: {failure!r}")
            except KvsError as failure:
                error = failure
            yield error
            failures = 1 if monotonic() - began > CUT_OFF_TURN else failures + 1
            self._needs_session &= error.code != "session-invalid"
            servers = len(self._transport.urls)
            self._node = (self._node + 1) % servers
            await asyncio.sleep(backoff(failures, servers, error))

    async def _open(self, http: httpx.AsyncClient) -> httpx.Response:
        request = Request("GET", self._path, {"values": "true"}, {"accept": "text/event-stream", "kvs-heartbeat": "2"})
        if self.cursor == "start":
            request.query["after"] = "start"
            self._recent, self._earlier = {}, {}
        else:
            request.headers["last-event-id"] = self.cursor
        async with self._transport.within(self._node, _MAX_SILENCE):
            session = await self._transport.session_for(self._node) if self._needs_session else []
            response = await http.send(self._transport.build(self._node, request, session), stream=True)
            if not response.headers.get("content-type", "").startswith("text/event-stream"):
                await response.aread()
                raise self._transport.error_for(response)
        seconds = response.headers.get("kvs-cut-off", "")
        self.cut_off_at = monotonic() - int(seconds) if seconds.isdecimal() else None
        if self.cut_off_at is not None and self.cursor == "start" and not self._has_searched:
            await response.aclose()
            other = await self._transport.find_in_contact(self._transport.others(self._node))
            self._node, self._has_searched = self._node if other is None else other, True
            return await self._open(http)
        return response

    def _decode(self, event: Event) -> Update:
        match event.name:
            case "put" | "delete" | "expire":
                fields = _json.loads(event.data)
                op, key = fields["op"], fields["key"]
                change = Change(op, event.id, key, to_entry(key, fields) if op == "put" else None)
                # An expiry has the order of its put, and follows it.
                if self._is_new(key, fields["order"] + ("+" if op == "expire" else "")):
                    return change
            case "reset":
                self._recent, self._earlier = {}, {}
                return Change("reset", event.id)
            case "caught-up":
                self._needs_session = False
                return Change("caught-up", event.id)
            case "metadata":
                return "metadata"
            case "cut-off":
                self.cut_off_at = monotonic() - _json.loads(event.data)["seconds"]
            case "in-contact":
                self.cut_off_at = None
        return "alive"

    def _is_new(self, key: str, order: str) -> bool:
        if order <= (self._recent.get(key) or self._earlier.get(key, "")):
            return False
        if len(self._recent) >= _REMEMBERED_KEYS:
            self._recent, self._earlier = {}, self._recent
        self._recent[key] = order
        return True
