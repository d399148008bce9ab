"""The health of each node, the choice among them, and the budget for retries: rules 1, 2, 7 and 8 of client/DESIGN.md.

Threads share this state without a mutex. A race costs at most a second probe, or one token of the budget.
"""

import collections
import enum
import math
import ssl
import weakref
from collections.abc import Callable
from dataclasses import dataclass

from ._errors import Unavailable
from ._http import Connections, Progress
from ._queue import Lane, Line, Queue
from ._runtime import Runtime, Signal

PROBE_LIMIT = 1.0  # for the answer, and between two probes of a node
PROBE_STEPS = 10  # in which that limit passes. A pause of this process uses up only one step
STAGGER = 0.25  # until the next node is probed, too
FRESH_FOR = 5.0  # a node that has served keys or passed a probe gets writes without a probe for this long
STALL_AVOID = 30.0  # for a node that passes probes and does not answer requests
TROUBLED_FOR = 10.0  # after a failure, a node does not count as spare
TOKENS = 100
MAX_CALLS = 100
NEVER = -math.inf


class Health(enum.IntEnum):
    SILENT = 0  # it does not answer
    WEAK = 1  # it is not ready, or reaches no majority
    DOUBTED = 2  # it has answered with a failure, and has passed no probe since
    GOOD = 3


@dataclass(eq=False)
class Probe:
    began: float
    health: Health | None = None  # None while the probe is under way


class Node:
    def __init__(self, io: Runtime, url: str, connections: Connections) -> None:
        self._io, self.url, self.connections = io, url, connections
        self.health = Health.GOOD
        self.confirmed = NEVER  # when it last served keys or passed a probe
        self.failed = NEVER
        self.not_before = NEVER  # retries wait until then
        self.pause = 0.0  # between two probes while it is avoided
        self.probe_at = NEVER  # the next of these probes
        self.stalled_until = NEVER  # until then, a good probe does not readmit it
        self.probe = Probe(NEVER, Health.DOUBTED)  # the latest one

    def rank(self, now: float) -> Health:
        overdue = self.probe.health is None and now - self.probe.began >= STAGGER
        return min(self.health, Health.DOUBTED) if overdue else self.health

    def served(self) -> None:
        if self.health == Health.GOOD:
            self.confirmed, self.pause = self._io.now(), 0

    def fail(self, health: Health, wait: float = 0) -> None:
        """Lowers the node's health to this at most, and makes retries wait for it."""
        now = self.failed = self._io.now()
        self.not_before = max(self.not_before, now + wait)
        if health < Health.GOOD:
            self._avoid(min(health, self.health), now)

    def stall(self) -> None:
        self.health = Health.DOUBTED
        self.probe_at = self.stalled_until = self._io.now() + STALL_AVOID

    def _avoid(self, health: Health, now: float) -> None:
        if self.health == Health.GOOD or now >= self.probe_at:
            self.pause = min(max(2 * self.pause, 1), 8)
            self.probe_at = now + self.pause
        self.health, self.failed = health, now

    async def ask(self, began: float) -> Health:
        """Sends a probe, and records its result."""
        io, progress, steps, due = self._io, Progress(), 0, NEVER

        def check() -> float:
            nonlocal steps, due
            now = io.now()
            if now >= due:
                steps, due = steps + 1, now + PROBE_LIMIT / PROBE_STEPS
            if steps > PROBE_STEPS:
                raise Unavailable(f"{self.url}: no answer")
            return due - now

        try:
            answer = await io.watch(self.connections.send("GET", "/readyz?quorum=true&filled=false", {}, b"", progress), check)
            health = Health.GOOD if answer.status < 500 else Health.WEAK  # a proxy may hide the path
        except Unavailable:
            if progress.starved:
                return Health.DOUBTED
            health = Health.SILENT
        if health != Health.GOOD:
            self._avoid(health, io.now())
        elif self.health == Health.GOOD or began >= self.failed and io.now() >= self.stalled_until:
            self.health, self.confirmed = Health.GOOD, io.now()
        return health


class Search:
    """Probes nodes, each a little later than the one before, until a node fits after its probe."""

    def __init__(self, order: list[Node], probe: Callable[[Node], Probe], fits: Callable[[Node], bool]) -> None:
        self.found: Node | None = None
        self.due = NEVER  # of the next probe
        self._waiting, self._probe, self._fits = list(order), probe, fits
        self._asked: dict[Node, Probe] = {}

    def advance(self, now: float) -> bool:
        """Looks at the probes, and begins the next one if it is due. Reports whether the search is over."""
        while True:
            for node in [node for node, probe in self._asked.items() if probe.health is not None]:
                if self._fits(node):
                    self.found = node
                    return True
                del self._asked[node]
                self.due = now
            if not self._waiting:
                self.due = math.inf
                return not self._asked
            if now < self.due:
                return False
            node = self._waiting.pop(0)
            self._asked[node], self.due = self._probe(node), now + STAGGER


class Nodes:
    """What the calls of a client share. It belongs to one Runtime."""

    def __init__(self, io: Runtime, urls: list[str], tls: ssl.SSLContext | None, token: str | None, max_calls: int) -> None:
        self.io = io
        self.all = [Node(io, url, Connections(io, url, tls, token, max(max_calls, MAX_CALLS))) for url in urls]
        self.queues = {lane: Queue(io, max_calls if lane is Lane.CALLS else MAX_CALLS) for lane in Lane}
        self.moved = NEVER  # when a call last showed that waiting in these queues is worthwhile
        self.lines: weakref.WeakValueDictionary[str, Line] = weakref.WeakValueDictionary()  # by the path of the lock
        self.rivals: weakref.WeakValueDictionary[str, Queue] = weakref.WeakValueDictionary()  # updates that met, by their path
        self.versions: collections.OrderedDict[str, int] = collections.OrderedDict()  # of recently used strong keys, for since
        self.closed = False
        self._searches: set[Signal] = set()  # of the calls that wait for the end of any probe
        self._turn = 0
        self._tokens, self._refilled = float(TOKENS), io.now()

    def probe(self, node: Node) -> Probe:
        """Returns the node's current probe, and begins one if there is none. All calls share the probe."""
        now, probe = self.io.now(), node.probe
        # An interrupt or a cancellation can end a probe before it starts, so a probe without a result does not count for ever.
        if now - probe.began >= (TROUBLED_FOR if probe.health is None else PROBE_LIMIT) and not self.closed:
            probe = node.probe = Probe(now)
            self.io.probe(self._run_probe(node, probe))
        return probe

    async def _run_probe(self, node: Node, probe: Probe) -> None:
        health = Health.DOUBTED
        try:
            health = await node.ask(probe.began)
        finally:
            probe.health = health
            self._wake_searches()

    def _wake_searches(self) -> None:
        for news in self._searches.copy():
            news.set()

    def _sorted(self, start: int) -> list[Node]:
        now = self.io.now()
        return sorted(self.all[start:] + self.all[:start], key=lambda n: (-n.rank(now), max(n.not_before, now)))

    def order(self, previous: Node | None) -> list[Node]:
        """Returns the nodes, the best first, and begins the probes that are due. previous had the call's last attempt."""
        if len(self.all) == 1:
            return self.all
        order = self._sorted(self.all.index(previous) + 1 if previous else self._turn)
        if not previous:
            self._turn = self.all.index(order[0]) + 1
        now, best = self.io.now(), order[0]
        for node in order:
            avoided = node.health != Health.GOOD and (best.health != Health.GOOD or now >= node.probe_at)
            in_use = node is best and NEVER < node.probe.began <= now - FRESH_FOR  # a cut-off node goes on serving r=1
            if avoided or in_use:
                self.probe(node)
        return order

    async def choose(self, order: list[Node], writes: bool, repeatable: bool, end: float) -> Node:
        """Returns the node for an attempt, at the latest at the end. It probes first if a wrong choice would cost more than a retry."""
        best = order[0]
        stale = self.io.now() - best.confirmed >= FRESH_FOR if writes else best.confirmed == NEVER
        if len(order) == 1 or repeatable and not (stale and best.health == Health.GOOD):
            return best
        return await self.first(order, lambda n: n.health == Health.GOOD, end) or self._sorted(self.all.index(best))[0]

    async def first(self, order: list[Node], fits: Callable[[Node], bool], end: float) -> Node | None:
        """Waits for the result of a Search, at the longest until the end."""
        search = Search(order, self.probe, fits)
        while True:
            news, now = Signal(), self.io.now()
            try:
                self._searches.add(news)
                if search.advance(now) or now >= end or self.closed:
                    return search.found
                await self.io.sleep(min(search.due, end) - now, news)
            finally:
                self._searches.discard(news)

    def search_another(self, node: Node) -> Search:
        others = [n for n in self._sorted(self.all.index(node) + 1) if n is not node]
        return Search(others, self.probe, lambda n: Health.GOOD in (n.health, n.probe.health))

    def has_spare(self, node: Node) -> bool:
        """Reports whether another node has not failed lately. A failure of this one then says nothing about the cluster."""
        return any(n is not node and n.health == Health.GOOD and self.io.now() - n.failed > TROUBLED_FOR for n in self.all)

    def spend(self) -> bool:
        """Takes the token for one retry, if there is one. A second returns one token, and a success a tenth."""
        now = self.io.now()
        self._tokens, self._refilled = min(self._tokens + now - self._refilled, TOKENS), now
        if self._tokens < 1:
            return False
        self._tokens -= 1
        return True

    def reward(self) -> None:
        self._tokens += 0.1

    def close(self) -> None:
        self.closed = True
        self._wake_searches()
        self.disconnect()

    def disconnect(self) -> None:
        for node in self.all:
            node.connections.close()
