"""The key of one holder of a lock: its creation, renewal and deletion."""

import contextlib
import dataclasses
import math
import re

from ._call import Request
from ._errors import DunlinError, LockHeld, LockLost, OutcomeUnknown, PreconditionFailed
from ._keys import Keys
from ._queue import Lane
from ._values import Entry, Holder, Key, duration_text, version_of, written_of

GONE = "the lock was lost: its key has expired, or was deleted or overwritten"


def holder_of(entry: Entry) -> Holder:
    return Holder(re.sub(r" [A-Z2-7]{26,}$", "", entry.value.decode(errors="replace")), entry.fence or 0)


class Lease:
    """The value must be unique. A read then shows whether a write with an unknown outcome has taken effect."""

    def __init__(self, keys: Keys, key: Key, value: str, ttl: float) -> None:
        self.fence = 0
        self.may_exist = False  # the key may have this holder's value
        self._keys, self._key, self._value, self._ttl = keys, key, value.encode(), ttl
        self._version = 0  # of the key; 0: it is not held
        self._unsettled: Request | None = None  # a creation of the key that may still arrive

    async def create(self) -> float:
        """Returns the time from which the ttl counts at the earliest. Raises LockHeld if the key is somebody else's."""
        self._version = 0
        try:
            since = await self._store(self._keys)
            while self._keys.io.now() - since > self._ttl / 2:  # the answer was slow, so little may be left of the ttl
                since = await self.renew(math.inf)
            return since
        except LockHeld:
            self.may_exist = False
            raise

    async def renew(self, until: float) -> float:
        """Returns what create returns. Raises LockHeld if the key did not stay this holder's."""
        return await self._store(self._urgent(until))

    async def settle(self, until: float) -> None:
        """Repeats a creation that got no answer. After the answer, the first attempt cannot take effect behind the holder's back."""
        if self._unsettled:
            with contextlib.suppress(DunlinError):
                await self._put(dataclasses.replace(self._unsettled, unsure=True, lane=Lane.HELD_LOCKS, until=until))

    async def delete(self, until: float) -> None:
        """Deletes the key if it is still this holder's, and raises LockLost if it is not."""
        keys = self._urgent(until)
        doubtful = False  # an attempt may have deleted it
        with contextlib.suppress(LockHeld):
            while self._version or await self._refresh(keys):
                try:
                    await keys.send(keys.write("DELETE", self._key, {}, {"If-Match": f'"{self._version}"'}))
                    return
                except (PreconditionFailed, OutcomeUnknown) as error:
                    if error.status != 412 and error.type != "retry-forgotten":
                        raise
                    doubtful |= isinstance(error, OutcomeUnknown)
                if not await self._refresh(keys):
                    break
        if not doubtful:
            raise LockLost(GONE)

    def _urgent(self, until: float) -> Keys:
        return dataclasses.replace(self._keys, lane=Lane.HELD_LOCKS, until=until)

    async def _store(self, keys: Keys) -> float:
        while True:
            began, etag = keys.io.now(), f'"{self._version}"' if self._version else None
            headers = {"Content-Type": "text/plain; charset=utf-8", "If-Match": etag, "If-None-Match": None if etag else "*"}
            try:
                await self._put(keys.write("PUT", self._key, {"ttl": duration_text(self._ttl)}, headers, self._value))
                return began
            except (PreconditionFailed, OutcomeUnknown) as error:
                forgotten = error.type == "retry-forgotten"
                if error.status != 412 and not forgotten:
                    raise
                if not await self._refresh(keys) and (self._version or not forgotten):
                    raise LockHeld("the lock was held by somebody else") from None

    async def _put(self, request: Request) -> None:
        def record_attempt() -> None:
            self.may_exist, self._unsettled = True, None if self._version else request

        try:
            _, answer = await self._keys.send(dataclasses.replace(request, on_attempt=record_attempt))
        except DunlinError as error:
            if not isinstance(error, OutcomeUnknown):
                self._unsettled = None
            raise
        self._unsettled, written = None, written_of(answer.facts())
        if not written.fence or not version_of(written.etag):
            raise DunlinError("the answer lacks the ETag or the Dunlin-Fence that a lock needs; a proxy may remove them")
        self._version, self.fence = version_of(written.etag), written.fence

    async def _refresh(self, keys: Keys) -> bool:
        """Reads the key's version, which a write whose answer was lost may have changed. Reports whether the key has a value, and
        raises LockHeld if that is not this holder's."""
        _, entry = await keys.read(self._key)
        if not entry or not entry.siblings:
            return False
        if entry.value != self._value or self._version and entry.fence != self.fence:
            raise LockHeld(f"the lock is held by {holder_of(entry).name[:100]!r}")
        self._version, self.fence = version_of(entry.etag), entry.fence or 0
        return True
