"""The attempts of one call: rules 4 to 6 and 9 of client/DESIGN.md."""

import json
import math
import random
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, urlencode

from ._attempt import Attempt, Ending, Limits
from ._errors import DunlinError, Unavailable, did_nothing, error_of, is_busy, may_pass, unknown
from ._http import Answer
from ._nodes import Health, Node, Nodes
from ._queue import Lane
from ._session import Session
from ._values import duration_text

TRIES = 5
DEADLINE = 30.0
NODE_TIMEOUT = 5.0  # what a node takes at most for a request without a timeout, by default
LONGEST_WORK = 65.0
PAUSE_LIMIT = 5.0  # within an answer
UPLOAD_PER_SECOND = 64 << 10


@dataclass
class Request:
    """What stays the same over the attempts of a call. Parameters and headers that are None or False are left out."""

    method: str
    path: str
    query: dict[str, Any] = field(default_factory=dict)
    headers: dict[str, str | None] = field(default_factory=dict)
    body: bytes = b""
    writes: bool = False
    repeatable: bool = True  # it may be sent again after it may have had an effect
    accept: tuple[int, ...] = ()  # statuses beside 2xx that are no errors
    since: str | None = None  # for attempts that follow one with an unknown outcome
    unsure: bool = False  # an earlier call with the same Idempotency-Key may have had an effect
    session: Session | None = None
    wait: float = 0  # for which the node may wait for a change
    work: float = NODE_TIMEOUT  # that the node may need
    deadline: float | None = None  # of the call, beside wait
    patience: float = math.inf  # of a lock: bounds each attempt, and exempts it from the budget
    lane: Lane = Lane.CALLS
    on_attempt: Callable[[], None] | None = None
    until: float = math.inf  # of a lock: the time at which the call ends at the latest


class Call:
    def __init__(self, nodes: Nodes, request: Request) -> None:
        self.nodes, self.io, self.request = nodes, nodes.io, request
        self.headers = {name: value.strip(" ") for name, value in request.headers.items() if value}
        if not all(value and value.isprintable() for value in self.headers.values()):
            raise ValueError("a context, ETag, content type or idempotency key is blank, or has a line end or another control character")
        self.began, self.upload = self.io.now(), len(request.body) // UPLOAD_PER_SECOND
        default = DEADLINE + max(request.work - NODE_TIMEOUT, 0) if request.repeatable else LONGEST_WORK
        self.limit = request.wait + (default + self.upload if request.deadline is None else request.deadline)
        self.deadline = request.until  # the caller's
        self.default = math.inf  # the default deadline, which counts neither the queue nor pauses of this process
        if request.deadline is None:
            self.default = self.began + self.limit
        else:
            self.deadline = min(self.began + self.limit, request.until)
        self.last_chance: float | None = None  # in the queue
        self.tries = 0
        self.misses = 0  # attempts that have missed a limit
        self.left = False  # an attempt has left its node after a probe
        self.unsure = request.unsure  # an attempt that has failed may have had an effect
        self.adds_load = False  # the node of the latest failure may be at work
        self.node = nodes.all[0]  # of the latest attempt
        self.failures: dict[Node, DunlinError] = {}

    async def run(self) -> Answer:
        """Sends the request until a node answers it for good, or the tries, the budget or the time are used up."""
        try:
            return await (self._attempts() if self.request.wait else self._queue())
        except DunlinError as failure:
            raise self._explain(failure) from None

    def should_move_on(self) -> bool:
        """Avoids the node, which has done only a part of the request. Reports whether another node should get it."""
        self.node.fail(Health.DOUBTED)
        return self.request.repeatable and self.nodes.has_spare(self.node)

    def parse(self, body: bytes) -> Any:
        """Parses JSON of the answer."""
        try:
            return json.loads(body)
        except ValueError:
            self.unsure = True
            raise self._explain(DunlinError(f"{self.node.url}: the answer is not the JSON of a node of Dunlin")) from None

    async def _queue(self) -> Answer:
        queue = self.nodes.queues[self.request.lane]
        if not await queue.enter(self._patience):
            raise Unavailable(f"{self._overdue()} while the call waited behind other calls of this client")
        try:
            self.default += self.io.now() - self.began
            return await self._attempts()
        finally:
            queue.leave()

    def _patience(self) -> float:
        """Returns how much longer the call waits for a place. The default deadline begins anew whenever another call gets an answer."""
        now, end = self.io.now(), max(self.default, self.nodes.moved + self.limit)
        if now >= end and self.last_chance is None:  # after a pause of the process, answers may be waiting unread
            self.last_chance = now + min(now - end, 1)
        return min(self.deadline, max(end, self.last_chance or end)) - now

    def _rest(self) -> float:
        return min(self.deadline, self.default) - self.io.now()

    def _overdue(self) -> Unavailable:
        return Unavailable(f"the deadline of {min(self.limit, round(max(self.request.until - self.began, 0), 1)):g} s has passed")

    async def _attempts(self) -> Answer:
        request = self.request
        while True:
            await self._choose_node()
            wait = max(request.wait - int(self.io.now() - self.began), min(request.wait, 1))  # a retry waits only for the rest
            attempt = Attempt(self.nodes, self.node, self._limits(wait))
            try:
                answer = await self._attempt(attempt, wait)
            except DunlinError as error:
                harmless = not attempt.progress.sent or did_nothing(error)
                self.unsure |= not harmless
                self.tries, self.default, self.failures[self.node] = self.tries + 1, self.default + attempt.paused, error
                if attempt.ending is Ending.DEADLINE:
                    raise self._overdue() from None
                if not may_pass(error) or self.tries == TRIES or self._rest() <= 0 or not (request.repeatable or harmless):
                    raise
                await self.io.sleep(min(0.05 * 1.5 ** (self.tries - 1) * random.uniform(0.5, 1.5), self._rest()))
                free = not self.adds_load or request.patience < math.inf or self.nodes.has_spare(self.node)
                if not free and not self.nodes.spend():
                    raise
            else:
                self.node.served()
                self.nodes.reward()
                return answer

    async def _choose_node(self) -> None:
        order = self.nodes.order(self.node if self.tries else None)
        if self.tries and (busy := order[0].not_before - self.io.now()) > 0:
            if busy >= self._rest():
                raise self.failures[self.node]
            # Calls that were refused together do not come back together.
            await self.io.sleep(min(busy * random.uniform(1, 1.25), self._rest()))
        self.node = await self.nodes.choose(order, self.request.writes, self.request.repeatable, min(self.deadline, self.default))
        if self.nodes.closed:
            raise DunlinError("the client is closed")
        if self._rest() <= 0:
            raise self._overdue()

    def _limits(self, wait: float) -> Limits:
        request, now, factor = self.request, self.io.now(), 2**self.misses  # a slow node gets its chance
        work = min((request.work + 1) * factor, LONGEST_WORK) if request.repeatable else LONGEST_WORK
        return Limits(
            deadline=self.deadline - now, default=self.default - now, first_byte=wait + work + self.upload,
            pause=work if request.path == "/batch" else PAUSE_LIMIT * factor,  # each line of a batch may take the whole timeout
            whole=request.patience * factor, quiet=3 if request.wait else 1,
            hasty=request.repeatable and not self.left,  # a second failure suggests a slow cluster
        )

    async def _attempt(self, attempt: Attempt, wait: float) -> Answer:
        """Sends the request once, and records a failure at its node."""
        request, node = self.request, self.node
        headers = self.headers | {"Dunlin-Session": str(request.session)} if request.session else self.headers
        query = request.query | {"wait": duration_text(wait or None), "since": request.since if self.unsure else None}
        query = {name: "true" if value is True else value for name, value in query.items() if value is not None and value is not False}
        target = request.path + ("?" + urlencode(query, quote_via=quote) if query else "")
        self.adds_load = False
        if request.on_attempt:
            request.on_attempt()
        try:
            sending = node.connections.send(request.method, target, headers, request.body, attempt.progress)
            answer = await self.io.watch(sending, attempt.check)
        except Unavailable:
            self._record_silence(attempt)
            raise
        if request.session and "dunlin-session" in answer.headers:
            request.session._learn(headers["Dunlin-Session"], answer.headers["dunlin-session"])
        error = self._judge(answer)
        if error and may_pass(error):
            self.adds_load = True
            node.fail(Health.GOOD if is_busy(error) else Health.DOUBTED, answer.retry_after())
        elif not request.wait and request.lane is not Lane.HELD_LOCKS:
            self.nodes.moved = self.io.now()
        if error:
            raise error
        return answer

    def _record_silence(self, attempt: Attempt) -> None:
        if attempt.ending is Ending.DEADLINE:
            if len(self.nodes.all) > 1:
                self.nodes.probe(self.node)  # or calls with short deadlines would never find out that the node is silent
        elif attempt.ending:
            self.adds_load = True
            self.left |= attempt.ending is Ending.LEFT
            self.misses += attempt.ending is Ending.MISSED
            hurried = self.request.patience < math.inf  # the node may only be busy, and a lock has little time
            self.node.fail(Health.SILENT, wait=0 if hurried else 1)
            if attempt.passed:
                self.node.stall()
        elif attempt.progress.starved:
            self.node.not_before = max(self.node.not_before, self.io.now() + 1)  # other calls may free their connections by then
        else:
            stale = attempt.progress.reused and not self.tries  # the node or a proxy may just have closed an idle connection
            self.node.fail(Health.SILENT, wait=0 if stale else 1)

    def _judge(self, answer: Answer) -> DunlinError | None:
        """Returns the error that an answer stands for. A proxy's page is neither an absent key nor the success of a write."""
        status, media = answer.status, answer.headers.get("content-type", "")
        accepted = 200 <= status < 300 or status in self.request.accept
        foreign = not media.startswith("application/problem+json") if status == 404 else accepted and media.startswith("text/html")
        if foreign and "dunlin-node" not in answer.headers:
            return error_of({"status": 502, "detail": f"a proxy or another server has answered {status}, and no node"}, self.node.url)
        if accepted and not (status == 404 and answer.problem().get("type") == "urn:dunlin:problem:not-found"):
            return None
        if 300 <= status < 400 and "location" in answer.headers:
            return error_of({"status": status, "detail": f"redirects to {answer.headers['location']}; use that address"}, self.node.url)
        problem = answer.problem()
        if status == 412 and answer.strong:
            self.unsure = False  # in a strong bucket, the 412 of a retry holds for all attempts
        elif problem.get("type") == "urn:dunlin:problem:retry-forgotten":
            self.unsure = True
        return error_of(problem, self.node.url)

    def _explain(self, error: DunlinError) -> DunlinError:
        """Adds what went wrong at each node, and whether a write may have taken effect."""
        if isinstance(error, Unavailable):
            others = [
                str(self.failures.get(node, f"{node.url}: avoided after a failure")) for node in self.nodes.all
                if self.failures.get(node) is not error and (node in self.failures or node.rank(self.io.now()) != Health.GOOD)
            ]
            error = Unavailable(f"{error} ({'; '.join(others)})" if others else str(error), error.problem)
        if self.unsure and self.request.writes:
            return unknown(error, self.request.headers.get("Idempotency-Key"), self.request.since)
        return error
