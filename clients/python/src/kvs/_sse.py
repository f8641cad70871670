"""Splits a stream of server-sent events, whose lines end with LF or CRLF."""

from collections.abc import Iterator
from typing import NamedTuple


class Event(NamedTuple):
    """A block of the stream. In a heartbeat, all fields are empty."""

    name: str
    id: str
    data: str


class Parser:
    def __init__(self) -> None:
        self._line = bytearray()
        self._fields: list[tuple[str, str]] = []

    def feed(self, chunk: bytes) -> Iterator[Event]:
        """Yields the events that the chunk completes."""
        *ends, rest = chunk.split(b"\n")
        for end in ends:
            line = (self._line + end).decode(errors="replace").removesuffix("\r")
            self._line.clear()
            if line:
                name, _, value = line.partition(":")
                self._fields.append((name, value.removeprefix(" ")))
            else:
                last, data = dict(self._fields), [value for name, value in self._fields if name == "data"]
                self._fields.clear()
                yield Event(last.get("event", ""), last.get("id", ""), "\n".join(data))
        self._line += rest
