"""The client of Dunlin, a leaderless key-value store. Client is for threads, and dunlindb.asyncio.Client for asyncio."""

from . import asyncio as asyncio  # noqa: F401 (in __all__, it would hide the standard module after "import *")
from ._batch import BatchFailed, Op, Result
from ._blocking import Bucket, Client, Lock, Stream
from ._errors import DunlinError, Forbidden, LockHeld, LockLost, OutcomeUnknown, PreconditionFailed, Siblings, Unavailable
from ._session import Session
from ._values import Change, Count, Entry, Holder, Page, Value, Written

__all__ = [
    "BatchFailed", "Bucket", "Change", "Client", "Count", "DunlinError", "Entry", "Forbidden", "Holder", "Lock", "LockHeld", "LockLost",
    "Op", "OutcomeUnknown", "Page", "PreconditionFailed", "Result", "Session", "Siblings", "Stream", "Unavailable", "Value", "Written",
]
