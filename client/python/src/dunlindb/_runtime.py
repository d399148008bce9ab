"""What the rules need from their surroundings: a clock, waits, jobs and sockets.

The rules are coroutines that await only a Runtime. _tasks.py implements the Runtime with asyncio. _threads.py implements it with calls
that block, so there the rules run on the caller's thread, without an event loop.
"""

import socket
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from typing import Any, Protocol, TypeAlias, TypeVar

T = TypeVar("T")
Work: TypeAlias = Coroutine[Any, Any, T]
Address: TypeAlias = tuple[int, Any]  # a family, and the argument of connect
Check: TypeAlias = Callable[[], float]  # returns the seconds until its next call, or raises to end the work that it watches


class Signal:
    """Something that happens once. A Signal has no mutex, so a finalizer or signal handler may use one at any moment."""

    def __init__(self) -> None:
        self.is_set = False
        self.wakers: set[Callable[[], None]] = set()

    def set(self) -> None:
        self.is_set = True
        for wake in self.wakers.copy():
            wake()


class Job(Protocol):
    """Work that the cancellation of its creator does not reach."""

    async def result(self) -> None:
        """Waits for the job, and raises the job's error."""

    async def stop(self, grace: float = 0) -> None:
        """Gives the job some seconds to end, then cancels the job, and waits for its end."""


@dataclass(frozen=True, eq=False)
class Renewals:
    """What a held lock needs in the background."""

    due: Callable[[], float]  # the time of the next renewal
    renew: Callable[[], Work[bool]]  # reports whether the renewals go on
    ended: Callable[[], None]


class Runtime(Protocol):
    def now(self) -> float:
        """Returns the seconds of a monotonic clock."""

    async def sleep(self, seconds: float, until: Signal | None = None) -> None:
        """Returns after the time, or as soon as the signal is set."""

    def probe(self, work: Work[None]) -> None:
        """Runs short work in the background. The closing of the client cancels the work."""

    def renew(self, renewals: Renewals) -> Callable[[], Work[None]]:
        """Begins the renewals, and returns the function that stops them."""

    def shield(self, work: Work[None]) -> Job:
        """Runs work that should finish although the caller is cancelled. The caller must await the result."""

    async def watch(self, work: Work[T], check: Check) -> T:
        """Runs work that uses the methods below, and calls check meanwhile."""

    async def resolve(self, host: str, port: int) -> list[Address]:
        """Returns the addresses of a host name."""

    async def connect(self, sock: socket.socket, address: Any, limit: float) -> bool:
        """Connects a non-blocking socket. Returns False if the limit has passed first."""

    async def send(self, sock: socket.socket, data: bytes | memoryview) -> None:
        """Sends all the data."""

    async def receive(self, sock: socket.socket, size: int) -> bytes:
        """Returns the next bytes, or no bytes at the end of the stream."""
