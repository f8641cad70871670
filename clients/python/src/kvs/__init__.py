"""The client of Kalzu KVS, a replicated key-value store.

`Client` and `AsyncClient` read their own writes on every node, change nodes when one fails, and repeat requests where
that is safe. Their method `bind` keeps a typed configuration current, and `FakeStore` replaces them in unit tests.
"""

from ._async_client import AsyncClient
from ._batch import Delete, Get, Put
from ._bound import AsyncBound, Bound
from ._client import Client
from ._errors import (
    ConditionFailedError,
    ForbiddenError,
    InvalidConfigError,
    KvsError,
    NotFoundError,
    OutcomeUnknownError,
    UnacknowledgedError,
    UnauthenticatedError,
    UnavailableError,
)
from ._fake import AsyncFakeStore, FakeStore
from ._hook import Attempt
from ._io import ClosedError
from ._live import AsyncLive, Live
from ._source import AsyncSource, Source
from ._values import Blob, Change, Child, Entry, Revision, Version

__all__ = [
    "AsyncBound",
    "AsyncClient",
    "AsyncFakeStore",
    "AsyncLive",
    "AsyncSource",
    "Attempt",
    "Blob",
    "Bound",
    "Change",
    "Child",
    "Client",
    "ClosedError",
    "ConditionFailedError",
    "Delete",
    "Entry",
    "FakeStore",
    "ForbiddenError",
    "Get",
    "InvalidConfigError",
    "KvsError",
    "Live",
    "NotFoundError",
    "OutcomeUnknownError",
    "Put",
    "Revision",
    "Source",
    "UnacknowledgedError",
    "UnauthenticatedError",
    "UnavailableError",
    "Version",
]
