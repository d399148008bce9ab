"""Runs coroutines without an event loop, and lets other threads cancel them."""

from __future__ import annotations

import concurrent.futures
import contextlib
import math
import os
import select
import sys
import threading
import time
import types
from collections.abc import Callable, Generator

from ._runtime import Check, Signal, T, Work

STOP_LIMIT = 5.0  # for a cancelled task to clean up


@types.coroutine
def current() -> Generator[None, Task, Task]:
    """Returns the task that runs the calling coroutine. No other await of the blocking client suspends."""
    return (yield)


class Task:
    """One call, probe or renewal. Any thread may cancel a task."""

    def __init__(self, group: Group) -> None:
        self.cancelled = False
        self.check: Check = lambda: math.inf  # of the current exchange
        self.wake: Callable[[], object] | None = None  # ends the current wait
        self.thread: threading.Thread | None = None  # of a task in the background
        self._group, self._done = group, Signal()
        self._runner: int | None = None

    def run(self, work: Work[T]) -> T:
        try:
            self._runner = threading.get_ident()
            self._group.tasks.add(self)
            work.send(None)
            while True:
                work.send(self)
        except StopIteration as end:
            result: T = end.value
            return result
        except RuntimeError as error:
            if isinstance(error.__cause__, StopIteration):  # of a merge; Python has wrapped it on its way through a coroutine
                raise error.__cause__ from None
            raise
        finally:
            self._group.tasks.discard(self)
            self._done.set()
            work.close()

    def raise_if_cancelled(self) -> None:
        if self.cancelled or self._group.closed or self._group.pid != os.getpid():  # greenlets go on in the child of a fork
            raise concurrent.futures.CancelledError("another thread has ended the call; a write may or may not have taken effect")

    def cancel(self) -> None:
        self.cancelled = True
        if (wake := self.wake) and self._group.pid == os.getpid():
            with contextlib.suppress(OSError):  # the socket is closed already
                wake()

    def join(self) -> None:
        """Waits for a cancelled task, unless the task cannot go on while this thread waits."""
        if self._runner == threading.get_ident() or sys.is_finalizing() or self._group.pid != os.getpid():
            return
        if self.thread:
            self.thread.join(STOP_LIMIT)
        elif self._runner:
            block(STOP_LIMIT, self._done, None)


def block(seconds: float, until: Signal, task: Task | None) -> None:
    asleep = threading.Lock()
    asleep.acquire()

    def wake() -> None:
        with contextlib.suppress(RuntimeError):  # the lock was released before
            asleep.release()

    until.wakers.add(wake)
    try:
        if task:
            task.wake = wake
            task.raise_if_cancelled()
        if not until.is_set and seconds > 0:
            _acquire(asleep, min(seconds, 86400))
        if task:
            task.raise_if_cancelled()
    finally:
        until.wakers.discard(wake)


def is_green() -> bool:
    """Reports whether gevent or eventlet has patched select."""
    return not isinstance(select.select, types.BuiltinFunctionType)


def _acquire(lock: threading.Lock, seconds: float) -> None:
    if not is_green() or type(lock).__module__ != "_thread":
        lock.acquire(True, seconds)
        return
    # gevent or eventlet has patched select, but not threading. A wait for the lock would stop the greenlet that releases the lock.
    end, step = Group.now() + seconds, 0.001
    while lock.locked() and (left := end - Group.now()) > 0:
        select.select([], [], [], min(step, left))
        step = min(2 * step, 0.05)


def start_thread(name: str, function: Callable[[], None]) -> threading.Thread | None:
    """Returns None if Python starts no thread, because the interpreter is exiting or has too many threads."""
    if sys.is_finalizing():
        return None
    thread = threading.Thread(target=function, name=name, daemon=True)
    try:
        thread.start()
    except RuntimeError:
        return None
    return thread


class Job:
    def __init__(self, group: Group, work: Work[None]) -> None:
        self._task, self._work = Task(group), work

    def start(self) -> bool:
        self._task.thread = start_thread("dunlindb", self.run)
        return self._task.thread is not None

    def run(self) -> None:
        with contextlib.suppress(concurrent.futures.CancelledError):
            self._task.run(self._work)

    async def result(self) -> None:
        (await current()).wake = self._task.cancel
        self._task.run(self._work)

    async def stop(self, grace: float = 0) -> None:
        self._task.cancel()  # a shielded job needs no grace, because it has run on the caller's thread
        self._task.join()


class Group:
    """The tasks of one client in one process."""

    now = staticmethod(time.monotonic)  # freezegun does not replace an attribute of a class

    def __init__(self) -> None:
        self.pid, self.closed = os.getpid(), False
        self.tasks: set[Task] = set()

    def close(self) -> None:
        self.closed = True
        tasks = self.tasks.copy()
        for task in tasks:
            task.cancel()
        for task in tasks:
            if task.thread:
                task.join()
