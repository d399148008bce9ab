"""Places for a bounded number of callers."""

import collections
import enum
from collections.abc import Callable

from ._runtime import Runtime, Signal


class Lane(enum.Enum):
    """Each lane has a queue of its own, so that a backlog of calls delays no lock, and a backlog of new locks no renewal."""

    CALLS = enum.auto()
    NEW_LOCKS = enum.auto()
    HELD_LOCKS = enum.auto()


class Queue:
    """Gives out places in the order of arrival. Each step is one atomic operation of a collection, so threads need no mutex."""

    def __init__(self, io: Runtime, places: int) -> None:
        self._io = io
        self._free = [None] * places
        self.waiters: collections.OrderedDict[Signal, bool] = collections.OrderedDict()  # a waiter that is removed has got a place

    async def enter(self, patience: Callable[[], float]) -> bool:
        """Waits for a place as long as patience returns some seconds. Reports whether the caller has got a place."""
        if not self.waiters and self._take():
            return True
        turn = Signal()
        self.waiters[turn] = True
        try:
            self._admit()
            while not turn.is_set and (left := patience()) > 0:
                await self._io.sleep(left, turn)
        except BaseException:
            if not self.waiters.pop(turn, False):
                self.leave()
            raise
        return not self.waiters.pop(turn, False)

    def leave(self) -> None:
        self._free.append(None)
        self._admit()

    def _take(self) -> bool:
        try:
            self._free.pop()
        except IndexError:
            return False
        return True

    def _admit(self) -> None:
        while self.waiters and self._take():
            try:
                turn, _ = self.waiters.popitem(last=False)
            except KeyError:  # the last waiter has just left
                self._free.append(None)
            else:
                turn.set()


class Line(Queue):
    """A client's waiters for one lock. Only the waiter that has the place asks the cluster."""

    held = False  # a waiter has seen that the lock has a holder

    def leave(self) -> None:
        self.held &= bool(self.waiters)
        super().leave()
