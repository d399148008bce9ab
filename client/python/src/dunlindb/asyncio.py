"""The client for asyncio."""

from ._bucket import Bucket
from ._client import Client
from ._lock import Lock

__all__ = ["Bucket", "Client", "Lock"]
