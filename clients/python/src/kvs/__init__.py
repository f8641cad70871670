"""The client of Kalzu KVS, a replicated key-value store.

`Client` and `AsyncClient` read their own writes on every node, change nodes when one fails, and repeat requests where
that is safe. Their method `live` keeps a local copy of a prefix.
"""

from ._async_client import AsyncClient
from ._batch import Delete, Get, Put
from ._client import Client, Live
from ._errors import (
    ConditionFailedError,
    ForbiddenError,
    KvsError,
    NotFoundError,
    OutcomeUnknownError,
    UnacknowledgedError,
    UnauthenticatedError,
    UnavailableError,
)
from ._live import AsyncLive
from ._values import Blob, Change, Child, Entry, Revision, Version

__all__ = [
    "AsyncClient",
    "AsyncLive",
    "Blob",
    "Change",
    "Child",
    "Client",
    "ConditionFailedError",
    "Delete",
    "Entry",
    "ForbiddenError",
    "Get",
    "KvsError",
    "Live",
    "NotFoundError",
    "OutcomeUnknownError",
    "Put",
    "Revision",
    "UnacknowledgedError",
    "UnauthenticatedError",
    "UnavailableError",
    "Version",
]
