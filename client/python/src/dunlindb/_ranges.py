"""Listings and deletes of a range of keys."""

import collections
import inspect
import logging
import math
import operator
from collections.abc import AsyncIterator, Callable
from typing import Any

from ._call import NODE_TIMEOUT
from ._errors import DunlinError
from ._keys import Keys, escape
from ._runtime import T
from ._values import Key, bytes_of, key_in

log = logging.getLogger("dunlindb")


def bounds(prefix: Key, after: Key, before: Key) -> dict[str, Any]:
    return {"prefix": bytes_of(prefix) or None, "after": bytes_of(after) or None, "before": bytes_of(before) or None}


class Listing(AsyncIterator[T]):
    """The items of a range, page by page. The blocking client takes the items in ready without a coroutine."""

    def __init__(self, keys: Keys, query: dict[str, Any], read: Callable[[Any], T], limit: int | None) -> None:
        if limit is not None and operator.index(limit) < 0:
            raise ValueError(f"the limit is {limit}; give None for all keys")
        self.ready: collections.deque[T] = collections.deque()
        self._keys, self._query, self._read = keys, query, read
        self._left = math.inf if limit is None else limit
        self._running = False

    async def __anext__(self) -> T:
        while not self.ready:
            if self._left <= 0:
                raise StopAsyncIteration
            if self._running:
                raise RuntimeError("another task or thread is reading this listing")
            try:
                self._running = True
                await self._next_page()
            finally:
                self._running = False
        return self.ready.popleft()

    async def aclose(self) -> None:
        self._left = 0

    async def _next_page(self) -> None:
        keys, query = self._keys, self._query
        if self._left < math.inf:
            query["limit"] = min(query["limit"], self._left)
        call, answer = await keys.send(keys.request("GET", "/kv/" + escape(keys.bucket), query))
        page, bound = call.parse(answer.body), "before" if query["reverse"] else "after"
        behind = bytes_of(key_in(page, "next")) if page.get("next") else b""
        if query[bound] == behind:
            raise DunlinError(f"the listing does not advance behind {behind!r}")
        self.ready.extend(map(self._read, page["keys"]))
        query[bound], self._left = behind, self._left - len(page["keys"]) if behind else 0


async def delete_range(keys: Keys, prefix: Key, after: Key, before: Key, on_incomplete: Callable[[list[str]], object] | None) -> int:
    if not prefix:
        raise ValueError("the prefix is empty, so nothing was deleted")
    if on_incomplete is not None and not callable(on_incomplete):
        raise TypeError("on_incomplete is no function, so nothing was deleted")
    deleted, query = 0, bounds(prefix, after, before) | {"w": keys.w}
    incomplete, missing = False, set[str]()
    while True:
        request = keys.request("DELETE", "/kv/" + escape(keys.bucket), query, writes=True)
        request.work = max(request.work, 4 * NODE_TIMEOUT)
        call, answer = await keys.send(request)
        doc = call.parse(answer.body)
        deleted += doc["deleted"]
        incomplete |= doc.get("incomplete", False)
        missing.update(doc.get("missing", []))
        if not doc.get("next"):
            break
        query["after"] = bytes_of(key_in(doc, "next"))
    if not incomplete:
        return deleted
    if on_incomplete is None:
        names = ", ".join(sorted(missing)) or "some members"
        log.warning("keys may stay in a range of %s, because %s did not answer or still held hints; repeat the call", keys.bucket, names)
    elif inspect.isawaitable(result := on_incomplete(sorted(missing))):
        await result
    return deleted
