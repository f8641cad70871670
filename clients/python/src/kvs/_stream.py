"""Follows the changes of a prefix from node to node."""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from time import monotonic
from typing import Literal

import httpx

from . import _json
from ._connection import Connection
from ._content import Span
from ._errors import KvsError, from_problem
from ._io import Io
from ._orders import Orders
from ._request import Request, key_path
from ._retry import backoff
from ._sse import Event, Parser
from ._transport import CUT_OFF_TURN, Transport
from ._values import Change, to_entry

CUT_OFF = "the node reaches no other member"
# The seconds of three heartbeats.
_MAX_SILENCE = 6
_HEADERS = {"accept": "text/event-stream", "accept-encoding": "identity", "kvs-heartbeat": "2"}
_NO_SETTLING = (
    "the stream lacks Preference-Applied: settle, so the node is too old or a proxy removes headers; "
    "upgrade the nodes to 0.5 or later, or let the proxy pass the headers Prefer and Preference-Applied"
)


@dataclass(frozen=True)
class Repeated:
    """A change that is no newer than an earlier one of its key."""

    key: str


@dataclass(frozen=True)
class Reset:
    """Changes were missed, and all keys follow."""

    cause: str


@dataclass(frozen=True)
class CaughtUp:
    """A node that is behind `lacks` writes that the stream had delivered before a reload."""

    lacks: Span | None
    now: float | None
    is_whole: bool = True


@dataclass(frozen=True)
class Settled:
    """Unless it `is_whole`, the stream lags behind the node. `now` is the node's time in Unix milliseconds."""

    is_whole: bool
    now: float | None
    calls: Sequence[str] = ()
    """The ids of the open roll calls."""


Signal = Literal["metadata", "rights", "unchanged", "heartbeat", "other"]
Update = Change | Repeated | Reset | CaughtUp | Settled | Signal


class Stream:
    def __init__(
        self,
        transport: Transport,
        io: Io,
        prefix: str,
        cursor: str,
        orders: Orders,
        preferences: Callable[[], Sequence[str]] = tuple,
    ) -> None:
        self._transport, self._io, self._path = transport, io, key_path(prefix, "/_changes")
        self.cursor, self.orders, self._preferences = cursor, orders, preferences
        self._node, self._needs_session, self._has_searched = transport.node, cursor == "start", False
        self._connection: Connection | None = None
        self._failures, self._began_at, self._retry_at = 0, 0.0, 0.0
        # The names of the preferences that the present connection applies.
        self.applied: set[str] = set()
        # The node's last contact with another member, or None while it has contact.
        self.cut_off_at: float | None = None
        # When the keys at an edge last followed its hub, or None while they do.
        self.stale_at: float | None = None

    def successor(self, io: Io) -> Stream:
        """A stream that goes on from the same point, but has not touched the connection of this one."""
        stream = Stream(self._transport, io, "", self.cursor, self.orders, self._preferences)
        stream._path, stream._node, stream._needs_session = self._path, self._node, self._needs_session
        return stream

    async def connect(self) -> bool:
        """Returns whether that was necessary. After an error of any method, call `leave`."""
        if self._connection:
            return False
        await self._io.sleep(self._retry_at - monotonic())
        self._began_at = monotonic()
        self._transport.reload()
        await self._open()
        if self.cut_off_at is not None and self.cursor == "start" and not self._has_searched:
            self.close()
            other = await self._transport.find_in_contact(self._transport.others(self._node))
            self._node, self._has_searched = self._node if other is None else other, True
            await self._open()
        if self.cursor == "start" and "reload" not in self.applied:
            self.orders.clear()
        self._parser, self._turn_end = Parser(), monotonic() + CUT_OFF_TURN
        return True

    async def receive(self) -> list[Event]:
        """The events that one read from the network completes."""
        if self.cut_off_at is not None and monotonic() >= self._turn_end:
            raise KvsError(CUT_OFF)
        if self._connection and (chunk := await self._connection.read(monotonic() + _MAX_SILENCE)):
            return list(self._parser.feed(chunk))
        raise KvsError(f"the stream from {self._transport.url(self._node)} has ended")

    def decode(self, event: Event) -> Update:
        """Also moves the cursor past the event."""
        try:
            update = self._decode(event)
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as failure:
            # The text of the failure may quote a value.
            raise KvsError(f"invalid event: {type(failure).__name__} in {event.name!r}", "event-invalid") from None
        self.cursor = event.id or self.cursor
        return update

    def leave(self, error: KvsError) -> None:
        """Makes the next connection go to the next node, after a pause if all have failed."""
        self.close()
        self._failures = 1 if monotonic() - self._began_at > CUT_OFF_TURN else self._failures + 1
        self._needs_session &= error.code != "session-invalid"
        servers = len(self._transport.urls)
        self._node, self._retry_at = (self._node + 1) % servers, monotonic() + backoff(self._failures, servers, error)

    def url(self) -> str:
        """The address of the stream's node, even if the list of servers has changed since it connected."""
        return connection.url if (connection := self._connection) else self._transport.url(self._node)

    def is_open(self) -> bool:
        return self._connection is not None

    def has_tried_all(self) -> bool:
        return self._failures >= len(self._transport.urls)

    def close(self) -> None:
        connection, self._connection = self._connection, None
        if connection:
            connection.close()

    async def _open(self) -> None:
        transport, deadline = self._transport, monotonic() + _MAX_SILENCE
        session = await transport.session_for(self._node, deadline) if self._needs_session else []
        connection = self._connection = Connection(self._io, transport.pool.network, transport.url(self._node))
        sender = partial(connection.request, connect_by=deadline, deadline=deadline)
        response = await transport.send(connection.url, request := self._request(), session, sender)
        if not response.headers.get("content-type", "").startswith("text/event-stream"):
            raise transport.error_for(connection.url, await connection.complete(response, deadline))
        self._note(response.headers, needs_settling="settle" in request.headers["prefer"])

    def _request(self) -> Request:
        query, headers = {"values": "true"}, _HEADERS | {"prefer": ", ".join(self._preferences())}
        if self.cursor == "start":
            query["after"] = "start"
        else:
            headers["last-event-id"] = self.cursor
        return Request("GET", self._path, query, headers)

    def _note(self, headers: httpx.Headers, *, needs_settling: bool) -> None:
        self.applied = {item.partition("=")[0] for item in headers.get_list("preference-applied", split_commas=True)}
        if needs_settling and "settle" not in self.applied:
            # This counts as the response of another server, since the next address may lead to a suitable node.
            raise from_problem({"type": "", "status": 200, "detail": _NO_SETTLING})
        seconds = headers.get("kvs-cut-off", "")
        self.cut_off_at = monotonic() - int(seconds) if seconds.isdecimal() else None
        self.stale_at = None

    def _decode(self, event: Event) -> Update:
        match event.name:
            case "put" | "delete" | "expire":
                fields = _json.loads(event.data)
                op, key = fields["op"], fields["key"]
                change = Change(op, event.id, key, to_entry(key, fields) if op == "put" else None)
                is_new = self.orders.is_new(key, op, fields["order"], fields.get("timestamp", math.inf))
                return change if is_new else Repeated(key)
            case "reset":
                self.orders.clear()
                return Reset(_json.loads(event.data or "{}").get("cause", ""))
            case "caught-up":
                self._needs_session = False
                fields = _json.loads(event.data or "{}")
                # Not every cursor shows a node which writes it lacks.
                first, last = fields.get("lacks", (0, math.inf))
                lacks = (float(first), float(last)) if fields.get("behind") else None
                return CaughtUp(lacks, _time_in(fields), fields.get("whole") is not False)
            case "settled":
                fields = _json.loads(event.data)
                return Settled(bool(fields["whole"]), _time_in(fields), list(fields.get("calls") or ()))
            case "metadata" | "rights" | "unchanged" as name:
                return name
            case "cut-off":
                self.cut_off_at = monotonic() - _json.loads(event.data)["seconds"]
            case "in-contact":
                self.cut_off_at = None
            case "stale":
                self.stale_at = monotonic() - _json.loads(event.data)["seconds"]
            case "fresh":
                self.stale_at = None
        return "other" if event.name else "heartbeat"


def _time_in(fields: dict[str, float]) -> float | None:
    """Only the stream of a copy has the time."""
    return float(fields["now"]) if "now" in fields else None
