"""Renews the locks of the blocking client. One thread waits for all locks, and each renewal gets a thread while it runs."""

import logging
import sys
import threading
from collections.abc import Callable

from ._errors import Unavailable
from ._runner import Group, Job, block, current
from ._runtime import Renewals, Signal, Work

TICK = 0.05

log = logging.getLogger("dunlindb")


class Renewer:
    def __init__(self, group: Group) -> None:
        self._group = group
        self._locks: set[Renewals] = set()
        self._running: dict[Renewals, Job] = {}
        self._vacant = {"waiter": True}  # of several new threads, the one that pops the entry is the waiter

    def add(self, lock: Renewals) -> Callable[[], Work[None]]:
        self._locks.add(lock)
        if self._vacant:
            self._start_waiter()
        return lambda: self._stop(lock)

    def _start_waiter(self) -> None:
        work = self._wait()
        if Job(self._group, work).start():
            return
        work.close()
        if not sys.is_finalizing() and threading.main_thread().is_alive():
            raise Unavailable("the process cannot start the thread that renews locks")
        log.warning("Python starts no thread after the main thread has ended, so the lock lasts for only one ttl")

    async def _stop(self, lock: Renewals) -> None:
        self._locks.discard(lock)
        if job := self._running.get(lock):
            await job.stop()

    async def _wait(self) -> None:
        if not self._vacant.pop("waiter", False):
            return
        try:
            while self._locks or self._stays():
                block(TICK, Signal(), await current())
                for lock in self._locks.copy():
                    if lock not in self._running and lock.due() <= self._group.now():
                        job = self._running[lock] = Job(self._group, self._renew(lock))
                        if not job.start():
                            job.run()
        except BaseException:  # the client is closed
            for lock in self._locks.copy():
                lock.ended()
            self._vacant["waiter"] = True
            raise

    def _stays(self) -> bool:
        """Gives up the waiter's post, and takes the post again if a lock has just come."""
        self._vacant["waiter"] = True
        return bool(self._locks) and self._vacant.pop("waiter", False)

    async def _renew(self, lock: Renewals) -> None:
        goes_on = False
        try:
            goes_on = await lock.renew()
        finally:
            if not goes_on:
                self._locks.discard(lock)
                lock.ended()
            self._running.pop(lock, None)
