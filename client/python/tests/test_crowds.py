"""Many calls at once, and their cancellation, in virtual time."""

import asyncio
import random
import unittest
from typing import Any

import dunlindb
from dunlindb._tasks import clock
from world import FOREVER, TAKEN, Sent, World, answer, problem, value, virtual


async def cancel_like_anyio(task: "asyncio.Task[Any]") -> None:
    while task.cancel():
        await asyncio.sleep(0)


class Calls(unittest.TestCase):
    @virtual
    async def test_a_queue_that_moves_outlasts_the_default_deadline(self, w: World) -> None:
        w.script = [lambda sent: 4 if clock() < sent.at + 4 else answer(204)]
        await asyncio.gather(*(w.bucket.put("k", str(i)) for i in range(2000)))
        self.assertEqual((len(w.sent), int(clock())), (2000, 80))

    @virtual
    async def test_a_queue_before_silent_nodes_ends(self, w: World) -> None:
        w.frozen = "abc"
        errors = await asyncio.gather(*(w.bucket.put("k", str(i)) for i in range(2000)), return_exceptions=True)
        self.assertLess(clock(), 61)
        unknown = {i for i, error in enumerate(errors) if isinstance(error, dunlindb.OutcomeUnknown)}
        self.assertEqual(unknown, {int(sent.body) for sent in w.sent})

    @virtual
    async def test_a_blocked_loop_is_not_blamed_on_a_node(self, w: World) -> None:
        loop: Any = asyncio.get_running_loop()
        w.script = [lambda _: 0.5 if clock() < 101 else answer(204)]
        calls = asyncio.gather(*(w.bucket.put("k", "v") for _ in range(300)))
        await asyncio.sleep(0.1)
        loop.now += 100
        await calls
        self.assertEqual(len(w.sent), 300)

    @virtual
    async def test_cancelled_calls_give_their_places_back(self, w: World) -> None:
        chance = random.Random(1)
        calls = [asyncio.create_task(w.bucket.put("k", "v")) for _ in range(1000)]
        for call in chance.sample(calls, 700):
            await cancel_like_anyio(call)
        await asyncio.wait(calls)
        w.script, w.sent = [FOREVER], []
        calls = [asyncio.create_task(w.db.bucket("b", deadline=1).put("k", "v")) for _ in range(200)]
        await asyncio.sleep(0.5)
        self.assertEqual(len(w.sent), 100)
        await asyncio.gather(*calls, return_exceptions=True)


class LockKey:
    """Answers about the key of one lock."""

    holder: bytes | None = None

    def __call__(self, sent: Sent) -> Any:
        if sent.method == "GET" and not self.holder:
            return problem(404, "absent")
        if sent.method == "GET" and self.holder:
            return 0.01 if clock() < sent.at + float(sent.query.get("wait", "0s")[:-1]) else value(self.holder.decode())
        if self.holder and "If-None-Match" in sent.headers:
            return problem(412, "precondition")
        self.holder = sent.body
        return TAKEN


class Locks(unittest.TestCase):
    @virtual
    async def test_waiters_queue_locally(self, w: World) -> None:
        w.script, order = [LockKey()], []

        async def hold(i: int) -> None:
            async with w.bucket.lock("k", wait=None):
                order.append(i)
                await asyncio.sleep(1)

        await asyncio.gather(*map(hold, range(40)))
        self.assertEqual(order, list(range(40)))
        self.assertLessEqual(len(w.sent), 3 * 40)

    @virtual
    async def test_a_queued_waiter_keeps_its_limit_and_names_the_holder(self, w: World) -> None:
        w.script = [LockKey()]
        async with w.bucket.lock("k", holder="ann"):
            first = asyncio.create_task(w.bucket.lock("k").acquire())
            await asyncio.sleep(1)
            with self.assertRaisesRegex(dunlindb.LockHeld, "ann"):
                await w.bucket.lock("k", wait=2).acquire()
            self.assertAlmostEqual(clock(), 3, 1)
            await cancel_like_anyio(first)

    @virtual
    async def test_all_waiters_learn_of_a_dead_cluster(self, w: World) -> None:
        w.dead = "abc"
        errors = await asyncio.gather(*(w.bucket.lock("k").acquire() for _ in range(40)), return_exceptions=True)
        self.assertEqual({type(error) for error in errors}, {dunlindb.Unavailable})
        self.assertLess(clock(), 20)

    @virtual
    async def test_renewals_pass_a_full_queue(self, w: World) -> None:
        w.script = [lambda sent: FOREVER if sent.method == "GET" else TAKEN]
        async with w.bucket.lock("k", ttl=3) as lock:
            await asyncio.gather(*(w.bucket.get("k") for _ in range(500)), return_exceptions=True)
            self.assertFalse(lock.lost.is_set())

    @virtual
    async def test_no_moment_of_cancellation_leaves_the_lock_behind(self, w: World) -> None:
        w.script = [key := LockKey()]

        async def hold() -> None:
            async with dunlindb.asyncio.Client("a") as db, db.bucket("b").lock("k"):
                await asyncio.sleep(0.001)

        for milliseconds in range(4):
            for turns in range(20):
                holder = asyncio.create_task(hold())
                await asyncio.sleep(milliseconds / 1000)
                for _ in range(turns):
                    await asyncio.sleep(0)
                await cancel_like_anyio(holder)
                await asyncio.sleep(1)
                self.assertFalse(key.holder, (milliseconds, turns))

    @virtual
    async def test_a_new_lock_passes_a_full_queue(self, w: World) -> None:
        w.script = [lambda sent: FOREVER if sent.method == "GET" else TAKEN]
        calls = asyncio.gather(*(w.bucket.get("k") for _ in range(200)), return_exceptions=True)
        await asyncio.sleep(0.5)
        async with w.bucket.lock("k"):
            self.assertLess(clock(), 1)
        await calls

    @virtual
    async def test_cancelled_acquires_in_the_queue_send_nothing(self, w: World) -> None:
        w.script = [lambda sent: 1 if clock() < 1 else TAKEN]
        takers = [asyncio.create_task(w.bucket.lock(str(i)).acquire()) for i in range(300)]
        await asyncio.sleep(0.5)
        for taker in takers:
            taker.cancel()
        await asyncio.wait(takers)
        self.assertEqual(sorted(sent.method for sent in w.sent), ["DELETE"] * 100 + ["PUT"] * 100)

    @virtual
    async def test_all_waiters_learn_of_a_revoked_token_at_once(self, w: World) -> None:
        w.script = [TAKEN, problem(401, "unauthenticated")]
        locks = [w.bucket.lock("k") for _ in range(20)]
        errors = await asyncio.gather(*(lock.acquire() for lock in locks), return_exceptions=True)
        self.assertEqual(({type(error) for error in errors[1:]}, int(clock())), ({dunlindb.Forbidden}, 0))
        w.script = [TAKEN]
        await locks[0].release()
