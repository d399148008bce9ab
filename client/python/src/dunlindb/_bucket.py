"""The operations on a bucket. The blocking client runs the same coroutines on its own Runtime."""

import dataclasses
import math
import operator
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable
from typing import Any

from . import _follow, _ranges, _update
from ._call import Request
from ._keys import OBJECT, Keys
from ._lease import holder_of
from ._lock import Lock
from ._values import (
    Count, Duration, Entry, Holder, Key, Missing, Name, Page, Value, Written, body_of, duration_text, entry_of, json_bytes,
    key_in, seconds, set_change, text_of, time_of, written_of,
)


@dataclasses.dataclass(frozen=True, repr=False)
class Bucket:
    """The keys of one bucket; see Client.bucket.

    Writes share some arguments. ttl is the lifetime of the value; math.inf overrides the bucket's. With keep_ttl, a typed or strong
    key keeps the expiry that it has. if_match is an ETag or "*", and like if_absent is atomic only in a strong bucket.
    idempotency_key names the write, and since marks a call that repeats one: see OutcomeUnknown. The client's own retries need neither.
    """

    name: str
    _keys: Keys

    async def get(self, key: Key, *, max_staleness: Duration | None = None) -> Entry | None:
        """Returns None if the key has no value. With max_staleness, the node chooses r, in place of the handle's."""
        query: dict[str, Any] = {} if max_staleness is None else {"max_staleness": duration_text(max_staleness), "r": None}
        _, entry = await self._keys.read(key, **query)
        return entry if entry and entry.siblings else None

    async def put(
        self, key: Key, value: str | bytes | None = None, *, json: Any = Missing.MISSING, content_type: str | None = None,
        content_encoding: str | None = None, ttl: Duration | None = None, keep_ttl: bool = False, context: str | None = None,
        if_match: str | None = None, if_absent: bool = False, idempotency_key: Name | None = None, since: str | None = None,
    ) -> Written:
        """Stores value or json in place of the key's values. With the context of an Entry, it replaces only those of that entry."""
        body, default_type = body_of(value, json)
        headers = {
            "Content-Type": content_type or default_type, "Content-Encoding": content_encoding, "Dunlin-Context": context,
            "If-Match": if_match, "If-None-Match": "*" if if_absent else None,
        }
        query = {"ttl": duration_text(ttl), "keepttl": keep_ttl, "replace": context is None}
        return await self._send(self._keys.write("PUT", key, query, headers, body, name=idempotency_key, since=since))

    async def delete(
        self, key: Key, *, context: str | None = None, if_match: str | None = None, idempotency_key: Name | None = None,
        since: str | None = None,
    ) -> Written:
        """Deletes the key's values, or those of a context. An absent key is no error."""
        headers = {"Dunlin-Context": context, "If-Match": if_match}
        return await self._send(self._keys.write("DELETE", key, {}, headers, name=idempotency_key, since=since))

    async def update(
        self, key: Key, merge: Callable[[list[Value]], Any], *, ttl: Duration | None = None, keep_ttl: bool = False, as_json: bool = False,
        content_type: str | None = None, content_encoding: str | None = None, keep_encoding: bool = False,
    ) -> Written:
        """Replaces the key's values by what merge makes of them: bytes, str, or anything else as JSON. An absent key has no values.

        merge may run several times. In a strong bucket, exactly one of its results takes effect. Elsewhere it may meet its own
        earlier result among the values, so let it add to a set, and not to a count.

        Bytes and str keep the key's content type, unless that type is JSON and the result is not. as_json stores a str as JSON, too.
        keep_ttl keeps the key's expiry in every kind of bucket. keep_encoding keeps the content encoding, which merge must apply.
        """
        form = _update.Format(as_json, content_type, content_encoding, keep_encoding)
        return await _update.update(self._keys, key, merge, form, ttl, keep_ttl)

    async def touch(self, key: Key, ttl: Duration | None = None) -> bool:
        """Gives the key a new lifetime, by default the bucket's. Reports whether the key had a value. Raises Siblings if values differ.

        In a bucket that is neither typed nor strong, touch writes the value again, which can conflict with a concurrent write.
        """
        return await _update.touch(self._keys, key, ttl)

    async def add(
        self, key: Key, n: int = 1, *, min: int | None = None, max: int | None = None, ttl: Duration | None = None,
        keep_ttl: bool = False, idempotency_key: Name | None = None, since: str | None = None,
    ) -> int:
        """Adds to a counter, and returns the new count. In a strong bucket, it is atomic, and obeys min and max."""
        return (await self.count(key, n, min=min, max=max, ttl=ttl, keep_ttl=keep_ttl, idempotency_key=idempotency_key, since=since)).count

    async def count(
        self, key: Key, n: int = 1, *, min: int | None = None, max: int | None = None, ttl: Duration | None = None,
        keep_ttl: bool = False, idempotency_key: Name | None = None, since: str | None = None,
    ) -> Count:
        """Does what add does, and returns the new count with its expiry."""
        query = {"add": str(operator.index(n)), "min": min, "max": max, "ttl": duration_text(ttl), "keepttl": keep_ttl, "returnbody": True}
        call, answer = await self._keys.send(self._keys.write("POST", key, query, {}, name=idempotency_key, since=since))
        return Count(int(call.parse(answer.body)), time_of(answer.headers.get("dunlin-expires")))

    async def change_set(
        self, key: Key, *, add: Iterable[str] = (), remove: Iterable[str] = (), ttl: Duration | None = None, keep_ttl: bool = False,
        idempotency_key: Name | None = None, since: str | None = None,
    ) -> Written:
        """Removes and then adds elements of a set."""
        query, body = {"ttl": duration_text(ttl), "keepttl": keep_ttl}, json_bytes(set_change(add, remove))
        request = self._keys.write("POST", key, query, {"Content-Type": "application/json"}, body, name=idempotency_key, since=since)
        return await self._send(request)

    async def patch(
        self, key: Key, patch: dict[str, Any], *, ttl: Duration | None = None, keep_ttl: bool = False, if_match: str | None = None,
        return_body: bool = False, idempotency_key: Name | None = None, since: str | None = None,
    ) -> Written:
        """Applies a JSON merge patch to a document: None removes a field, and a dict is merged. return_body fills Written.entry."""
        query = {"ttl": duration_text(ttl), "keepttl": keep_ttl, "returnbody": return_body}
        headers = {"Content-Type": "application/json", "If-Match": if_match, "Accept": OBJECT if return_body else None}
        request = self._keys.write("PATCH", key, query, headers, json_bytes(patch), name=idempotency_key, since=since)
        call, answer = await self._keys.send(request)
        entry = entry_of(text_of(key), answer.facts() | call.parse(answer.body)) if return_body and answer.body else None
        return dataclasses.replace(written_of(answer.facts()), entry=entry)

    def keys(
        self, *, prefix: Key = "", after: Key = "", before: Key = "", reverse: bool = False, limit: int | None = None,
        page_size: int = 4000,
    ) -> AsyncIterator[str]:
        """Yields the keys of a range in byte order, at most limit. They are no snapshot."""
        return _ranges.Listing(self._keys, _ranges.bounds(prefix, after, before) | {"reverse": reverse, "limit": page_size}, key_in, limit)

    def entries(
        self, *, prefix: Key = "", after: Key = "", before: Key = "", reverse: bool = False, limit: int | None = None,
        page_size: int = 1000,
    ) -> AsyncIterator[Entry]:
        """Is keys with the values."""
        query = _ranges.bounds(prefix, after, before) | {"reverse": reverse, "limit": page_size, "values": True}
        return _ranges.Listing(self._keys, query, lambda doc: entry_of(key_in(doc), doc), limit)

    async def delete_range(
        self, *, prefix: Key, after: Key = "", before: Key = "", on_incomplete: Callable[[list[str]], object] | None = None,
    ) -> int:
        """Deletes the keys of a range one by one, and returns their number. After any error, some may be gone: call it again.

        Keys may stay if members did not answer or still held hints. delete_range then calls on_incomplete once with the sorted names
        of these members, before it returns. Without on_incomplete, it logs a warning. In both cases, repeat the call later.
        """
        return await _ranges.delete_range(self._keys, prefix, after, before, on_incomplete)

    def watch(self, key: Key) -> AsyncGenerator[Entry | None, None]:
        """Yields the key's state, and then each new one: None while it has no value. A state that lasts only briefly may be skipped.
        It logs and outlasts failures that may pass."""
        return _follow.watch(self._keys, key)

    def changes(self, *, cursor: str | None = None, prefix: Key = "", page_size: int = 1000) -> AsyncGenerator[Page, None]:
        """Follows a bucket that has the property changes. Without a cursor, all keys come first; "now" skips them.

        When the cursor has ended, all keys come again: see Page.reset. It logs and outlasts failures that may pass.
        After a drop of the bucket, an empty reset comes before the error: see Page.dropped.
        """
        return _follow.changes(self._keys, cursor, prefix, page_size)

    def lock(self, key: Key, *, ttl: Duration = 30, wait: Duration | None = math.inf, holder: str | None = None) -> Lock:
        """Returns the lock that a key of a strong bucket stands for. Entering it takes it, and leaving releases it.

        ttl is how long it outlives a holder that has crashed. wait is how long to wait while somebody else holds it; None sets no limit.
        holder is the name that others see; the default is the host and the process id.
        """
        return Lock(self._keys, key, seconds(ttl), math.inf if wait is None else seconds(wait), holder)

    async def holder(self, key: Key) -> Holder | None:
        """Returns the holder of a lock, or None if the lock is free. A holder that has crashed is shown until its ttl is over."""
        _, entry = await dataclasses.replace(self._keys, strong=True).read(key)
        return holder_of(entry) if entry and entry.siblings else None

    async def _send(self, request: Request) -> Written:
        _, answer = await self._keys.send(request)
        return written_of(answer.facts())
