"""Fake nodes in virtual time."""

import asyncio
import functools
import json
import selectors
import unittest
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any
from unittest import mock
from urllib.parse import parse_qsl

import dunlindb
from dunlindb._http import Answer, Connections, Progress
from dunlindb._tasks import clock

FOREVER = 1e6


class VirtualLoop(asyncio.SelectorEventLoop):
    """Jumps to the next timer where another loop would sleep."""

    def __init__(self) -> None:
        self.now = 0.0
        loop = self

        class Selector(selectors.DefaultSelector):
            def select(self, timeout: float | None = None) -> Any:
                assert timeout is not None, "all tasks wait for each other"
                loop.now += timeout + 1e-6
                return []

        super().__init__(Selector())

    def time(self) -> float:
        return self.now


@dataclass
class Sent:
    node: str
    method: str
    query: dict[str, str]
    headers: dict[str, str]
    body: bytes
    at: float


def answer(status: int, body: Any = None, **headers: str) -> Answer:
    text = body if isinstance(body, bytes) else json.dumps(body).encode()
    return Answer(status, {"dunlin-node": "n", **{name.replace("_", "-").lower(): v for name, v in headers.items()}}, text)


def problem(status: int, kind: str, outcome: str = "none", **headers: str) -> Answer:
    return answer(status, {"type": "urn:dunlin:problem:" + kind, "detail": kind, "outcome": outcome}, **headers)


def value(text: str, **headers: str) -> Answer:
    return answer(200, {"context": "c", "values": [{"value": text}]}, **headers)


def lines(*docs: Any) -> Answer:
    return answer(200, "".join(json.dumps(doc) + "\n" for doc in docs).encode())


BROKEN = dunlindb.Unavailable("the connection broke")
TAKEN = answer(204, ETag='"5"', Dunlin_Fence="5")
BYTES = object()


class World:
    """The nodes a, b and c. They give the answers of the script in turn, and repeat the last. A number is a time of silence before one,
    and BYTES is a part of one. A function makes a step of the request."""

    def __init__(self) -> None:
        self.script: list[Any] = [answer(204)]
        self.frozen, self.dead = "", ""
        self.sent: list[Sent] = []
        self.probes = 0
        self.db = dunlindb.asyncio.Client("a,b,c")
        self.bucket = self.db.bucket("b")

    async def send(self, url: str, method: str, target: str, headers: dict[str, str], body: bytes, progress: Progress) -> Answer:
        node, probe = url.removeprefix("http://"), target.startswith("/readyz")
        self.probes += probe
        if node in self.dead:
            raise dunlindb.Unavailable(f"{url}: refused")
        progress.sent = True
        sent = Sent(node, method, dict(parse_qsl(target.partition("?")[2])), headers, body, clock())
        if not probe:
            self.sent.append(sent)
        await asyncio.sleep(FOREVER if node in self.frozen else 0.001)
        while not probe:
            step = self.script.pop(0) if len(self.script) > 1 else self.script[0]
            step = step(sent) if callable(step) else step
            if isinstance(step, Exception):
                raise step
            if isinstance(step, Answer):
                return step
            if step is BYTES:
                progress.heard = clock()
            else:
                await asyncio.sleep(step)
        return answer(200)

    def route(self) -> str:
        return "".join(sent.node for sent in self.sent)


def virtual(test: Callable[[Any, World], Awaitable[None]]) -> Callable[[Any], None]:
    @functools.wraps(test)
    def run(self: unittest.TestCase) -> None:
        async def main() -> None:
            async with world.db:
                await test(self, world)
            self.assertEqual(asyncio.all_tasks(), {asyncio.current_task()})

        world, loop = World(), VirtualLoop()
        self.addCleanup(loop.close)
        with mock.patch.object(Connections, "send", lambda connections, *args: world.send(connections._url, *args)):
            loop.run_until_complete(main())

    return run
