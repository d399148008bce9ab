"""Writes that depend on a read of their key: update and touch."""

import contextlib
import inspect
import itertools
import json
import random
import time
from collections.abc import Callable
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from typing import Any

from ._call import DEADLINE
from ._errors import DunlinError, OutcomeUnknown, PreconditionFailed
from ._http import Answer
from ._keys import Keys
from ._queue import Queue
from ._values import Duration, Entry, Key, Missing, Value, Written, body_of, duration_text, seconds, version_of, written_of

ROUNDS = 10  # after which siblings are left to the next update


@dataclass(frozen=True)
class Format:
    """How the result of a merge is stored; see Bucket.update."""

    as_json: bool
    content_type: str | None
    content_encoding: str | None
    keep_encoding: bool

    def value_of(self, merged: Any, siblings: list[Value]) -> Value:
        if merged is None:
            raise TypeError("merge has returned None; return the new value")
        raw = isinstance(merged, (str, bytes)) and not self.as_json
        body, default_type = body_of(merged, Missing.MISSING) if raw else body_of(None, merged)
        encoding = self.content_encoding or (siblings[0].content_encoding if self.keep_encoding and siblings else None)
        if encoding and encoding.strip().lower() == "identity":
            encoding = None
        if encoding and not isinstance(merged, bytes):
            raise TypeError(f"the value has the encoding {encoding}, so merge must return bytes in that encoding")
        media = self.content_type or (siblings[0].content_type if raw and siblings else "") or default_type
        no_lines = self.content_type and not body  # the caller has removed the last of its JSON lines
        if raw and not encoding and not no_lines and _is_broken_json(media, body):
            if self.content_type:
                raise ValueError(f"the result of merge is no JSON, but content_type is {media}; as_json=True stores a str as JSON")
            media = default_type
        return Value(body, media, encoding)


def _is_broken_json(content_type: str, body: bytes) -> bool:
    media = content_type.partition(";")[0].strip().lower()
    if media != "application/json" and not media.endswith("+json") or _parses(body):
        return False
    lines = [line for line in body.split(b"\n") if line.strip(b" \t\r")]
    return not lines or not all(map(_parses, lines))


def _parses(text: bytes) -> bool:
    try:
        json.loads(text.decode(), parse_int=str, parse_constant=int)  # JSON has integers of any length, and no NaN
    except ValueError:
        return False
    except RecursionError:  # too deep for Python, but maybe not for the reader
        pass
    return True


class Reading:
    """The values that a read has found."""

    def __init__(self, keys: Keys, answer: Answer, entry: Entry | None) -> None:
        assert entry
        self._keys, self.entry, self.strong = keys, entry, answer.strong
        expiries = [value.expires for value in entry.siblings if value.expires]
        self._expires = max(expiries, default=None) if len(expiries) == len(entry.siblings) else None
        self._date, self._wall, self._at = answer.headers.get("date", ""), time.time(), keys.io.now()

    async def replace(self, value: Value, ttl: Duration | None, keep_ttl: bool) -> Written:
        if self.strong or not (keep_ttl and self._expires):
            return await self._put(value, {"ttl": duration_text(ttl), "keepttl": keep_ttl and self.strong})
        try:
            return await self._put(value, {"expires": self._expires.isoformat()})
        except DunlinError as error:
            if error.problem.get("parameter") != "expires" or isinstance(error, OutcomeUnknown):
                raise
        # The expiry has just passed, or the node runs release 0.4.
        return await self._put(value, {"ttl": duration_text(max(self._expires.timestamp() - self._node_time(), 0.001))})

    def _node_time(self) -> float:
        """Estimates the node's clock. The Date of the read gives the second, and this machine's clock only the fraction."""
        read = self._wall
        with contextlib.suppress(ValueError):
            second = parsedate_to_datetime(self._date).timestamp()
            read = min(max(read, second), second + 1)
        return read + self._keys.io.now() - self._at

    async def _put(self, value: Value, query: dict[str, Any]) -> Written:
        headers = {"Content-Type": value.content_type, "Content-Encoding": value.content_encoding}
        if not self.strong:
            headers["Dunlin-Context"] = self.entry.context
        elif self.entry.siblings:
            headers["If-Match"] = f'"{version_of(self.entry.etag)}"'
        else:
            headers["If-None-Match"] = "*"
        _, answer = await self._keys.send(self._keys.write("PUT", self.entry.key, query, headers, value.value))
        return written_of(answer.facts())


def _end(keys: Keys) -> float:
    """Returns the time after which a failed condition is final."""
    return keys.io.now() + (DEADLINE if keys.deadline is None else seconds(keys.deadline))


async def _back_off(keys: Keys, doublings: int) -> None:
    """Pauses, so that rivals do not meet again."""
    await keys.io.sleep(random.uniform(0, 0.005 * 2**doublings))


def _lost_race(error: DunlinError, turn: int) -> bool:
    """Reports whether a write has stored nothing, because others have written since the read."""
    crowded = error.type in ("too-many-siblings", "siblings-too-large") and not isinstance(error, OutcomeUnknown)
    return isinstance(error, PreconditionFailed) or crowded and turn < ROUNDS


async def _await_rivals(keys: Keys, key: Key, end: float, stack: contextlib.ExitStack) -> None:
    """After a conflict, a client's updates of one key take turns until the end. Otherwise only one of them would win each round."""
    nodes = keys.nodes()
    rivals = nodes.rivals.setdefault(keys.path(key), Queue(nodes.io, 1))
    if await rivals.enter(lambda: end - nodes.io.now()):
        stack.callback(rivals.leave)


async def update(keys: Keys, key: Key, merge: Callable[[list[Value]], Any], form: Format, ttl: Duration | None, keep_ttl: bool) -> Written:
    last: Written | None = None
    end = _end(keys)
    with contextlib.ExitStack() as stack:
        for turn in itertools.count():
            try:
                reading = Reading(keys, *await keys.read(key))
            except DunlinError:
                if last:  # a result is stored, though not alone
                    return last
                raise
            merged = merge(list(reading.entry.siblings))
            value = form.value_of(await merged if inspect.isawaitable(merged) else merged, reading.entry.siblings)
            try:
                last = await reading.replace(value, ttl, keep_ttl)
            except DunlinError as error:
                if last:
                    return last
                if not _lost_race(error, turn) or keys.io.now() >= end:
                    raise
            if last and (last.siblings < 2 or turn >= ROUNDS):
                break
            if turn == 0 and not last:
                await _await_rivals(keys, key, end, stack)
                end = _end(keys) if keys.deadline is None else end
            await _back_off(keys, min(turn, 6 if reading.strong else 10))
    assert last
    return last


async def touch(keys: Keys, key: Key, ttl: Duration | None) -> bool:
    end, query, stored = _end(keys), {"ttl": duration_text(ttl)}, False
    for turn in itertools.count():
        answer, entry = await keys.read(key)
        if not entry or not entry.siblings:
            break
        equal = len({sibling.value for sibling in entry.siblings}) == 1  # as after concurrent touches
        if stored and not equal:
            break
        value = entry.siblings[0] if equal else entry._only()
        headers = {"Content-Type": value.content_type, "Content-Encoding": value.content_encoding, "If-Match": "*"}
        if answer.strong or entry.context:
            request = keys.write("PUT", key, query, headers | {"If-Match": entry.etag or ""}, value.value)
        elif value.value.startswith(b"{"):  # a typed key gets an empty change, which undoes no concurrent change
            request = keys.write("PATCH", key, query, headers, b"{}")
        elif value.value.startswith(b"["):
            request = keys.write("POST", key, query, headers, b'{"add":[]}')
        else:
            request = keys.write("POST", key, query | {"add": "0"}, headers)
        try:
            _, answer = await keys.send(request)
            stored = True
            if answer.facts()["sibling_count"] < 2 or turn >= ROUNDS:
                break
        except PreconditionFailed:
            if keys.io.now() >= end:
                raise
        await _back_off(keys, min(turn, 6))
    return stored
