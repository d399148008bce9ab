"""What the shared scenarios leave out, against the nodes at $DUNLIN_URL."""

import concurrent.futures
import math
import os
import unittest
import uuid
from datetime import datetime, timedelta, timezone
from typing import Any

import dunlindb
from dunlindb import Op

URLS = os.environ["DUNLIN_URL"].split(",")


class Live(unittest.TestCase):
    def setUp(self) -> None:
        self.db = dunlindb.Client(URLS[0])  # the other nodes learn the properties of a new bucket later
        self.addCleanup(self.db.close)

    def bucket(self, **properties: str) -> dunlindb.Bucket:
        name = uuid.uuid4().hex
        self.db.configure(name, properties)
        return self.db.bucket(name)

    def read(self, bucket: dunlindb.Bucket, key: str | bytes = "k") -> dunlindb.Entry:
        entry = bucket.get(key)
        assert entry
        return entry

    def test_sloppy_works_in_a_strong_bucket(self) -> None:
        b = self.db.bucket(self.bucket(consistency="strong").name, sloppy=True)
        b.put("k", "1")
        self.assertEqual(self.read(b).text, "1")

    def test_only_contexts_make_siblings(self) -> None:
        b = self.bucket()
        b.put("k", "1")
        b.put("k", "2")
        old = self.read(b)
        b.put("k", "3", context=old.context)
        self.assertEqual(b.put("k", "4", context=old.context).siblings, 2)
        self.assertRaises(dunlindb.Siblings, lambda: self.read(b).value)
        self.assertEqual([len(entry.siblings) for entry in b.entries()], [2])
        b.update("k", lambda siblings: "".join(sorted(s.text for s in siblings)))
        self.assertEqual(self.read(b).text, "34")

    def test_conditions_take_the_etag_of_a_read(self) -> None:
        for b in self.bucket(), self.bucket(consistency="strong"):
            b.put("k", "1", if_absent=True)
            old = self.read(b)
            b.put("k", "2", if_match=old.etag)
            self.assertRaises(dunlindb.PreconditionFailed, b.put, "k", "3", if_absent=True)
            self.assertRaises(dunlindb.PreconditionFailed, b.delete, "k", if_match=old.etag)
            b.put("k", "4", context=self.read(b).context)
            b.delete("k", if_match=self.read(b).etag)
            self.assertIsNone(b.get("k"))

    def test_updates_of_a_strong_key_count_once(self) -> None:
        b = self.bucket(consistency="strong")
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda _: b.update("k", lambda old: old[0].json() + 1 if old else 1), range(20)))
        self.assertRaises(dunlindb.PreconditionFailed, b.add, "k", -21, min=0)
        self.assertEqual([b.add("k", -20, idempotency_key="once", since=since) for since in (None, "0")], [0, 0])

    def test_expiry(self) -> None:
        b = self.bucket(type="counter", ttl="1h")
        b.add("k", ttl=timedelta(days=2))
        b.add("k", ttl=1, keep_ttl=True)
        expires: Any = self.read(b).siblings[0].expires
        self.assertGreater(expires, datetime.now(timezone.utc) + timedelta(days=1))
        b.add("k", ttl=math.inf)
        self.assertIsNone(self.read(b).siblings[0].expires)
        self.assertRaisesRegex(dunlindb.DunlinError, "ttl", b.add, "k", ttl=0)

    def kinds(self) -> list[tuple[dunlindb.Bucket, Any]]:
        """Returns a bucket of each kind, with a value that the bucket takes."""
        return [
            (self.bucket(), 1), (self.bucket(conflict="lww", ttl="1m"), 1), (self.bucket(consistency="strong"), 1),
            (self.bucket(type="counter"), 1), (self.bucket(type="set"), ["a"]), (self.bucket(type="document"), {"a": 1}),
        ]

    def test_update_keeps_the_expiry_in_every_kind_of_bucket(self) -> None:
        for b, value in self.kinds():
            b.update("k", lambda _: value, ttl=3600, keep_ttl=True)
            expires = self.read(b).siblings[0].expires
            self.assertIsNotNone(expires)
            b.update("k", lambda _: value, ttl=5, keep_ttl=True)
            self.assertEqual([(v.json(), v.expires) for v in self.read(b).siblings], [(value, expires)])

    def test_touch_changes_only_the_expiry(self) -> None:
        for b, value in self.kinds():
            self.assertFalse(b.touch("k", 60))
            b.put("k", json=value, ttl=60)
            self.assertTrue(b.touch("k", math.inf))
            self.assertEqual([(v.json(), v.expires) for v in self.read(b).siblings], [(value, None)])

    def test_touch_merges_equal_siblings(self) -> None:
        b = self.bucket()
        for _ in range(2):
            b.put("k", "1", context="")
        self.assertTrue(b.touch("k", 60))
        self.assertEqual(self.read(b).text, "1")
        b.put("k", "2", context="")
        self.assertRaises(dunlindb.Siblings, b.touch, "k", 60)

    def test_a_value_that_is_too_large_gets_the_nodes_answer(self) -> None:
        self.assertRaisesRegex(dunlindb.DunlinError, "413", self.bucket().put, "k", bytes(64 << 20))

    def test_ranges_of_odd_keys(self) -> None:
        b = self.bucket()
        keys = [b".", b"..", b"a b+c", b"a%2F", b"a/../b", b"a?#", "aé".encode(), b"a\xff"]
        self.db.batch(Op.put(b.name, key, key) for key in keys)
        self.assertEqual([self.read(b, key).value for key in b.keys(page_size=1)], keys)
        self.assertEqual([entry.value for entry in b.entries(reverse=True, page_size=1)], keys[::-1])
        self.assertEqual(list(b.keys(after=".", before="a%2F")), ["..", "a b+c"])
        self.assertEqual(b.delete_range(prefix="a"), 6)

    def test_a_batch_reports_each_operation(self) -> None:
        plain, counters, sets, documents = (self.bucket(), *(self.bucket(type=kind) for kind in ("counter", "set", "document")))
        with self.assertRaises(dunlindb.BatchFailed) as caught:
            self.db.batch([
                Op.put(plain.name, "k", json=None, expires=datetime.now() + timedelta(hours=1)), Op.get(plain.name, "k"),
                Op.put(plain.name, "k", "v", if_absent=True), Op.get(plain.name, "absent"), Op.add(counters.name, "k", 3),
                Op.change_set(sets.name, "k", add={"x"}), Op.patch(documents.name, "k", {"a": 1}), Op.delete(plain.name, "k"),
            ])
        results = caught.exception.results
        self.assertEqual([r.entry and r.entry.text for r in results], [None, "null", None, None, "3", None, None, None])
        self.assertEqual([type(r.error) for r in results if r.error], [dunlindb.PreconditionFailed])
        self.assertEqual((self.read(sets).json(), self.read(documents).json()), (["x"], {"a": 1}))

    def test_locks(self) -> None:
        b = self.bucket(consistency="strong")
        with b.lock("k", holder="ann") as first:
            self.assertRaisesRegex(dunlindb.LockHeld, "'ann'", b.lock("k", wait=0).acquire)
            self.assertRaises(dunlindb.LockHeld, b.lock("k", wait=0.2).acquire)
        with self.assertRaises(dunlindb.LockLost), b.lock("k", ttl=3) as second:
            self.assertGreater(second.fence, first.fence)
            b.delete("k")
            self.assertTrue(second.lost.wait(60))
        self.assertRaisesRegex(dunlindb.DunlinError, "not strong", self.bucket().lock("k").acquire)

    def test_watch(self) -> None:
        b = self.bucket()
        watch = b.watch("k")
        self.assertIsNone(next(watch))
        b.put("k", "1")
        self.assertEqual(getattr(next(watch), "text"), "1")
        b.delete("k")
        self.assertIsNone(next(watch))

    def test_a_feed_lists_and_then_follows(self) -> None:
        b = self.bucket(changes="2h")
        b.put("old", "1")
        feed, copy = b.changes(), dict[str, str | None]()

        def follow_until(want: dict[str, str | None]) -> None:
            while copy != want:
                copy.update({change.key: change.entry.text if change.entry else None for change in next(feed).changes})

        follow_until({"old": "1"})
        b.delete("old")
        b.put(b"\xff", "2")
        follow_until({"old": None, "\udcff": "2"})
        self.assertTrue(next(b.changes()).reset)
        self.assertRaisesRegex(dunlindb.DunlinError, "409", next, self.bucket().changes())
