"""HTTP/1.1 over a channel."""

import contextlib
from collections.abc import Sequence

import h11

from ._channel import Channel

_MAX_HEAD_BYTES = 100 * 1024


class Http:
    def __init__(self, channel: Channel) -> None:
        self._channel, self._state = channel, h11.Connection(h11.CLIENT, _MAX_HEAD_BYTES)

    async def request(
        self, method: str, target: bytes, headers: Sequence[tuple[bytes, bytes]], body: bytes, deadline: float
    ) -> h11.Response:
        """Sends a request, and returns the head of its response."""
        events = h11.Request(method=method, target=target, headers=list(headers)), h11.Data(body), h11.EndOfMessage()
        message = b"".join(self._state.send(event) or b"" for event in events)
        # A server that refuses a request may close the connection early, and has then already sent its reason.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            await self._channel.send(message, deadline)
        while not isinstance(event := self._state.next_event(), h11.Response):
            if event is h11.NEED_DATA and (data := await self._channel.receive(deadline)):
                self._state.receive_data(data)
            elif not isinstance(event, h11.InformationalResponse):
                raise ConnectionError("the server has closed the connection")
        return event

    async def read(self, deadline: float) -> bytes:
        """All of the body that one read from the network has delivered, or nothing at its end."""
        parts: list[bytes] = []
        while self._state.their_state is h11.SEND_BODY:
            if isinstance(event := self._state.next_event(), h11.Data):
                parts.append(event.data)
            elif event is h11.NEED_DATA:
                if parts:
                    break
                self._state.receive_data(await self._channel.receive(deadline))
        return b"".join(parts)

    def start_next_request(self) -> bool:
        """Returns whether the connection can serve another request."""
        if self._state.our_state is self._state.their_state is h11.DONE and not self._state.trailing_data[0]:
            self._state.start_next_cycle()
            return True
        return False
