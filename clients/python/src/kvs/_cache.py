"""The file of a live copy, which is the same in all client libraries."""

import os
import tempfile
import time
from pathlib import Path

from . import _json
from ._errors import KvsError
from ._transport import log
from ._values import Entry, encode, to_entry, value_fields


def load(file: Path, prefix: str) -> tuple[list[Entry], float] | None:
    """The entries and their age in seconds, or None if there is no file."""
    try:
        saved = _json.loads(file.read_bytes())
        if saved["prefix"] != prefix:
            raise ValueError(f"it is not a copy of {prefix!r}")
        return [to_entry(str(item["key"]), item) for item in saved["items"]], time.time() - saved["current_at"] / 1000
    except FileNotFoundError:
        return None
    except (OSError, ValueError, LookupError, TypeError) as error:
        raise KvsError(f"the cache file {file} is unusable: {type(error).__name__}: {error}") from error


def save(file: Path, prefix: str, entries: list[Entry], age: float) -> None:
    """Writes a file that only its owner can read, and that is complete even after a crash."""
    items = [
        {"key": e.key, "uuid": e.uuid, "timestamp": e.timestamp, "expires": e.expires, **value_fields(e.value, "data")}
        for e in entries
    ]
    content = encode({"prefix": prefix, "current_at": int((time.time() - age) * 1000), "items": items}).data
    try:
        descriptor, temporary = tempfile.mkstemp(dir=file.parent, prefix=f"{file.name}.")
        try:
            with open(descriptor, "wb") as out:
                out.write(content)
                out.flush()
                os.fsync(out)
            os.replace(temporary, file)
        finally:
            Path(temporary).unlink(missing_ok=True)
    except OSError as error:
        log.warning("cannot write the cache file %s: %s", file, error)
