"""What can help after a failed attempt."""

import random
from enum import Enum, auto

from ._errors import KvsError, NetworkError
from ._pace import paced


class Remedy(Enum):
    GIVE_UP = auto()
    WAIT = auto()
    """The same node will accept the request later."""
    ANY_NODE = auto()
    """Another node may serve the request, or this one later."""
    OTHER_NODE = auto()
    """This node will keep refusing the request."""


def remedy_for(error: KvsError) -> Remedy:
    if error.status == 500 or error.code in ("session-invalid", "read-only", "disk-full") or needs_settings(error):
        return Remedy.OTHER_NODE
    if error.status == 429 or error.code == "contended":
        return Remedy.WAIT
    if not error.status or error.status > 501 or error.code in ("too-slow", "body-broke-off"):
        return Remedy.ANY_NODE
    return Remedy.GIVE_UP


def is_refusal(error: KvsError) -> bool:
    """Whether the error proves that the request was not executed. A 503 from a proxy does not."""
    if not error.status:
        return isinstance(error.__cause__, NetworkError) and not error.__cause__.is_sent
    return error.status < 500 or (error.status > 500 and bool(error.code))


def is_misrouted(error: KvsError) -> bool:
    """Whether another server has responded in place of a node, such as an ingress without its route."""
    return not error.code and (error.status in (200, 404, 405) or 300 <= error.status < 400)


def is_timeout(error: KvsError) -> bool:
    return error.status == 504 or (isinstance(error.__cause__, NetworkError) and error.__cause__.is_timeout)


def backoff(failures: int, servers: int, error: KvsError) -> float:
    """The pause after so many failures in a row. There is none until each server has been tried."""
    if failures % servers and remedy_for(error) != Remedy.WAIT:
        return 0
    # Clients that have lost the same node must not come back in step.
    return error.retry_after + paced(random.uniform(0.025, 0.05)) * (1 << min(failures // servers, 6))


def needs_settings(error: KvsError) -> bool:
    """Whether only other settings can help, as when a certificate is not trusted, or a node refuses plain HTTP."""
    return error.code == "tls-required" or (isinstance(error.__cause__, NetworkError) and error.__cause__.is_lasting)
