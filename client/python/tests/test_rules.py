"""The rules of client/DESIGN.md, against fake nodes in virtual time."""

import asyncio
import ssl
import unittest
import uuid
from typing import Any
from unittest import mock

import dunlindb
from dunlindb import Op
from dunlindb._http import Answer
from dunlindb._tasks import clock
from world import BROKEN, BYTES, FOREVER, TAKEN, World, answer, lines, problem, value, virtual


class Nodes(unittest.TestCase):
    @virtual
    async def test_sloppy_is_sent_only_when_given(self, w: World) -> None:
        for bucket in w.bucket, w.db.bucket("b", sloppy=False), w.db.bucket("b", sloppy=True), w.db.bucket("b", sloppy=True, strong=True):
            await bucket.put("k", "v")
        self.assertEqual([sent.query.get("sloppy") for sent in w.sent], [None, "false", "true", None])

    @virtual
    async def test_a_frozen_node_gets_no_first_request(self, w: World) -> None:
        w.frozen = "a"
        for _ in range(4):
            await w.bucket.put("k", "v")
        self.assertNotIn("a", w.route())
        self.assertLess(clock(), 0.3)

    @virtual
    async def test_a_node_that_freezes_is_left_and_later_readmitted(self, w: World) -> None:
        for _ in range(3):
            await w.bucket.put("k", "v")
        w.frozen, w.sent = "a", []
        await w.bucket.put("k", "v")
        self.assertEqual(w.route(), "ab")
        self.assertLess(clock(), 2.5)
        w.frozen, w.sent = "", []
        for _ in range(10):
            await asyncio.sleep(1)
            await w.bucket.put("k", "v")
        self.assertIn("a", w.route())

    @virtual
    async def test_a_slow_node_gets_one_attempt(self, w: World) -> None:
        w.script = [4, answer(204)]
        await w.bucket.put("k", "v")
        self.assertEqual(w.route(), "a")

    @virtual
    async def test_a_stalled_node_is_avoided_although_it_passes_probes(self, w: World) -> None:
        w.script = [FOREVER, answer(204)]
        for _ in range(20):
            await w.bucket.put("k", "v")
            await asyncio.sleep(1)
        self.assertEqual(w.route().count("a"), 1)

    @virtual
    async def test_calls_share_probes(self, w: World) -> None:
        await asyncio.gather(*(w.bucket.put("k", "v") for _ in range(300)))
        self.assertEqual(w.probes, 3)

    @virtual
    async def test_the_deadline_names_each_node(self, w: World) -> None:
        w.frozen = "abc"
        with self.assertRaisesRegex(dunlindb.Unavailable, "//a.*//b.*//c"):
            await w.db.bucket("b", deadline=3).get("k")
        self.assertAlmostEqual(clock(), 3, 2)

    @virtual
    async def test_only_the_callers_deadline_cuts_an_answer_that_is_arriving(self, w: World) -> None:
        w.script = [*[BYTES, 2] * 30, value("late")]
        self.assertEqual(getattr(await w.bucket.get("k"), "text"), "late")
        w.script = [*[BYTES, 2] * 30, value("late")]
        with self.assertRaisesRegex(dunlindb.Unavailable, "deadline of 30 s"):
            await w.db.bucket("b", deadline=30).get("k")

    @virtual
    async def test_an_answer_that_stops_after_the_deadline_gets_no_retry(self, w: World) -> None:
        w.script = [*[BYTES, 2] * 20, FOREVER]
        with self.assertRaisesRegex(dunlindb.OutcomeUnknown, "no complete answer"):
            await w.bucket.put("k", "v")
        self.assertEqual(len(w.sent), 1)
        self.assertLess(clock(), 44)

    @virtual
    async def test_retries_have_a_budget(self, w: World) -> None:
        w.script = [problem(504, "timeout")]
        await asyncio.gather(*(w.bucket.get("k") for _ in range(1000)), return_exceptions=True)
        self.assertIn(len(w.sent), range(1100, 1200))

    @virtual
    async def test_retry_after_is_honoured(self, w: World) -> None:
        w.script = [*[problem(503, "overloaded", Retry_After="7")] * 3, answer(204)]
        await w.bucket.put("k", "v")
        self.assertEqual(w.route(), "abca")
        self.assertGreater(w.sent[3].at, 7)


class Outcomes(unittest.TestCase):
    @virtual
    async def test_a_retry_is_the_same_write_with_since(self, w: World) -> None:
        w.script = [value("v", ETag='"7-object"', Dunlin_Consistency="strong"), BROKEN, answer(200, 8)]
        await w.bucket.get("k")
        self.assertEqual(await w.bucket.add("k", 1, min=0), 8)
        _, first, second = w.sent
        self.assertEqual((second.headers, second.query), (first.headers, first.query | {"since": "7"}))
        self.assertEqual((first.query.get("since"), first.query["min"]), (None, "0"))

    @virtual
    async def test_the_error_says_whether_the_write_may_have_happened(self, w: World) -> None:
        page = Answer(200, {"content-type": "text/html"}, b"<p>")
        for script, kind, attempts in [
            ([problem(400, "parameter")], dunlindb.DunlinError, 1),
            ([problem(401, "unauthenticated")], dunlindb.Forbidden, 1),
            ([problem(412, "precondition")], dunlindb.PreconditionFailed, 1),
            ([problem(503, "quorum-unavailable")], dunlindb.Unavailable, 5),
            ([problem(504, "timeout", "indeterminate"), problem(503, "not-ready")], dunlindb.OutcomeUnknown, 5),
            ([BROKEN, problem(412, "precondition")], dunlindb.OutcomeUnknown, 2),
            ([BROKEN, problem(412, "precondition", Dunlin_Consistency="strong")], dunlindb.PreconditionFailed, 2),
            ([BROKEN, problem(503, "retry-forgotten")], dunlindb.OutcomeUnknown, 2),
            ([page], dunlindb.OutcomeUnknown, 5),
            ([FOREVER], dunlindb.OutcomeUnknown, 3),
        ]:
            w.script, w.sent = script, []  # type: ignore[assignment]
            with self.subTest(script=str(script)), self.assertRaises(dunlindb.DunlinError) as caught:
                await w.bucket.put("k", "v")
            self.assertEqual((type(caught.exception), len(w.sent)), (kind, attempts))
            if isinstance(caught.exception, dunlindb.OutcomeUnknown):
                self.assertEqual(caught.exception.idempotency_key, w.sent[0].headers["Idempotency-Key"])

    @virtual
    async def test_a_connection_that_never_opened_has_done_nothing(self, w: World) -> None:
        w.dead = "abc"
        with self.assertRaises(dunlindb.Unavailable):
            await w.bucket.put("k", "v")

    @virtual
    async def test_a_proxys_404_is_no_absent_key(self, w: World) -> None:
        w.script = [Answer(404, {"content-type": "text/html"}, b"<p>")]
        with self.assertRaises(dunlindb.Unavailable):
            await w.bucket.get("k")

    @virtual
    async def test_a_write_has_a_uuid_with_the_time_of_its_first_attempt(self, w: World) -> None:
        w.script = [BROKEN, answer(204, Dunlin_Degraded="yes")]
        with mock.patch("time.time_ns", return_value=1_800_000_000_123_456_789):
            self.assertTrue((await w.bucket.put("k", "v")).degraded)
        key = uuid.UUID(w.sent[0].headers["Idempotency-Key"])
        self.assertEqual((key.version, key.int >> 80), (7, 1_800_000_000_123))
        self.assertEqual([(s.headers["Idempotency-Key"], s.query.get("since")) for s in w.sent], [(str(key), None), (str(key), "0")])

    @virtual
    async def test_a_degraded_read_asks_a_spare_node(self, w: World) -> None:
        w.script = [value("old", Dunlin_Degraded="yes"), value("new")]
        entry = await w.bucket.get("k")
        self.assertEqual(entry and entry.text, "new")

    @virtual
    async def test_a_batch_that_writes_a_key_twice_is_not_repeated(self, w: World) -> None:
        w.script = [BROKEN]
        with self.assertRaises(dunlindb.OutcomeUnknown):
            await w.db.batch([Op.put("b", "k", "v"), Op.delete("b", "k")])
        self.assertEqual(len(w.sent), 1)

    @virtual
    async def test_failed_lines_go_to_another_node(self, w: World) -> None:
        failed = {"status": 504, "problem": {"outcome": "indeterminate"}}
        w.script = [lines({"status": 204}, failed, {"status": 404}), lines({"status": 204}, {"status": 200, "value": "2"})]
        results = await w.db.batch([Op.put("b", "x", "1"), Op.put("b", "y", "2"), Op.get("b", "y")])
        self.assertEqual(results[2].entry and results[2].entry.text, "2")
        self.assertEqual((w.route(), w.sent[1].query["since"]), ("ab", "0"))
        self.assertEqual(w.sent[1].body.splitlines(), w.sent[0].body.splitlines()[1:])

    @virtual
    async def test_a_missing_result_is_unknown(self, w: World) -> None:
        w.script = [lines({"status": 204})]
        with self.assertRaises(dunlindb.BatchFailed) as caught:
            await w.db.batch([Op.put("b", "x", "1"), Op.put("b", "y", "2")])
        self.assertEqual([type(r.error) for r in caught.exception.results], [type(None), dunlindb.OutcomeUnknown])


class Streams(unittest.TestCase):
    @virtual
    async def test_a_watch_yields_only_news_and_outlasts_failures(self, w: World) -> None:
        w.script = [value("1", ETag="1"), 30, answer(304), *[BROKEN] * 12, value("1", ETag="1"), problem(404, "absent"), problem(403, "x")]
        seen = []
        with self.assertLogs("dunlindb"), self.assertRaises(dunlindb.Forbidden):
            async for entry in w.bucket.watch("k"):
                seen.append(entry and entry.text)
        self.assertEqual(seen, ["1", None])

    @virtual
    async def test_a_feed_keeps_its_cursor_drops_repeats_and_starts_over(self, w: World) -> None:
        put, gone = {"key": "k", "etag": "1", "value": "v"}, {"key": "k", "deleted": True}
        pages = [answer(200, {"changes": [event], "cursor": str(i)}) for i, event in enumerate([put, put, gone, put])]
        w.script = [pages[0], *[BROKEN] * 6, *pages[1:], problem(410, "start-over"), pages[0], problem(409, "no-feed")]
        seen = []
        with self.assertLogs("dunlindb"), self.assertRaisesRegex(dunlindb.DunlinError, "no-feed"):
            async for page in w.bucket.changes():
                seen.append([page.reset and (page.reason or "first"), *(change.entry and change.entry.text for change in page.changes)])
        self.assertEqual(seen, [["first", "v"], [False], [False, None], [False, "v"], ["start-over", "v"]])
        self.assertEqual([sent.query.get("cursor") for sent in w.sent], [None, *"0000000123", None, "0"])


class Locks(unittest.TestCase):
    @virtual
    async def test_a_holder_knows_of_the_loss_before_the_ttl_ends(self, w: World) -> None:
        w.script = [TAKEN]
        with self.assertRaises(dunlindb.LockLost):
            async with w.bucket.lock("k", ttl=30) as lock:
                await asyncio.sleep(95)
                self.assertEqual((lock.fence, lock.lost.is_set(), len(w.sent)), (5, False, 10))
                w.frozen, renewed = "abc", w.sent[-1].at
                await lock.lost.wait()
                self.assertLess(clock(), renewed + 27.1)

    @virtual
    async def test_a_holder_that_blocks_the_loop_knows_of_the_loss(self, w: World) -> None:
        w.script = [TAKEN]
        loop: Any = asyncio.get_running_loop()
        with self.assertRaises(dunlindb.LockLost):
            async with w.bucket.lock("k", ttl=30) as lock:
                loop.now += 26
                self.assertFalse(lock.lost.is_set())
                loop.now += 2
                self.assertTrue(lock.lost.is_set())

    @virtual
    async def test_a_short_lock_outlasts_a_slow_node(self, w: World) -> None:
        w.script = [TAKEN, *[1.1, 1.1, TAKEN] * 40]
        async with dunlindb.asyncio.Client("a") as db, db.bucket("b").lock("k", ttl=5) as lock:
            await asyncio.sleep(60)
            self.assertFalse(lock.lost.is_set())

    @virtual
    async def test_a_released_lock_is_never_lost(self, w: World) -> None:
        w.script = [TAKEN]
        async with w.bucket.lock("k", ttl=30) as lock:
            pass
        await asyncio.sleep(60)
        self.assertFalse(lock.lost.is_set())

    @virtual
    async def test_a_forgotten_retry_reads_the_key(self, w: World) -> None:
        lock = w.bucket.lock("k")
        w.script = [BROKEN, problem(503, "retry-forgotten"), value(lock._value, ETag='"5-object"', Dunlin_Fence="5"), TAKEN]
        async with lock:
            self.assertEqual(w.sent[-1].headers["If-Match"], '"5"')

    @virtual
    async def test_a_cancelled_acquire_removes_its_key(self, w: World) -> None:
        w.script = [1, TAKEN]
        with self.assertRaises(asyncio.TimeoutError):
            await asyncio.wait_for(w.bucket.lock("k").acquire(), 0.5)
        self.assertEqual([sent.method for sent in w.sent], ["PUT", "DELETE"])


class Input(unittest.TestCase):
    def test_errors_show_no_secret(self) -> None:
        for urls, token in [("http://ann:secret@a", None), ("a", "sec\nret secret"), ("ftp://a", "secret"), ("", "secret")]:
            with self.assertRaises(ValueError) as caught:
                dunlindb.Client(urls, token=token)
            self.assertNotIn("secret", str(caught.exception))

    def test_tls_is_not_dropped_silently(self) -> None:
        db = dunlindb.asyncio.Client("a:8443,http://b", tls=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
        self.assertEqual(db._urls, ["https://a:8443", "http://b"])
        wrong: Any
        for wrong in False, "ca.crt":
            self.assertRaisesRegex(TypeError, "SSLContext", dunlindb.Client, "https://a", tls=wrong)

    @virtual
    async def test_a_duration_is_no_text(self, w: World) -> None:
        wrong: Any = "1h"
        with self.assertRaisesRegex(TypeError, "seconds or a timedelta"):
            await w.bucket.put("k", "v", ttl=wrong)

    @virtual
    async def test_mistakes_send_nothing(self, w: World) -> None:
        wrong: Any = {"a": 1}
        for call in [
            w.bucket.put("", "v"), w.bucket.put("k"), w.bucket.put("k", wrong), w.bucket.put("k", "v", json=None), w.bucket.get(wrong),
            w.bucket.put("k", json=float("nan")), w.bucket.put("k", "v", if_match=""), w.bucket.put("k", "v", content_type="a\r\nb"),
            w.bucket.change_set("k", add="red"), w.bucket.delete_range(prefix=""),
            w.db.batch([Op.put("b", "x", "1"), Op.put("b", "y", "2", context="c")]),
        ]:
            with self.assertRaises((TypeError, ValueError)):
                await call
        self.assertEqual(w.sent, [])

    def test_a_session_keeps_what_concurrent_answers_add(self) -> None:
        self.assertEqual(str(dunlindb.Session(None)), "new")
        session = dunlindb.Session("a=1 b=1")
        session._learn("a=1 b=1", "a=1 b=1 c=1")
        session._learn("a=1 b=1", "b=1 d=1")
        self.assertEqual(str(session), "b=1 c=1 d=1")
