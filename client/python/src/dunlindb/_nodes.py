"""The health of each node, the choice among them, and the budget for retries: rules 1, 2, 7 and 8 of client/DESIGN.md."""

import asyncio
import enum
import math
import ssl
from collections.abc import Callable

from ._errors import Unavailable
from ._http import Connections, Progress
from ._tasks import clock, stop, within

PROBE_LIMIT = 1.0  # for the answer, and between two probes of a node
STAGGER = 0.25  # until the next node is probed, too
FRESH_FOR = 5.0  # a node that has served keys or passed a probe gets writes without a probe for this long
STALL_AVOID = 30.0  # for a node that passes probes and does not answer requests
TROUBLED_FOR = 10.0  # after a failure, a node does not count as spare
TOKENS = 100
MAX_CALLS = 100  # at once. More would only wait in the event loop, and miss their limits there
NEVER = -math.inf


class Health(enum.IntEnum):
    SILENT = 0  # it does not answer
    WEAK = 1  # it is not ready, or reaches no majority
    DOUBTED = 2  # it has answered with a failure, and has passed no probe since
    GOOD = 3


class Node:
    def __init__(self, url: str, tls: ssl.SSLContext, token: str | None) -> None:
        self.url, self.connections = url, Connections(url, tls, token)
        self.health = Health.GOOD
        self.confirmed = NEVER  # when it last served keys or passed a probe
        self.failed = NEVER
        self.not_before = NEVER  # retries wait until then
        self.pause = 0.0  # between two probes while it is avoided
        self.probe_at = NEVER  # the next of these probes
        self.stalled_until = NEVER  # until then, a good probe does not readmit it
        self.probing: asyncio.Task[Health] | None = None  # the latest probe
        self.probed = NEVER  # when it began
        self.passed = False  # its result was good

    def rank(self, now: float) -> Health:
        overdue = self.probing and not self.probing.done() and now - self.probed >= STAGGER
        return min(self.health, Health.DOUBTED) if overdue else self.health

    def served(self) -> None:
        if self.health == Health.GOOD:
            self.confirmed, self.pause = clock(), 0

    def fail(self, health: Health, wait: float = 0) -> None:
        """Lowers the node's health to this at most, and makes retries wait for it."""
        now = self.failed = clock()
        self.not_before = max(self.not_before, now + wait)
        if health < Health.GOOD:
            self._avoid(min(health, self.health), now)

    def stall(self) -> None:
        self.health = Health.DOUBTED
        self.probe_at = self.stalled_until = clock() + STALL_AVOID

    def _avoid(self, health: Health, now: float) -> None:
        if self.health == Health.GOOD or now >= self.probe_at:
            self.pause = min(max(2 * self.pause, 1), 8)
            self.probe_at = now + self.pause
        self.health, self.failed = health, now

    def probe(self) -> "asyncio.Task[Health]":
        """Returns the current probe, and begins one if there is none. All calls share it, so none may cancel it."""
        if not self.probing or self.probing.done() and clock() - self.probed >= PROBE_LIMIT:
            self.probed, self.passed = clock(), False
            self.probing = asyncio.create_task(self._ask())
        return self.probing

    async def _ask(self) -> Health:
        try:
            answer = await within(PROBE_LIMIT, self.connections.send("GET", "/readyz?quorum=true", {}, b"", Progress()))
            health = Health.GOOD if answer.status < 500 else Health.WEAK  # a proxy may hide the path
        except (Unavailable, TimeoutError):
            health = Health.SILENT
        now, self.passed = clock(), health == Health.GOOD
        if not self.passed:
            self._avoid(health, now)
        elif self.health == Health.GOOD or self.probed >= self.failed and now >= self.stalled_until:
            self.health, self.confirmed = Health.GOOD, now
        return health


class Nodes:
    """What the calls of a client share. It belongs to one event loop."""

    def __init__(self, urls: list[str], tls: ssl.SSLContext, token: str | None) -> None:
        self.all = [Node(url, tls, token) for url in urls]
        self.loop = asyncio.get_running_loop()
        self.places = asyncio.Semaphore(MAX_CALLS)
        self.closed = False
        self._turn = 0
        self._tokens, self._refilled = float(TOKENS), clock()

    def _sorted(self, start: int) -> list[Node]:
        now = clock()
        return sorted(self.all[start:] + self.all[:start], key=lambda n: (-n.rank(now), max(n.not_before, now)))

    def order(self, previous: Node | None) -> list[Node]:
        """Returns the nodes, the best first, and begins the probes that are due. previous had the call's last attempt."""
        order = self._sorted(self.all.index(previous) + 1 if previous else self._turn)
        if not previous:
            self._turn = self.all.index(order[0]) + 1
        now, best = clock(), order[0]
        for node in order:
            avoided = node.health != Health.GOOD and (best.health != Health.GOOD or now >= node.probe_at)
            in_use = node is best and node.probing and now - node.probed >= FRESH_FOR  # a cut-off node goes on serving r=1
            if len(order) > 1 and (avoided or in_use):
                node.probe()
        return order

    async def choose(self, order: list[Node], writes: bool, repeatable: bool) -> Node:
        """Returns the node for an attempt. It probes first if a wrong choice would cost more than a retry."""
        best = order[0]
        stale = clock() - best.confirmed >= FRESH_FOR if writes else best.confirmed == NEVER
        if len(order) == 1 or repeatable and not (stale and best.health == Health.GOOD):
            return best
        return await self._first(order, lambda n: n.health == Health.GOOD) or self._sorted(self.all.index(best))[0]

    async def another_is_good(self, node: Node) -> bool:
        others = [n for n in self._sorted(self.all.index(node) + 1) if n is not node]
        return await self._first(others, lambda n: n.health == Health.GOOD or n.passed) is not None

    async def _first(self, order: list[Node], fits: Callable[[Node], bool]) -> Node | None:
        """Probes the nodes, each a little later than the one before. Returns the first that fits after its probe."""
        waiting, probes = list(order), dict["asyncio.Task[Health]", Node]()
        while (waiting or probes) and not self.closed:
            if waiting:
                node = waiting.pop(0)
                probes[node.probe()] = node
            done, _ = await asyncio.wait(probes, timeout=STAGGER if waiting else None, return_when=asyncio.FIRST_COMPLETED)
            for node in [probes.pop(probe) for probe in done]:
                if fits(node):
                    return node
        return None

    def has_spare(self, node: Node) -> bool:
        """Reports whether another node has not failed lately. A failure of this one then says nothing about the cluster."""
        return any(n is not node and n.health == Health.GOOD and clock() - n.failed > TROUBLED_FOR for n in self.all)

    def spend(self) -> bool:
        """Takes the token for one retry, if there is one. A second returns one token, and a success a tenth."""
        now = clock()
        self._tokens, self._refilled = min(self._tokens + now - self._refilled, TOKENS), now
        if self._tokens < 1:
            return False
        self._tokens -= 1
        return True

    def reward(self) -> None:
        self._tokens += 0.1

    async def close(self) -> None:
        self.closed = True
        await stop(*(node.probing for node in self.all))
        for node in self.all:
            await node.connections.close()
