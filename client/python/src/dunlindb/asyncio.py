"""The client for asyncio. Each operation is written here; the client for threads runs these on an event loop of its own."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import dataclasses
import inspect
import itertools
import logging
import math
import operator
import os
import random
import re
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable
from typing import Any, TypeVar
from urllib.parse import quote, urlsplit

from ._batch import Op, Result, run_batch
from ._call import DEADLINE, NODE_TIMEOUT, Call, Request
from ._errors import DunlinError, PreconditionFailed, Unavailable
from ._http import Answer
from ._lock import Lock
from ._nodes import Nodes
from ._session import Session
from ._tasks import clock
from ._values import (
    Duration, Entry, Key, Missing, Page, Value, Written, body_of, bytes_of, change_of, duration_text, entry_of, json_bytes, key_in,
    new_idempotency_key, seconds, set_change, version_of, written_of,
)

__all__ = ["Bucket", "Client", "Lock"]

WAIT = 30.0  # of one request of a watch or feed: below the read timeout of common proxies
UPDATE_ROUNDS = 10  # after which siblings are left to the next update

T = TypeVar("T")
log = logging.getLogger("dunlindb")


class Client:
    """Talks to a cluster through any of its nodes, and outlasts the failure of one. Use it on one event loop at a time.

    urls is a list or a comma list. tls says which authorities to trust; the default is those of this machine.
    """

    def __init__(
        self, urls: str | Iterable[str], *, token: str | None = None, tls: ssl.SSLContext | None = None, session: Session | None = None,
    ) -> None:
        if tls is not None and not isinstance(tls, ssl.SSLContext):
            raise TypeError("tls is an ssl.SSLContext, such as ssl.create_default_context(cafile='ca.crt')")
        self._urls = [_base_url(url, "https" if tls else "http") for url in (urls.split(",") if isinstance(urls, str) else urls)]
        self._token = token.strip() if token else None
        if not self._urls:
            raise ValueError("no URL of a node was given")
        if self._token and not self._token.isprintable():
            raise ValueError("the token has a line end or another control character in it")
        secure = any(url.startswith("https:") for url in self._urls)  # loading the authorities is slow
        self._tls = tls or (ssl.create_default_context() if secure else ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
        self._session = session
        self._state: Nodes | None = None
        self._pid = os.getpid()
        self._closed = False
        self._versions: dict[str, int] = {}  # of recently used strong keys. The later a retry's since, the surer its answer

    async def __aenter__(self) -> Client:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Ends the probes and closes idle connections. Attempts that are under way go on."""
        if not self._closed:
            nodes, self._closed = self._nodes(), True
            await nodes.close()

    def bucket(
        self, name: str, *, r: int | str | None = None, w: int | str | None = None, sloppy: bool | None = None, strong: bool = False,
        timeout: Duration | None = None, deadline: Duration | None = None, session: Session | None = None,
    ) -> Bucket:
        """Returns a cheap handle, whose calls have these options. The bucket need not exist.

        r, w, sloppy and timeout are the parameters of the HTTP interface; None leaves them to the bucket and the node.
        strong refuses a bucket that is not strong.
        deadline bounds each request with its retries; by default, an answer must begin within about 30 s.
        """
        if not re.fullmatch(r"[A-Za-z0-9._-]{1,128}", name):
            raise ValueError(f"{name!r} is no name of a bucket; use 1 to 128 of A-Z a-z 0-9 . _ -")
        return Bucket(self, name, r, w, sloppy, strong, timeout, deadline, session or self._session)

    async def batch(
        self, ops: Iterable[Op], *, r: int | str | None = None, w: int | str | None = None, ttl: Duration | None = None,
        deadline: Duration | None = None,
    ) -> list[Result]:
        """Does the operations in one request, without atomicity. Raises BatchFailed, which has all results, if one fails."""
        request = Request(
            "POST", "/batch", {"r": r, "w": w, "ttl": duration_text(ttl)}, {"Content-Type": "application/x-ndjson"}, since="0",
            session=self._session, deadline=None if deadline is None else seconds(deadline),
        )
        return await run_batch(self._nodes(), request, ops)

    def _nodes(self) -> Nodes:
        """Returns the state for the running loop. After a fork or a new asyncio.run, the old connections are useless."""
        if self._closed:
            raise DunlinError("the client is closed")
        if not self._state or self._state.loop is not asyncio.get_running_loop():
            if self._state and self._state.loop.is_running() and self._pid == os.getpid():
                raise RuntimeError("another event loop uses this client; make one for each loop")
            self._state, self._pid = Nodes(self._urls, self._tls, self._token), os.getpid()
        return self._state


@dataclasses.dataclass(frozen=True, repr=False)
class Bucket:
    """The keys of one bucket; see Client.bucket.

    Writes share some arguments. ttl is the lifetime of the value; math.inf overrides the bucket's. With keep_ttl, a typed or strong
    key keeps the expiry that it has. if_match is an ETag or "*", and like if_absent is atomic only in a strong bucket.
    idempotency_key names the write, and since marks a call that repeats one: see OutcomeUnknown. The client's own retries need neither.
    """

    _client: Client
    name: str
    _r: int | str | None
    _w: int | str | None
    _sloppy: bool | None
    _strong: bool
    _timeout: Duration | None
    _deadline: Duration | None
    _session: Session | None
    _patience: float = math.inf

    async def get(self, key: Key) -> Entry | None:
        """Returns None if the key has no value."""
        _, entry = await self._read(key)
        return entry if entry and entry.siblings else None

    async def put(
        self, key: Key, value: str | bytes | None = None, *, json: Any = Missing.MISSING, content_type: str | None = None,
        content_encoding: str | None = None, ttl: Duration | None = None, keep_ttl: bool = False, context: str | None = None,
        if_match: str | None = None, if_absent: bool = False, idempotency_key: str | None = None, since: str | None = None,
    ) -> Written:
        """Stores value or json in place of the key's values. With the context of an Entry, it replaces only those of that entry."""
        body, default_type = body_of(value, json)
        headers = {
            "Content-Type": content_type or default_type, "Content-Encoding": content_encoding, "Dunlin-Context": context,
            "If-Match": if_match, "If-None-Match": "*" if if_absent else None,
        }
        query = {"ttl": duration_text(ttl), "keepttl": keep_ttl, "replace": context is None}
        return (await self._write("PUT", key, query, headers, body, idempotency_key, since))[0]

    async def delete(
        self, key: Key, *, context: str | None = None, if_match: str | None = None, idempotency_key: str | None = None,
        since: str | None = None,
    ) -> Written:
        """Deletes the key's values, or those of a context. An absent key is no error."""
        return (await self._write("DELETE", key, {}, {"Dunlin-Context": context, "If-Match": if_match}, b"", idempotency_key, since))[0]

    async def update(self, key: Key, merge: Callable[[list[Value]], Any], *, ttl: Duration | None = None) -> Written:
        """Replaces the key's values by what merge makes of them: bytes, str, or anything else as JSON. An absent key has no values.

        merge may run several times. In a strong bucket, exactly one of its results takes effect. Elsewhere it may meet its own
        earlier result among the values, so let it add to a set, and not to a count.
        """
        last: Written | None = None
        end = clock() + (DEADLINE if self._deadline is None else seconds(self._deadline))
        for turn in itertools.count():
            try:
                answer, entry = await self._read(key)
            except DunlinError:
                if last:  # a result is stored, though not alone
                    return last
                raise
            assert entry
            merged = merge(entry.siblings)
            if inspect.isawaitable(merged):
                merged = await merged
            if merged is None:
                raise TypeError("merge has returned None; return the new value")
            options: dict[str, Any] = {"json": merged}
            if isinstance(merged, (str, bytes)):
                options = {"value": merged, "content_type": entry.siblings[0].content_type if entry.siblings else None}
            if not answer.strong:
                options["context"] = entry.context
            elif entry.siblings:
                options["if_match"] = f'"{version_of(entry.etag)}"'
            else:
                options["if_absent"] = True
            try:
                last = await self.put(key, ttl=ttl, **options)
            except DunlinError as error:
                if last:
                    return last
                if not isinstance(error, PreconditionFailed) or clock() >= end:
                    raise
            if last and (last.siblings < 2 or turn == UPDATE_ROUNDS):
                break
            await asyncio.sleep(random.uniform(0, 0.005 * 2 ** min(turn, 6 if answer.strong else 10)))  # so that rivals do not meet again
        assert last
        return last

    async def add(
        self, key: Key, n: int = 1, *, min: int | None = None, max: int | None = None, ttl: Duration | None = None,
        keep_ttl: bool = False, idempotency_key: str | None = None, since: str | None = None,
    ) -> int:
        """Adds to a counter, and returns the new count. In a strong bucket, it is atomic, and obeys min and max."""
        query = {"add": str(operator.index(n)), "min": min, "max": max, "ttl": duration_text(ttl), "keepttl": keep_ttl, "returnbody": True}
        _, call, answer = await self._write("POST", key, query, {}, b"", idempotency_key, since)
        return int(call.parse(answer.body))

    async def change_set(
        self, key: Key, *, add: Iterable[str] = (), remove: Iterable[str] = (), ttl: Duration | None = None, keep_ttl: bool = False,
        idempotency_key: str | None = None,
    ) -> Written:
        """Removes and then adds elements of a set."""
        query, body = {"ttl": duration_text(ttl), "keepttl": keep_ttl}, json_bytes(set_change(add, remove))
        return (await self._write("POST", key, query, {"Content-Type": "application/json"}, body, idempotency_key, None))[0]

    async def patch(
        self, key: Key, patch: dict[str, Any], *, ttl: Duration | None = None, keep_ttl: bool = False, if_match: str | None = None,
        idempotency_key: str | None = None,
    ) -> Written:
        """Applies a JSON merge patch to a document: None removes a field, and a dict is merged."""
        query, headers = {"ttl": duration_text(ttl), "keepttl": keep_ttl}, {"Content-Type": "application/json", "If-Match": if_match}
        return (await self._write("PATCH", key, query, headers, json_bytes(patch), idempotency_key, None))[0]

    def keys(
        self, *, prefix: Key = "", after: Key = "", before: Key = "", reverse: bool = False, page_size: int = 4000,
    ) -> AsyncIterator[str]:
        """Yields the keys of a range in byte order. They are no snapshot."""
        return _Listing(self._pages(_range(prefix, after, before) | {"reverse": reverse, "limit": page_size}, key_in))

    def entries(
        self, *, prefix: Key = "", after: Key = "", before: Key = "", reverse: bool = False, page_size: int = 1000,
    ) -> AsyncIterator[Entry]:
        """Is keys with the values."""
        query = _range(prefix, after, before) | {"reverse": reverse, "limit": page_size, "values": True}
        return _Listing(self._pages(query, lambda doc: entry_of(key_in(doc), doc)))

    async def delete_range(self, *, prefix: Key, after: Key = "", before: Key = "") -> int:
        """Deletes the keys of a range one by one, and returns their number. After any error, some may be gone: call it again."""
        if not prefix:
            raise ValueError("the prefix is empty, so nothing was deleted")
        deleted, query = 0, _range(prefix, after, before) | {"w": self._w}
        while True:
            request = self._request("DELETE", "/kv/" + _escape(self.name), query, writes=True)
            request.work = max(request.work, 4 * NODE_TIMEOUT)
            call, answer = await self._send(request)
            doc = call.parse(answer.body)
            deleted += doc["deleted"]
            if not doc.get("next"):
                return deleted
            query["after"] = bytes_of(key_in(doc, "next"))

    async def watch(self, key: Key) -> AsyncGenerator[Entry | None, None]:
        """Yields the key's state, and then each new one: None while it has no value. A state that lasts only briefly may be skipped.
        It logs and outlasts failures that may pass."""
        etag, known, wait = None, False, 0.0
        while True:
            began = clock()
            try:
                _, entry = await self._read(key, etag, wait)
            except Unavailable as error:
                log.warning("cannot watch %s/%r: %s; trying again", self.name, key, error)
                entry, wait = None, 0  # a node that has too many waiters still answers a plain read
            else:
                wait = WAIT
            if entry and entry.siblings and not entry.etag:
                raise DunlinError("the answer has no ETag, which a watch needs; a proxy may remove it")
            if entry and (not known or entry.etag != etag):
                etag, known = entry.etag, True
                yield entry if entry.siblings else None
            else:
                await asyncio.sleep(began + 1 - clock())

    async def changes(self, *, cursor: str | None = None, prefix: Key = "", page_size: int = 1000) -> AsyncGenerator[Page, None]:
        """Follows a bucket that has the property changes. Without a cursor, all keys come first; "now" skips them.

        When the cursor has ended, all keys come again: see Page.reset. It logs and outlasts failures that may pass.
        """
        etags: dict[str, str | None] = {}  # of the latest events: several replicas report each write
        wait = 0.0  # the first page shows at once that the follower is up to date
        reason = None
        while True:
            began = clock()
            request = self._request("GET", "/changes/" + _escape(self.name), {}, wait=wait)
            request.session = None
            request.query = {"cursor": cursor, "prefix": bytes_of(prefix) or None, "limit": page_size, "timeout": request.query["timeout"]}
            try:
                call, answer = await self._send(request)
            except DunlinError as error:
                if error.type == "start-over" and cursor:
                    cursor, reason, etags = None, error.problem.get("detail"), {}
                elif isinstance(error, Unavailable):
                    log.warning("cannot follow %s: %s; trying again", self.name, error)
                else:
                    raise
                wait = 0  # a node that has too many waiters still answers at once
                await asyncio.sleep(began + 1 - clock())
                continue
            doc, changes = call.parse(answer.body), []
            for event in doc["changes"]:
                change, etag = change_of(event), "deleted" if event.get("deleted") else event.get("etag")
                if not etag or etags.get(change.key) != etag:
                    changes.append(change)
                _remember(etags, change.key, etag, 10_000)
            more = doc.get("more", False)
            yield Page(changes, doc["cursor"], more, doc.get("complete", False), doc.get("missing", []), not cursor, reason)
            cursor, reason = doc["cursor"], None
            if wait and not more and not doc["changes"]:
                await asyncio.sleep(began + 1 - clock())
            wait = 0 if more else WAIT

    def lock(self, key: Key, *, ttl: Duration = 30, wait: Duration = math.inf, holder: str | None = None) -> Lock:
        """Returns the lock that a key of a strong bucket stands for. Entering it takes it, and leaving releases it.

        ttl is how long it outlives a holder that has crashed. wait is how long to wait while somebody else holds it.
        holder is the name that others see; the default is the host and the process id.
        """
        self._path(key)
        patience = max(seconds(ttl) / 6, 1)  # a node that hangs leaves time to ask another
        return Lock(dataclasses.replace(self, _strong=True, _patience=patience), key, seconds(ttl), seconds(wait), holder)

    def _path(self, key: Key) -> str:
        if not 1 <= len(bytes_of(key)) <= 1024:
            raise ValueError(f"a key has 1 to 1024 bytes, not {len(bytes_of(key))}")
        return f"/kv/{_escape(self.name)}/{_escape(key)}"

    def _request(self, method: str, path: str, query: dict[str, Any], *, wait: float = 0, writes: bool = False) -> Request:
        sloppy = None if self._sloppy is None or self._sloppy and self._strong else "true" if self._sloppy else "false"
        common = {
            "r": self._r, "sloppy": sloppy, "consistency": "strong" if self._strong else None,
            "timeout": duration_text(self._timeout),
        }
        return Request(
            method, path, common | query, writes=writes, session=self._session, wait=wait, patience=self._patience + wait,
            work=NODE_TIMEOUT if self._timeout is None else seconds(self._timeout),
            deadline=None if self._deadline is None else seconds(self._deadline),
        )

    async def _send(self, request: Request) -> tuple[Call, Answer]:
        call = Call(self._client._nodes(), request)
        try:
            answer = await call.run()
        except DunlinError as error:
            if request.query.get("sloppy") != "true" or error.problem.get("parameter") != "sloppy":
                raise
            # The bucket is strong. sloppy=True only allows fallbacks, so it works in a bucket of any kind.
            return await self._send(dataclasses.replace(request, query=request.query | {"sloppy": None}, unsure=call.unsure))
        if not request.writes and answer.facts()["degraded"] and call.should_move_on():  # the node may be cut off
            with contextlib.suppress(DunlinError):
                again = Call(self._client._nodes(), request)
                call, answer = again, await again.run()
        if answer.strong and (version := version_of(answer.headers.get("ETag"))):
            _remember(self._client._versions, request.path, version, 4096)
        return call, answer

    async def _read(self, key: Key, unless: str | None = None, wait: float = 0) -> tuple[Answer, Entry | None]:
        """Returns an entry without siblings for an absent key, and None if the key still has the ETag unless."""
        request = self._request("GET", self._path(key), {}, wait=wait)
        request.headers, request.accept = {"Accept": "application/vnd.dunlin.object+json", "If-None-Match": unless}, (304, 404)
        call, answer = await self._send(request)
        if answer.status == 304:
            return answer, None
        doc = answer.facts() | call.parse(answer.body)
        if answer.status == 404:
            doc |= {"values": [], "etag": None}
        elif "values" not in doc:
            raise DunlinError(f"{call.node.url}: the answer is not that of a node of Dunlin")
        return answer, entry_of(bytes_of(key).decode(errors="surrogateescape"), doc)

    async def _write(
        self, method: str, key: Key, query: dict[str, Any], headers: dict[str, str | None], body: bytes, name: str | None,
        since: str | None,
    ) -> tuple[Written, Call, Answer]:
        if headers.get("If-Match") == "":
            raise ValueError("if_match is empty; give an ETag, or None for no condition")
        request = self._request(method, self._path(key), {"w": self._w} | query, writes=True)
        request.headers, request.body = headers | {"Idempotency-Key": name or new_idempotency_key()}, body
        # An earlier call may have had the caller's name for the write, before the remembered version.
        seen = version_of(headers.get("If-Match")) or (0 if name else self._client._versions.get(request.path, 0))
        request.since, request.unsure = since or str(seen), since is not None
        call, answer = await self._send(request)
        return written_of(answer.facts()), call, answer

    async def _pages(self, query: dict[str, Any], read: Callable[[Any], T]) -> AsyncGenerator[Iterable[T], None]:
        bound = "before" if query["reverse"] else "after"
        while True:
            call, answer = await self._send(self._request("GET", "/kv/" + _escape(self.name), query))
            page = call.parse(answer.body)
            yield map(read, page["keys"])
            if not page.get("next"):
                return
            if query[bound] == bytes_of(key_in(page, "next")):
                raise DunlinError(f"the listing does not advance behind {query[bound]!r}")
            query[bound] = bytes_of(key_in(page, "next"))


class _Listing(AsyncIterator[T]):
    """The items of pages. The client for threads takes those in ready without a turn of the event loop."""

    def __init__(self, pages: AsyncGenerator[Iterable[T], None]) -> None:
        self._pages, self.aclose = pages, pages.aclose
        self.ready: collections.deque[T] = collections.deque()

    async def __anext__(self) -> T:
        while not self.ready:
            self.ready.extend(await anext(self._pages))
        return self.ready.popleft()


def _base_url(text: str, default_scheme: str) -> str:
    if "@" in text:  # errors name the URL, and end up in logs
        raise ValueError("the URL of a node has a user or password; pass the token as token=")
    url = urlsplit(text.strip() if "://" in text else f"{default_scheme}://{text.strip()}")
    if url.scheme not in ("http", "https") or not url.hostname or url.port == 0 or url.query or url.fragment:
        raise ValueError(f"{text!r} is no URL of a node; use for example http://127.0.0.1:8001")
    return url.geturl().rstrip("/")


def _escape(segment: Key) -> str:
    """Escapes a segment of a path. httpx and proxies would resolve . and .. if they stayed."""
    text = quote(bytes_of(segment), safe="")
    return text.replace(".", "%2E") if text in (".", "..") else text


def _range(prefix: Key, after: Key, before: Key) -> dict[str, Any]:
    return {"prefix": bytes_of(prefix) or None, "after": bytes_of(after) or None, "before": bytes_of(before) or None}


def _remember(memory: dict[str, Any], key: str, value: Any, most: int) -> None:
    """Stores the value, and forgets the oldest one beyond most."""
    memory.pop(key, None)
    memory[key] = value
    if len(memory) > most:
        del memory[next(iter(memory))]
