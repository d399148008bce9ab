"""The requests about the keys of one bucket."""

import collections
import contextlib
import dataclasses
import math
from collections.abc import Callable
from typing import Any
from urllib.parse import quote

from ._call import NODE_TIMEOUT, Call, Request
from ._errors import DunlinError
from ._http import Answer
from ._nodes import Nodes
from ._queue import Lane
from ._runtime import Runtime
from ._session import Session
from ._values import Duration, Entry, Key, Name, bytes_of, duration_text, entry_of, new_idempotency_key, seconds, text_of, version_of

OBJECT = "application/vnd.dunlin.object+json"


@dataclasses.dataclass(frozen=True)
class Keys:
    """A bucket with the options of its calls. Request describes the last three."""

    nodes: Callable[[], Nodes]
    bucket: str
    r: int | str | None
    w: int | str | None
    sloppy: bool | None
    strong: bool
    timeout: Duration | None
    deadline: Duration | None
    session: Session | None
    patience: float = math.inf
    lane: Lane = Lane.CALLS
    until: float = math.inf

    @property
    def io(self) -> Runtime:
        return self.nodes().io

    def path(self, key: Key) -> str:
        data = bytes_of(key)
        if not 1 <= len(data) <= 1024:
            raise ValueError(f"a key has 1 to 1024 bytes, not {len(data)}")
        return f"/kv/{escape(self.bucket)}/{escape(data)}"

    def request(self, method: str, path: str, query: dict[str, Any], *, wait: float = 0, writes: bool = False) -> Request:
        sloppy = None if self.sloppy is None or self.sloppy and self.strong else "true" if self.sloppy else "false"
        common = {"r": self.r, "sloppy": sloppy, "consistency": "strong" if self.strong else None, "timeout": duration_text(self.timeout)}
        return Request(
            method, path, common | query, writes=writes, session=self.session, wait=wait, patience=self.patience + wait,
            work=NODE_TIMEOUT if self.timeout is None else seconds(self.timeout),
            deadline=None if self.deadline is None else seconds(self.deadline), lane=self.lane, until=self.until,
        )

    def write(
        self, method: str, key: Key, query: dict[str, Any], headers: dict[str, str | None], body: bytes = b"", *,
        name: Name | None = None, since: str | None = None,
    ) -> Request:
        """Returns the request of a write. name is the caller's Idempotency-Key."""
        if headers.get("If-Match") == "":
            raise ValueError("if_match is empty; give an ETag, or None for no condition")
        request = self.request(method, self.path(key), {"w": self.w} | query, writes=True)
        request.headers, request.body = headers | {"Idempotency-Key": str(name or new_idempotency_key())}, body
        # The later a retry's since, the surer its answer. But an earlier call may have had the caller's name, before the known version.
        seen = version_of(headers.get("If-Match")) or (0 if name else self.nodes().versions.get(request.path, 0))
        request.since, request.unsure = since or str(seen), since is not None
        return request

    async def send(self, request: Request) -> tuple[Call, Answer]:
        call = Call(self.nodes(), request)
        try:
            answer = await call.run()
        except DunlinError as error:
            if request.query.get("sloppy") != "true" or error.problem.get("parameter") != "sloppy":
                raise
            # The bucket is strong. sloppy=True only allows fallbacks, so it works in a bucket of any kind.
            return await self.send(dataclasses.replace(request, query=request.query | {"sloppy": None}, unsure=call.unsure))
        if not request.writes and "dunlin-degraded" in answer.headers and call.should_move_on():  # the node may be cut off
            with contextlib.suppress(DunlinError):
                again = Call(self.nodes(), request)
                call, answer = again, await again.run()
        if answer.strong and (version := version_of(answer.headers.get("etag"))):
            remember(call.nodes.versions, request.path, version, 4096)
        return call, answer

    async def read(self, key: Key, unless: str | None = None, wait: float = 0, **query: Any) -> tuple[Answer, Entry | None]:
        """Returns an entry without siblings for an absent key, and None if the key still has the ETag unless."""
        request = self.request("GET", self.path(key), query, wait=wait)
        request.headers, request.accept = {"Accept": OBJECT, "If-None-Match": unless}, (304, 404)
        call, answer = await self.send(request)
        if answer.status == 304:
            return answer, None
        doc = answer.facts() | call.parse(answer.body)
        if answer.status == 404:
            doc |= {"values": [], "etag": None}
        elif "values" not in doc:
            raise DunlinError(f"{call.node.url}: the answer is not that of a node of Dunlin")
        return answer, entry_of(text_of(key), doc)


def escape(segment: Key) -> str:
    """Escapes a segment of a path. Proxies would resolve . and .. if they stayed."""
    text = quote(bytes_of(segment), safe="")
    return text.replace(".", "%2E") if text in (".", "..") else text


def remember(memory: collections.OrderedDict[str, Any], key: str, value: Any, most: int) -> None:
    """Stores the value, and forgets the oldest one beyond most."""
    memory.pop(key, None)
    memory[key] = value
    if len(memory) > most:
        memory.popitem(last=False)
