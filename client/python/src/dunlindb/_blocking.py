"""The blocking client. Each method runs a coroutine of dunlindb.asyncio to its end on the caller's thread."""

from __future__ import annotations

import concurrent.futures
import contextlib
import functools
import inspect
import os
import ssl
import sys
import threading
import weakref
from collections.abc import AsyncIterator, Callable, Iterable
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar

from . import asyncio as aio
from ._client import Base
from ._errors import DunlinError
from ._nodes import MAX_CALLS, Nodes
from ._runner import Task
from ._runtime import T, Work
from ._session import Session
from ._threads import Threads
from ._values import Duration, Key, Value, Written

P = ParamSpec("P")
U = TypeVar("U")


class _Process(Base):
    """Keeps the state for the current process. uWSGI forks without Python's hooks, so each call compares the process id."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._states: dict[tuple[int, bool], tuple[Threads, Nodes]] = {}

    def task(self) -> Task:
        return Task(self._current()[0])

    def close(self) -> None:
        with contextlib.suppress(DunlinError):  # the client is closed already
            io, nodes = self._current()
            self._closed = True
            io.close()
            nodes.close()

    def _nodes(self) -> Nodes:
        return self._current()[1]

    def _current(self) -> tuple[Threads, Nodes]:
        if self._closed:
            raise DunlinError("the client is closed")
        owner = os.getpid(), sys.is_finalizing()  # a fork and the end of Python both stop other threads in the middle of their work
        if state := self._states.get(owner):
            return state
        for other in self._states.copy():
            if other != owner and (state := self._states.pop(other, None)):
                state[1].disconnect()
        io = Threads()
        return self._states.setdefault(owner, (io, self._new_nodes(io)))


class _Twin:
    """Stands for an object of dunlindb.asyncio. A twin keeps its client alive, and so the client's locks."""

    def __init__(self, client: Client, inner: Any) -> None:
        self._client, self._inner = client, inner
        self._process: _Process = client._process
        self._task: Task | None = None
        self._ended = False

    def _run(self, work: Callable[[], Work[T]]) -> T:
        """Runs work that _end can interrupt."""
        task = self._task = self._process.task()
        if self._ended:
            task.cancel()
        task.raise_if_cancelled()
        return task.run(work())

    def _end(self) -> None:
        self._ended = True
        if self._task:
            self._task.cancel()
            self._task.join()


def _blocking(method: Callable[Concatenate[Any, P], Work[T]]) -> Callable[Concatenate[Any, P], T]:
    """Returns the blocking form of a coroutine method, with the same signature and documentation."""

    def call(self: _Twin, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._process.task().run(method(self._inner, *args, **kwargs))

    return functools.update_wrapper(call, method)


def _wrapping(method: Callable[Concatenate[Any, P], Any], twin: Callable[[Client, Any], U]) -> Callable[Concatenate[Any, P], U]:
    """Returns a method that wraps the result of this one in its twin."""

    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> U:
        return twin(self if isinstance(self, Client) else self._client, method(self._inner, *args, **kwargs))

    return functools.update_wrapper(call, method)


def _streaming(method: Callable[Concatenate[Any, P], AsyncIterator[T]]) -> Callable[Concatenate[Any, P], Stream[T]]:
    return _wrapping(method, Stream)


class Stream(_Twin, Generic[T]):
    """An iterator over keys, states or pages. Any thread may close it, which ends the loop of the thread that waits."""

    def __enter__(self) -> Stream[T]:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Stream[T]:
        return self

    def __next__(self) -> T:
        if self._ended:
            raise StopIteration
        try:
            ready = getattr(self._inner, "ready", None)
            item: T = ready.popleft() if ready else self._run(self._next)
            return item
        except StopAsyncIteration:
            raise StopIteration from None
        except concurrent.futures.CancelledError:
            if self._ended:
                raise StopIteration from None
            raise

    async def _next(self) -> Any:
        hooks = sys.get_asyncgen_hooks()
        try:
            sys.set_asyncgen_hooks(None, None)  # an event loop on this thread would adopt the generator, and close it at the loop's end
            step = self._inner.__anext__()
        finally:
            sys.set_asyncgen_hooks(*hooks)
        return await step

    def close(self) -> None:
        self._end()


class _Lost(threading.Event):
    """Also looks at the clock, because after a pause of the process the holder may run before the thread that renews.

    A holder may keep only this object, so it keeps the client alive. The thread that renews must not, so it sets an inner event.
    """

    def __init__(self, client: Client, lock: aio.Lock) -> None:
        super().__init__()
        self._client, self._check, self._event = client, lock._check_expiry, threading.Event()
        lock._on_loss = self._event.set

    def set(self) -> None:
        self._event.set()

    def clear(self) -> None:
        self._event.clear()

    def is_set(self) -> bool:
        self._check()
        return self._event.is_set()

    def wait(self, timeout: float | None = None) -> bool:
        return self._event.wait(timeout) or self.is_set()


class Lock(_Twin):
    """Is dunlindb.asyncio.Lock for threads; lost is a threading.Event. release from another thread also ends a waiting acquire."""

    def __init__(self, client: Client, inner: aio.Lock) -> None:
        super().__init__(client, inner)
        self.lost: threading.Event = _Lost(client, inner)
        self._pid = 0  # of the process that takes the lock
        owner = weakref.ref(client)  # closing the client in a finalizer would break the program's own finalizers
        inner._is_dropped = lambda: owner() is None

    @property
    def fence(self) -> int:
        return int(self._inner.fence)

    def __enter__(self) -> Lock:
        self.acquire()
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        try:
            self.release()
        except DunlinError:
            if not kind:  # the block's own exception says more
                raise
        except BaseException:  # an interrupt may have come before the release began
            with contextlib.suppress(DunlinError):
                self.release()
            raise

    def acquire(self) -> None:
        self._pid = self._pid or os.getpid()
        try:
            self._run(self._inner.acquire)
            if self._ended:
                raise concurrent.futures.CancelledError("the lock was released while it was being taken")
        except (KeyboardInterrupt, concurrent.futures.CancelledError):  # it may have come just after the lock was taken
            self.__exit__(BaseException)
            raise

    def release(self) -> None:
        self._end()
        if self._pid == os.getpid():  # after a fork, the lock stays with the parent
            self._process.task().run(self._inner.release())


class Bucket(_Twin):
    """The keys of one bucket. dunlindb.asyncio.Bucket describes the arguments that writes share."""

    get = _blocking(aio.Bucket.get)
    put = _blocking(aio.Bucket.put)
    delete = _blocking(aio.Bucket.delete)
    add = _blocking(aio.Bucket.add)
    count = _blocking(aio.Bucket.count)
    touch = _blocking(aio.Bucket.touch)
    change_set = _blocking(aio.Bucket.change_set)
    patch = _blocking(aio.Bucket.patch)
    delete_range = _blocking(aio.Bucket.delete_range)
    keys = _streaming(aio.Bucket.keys)
    entries = _streaming(aio.Bucket.entries)
    watch = _streaming(aio.Bucket.watch)
    changes = _streaming(aio.Bucket.changes)
    lock = _wrapping(aio.Bucket.lock, Lock)
    holder = _blocking(aio.Bucket.holder)

    @property
    def name(self) -> str:
        return str(self._inner.name)

    def update(
        self, key: Key, merge: Callable[[list[Value]], Any], *, ttl: Duration | None = None, keep_ttl: bool = False, as_json: bool = False,
        content_type: str | None = None, content_encoding: str | None = None, keep_encoding: bool = False,
    ) -> Written:
        """Is dunlindb.asyncio.Bucket.update. merge runs on the caller's thread, so it may block, and may use the client."""

        def checked(siblings: list[Value]) -> Any:
            if inspect.isawaitable(merged := merge(siblings)):
                raise TypeError("merge is asynchronous, which needs dunlindb.asyncio.Client")
            return merged

        bucket: aio.Bucket = self._inner
        return self._process.task().run(bucket.update(
            key, checked, ttl=ttl, keep_ttl=keep_ttl, as_json=as_json, content_type=content_type, content_encoding=content_encoding,
            keep_encoding=keep_encoding,
        ))


class Client:
    """Talks to a cluster through any of its nodes, and outlasts the failure of one. Threads may share it, and it survives a fork.

    urls is a list or a comma list. tls says which authorities to trust; the default is those of this machine.
    max_calls is the number of calls at once; further calls wait.
    """

    def __init__(
        self, urls: str | Iterable[str], *, token: str | None = None, tls: ssl.SSLContext | None = None, session: Session | None = None,
        max_calls: int = MAX_CALLS,
    ) -> None:
        self._process = self._inner = _Process(urls, token=token, tls=tls, session=session, max_calls=max_calls)

    bucket = _wrapping(Base.bucket, Bucket)
    batch = _blocking(Base.batch)
    configure = _blocking(Base.configure)
    properties = _blocking(Base.properties)
    ready = _blocking(Base.ready)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the client's probes, renewals and connections. Calls that are under way raise concurrent.futures.CancelledError."""
        self._process.close()
