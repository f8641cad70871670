"""Answers the roll calls that arrive in the stream of a copy."""

import json
import math
import os
import socket
from collections import deque
from collections.abc import Iterable
from contextlib import closing, suppress
from functools import partial
from time import monotonic

import httpx

from ._connection import Connection
from ._copy import Copy
from ._errors import InvalidConfigError
from ._fork import guard
from ._io import Io
from ._request import Effect, Request, present
from ._transport import Transport
from ._values import JSON

_REMEMBERED_CALLS = 256
_ANSWER_SECONDS, _FAILED_START_SECONDS = 10, 1


class Respondent:
    """A copy in one process. Between roll calls, it has no thread, task or connection of its own."""

    def __init__(self, transport: Transport, copy: Copy) -> None:
        self._transport, self._copy, self._started_at = transport, copy, monotonic()
        self._answered = deque[str](maxlen=_REMEMBERED_CALLS)

    def answer(self, url: str, calls: Iterable[str], *, is_loading: bool) -> None:
        """Sends the present state in the background, once for each id."""
        for call in calls:
            if call not in self._answered:
                self._answered.append(call)
                state = {"state": "busy"} if is_loading else self._state()
                body = {"call": call, "instances": [self._row(state, monotonic() - self._started_at)]}
                # No thread can start at the exit of the interpreter, or beyond the limit of the system.
                with suppress(RuntimeError):
                    self._copy.io.spawn(partial(self._send, self._copy.io, url, body, _ANSWER_SECONDS))

    async def report_failed_start(self, url: str, error: InvalidConfigError) -> None:
        body = {"instances": [self._row({"state": "failed", **_invalid(error)}, 0)]}
        await self._send(self._copy.io, url, body, _FAILED_START_SECONDS)

    def _state(self) -> dict[str, str]:
        with guard():
            copy, error = self._copy, self._copy.error()
            if not copy.is_in_use or copy.is_busy():
                return {"state": "busy"}
            if isinstance(error, InvalidConfigError):
                return {"state": "refusing", **_invalid(error)}
            if copy.is_refused():
                return {"state": "refusing", "reason": "callback"}
            return {"state": "busy" if error else "running"}

    def _row(self, state: dict[str, str], uptime: float) -> dict[str, object]:
        with guard():
            age = max(0, monotonic() - self._copy.current_at())
        return {
            "name": os.environ.get("KVS_INSTANCE") or socket.gethostname() or "browser",
            "prefixes": [self._copy.content.prefix],
            "uptime": int(uptime * 1000),
            **({"age": int(age * 1000)} if age < math.inf else {}),
            **state,
        }

    async def _send(self, io: Io, url: str, body: object, seconds: float) -> None:
        """Uses a connection of its own, so that no outcome affects the session or the choice of the node."""

        async def exchange(request: httpx.Request) -> httpx.Response:
            with closing(Connection(io, self._transport.pool.network, url)) as connection:
                response = await connection.request(request, deadline, deadline)
            # The cookie of a load balancer could move the client to another node.
            response.headers.pop("set-cookie", None)
            return response

        deadline = monotonic() + seconds
        # A name in a document can have half of a surrogate pair, for which a node would reject the answer.
        content = json.dumps(body, ensure_ascii=False).encode(errors="replace")
        request = Request("POST", "/api/instances", headers={"content-type": JSON}, body=content, effect=Effect.ONCE)
        # A lost answer is no fault of the application.
        with suppress(Exception):
            # The token may have been renewed since the stream began, and is then not for an address that was replaced.
            self._transport.reload()
            url = url if url in self._transport.urls else self._transport.url(self._transport.node)
            await self._transport.send(url, request, (), exchange)


def _invalid(error: InvalidConfigError) -> dict[str, str]:
    return present(reason="invalid", path=error._place or None)
