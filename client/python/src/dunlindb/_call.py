"""The attempts of one call: rules 3 to 6 of client/DESIGN.md."""

import asyncio
import json
import math
import random
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, urlencode

from ._errors import DunlinError, Unavailable, did_nothing, error_of, is_busy, may_pass, unknown
from ._http import Answer, Progress
from ._nodes import Health, Node, Nodes
from ._session import Session
from ._tasks import clock, stop, within
from ._values import duration_text

TRIES = 5
DEADLINE = 30.0
NODE_TIMEOUT = 5.0  # what a node takes at most for a request without a timeout, by default
LONGEST_WORK = 65.0
PAUSE_LIMIT = 5.0  # within an answer
SILENT_FOR = 5.0  # until an attempt that is not hasty leaves a silent node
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
    patience: float = math.inf  # of a lock: bounds each attempt, and exempts it from the budget and the queue


class Call:
    def __init__(self, nodes: Nodes, request: Request) -> None:
        if any(value and not value.isprintable() for value in request.headers.values()):
            raise ValueError("a context, ETag, content type or idempotency key has a line end or another control character")
        self.nodes, self.request = nodes, request
        self.began, self.upload = clock(), len(request.body) // UPLOAD_PER_SECOND
        default = DEADLINE + max(request.work - NODE_TIMEOUT, 0) if request.repeatable else LONGEST_WORK
        self.limit = request.wait + (default + self.upload if request.deadline is None else request.deadline)
        self.tries = 0
        self.misses = 0  # attempts that have missed a limit
        self.left = False  # an attempt has left its node after a probe
        self.unsure = request.unsure  # an attempt that has failed may have had an effect
        self.adds_load = False  # the node of the latest failure may be at work
        self.passed = False  # the node of the latest attempt has passed a probe during it
        self.node = nodes.all[0]  # of the latest attempt
        self.progress: Progress | None = None  # of the attempt that is under way
        self.failures: dict[Node, DunlinError] = {}

    async def run(self) -> Answer:
        """Sends the request until a node answers it for good, or the tries, the budget or the time are used up."""
        try:
            return await within(self.limit, self._queue(), self._may_finish)
        except TimeoutError:
            if self.progress:
                self.unsure |= self.progress.sent
                self.failures[self.node] = Unavailable(f"{self.node.url}: no answer")
                if len(self.nodes.all) > 1 and not self.nodes.closed:
                    self.node.probe()  # or calls with short deadlines would never find out that the node is silent
            error: DunlinError = Unavailable(f"the deadline of {self.limit:g} s has passed")
        except DunlinError as failure:
            error = failure
        raise self._explain(error)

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

    def _may_finish(self) -> bool:
        """The default deadline never cuts an answer that is arriving. The limit for a pause in the answer still holds."""
        return self.request.deadline is None and bool(self.progress and self.progress.heard)

    async def _queue(self) -> Answer:
        if self.request.wait or self.request.patience < math.inf:
            return await self._attempts()
        async with self.nodes.places:
            return await self._attempts()

    async def _attempts(self) -> Answer:
        request = self.request
        while True:
            await self._choose_node()
            progress = self.progress = Progress()
            try:
                answer = await self._attempt(progress)
            except DunlinError as error:
                harmless = not progress.sent or did_nothing(error)
                self.unsure |= not harmless
                self.tries, self.progress, self.failures[self.node] = self.tries + 1, None, error
                used_up = self.tries == TRIES or clock() >= self.began + self.limit
                if not may_pass(error) or used_up or not (request.repeatable or harmless):
                    raise
                await asyncio.sleep(0.05 * 1.5 ** (self.tries - 1) * random.uniform(0.5, 1.5))
                free = not self.adds_load or request.patience < math.inf or self.nodes.has_spare(self.node)
                if not free and not self.nodes.spend():
                    raise
            else:
                self.node.served()
                self.nodes.reward()
                return answer

    async def _choose_node(self) -> None:
        if self.nodes.closed:
            raise DunlinError("the client is closed")
        order = self.nodes.order(self.node if self.tries else None)
        if self.tries and (busy := order[0].not_before - clock()) > 0:
            if order[0].not_before >= self.began + self.limit:
                raise self.failures[self.node]
            await asyncio.sleep(busy * random.uniform(1, 1.25))  # calls that were refused together do not come back together
        self.node = await self.nodes.choose(order, self.request.writes, self.request.repeatable)

    async def _attempt(self, progress: Progress) -> Answer:
        """Sends the request once, and records a failure at its node."""
        request, node, began = self.request, self.node, clock()
        wait = max(request.wait - int(began - self.began), min(request.wait, 1))  # a retry waits only for the rest
        headers = {name: value for name, value in request.headers.items() if value}
        if request.session:
            headers["Dunlin-Session"] = str(request.session)
        query = request.query | {"wait": duration_text(wait or None), "since": request.since if self.unsure else None}
        query = {name: "true" if value is True else value for name, value in query.items() if value is not None and value is not False}
        target = request.path + ("?" + urlencode(query, quote_via=quote) if query else "")
        self.passed = self.adds_load = False
        try:
            sending = node.connections.send(request.method, target, headers, request.body, progress)
            answer = await self._await_answer(asyncio.create_task(sending), progress, wait)
        except Unavailable:
            hurried = self.adds_load and request.patience < math.inf  # the node may only be busy, and a lock has little time
            node.fail(Health.SILENT, wait=0 if hurried else 1)
            if self.adds_load and self.passed:
                node.stall()
            raise
        if request.session and "Dunlin-Session" in answer.headers:
            request.session._learn(headers["Dunlin-Session"], answer.headers["Dunlin-Session"])
        error = self._judge(answer)
        if not error:
            return answer
        if may_pass(error):
            self.adds_load = True
            node.fail(Health.GOOD if is_busy(error) else Health.DOUBTED, answer.retry_after())
        raise error

    async def _await_answer(self, sending: "asyncio.Task[Answer]", progress: Progress, wait: float) -> Answer:
        """Abandons the attempt if its node misses a limit, or fails a probe that another node passes."""
        request, began, factor = self.request, clock(), 2**self.misses  # a slow node gets its chance
        work = min((request.work + 1) * factor, LONGEST_WORK) if request.repeatable else LONGEST_WORK
        pause = work if request.path == "/batch" else PAUSE_LIMIT * factor  # each line of a batch may take the whole timeout
        end = began + request.patience * factor
        watching = asyncio.create_task(self._watch_node(progress)) if len(self.nodes.all) > 1 else None
        tasks: list[asyncio.Task[Any]] = [sending, watching] if watching else [sending]
        try:
            while not sending.done():
                due = min(progress.heard + pause if progress.heard else began + wait + work + self.upload, end)
                if watching and watching.done():
                    self.left, self.adds_load, self.passed = True, True, False
                    raise Unavailable(f"{self.node.url}: the node has stopped serving")
                if clock() >= due:
                    self.misses, self.adds_load = self.misses + 1, True
                    raise Unavailable(f"{self.node.url}: no complete answer after {clock() - began:.1f} s")
                await asyncio.wait(tasks, timeout=min(due - clock(), pause), return_when=asyncio.FIRST_COMPLETED)
            return sending.result()
        finally:
            await stop(*tasks)

    async def _watch_node(self, progress: Progress) -> None:
        """Returns when the attempt should leave its node. If all nodes fail their probes, it stays: retries make overload worse."""
        quiet = 3 if self.request.wait else 1
        hasty = self.request.repeatable and not self.left  # a second failure suggests a slow cluster
        heard, alive = progress.heard, clock()
        looked = alive
        while True:
            await asyncio.sleep(looked + quiet - clock())
            looked = clock()
            if progress.heard != heard or self.nodes.closed:
                heard, alive = progress.heard, looked
                continue
            probe = self.node.probe()
            await asyncio.wait([probe])
            health = Health.DOUBTED if probe.cancelled() else probe.result()
            self.passed = health == Health.GOOD
            if health != Health.SILENT:
                alive = clock()
            hopeless = hasty and health <= Health.WEAK or clock() - alive >= SILENT_FOR
            if hopeless and await self.nodes.another_is_good(self.node) and progress.heard == heard:
                return

    def _judge(self, answer: Answer) -> DunlinError | None:
        """Returns the error that an answer stands for. A proxy's page is neither an absent key nor the success of a write."""
        status, media = answer.status, answer.headers.get("Content-Type", "")
        accepted = 200 <= status < 300 or status in self.request.accept
        foreign = not media.startswith("application/problem+json") if status == 404 else accepted and media.startswith("text/html")
        if foreign and "Dunlin-Node" not in answer.headers:
            return error_of({"status": 502, "detail": f"a proxy or another server has answered {status}, and no node"}, self.node.url)
        if accepted and not (status == 404 and answer.problem().get("type") == "urn:dunlin:problem:not-found"):
            return None
        if 300 <= status < 400 and "Location" in answer.headers:
            return error_of({"status": status, "detail": f"redirects to {answer.headers['Location']}; use that address"}, self.node.url)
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
                if self.failures.get(node) is not error and (node in self.failures or node.rank(clock()) != Health.GOOD)
            ]
            error = Unavailable(f"{error} ({'; '.join(others)})" if others else str(error), error.problem)
        if self.unsure and self.request.writes:
            return unknown(error, self.request.headers.get("Idempotency-Key"), self.request.since)
        return error
