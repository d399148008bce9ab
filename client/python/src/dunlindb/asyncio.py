"""The client for asyncio."""

# Programs import the names with noqa from this module, too.
from ._batch import Op, Result  # noqa: F401
from ._bucket import Bucket
from ._client import Client
from ._errors import DunlinError, PreconditionFailed, Unavailable  # noqa: F401
from ._lock import Lock
from ._session import Session  # noqa: F401
from ._values import Duration, Entry, Key, Page, Value, Written  # noqa: F401

__all__ = ["Bucket", "Client", "Lock"]
