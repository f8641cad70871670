"""The file of a live copy, which is the same in all client libraries."""

import os
import re
import tempfile
import time
from _thread import RLock
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from time import monotonic
from typing import NamedTuple

from . import _json
from ._errors import KvsError, log
from ._fork import guard
from ._pace import paced
from ._values import Entry, encode, to_entry, value_fields

# The seconds between two checks whether another process has replaced the file.
_CHECK_INTERVAL = paced(2)


class State(NamedTuple):
    version: int
    entries: list[Entry]
    current_at: float
    cursor: str = ""


class Saved(NamedTuple):
    """The content of a file. `age` is in seconds, and `cursor` is empty if the position is unknown."""

    entries: list[Entry]
    age: float
    cursor: str


class Cache:
    """Its methods block. `version` is that of what `state` would return, or 0 if nothing may be saved."""

    def __init__(self, file: Path, prefix: str, version: Callable[[], int], state: Callable[[], State]) -> None:
        self.file, self._prefix, self._version, self._state = file, prefix, version, state
        self._writing, self._saved_version, self._logged_cause = RLock(), 0, ""
        # The timestamps of the values that were last saved, and the time of the file that was last checked.
        self._written: dict[str, int] | None = None
        self._modified_at = 0
        self._checked_at, self._check_interval = monotonic(), _CHECK_INTERVAL

    def is_due(self) -> bool:
        return self._version() != self._saved_version

    def load(self) -> Saved | None:
        return load(self.file, self._prefix)

    def flush(self) -> None:
        try:
            # A thread cannot be cancelled, and must not overwrite a later file.
            with self._writing:
                with guard():
                    if not self.is_due():
                        return
                    version, entries, current_at, cursor = self._state()
                save(self.file, self._prefix, Saved(entries, monotonic() - current_at, cursor))
                self._saved_version, self._logged_cause = version, ""
                if (own := _stamps(entries)) != self._written:
                    self._written, self._check_interval = own, _CHECK_INTERVAL
        except (OSError, ValueError, RecursionError) as error:
            # The text of an `OSError` has the name of the temporary file, which differs each time.
            cause = getattr(error, "strerror", None) or type(error).__name__
            if cause != self._logged_cause:
                self._logged_cause = cause
                log.warning("cannot write the cache file %s: %s", self.file, cause)

    def needs_check(self) -> bool:
        return monotonic() - self._checked_at >= self._check_interval

    def check(self) -> None:
        """Makes the content due again if a process that lags has replaced it."""
        self._checked_at = monotonic()
        with self._writing, suppress(OSError, KvsError):
            last, self._modified_at = self._modified_at, self.file.stat().st_mtime_ns
            saved = self.load() if last != self._modified_at else None
            if saved and self._written is not None and _is_behind(_stamps(saved.entries), self._written):
                # Copies that disagree must not keep taking turns.
                self._check_interval *= 2
                self.renew()

    def renew(self) -> None:
        """Makes the same content due again, so that the file tells its true age."""
        self._saved_version = 0

    def after_fork(self) -> None:
        self._writing = RLock()


def load(file: Path, prefix: str) -> Saved | None:
    """Returns None if there is no file."""
    try:
        saved = _json.loads(file.read_bytes())
        if saved["prefix"] != prefix:
            raise ValueError(f"it is not a copy of {prefix!r}")
        entries, cursor = [to_entry(str(item["key"]), item) for item in saved["items"]], saved.get("cursor")
        is_cursor = isinstance(cursor, str) and re.fullmatch("[A-Za-z0-9_-]{1,4096}", cursor)
        return Saved(entries, time.time() - saved["current_at"] / 1000, cursor if is_cursor else "")
    except FileNotFoundError, NotADirectoryError:
        return None
    except (OSError, ValueError, LookupError, TypeError, RecursionError) as error:
        raise KvsError(f"the cache file {file} is unusable: {type(error).__name__}: {error}") from error


def save(file: Path, prefix: str, saved: Saved) -> None:
    """Writes a file that only its owner can read, and that is complete even after a crash."""
    items = [
        {"key": e.key, "uuid": e.uuid, "timestamp": e.timestamp, "expires": e.expires, **value_fields(e.value, "data")}
        for e in saved.entries
    ]
    fields = {"prefix": prefix, "current_at": int((time.time() - saved.age) * 1000), "items": items}
    content = encode(fields | ({"cursor": saved.cursor} if saved.cursor else {})).data
    for folder in reversed([folder for folder in file.parents if not folder.exists()]):
        folder.mkdir(mode=0o700, exist_ok=True)
    descriptor, temporary = tempfile.mkstemp(dir=file.parent, prefix=f"{file.name}.")
    try:
        with open(descriptor, "wb") as out:
            out.write(content)
            out.flush()
            os.fsync(out)
        os.replace(temporary, file)
    finally:
        Path(temporary).unlink(missing_ok=True)


def _stamps(entries: list[Entry]) -> dict[str, int]:
    return {entry.key: entry.timestamp for entry in entries}


def _is_behind(found: dict[str, int], own: dict[str, int]) -> bool:
    """A key that only one side has proves nothing, since it may be new or deleted."""
    return found != own and all(found.get(key, 0) <= stamp for key, stamp in own.items())
