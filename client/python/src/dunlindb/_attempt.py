"""Ends one attempt that has become hopeless: rules 3 and 4 of client/DESIGN.md."""

import enum
from dataclasses import dataclass

from ._errors import Unavailable
from ._http import Progress
from ._nodes import Health, Node, Nodes, Probe, Search

SILENT_FOR = 5.0  # until an attempt that is not hasty leaves a silent node
PROBE_POLL = 0.05  # between two looks at a probe that is under way
LATE = 0.05  # a check that is later than this shows that the process was paused or busy


class Ending(enum.Enum):
    """Why the client has ended an attempt."""

    DEADLINE = enum.auto()
    MISSED = enum.auto()  # the node has missed a limit
    LEFT = enum.auto()  # the node has failed a probe that another node has passed


@dataclass
class Limits:
    """The seconds that an attempt may take. Except in deadline, pauses of this process do not count."""

    deadline: float  # the rest of the caller's deadline
    default: float  # the rest of the default deadline, which never cuts an answer that is arriving
    first_byte: float
    pause: float  # within the answer
    whole: float
    quiet: float  # without a byte, until the node is probed
    hasty: bool  # one failed probe is reason enough to leave


class Attempt:
    """Judges an attempt whenever the Runtime calls check. Its times count from the attempt's start, without pauses of this process."""

    def __init__(self, nodes: Nodes, node: Node, limits: Limits) -> None:
        self.progress = Progress()
        self.ending: Ending | None = None
        self.passed = False  # the node has passed its latest probe during the attempt
        self.paused = 0.0
        self._nodes, self._node, self._limits = nodes, node, limits
        self._began = self._due = nodes.io.now()
        self._seen = 0.0  # the value of progress.heard at the latest check
        self._heard = self._looked = self._alive = 0.0
        self._probe: Probe | None = None
        self._search: Search | None = None

    def check(self) -> float:
        """Raises Unavailable if the attempt should end, and else returns the seconds until the next check."""
        now, limits = self._nodes.io.now(), self._limits
        if now - self._due > LATE:
            self.paused += now - self._due
            self._nodes.moved = min(max(self._nodes.moved, self._began + self.paused), now)
        age = now - self._began - self.paused
        if self.progress.heard != self._seen:
            self._seen, self._nodes.moved = self.progress.heard, now
            self._heard = self._looked = self._alive = age - max(min(now, self._due) - self._seen, 0)
            self._probe = self._search = None
        deadline = limits.deadline - self.paused if self._seen else min(limits.deadline - self.paused, limits.default)
        limit = min(self._heard + limits.pause if self._seen else limits.first_byte, limits.whole)
        if age >= deadline:
            raise self._end(Ending.DEADLINE, "no answer")
        if age >= limit:
            raise self._end(Ending.MISSED, f"no complete answer after {age:.1f} s")
        wait = min(deadline - age, limit - age, self._watch_node(age, now) if len(self._nodes.all) > 1 else limits.quiet)
        self._due = now + wait
        return wait

    def _watch_node(self, age: float, now: float) -> float:
        """Returns the seconds until the next look. If all nodes fail their probes, the attempt stays: retries make overload worse."""
        if not self._probe and not self._search and age >= self._looked + self._limits.quiet:
            self._looked, self._probe = age, self._nodes.probe(self._node)
        if self._probe and (health := self._probe.health) is not None:
            self._probe, self.passed = None, health == Health.GOOD
            if health != Health.SILENT:
                self._alive = age
            if self._limits.hasty and health <= Health.WEAK or age - self._alive >= SILENT_FOR:
                self._search = self._nodes.search_another(self._node)
        if self._search and self._search.advance(now):
            if self._search.found and not self._nodes.closed:
                raise self._end(Ending.LEFT, "the node has stopped serving")
            self._search = None
        return PROBE_POLL if self._probe or self._search else max(self._looked + self._limits.quiet - age, 0)

    def _end(self, ending: Ending, reason: str) -> Unavailable:
        self.ending = ending
        return Unavailable(f"{self._node.url}: {reason}")
