"""The content of a live copy, and how the updates of a stream change it."""

import math
import time
from collections.abc import Iterable
from time import monotonic

from ._stream import Update
from ._values import Change, Entry

# A change of permissions causes no events for the keys that it reveals or hides.
_RELOAD_INTERVAL = 600


class Content:
    """Methods return the names that they have changed."""

    def __init__(self, prefix: str) -> None:
        self.prefix = prefix.removeprefix("/")
        self.entries: dict[str, Entry] = {}
        self.current_at, self.is_loaded, self.is_unsaved = -math.inf, False, False
        self.start_loading()

    def start_loading(self) -> None:
        # This replaces the entries once it is complete.
        self._loading: dict[str, Entry] | None = {}
        self._is_caught_up, self.reload_at = False, math.inf

    def restore(self, entries: Iterable[Entry], age: float) -> None:
        self.entries, self.current_at = {self._name(entry.key): entry for entry in entries}, monotonic() - age
        self.drop_expired()

    def apply(self, update: Update, cut_off_at: float | None) -> set[str]:
        names: set[str] = set()
        match update:
            case "metadata" if self._is_caught_up:
                self.reload_at = min(self.reload_at, monotonic() + 1)
            case Change(op="reset"):
                self.start_loading()
            case Change(op="caught-up"):
                self._is_caught_up, self.reload_at = True, monotonic() + _RELOAD_INTERVAL
            case Change(key=key, entry=entry) if key != self.prefix:
                names = self._set(self._name(key), entry)
        # A node that is cut off may lack what the copy already has.
        if (
            self._loading is not None
            and self._is_caught_up
            and (cut_off_at is None or self._covers_cache(self._loading))
        ):
            names = {name for name, _ in _versions(self.entries) ^ _versions(self._loading)}
            self.entries, self._loading, self.current_at = self._loading, None, monotonic()
            self.is_loaded = self.is_unsaved = True
        if cut_off_at is not None:
            self.current_at = min(self.current_at, cut_off_at)
        elif self._loading is None:
            self.current_at = monotonic()
        self.is_unsaved |= bool(names)
        return names

    def drop_expired(self) -> set[str]:
        """Does not rely on the node, which may be away or may never have had the value."""
        now = time.time() * 1000
        names = {name for name, entry in self.entries.items() if entry.expires and entry.expires <= now}
        for name in names:
            del self.entries[name]
        return names

    def _covers_cache(self, loaded: dict[str, Entry]) -> bool:
        """Whether this is the first content, and has each saved value or a newer one."""
        return not self.is_loaded and all(
            name in loaded and loaded[name].timestamp >= entry.timestamp for name, entry in self.entries.items()
        )

    def _set(self, name: str, entry: Entry | None) -> set[str]:
        entries = self.entries if self._loading is None else self._loading
        if entry:
            entries[name] = entry
        is_changed = entry or entries.pop(name, None)
        return {name} if is_changed and self._loading is None else set()

    def _name(self, key: str) -> str:
        return key.removeprefix(f"{self.prefix}/")


def _versions(entries: dict[str, Entry]) -> set[tuple[str, str]]:
    return {(name, entry.uuid) for name, entry in entries.items()}
