"""The content of a copy. Changes are collected, and then published in one step."""

import hashlib
import math
import time
from collections.abc import Container, Iterable, Mapping
from time import monotonic

from ._fork import guard
from ._pace import paced
from ._values import Entry

# The name of the prefix's own value.
OWN = ""

Changes = dict[str, Entry | None]
# The first and the last time of some writes, in Unix milliseconds.
Span = tuple[float, float]


class Content:
    """Readers use `entries` while they hold the guard."""

    def __init__(self, prefix: str) -> None:
        self.prefix = prefix
        self.entries: dict[str, Entry] = {}
        self.current_at, self.is_loaded = -math.inf, False
        # The position of the stream at which it had exactly these entries, or "" if that is unknown.
        self.cursor = ""
        # Whether a load has removed all entries without proof that they were deleted, and nothing has arrived since.
        self.is_emptied = False
        # Whether that also applies to the first load, which replaces the entries of the cache file.
        self._protects_file = False
        # This counts the publications. `changed` and `current_before` describe those since the last `take_changed`.
        self.version, self.changed, self.current_before = 0, set[str](), -math.inf
        self._taken_version, self._next_expiry = 0, math.inf
        # This is another object after each change of a key below the prefix.
        self.edition = object()
        # For each publication that is still to be logged, the names that have disappeared in it.
        self.disappeared: list[list[str]] = []
        # Whether that includes deleted keys without a TTL.
        self.notes_deletes = False
        # While this is set, it gets what each name had before its first change.
        self.earlier: Changes | None = None
        # The names in the cache file, and the Unix milliseconds at which that was current.
        self.saved_names, self._saved_at = set[str](), -math.inf
        # The names that have occurred since a load was first discarded. Those without an entry may have been deleted by
        # writes that the node lacks, whereas others that a later load has were revealed.
        self._known: set[str] | None = None
        # The node's time when `monotonic` was zero.
        self._epoch: float | None = None
        self.start_loading()

    @property
    def has_news(self) -> bool:
        return self.version != self._taken_version

    def take_changed(self) -> set[str]:
        with guard():
            changed, self.changed, self._taken_version = self.changed, set(), self.version
        return changed

    def set_time(self, now: float | None) -> None:
        """Values expire by the node's time, since the clock of this machine may be wrong."""
        if now is not None:
            self._epoch = now - monotonic() * 1000

    def start_loading(self) -> None:
        """What is collected from now on will replace the entries."""
        self.pending: Changes = {}
        # The pending names that a reload has omitted.
        self._hidden = set[str]()
        self.is_loading = True

    def discard_load(self, lacks: Span) -> None:
        """Keeps only what it shows about permissions, since its values could take writes of the cache file back."""
        listed = {name: entry for name, entry in self.pending.items() if entry}
        known = self._known if self._known is not None else {*listed, *self.entries}
        self.pending, self.is_loading = {name: listed[name] for name in listed.keys() - known}, False
        self.hide_all_but(listed, lacks)
        self._known = {name for name in known | listed.keys() if self.pending.get(name, True)}

    def hide_all_but(self, listed: Container[str], lacks: Span | None) -> list[str]:
        """Removes the entries that a node omits although it has their writes. Returns their keys."""
        hidden = {
            name: entry.key
            for name, entry in (self.entries | self.pending).items()
            if entry and name not in listed and not (lacks and lacks[0] <= entry.timestamp <= lacks[1])
        }
        self.pending |= dict.fromkeys(hidden)
        self._hidden.update(hidden)
        return list(hidden.values())

    def collect(self, key: str, entry: Entry | None) -> None:
        self.pending[self.name(key)] = entry
        self._hidden.discard(self.name(key))
        if self._known is not None and not self.is_loading:
            self._known.add(self.name(key))

    def publish(self, cursor: str = "", *, is_continuous: bool = False) -> None:
        changes, was_loading = self.pending, self.is_loading
        if was_loading:
            self._hidden = self.entries.keys() - changes.keys()
            changes, self._known = dict.fromkeys(self.entries) | changes, None
        with guard():
            replaces_values = was_loading and (self.is_loaded or self._protects_file) and bool(self.entries)
            if names := [name for name, entry in changes.items() if not entry and self._disappears(name)]:
                self.disappeared.append(names)
            self._hidden.clear()
            self._apply(changes, always=was_loading or not self.is_loaded)
            self.is_emptied = (self.is_emptied or (replaces_values and not is_continuous)) and not self.entries
            self.pending, self.is_loading, self.is_loaded, self.cursor = {}, False, True, cursor

    def restore(self, entries: Iterable[Entry], age: float, cursor: str) -> None:
        self.cursor, self._protects_file = cursor, bool(cursor)
        self._apply(saved := {self.name(entry.key): entry for entry in entries})
        self.saved_names, self._saved_at = set(saved), (time.time() - age) * 1000
        self.current_at = monotonic() - age
        self.take_changed()

    def give_up_file(self) -> None:
        """Lets any empty store replace the entries of the cache file."""
        with guard():
            self._protects_file = self.is_emptied = False

    def drop_expired(self) -> None:
        """Does not rely on the node, which may be away or may never have had the value."""
        if self._next_expiry <= (now := self._now()):
            with guard():
                expiries = {name: entry.expires for name, entry in self.entries.items() if entry.expires}
                self._apply({name: None for name, expires in expiries.items() if expires <= now})
                # Many keys that expire in turn must not cause a search for each.
                self._next_expiry = max(min(expiries.values(), default=math.inf), now + paced(1) * 1000)

    def digest(self) -> str:
        """Identifies the versions of the entries, so that a node that has the same ones need not list them."""
        entries = sorted(self.entries.values(), key=lambda entry: entry.key.split("/"))
        lines = (f"{entry.uuid} {entry.timestamp} {entry.key}\n" for entry in entries)
        return hashlib.sha256("".join(lines).encode()).hexdigest()

    def has_loaded_older_value(self) -> bool:
        return any(
            (loaded := self.pending.get(name)) and loaded.timestamp < entry.timestamp
            for name, entry in self.entries.items()
        )

    def covers_cache(self) -> bool:
        """Whether what is loaded has each saved value or a newer one, and no key that was deleted before the saving."""
        return all(
            (loaded := self.pending.get(name)) and loaded.timestamp >= entry.timestamp
            for name, entry in self.entries.items()
        ) and not any(
            entry and entry.timestamp < self._saved_at and name not in self.saved_names
            for name, entry in self.pending.items()
        )

    def name(self, key: str) -> str:
        return OWN if key == self.prefix else key.removeprefix(f"{self.prefix}/")

    def _disappears(self, name: str) -> bool:
        if not (entry := self.entries.get(name)):
            return False
        if name in self._hidden:
            return not entry.expires or entry.expires > self._now()
        return self.notes_deletes and not entry.expires

    def _now(self) -> float:
        return time.time() * 1000 if self._epoch is None else self._epoch + monotonic() * 1000

    def _apply(self, changes: Mapping[str, Entry | None], *, always: bool = False) -> None:
        now, names = self._now(), set[str]()
        for name, entry in changes.items():
            old, new = self.entries.get(name), None if entry and entry.expires and entry.expires <= now else entry
            if (old and old.uuid) != (new and new.uuid):
                names.add(name)
                if self.earlier is not None:
                    self.earlier.setdefault(name, old)
            if new:
                self.entries[name], self._next_expiry = new, min(self._next_expiry, new.expires or math.inf)
            elif old:
                del self.entries[name]
        if len(names) > (OWN in names):
            self.edition = object()
        if names or always:
            self.current_before = self.current_before if self.has_news else self.current_at
            self.changed |= names
            self.version += 1
