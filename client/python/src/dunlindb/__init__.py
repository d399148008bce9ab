"""The client of Dunlin, a leaderless key-value store. Client is for threads, and dunlindb.asyncio.Client for asyncio."""

from . import asyncio as asyncio  # noqa: F401 (in __all__, it would hide the standard module after "import *")
from ._batch import BatchFailed, Op, Result
from ._errors import DunlinError, Forbidden, LockHeld, LockLost, OutcomeUnknown, PreconditionFailed, Siblings, Unavailable
from ._session import Session
from ._threads import Bucket, Client, Lock, Stream
from ._values import Change, Entry, Page, Value, Written

__all__ = [
    "BatchFailed", "Bucket", "Change", "Client", "DunlinError", "Entry", "Forbidden", "Lock", "LockHeld", "LockLost", "Op",
    "OutcomeUnknown", "Page", "PreconditionFailed", "Result", "Session", "Siblings", "Stream", "Unavailable", "Value", "Written",
]
