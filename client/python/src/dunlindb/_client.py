"""The operations on a cluster, and the state that a client keeps for one event loop."""

from __future__ import annotations

import asyncio
import operator
import os
import re
import ssl
from collections.abc import Iterable, Mapping
from typing import Any
from urllib.parse import urlsplit

from . import _cluster
from ._batch import Op, Result, run_batch
from ._bucket import Bucket
from ._call import DEADLINE, Request
from ._errors import DunlinError
from ._keys import Keys
from ._lock import RELEASE_LIMIT
from ._nodes import MAX_CALLS, Nodes
from ._runtime import Job, Runtime
from ._session import Session
from ._tasks import Tasks
from ._values import Duration, duration_text, seconds


class Base:
    """What the two clients share. Each client supplies the state of its Runtime."""

    def __init__(
        self, urls: str | Iterable[str], *, token: str | None = None, tls: ssl.SSLContext | None = None, session: Session | None = None,
        max_calls: int = MAX_CALLS,
    ) -> None:
        if tls is not None and not hasattr(tls, "wrap_bio"):  # gevent and eventlet replace the class
            raise TypeError("tls is an ssl.SSLContext, such as ssl.create_default_context(cafile='ca.crt')")
        self._urls = [_base_url(url, "https" if tls else "http") for url in (urls.split(",") if isinstance(urls, str) else urls)]
        self._token = token.strip() if token else None
        if not self._urls:
            raise ValueError("no URL of a node was given")
        if self._token and not self._token.isprintable():
            raise ValueError("the token has a line end or another control character in it")
        if operator.index(max_calls) < 1:
            raise ValueError(f"max_calls is {max_calls}; use at least 1")
        secure = any(url.startswith("https:") for url in self._urls)  # loading the authorities is slow
        self._tls = tls or (ssl.create_default_context() if secure else None)
        self._session, self._max_calls = _checked_session(session), max_calls
        self._closed = False

    def bucket(
        self, name: str, *, r: int | str | None = None, w: int | str | None = None, sloppy: bool | None = None, strong: bool = False,
        timeout: Duration | None = None, deadline: Duration | None = None, session: Session | None = None,
    ) -> Bucket:
        """Returns a cheap handle, whose calls have these options. The bucket need not exist.

        r, w, sloppy and timeout are the parameters of the HTTP interface; None leaves them to the bucket and the node.
        strong refuses a bucket that is not strong.
        deadline bounds each request with its retries; by default, an answer must begin within about 30 s.
        session replaces the client's, so that each user can have one.
        """
        session = _checked_session(session) or self._session
        return Bucket(_checked_name(name), Keys(self._nodes, name, r, w, sloppy, strong, timeout, deadline, session))

    async def batch(
        self, ops: Iterable[Op], *, r: int | str | None = None, w: int | str | None = None, ttl: Duration | None = None,
        deadline: Duration | None = None,
    ) -> list[Result]:
        """Does the operations in one request, without atomicity. Raises BatchFailed, which has all results, if one fails."""
        request = Request(
            "POST", "/batch", {"r": r, "w": w, "ttl": duration_text(ttl)}, {"Content-Type": "application/x-ndjson"}, since="0",
            deadline=None if deadline is None else seconds(deadline),
        )
        return await run_batch(self._nodes(), request, ops)

    async def configure(self, bucket: str, properties: Mapping[str, Any], *, deadline: Duration = DEADLINE) -> dict[str, Any]:
        """Sets these properties of a bucket, waits until the nodes use them, and returns all properties. None restores a default."""
        return await _cluster.configure(self._nodes(), _checked_name(bucket), properties, seconds(deadline))

    async def properties(self, bucket: str, *, deadline: Duration = DEADLINE) -> dict[str, Any]:
        """Returns the properties of a bucket."""
        return await _cluster.properties(self._nodes(), _checked_name(bucket), seconds(deadline))

    async def ready(self, *, deadline: Duration = 3) -> bool:
        """Reports whether one of the client's nodes is ready, and reaches a majority."""
        return await _cluster.ready(self._nodes(), seconds(deadline))

    def _nodes(self) -> Nodes:
        raise NotImplementedError

    def _new_nodes(self, io: Runtime) -> Nodes:
        return Nodes(io, self._urls, self._tls, self._token, self._max_calls)


class Client(Base):
    """Talks to a cluster through any of its nodes, and outlasts the failure of one. Use it on one event loop at a time.

    urls is a list or a comma list. tls says which authorities to trust; the default is those of this machine.
    max_calls is the number of calls at once; further calls wait.
    """

    _state: tuple[int, Tasks, Nodes] | None = None  # with the id of its process
    _closing: Job | None = None

    async def __aenter__(self) -> Client:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Waits for locks that are being released, ends the probes, and closes idle connections. Attempts that are under way go on."""
        if not self._closed:
            io, nodes = self._current()
            self._closing = self._closing or io.shield(self._close(io, nodes))
            await self._closing.result()

    async def _close(self, io: Tasks, nodes: Nodes) -> None:
        try:
            await io.finish_locks(RELEASE_LIMIT)
        except asyncio.CancelledError:  # asyncio.run is ending, and a cancelled release tries once more
            await io.finish_locks(RELEASE_LIMIT)
            raise
        finally:
            self._closed = True
            nodes.close()
        await io.stop_probes()

    def _nodes(self) -> Nodes:
        return self._current()[1]

    def _current(self) -> tuple[Tasks, Nodes]:
        """Returns the state for the running loop. After a fork or a new asyncio.run, the old state is useless."""
        if self._closed:
            raise DunlinError("the client is closed")
        if self._state:
            pid, io, nodes = self._state
            if pid == os.getpid() and io.loop is asyncio.get_running_loop():
                return io, nodes
            if pid == os.getpid() and io.loop.is_running():
                raise RuntimeError("another event loop uses this client; make one for each loop")
            nodes.disconnect()
        io = Tasks()
        nodes = self._new_nodes(io)
        self._state, self._closing = (os.getpid(), io, nodes), None
        return io, nodes


def _checked_name(name: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9._-]{1,128}", name):
        raise ValueError(f"{name!r} is no name of a bucket; use 1 to 128 of A-Z a-z 0-9 . _ -")
    return name


def _checked_session(session: Session | None) -> Session | None:
    if session and isinstance(session, (str, bytes, bool)):
        raise TypeError("session is a dunlindb.Session; Session(text) resumes one")
    return session


def _base_url(text: str, default_scheme: str) -> str:
    if "@" in text:  # errors name the URL, and end up in logs
        raise ValueError("the URL of a node has a user or password; pass the token as token=")
    url = urlsplit(text.strip() if "://" in text else f"{default_scheme}://{text.strip()}")
    if url.scheme not in ("http", "https") or not url.hostname or url.port == 0 or url.query or url.fragment:
        raise ValueError(f"{text!r} is no URL of a node; use for example http://127.0.0.1:8001")
    return url.geturl().rstrip("/")
