"""The length of the library's pauses."""

import os

# This is set only in the conformance suite, whose README explains it.
_SPEEDUP = int(os.getenv("KVS_CONFORMANCE_SPEEDUP") or 1)


def paced(seconds: float) -> float:
    """A limit for a response is no pause, since a busy machine needs all of it."""
    return seconds / _SPEEDUP
