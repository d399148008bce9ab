"""The Runtime of the client for asyncio."""

import asyncio
import math
import socket
from collections.abc import Callable
from typing import Any

from ._runtime import Address, Check, Renewals, Signal, T, Work


def clock() -> float:
    """Returns the time of the event loop, which tests replace by a virtual one."""
    return asyncio.get_running_loop().time()


def _drop_result(task: "asyncio.Task[Any]") -> None:
    if not task.cancelled():
        task.exception()


async def _stop(task: "asyncio.Task[Any]") -> None:
    """Cancels the task, and waits for its end. The task also ends if the caller is cancelled again, as in a scope of anyio."""
    if task.done():
        _drop_result(task)
    elif task.get_loop().is_running():  # else the garbage collector is closing the caller
        task.cancel()
        task.add_done_callback(_drop_result)
        await asyncio.wait([task])


class Job:
    def __init__(self, work: Work[None], running: "set[asyncio.Task[None]]") -> None:
        self._task = asyncio.create_task(work)
        running.add(self._task)  # the loop holds tasks only weakly
        self._task.add_done_callback(running.discard)
        self._task.add_done_callback(_drop_result)

    async def result(self) -> None:
        await asyncio.wait([self._task])
        self._task.result()

    async def stop(self, grace: float = 0) -> None:
        if grace and not self._task.done():
            await asyncio.wait([self._task], timeout=grace)
        await _stop(self._task)


class Tasks:
    """Belongs to the event loop that runs when the object is made. An idle socket is not registered with the loop."""

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self._probes: set[asyncio.Task[None]] = set()
        self._renewals: set[asyncio.Task[None]] = set()
        self._shielded: set[asyncio.Task[None]] = set()

    def now(self) -> float:
        return self.loop.time()

    async def sleep(self, seconds: float, until: Signal | None = None) -> None:
        until = until or Signal()
        if until.is_set:
            return
        woken: asyncio.Future[None] = self.loop.create_future()

        def wake() -> None:
            if not woken.done() and not self.loop.is_closed():
                woken.set_result(None)

        timer = self.loop.call_at(clock() + max(seconds, 0), wake) if seconds < math.inf else None
        until.wakers.add(wake)
        try:
            await woken
        finally:
            until.wakers.discard(wake)
            if timer:
                timer.cancel()

    def probe(self, work: Work[None]) -> None:
        Job(work, self._probes)

    def renew(self, renewals: Renewals) -> Callable[[], Work[None]]:
        return Job(self._repeat(renewals), self._renewals).stop

    async def _repeat(self, renewals: Renewals) -> None:
        try:
            while True:
                await self.sleep(renewals.due() - self.now())
                if not await renewals.renew():
                    return
        finally:
            renewals.ended()

    def shield(self, work: Work[None]) -> Job:
        return Job(work, self._shielded)

    async def finish_locks(self, limit: float) -> None:
        """Waits for releases. A holder that was just cancelled needs some turns of the loop to begin its release."""
        if self._renewals:
            await asyncio.wait(self._renewals, timeout=0.1)
        if others := self._shielded - {asyncio.current_task()}:
            await asyncio.wait(others, timeout=limit)

    async def stop_probes(self) -> None:
        for task in list(self._probes):
            await _stop(task)

    async def watch(self, work: Work[T], check: Check) -> T:
        task = self.loop.create_task(work)
        try:
            while not task.done():
                await asyncio.wait([task], timeout=check())
            return task.result()
        finally:
            await _stop(task)

    async def resolve(self, host: str, port: int) -> list[Address]:
        return [(found[0], found[4]) for found in await self.loop.getaddrinfo(host, port, type=socket.SOCK_STREAM)]

    async def connect(self, sock: socket.socket, address: Any, limit: float) -> bool:
        if limit == math.inf:
            await self.loop.sock_connect(sock, address)
            return True
        task = self.loop.create_task(self.connect(sock, address, math.inf))
        try:
            await asyncio.wait([task], timeout=limit)  # before Python 3.12, wait_for can lose the caller's cancellation
            return task.done() and task.result()
        finally:
            await _stop(task)

    async def send(self, sock: socket.socket, data: bytes | memoryview) -> None:
        await self.loop.sock_sendall(sock, data)

    async def receive(self, sock: socket.socket, size: int) -> bytes:
        data = await self.loop.sock_recv(sock, size)
        if len(data) == size:  # sock_recv does not suspend while data is ready, so a long answer would block the loop
            await asyncio.sleep(0)
        return data
