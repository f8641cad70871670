"""The values below a prefix, by their names."""

from collections.abc import Callable, ItemsView, Iterator, Mapping, ValuesView
from contextvars import ContextVar
from copy import deepcopy
from functools import partial
from typing import Any

from . import _json
from ._cache import State
from ._content import OWN, Changes
from ._copy import Copy, Handle
from ._document import is_same
from ._errors import log
from ._fork import guard
from ._io import Io, run
from ._setting import File
from ._values import Entry
from ._worker import Worker

# In a callback, this is the `Content.earlier` that takes its reads back to the beginning of the call.
_pin: ContextVar[Changes | None] = ContextVar("kvs_pin", default=None)


class NamedCopy(Copy):
    is_strict = False

    def __init__(self, io: Io, prefix: str, cache_file: File | None, defaults: Mapping[str, Any] | None) -> None:
        super().__init__(io, prefix, cache_file)
        self._defaults, self._has_defaults = deepcopy(dict(defaults or {})), defaults is not None
        self.on_change: Callable[[list[str]], object] | None = None
        self._notifier, self._notified_names = Worker(lambda: self.content.has_news, self._notify), set[str]()
        self._has_advised = False
        # An edition, and the identities of its snapshots. A snapshot must stay a plain `dict` for serializers, so it
        # cannot carry its edition. An older one that still exists has none of these identities.
        self._snapshots: tuple[object, set[int]] = None, set()

    def value(self, name: str) -> Any:
        self.await_resumption()
        with guard():
            earlier = self._earlier()
            entry = earlier[name] if name in earlier else self.content.entries.get(name)
        return entry.value if entry and name != OWN else self._defaults[name]

    def all_values(self) -> dict[str, Any]:
        return self._read()[1]

    def snapshot(self) -> dict[str, Any]:
        edition, values = self._read()
        snapshot = {name: _json.copy(value) for name, value in values.items()}
        with guard():
            if edition is self.content.edition:
                if edition is not self._snapshots[0]:
                    self._snapshots = edition, set()
                self._snapshots[1].add(id(snapshot))
        return snapshot

    def refuse_snapshot(self, snapshot: Mapping[str, Any]) -> None:
        """Recognizes both a snapshot that the application has modified, and a copy of one."""
        given = dict(snapshot.items())
        with guard():
            edition, entries = self.content.edition, self.content.entries.copy()
            is_known = self._snapshots[0] is edition and id(snapshot) in self._snapshots[1]
        if is_known or is_same(given, self._values_of(entries)):
            self.refuse(edition)

    def is_busy(self) -> bool:
        return bool(self.on_change) and (self.content.has_news or self.content.earlier is not None)

    def count(self) -> int:
        self.await_resumption()
        with guard():
            if not self._defaults and not self._earlier():
                return len(self.content.entries) - (OWN in self.content.entries)
        return len(self.all_values())

    async def restore(self) -> None:
        await super().restore()
        self.content.entries.pop(OWN, None)
        # The file omits this value, which does not mean that it was deleted.
        self.content.saved_names.add(OWN)

    async def begin(self) -> bool:
        with guard():
            self.content.take_changed()
            return self.content.is_loaded or self.is_restored or self._has_defaults

    def advance(self) -> None:
        super().advance()
        if self.is_in_use and self.on_change:
            self._notifier.poke(self.io)
        elif self.is_in_use:
            self.content.take_changed()
        with guard():
            is_advice_due = not self._has_advised and self.content.entries.keys() == {OWN}
            self._has_advised |= is_advice_due
        if is_advice_due:
            log.warning(
                "the live copy of %r is empty, since it omits that key's own value; use bind", self.content.prefix
            )

    def after_fork(self) -> None:
        super().after_fork()
        if self._notifier.after_fork():
            self.content.changed |= self._notified_names
            self.content.version += 1
            self.content.earlier = None

    def _edition(self) -> object:
        return self.content.edition

    def _read(self) -> tuple[object, dict[str, Any]]:
        """The values that the caller sees, with their edition unless they are those of an earlier moment."""
        self.await_resumption()
        with guard():
            earlier = self._earlier()
            edition, entries = None if earlier else self.content.edition, self.content.entries | earlier
        return edition, self._values_of(entries)

    def _values_of(self, entries: Mapping[str, Entry | None]) -> dict[str, Any]:
        return self._defaults | {name: entry.value for name, entry in entries.items() if entry and name != OWN}

    def _earlier(self) -> Changes:
        return pin if (pin := _pin.get()) and pin is self.content.earlier else {}

    async def _notify(self) -> None:
        with guard():
            names = self._notified_names = self.content.take_changed() - {OWN}
            pin = self.content.earlier = {}
        token = _pin.set(pin)
        try:
            if names and self.on_change:
                await self._call(partial(self.on_change, sorted(names)))
        finally:
            with guard():
                if self.content.earlier is pin:
                    self.content.earlier, self._notified_names = None, set()
        _pin.reset(token)

    def _has_waiting_call(self) -> bool:
        return bool(self.content.changed - {OWN})

    def _saved_version(self) -> int:
        return self.content.version if self.content.is_loaded else 0

    def _saved_state(self) -> State:
        entries = [entry for name, entry in self.content.entries.items() if name != OWN]
        return State(self.content.version, entries, self.content.current_at, self.content.cursor)


class View(Handle[NamedCopy], Mapping[str, Any]):
    def snapshot(self) -> dict[str, Any]:
        """All values at one moment."""
        return self._copy.snapshot()

    def refuse(self, snapshot: Mapping[str, Any]) -> None:
        """Tells roll calls that the application cannot use these values, until the next change.

        It changes neither the values nor `error`, and does nothing if the snapshot is outdated.
        """
        self._copy.refuse_snapshot(snapshot)

    def items(self) -> ItemsView[str, Any]:
        return self.snapshot().items()

    def values(self) -> ValuesView[Any]:
        return self.snapshot().values()

    def __getitem__(self, name: str) -> Any:
        return _json.copy(self._copy.value(name))

    def __iter__(self) -> Iterator[str]:
        return iter(self._copy.all_values())

    def __len__(self) -> int:
        return self._copy.count()


class Live(View):
    """The values below a prefix, by their names without the prefix. Each read returns a copy of the value."""

    def close(self) -> None:
        """Stops the updates, and waits until the cache file is written."""
        run(self._copy.close())


class AsyncLive(View):
    """The values below a prefix, by their names without the prefix. Each read returns a copy of the value."""

    async def aclose(self) -> None:
        """Stops the updates, and waits until the cache file is written."""
        await self._copy.close()
