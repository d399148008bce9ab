"""The recipes of the manual, with nothing but the client, against the nodes at $DUNLIN_URL."""

import concurrent.futures
import json
import os
import unittest
import uuid
from datetime import datetime, timedelta, timezone
from typing import Any

import dunlindb
from dunlindb import Op, PreconditionFailed


class Recipes(unittest.TestCase):
    def setUp(self) -> None:
        self.db = dunlindb.Client(os.environ["DUNLIN_URL"])
        self.addCleanup(self.db.close)

    def bucket(self, **properties: Any) -> dunlindb.Bucket:
        name = uuid.uuid4().hex
        self.db.configure(name, properties)
        return self.db.bucket(name)

    def read(self, bucket: dunlindb.Bucket, key: str) -> dunlindb.Entry:
        entry = bucket.get(key)
        assert entry
        return entry

    def test_setting_up_twice(self) -> None:
        self.assertTrue(self.db.ready())
        name = self.bucket(consistency="strong", ttl=timedelta(hours=1)).name
        self.assertEqual(self.db.configure(name, {"consistency": "strong"})["ttl"], "1h0m0s")
        self.assertEqual(self.db.properties(name)["consistency"], "strong")

    def test_counters_sets_and_documents(self) -> None:
        views, tags, profiles = (self.bucket(type=kind) for kind in ("counter", "set", "document"))
        self.assertEqual(views.add("home", 3), 3)
        tags.change_set("shoe", add=["red", "new"])
        profiles.patch("ann", {"name": "Ann", "address": {"city": "Oslo"}})
        self.db.batch([Op.change_set(tags.name, "shoe", remove=["red"]), Op.patch(profiles.name, "ann", {"address": None})])
        self.assertEqual((self.read(tags, "shoe").json(), self.read(profiles, "ann").json()), (["new"], {"name": "Ann"}))

    def test_a_rate_limiter(self) -> None:
        for limits in self.bucket(type="counter"), self.bucket(consistency="strong"):
            first, second = (limits.count("ann", ttl=60, keep_ttl=True) for _ in range(2))
            assert first.expires
            self.assertEqual((second.count, second.expires), (2, first.expires))
            self.assertLess(first.expires - datetime.now(timezone.utc), timedelta(seconds=61))
        self.assertRaises(PreconditionFailed, limits.add, "ann", max=2)

    def test_a_login_that_expires(self) -> None:
        logins = self.bucket(type="document", ttl="30m")
        logins.put("f3a9", json={"user": "ann"})
        expires: Any = self.read(logins, "f3a9").siblings[0].expires
        login = logins.patch("f3a9", {"page": "/cart"}, if_match="*", keep_ttl=True, return_body=True).entry
        assert login
        self.assertEqual((login.json(), login.siblings[0].expires), ({"user": "ann", "page": "/cart"}, expires))
        self.assertTrue(logins.touch("f3a9"))
        self.assertLess(expires, self.read(logins, "f3a9").siblings[0].expires)
        logins.delete("f3a9")
        self.assertRaises(PreconditionFailed, logins.patch, "f3a9", {"page": "/"}, if_match="*")

    def test_a_transfer_and_its_repetition(self) -> None:
        bank, name = self.bucket(consistency="strong"), uuid.uuid4()
        tag = bank.put("ledger", json={"ann": 100, "bob": 20}, if_absent=True).etag
        for since in None, tag:
            written = bank.put("ledger", json={"ann": 70, "bob": 50}, if_match=tag, idempotency_key=name, since=since)
            self.assertEqual(written.repeated, since is not None)
        self.assertRaises(PreconditionFailed, bank.put, "ledger", json={"ann": 0, "bob": 120}, if_match=tag)

    def test_a_stock(self) -> None:
        stock = self.bucket(consistency="strong")
        stock.put("apples", json=5, if_absent=True)
        self.assertEqual(stock.add("apples", -3, min=0, idempotency_key="order 1 "), 2)
        self.assertRaisesRegex(dunlindb.BatchFailed, "412", self.db.batch, [Op.add(stock.name, "apples", -3, min=0)])

    def test_an_election_with_fences(self) -> None:
        locks, fences = self.bucket(consistency="strong"), []

        def lead(name: str) -> None:
            with locks.lock("leader", holder=name) as lock:
                self.assertEqual(locks.holder("leader"), dunlindb.Holder(name, lock.fence))
                fences.append(lock.fence)

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(lead, "abcdefgh"))
        self.assertEqual((fences, locks.holder("leader")), (sorted(set(fences)), None))

    def test_a_job_once_in_each_period(self) -> None:
        locks, runs = self.bucket(consistency="strong"), []
        for hour in "03", "03", "04":
            try:
                with locks.lock("report"):
                    locks.put(f"report@2026-03-04T{hour}:00:00Z", "begun", if_absent=True, ttl=timedelta(hours=25))
                    runs.append(hour)
            except PreconditionFailed:
                continue
        self.assertEqual(runs, ["03", "04"])

    def test_time_series(self) -> None:
        inbox = self.bucket(conflict="lww")
        self.db.batch(Op.put(inbox.name, f"ann/{day}", "hello") for day in range(22, 27))
        self.assertEqual(list(inbox.keys(prefix="ann/", reverse=True, limit=3, page_size=2)), ["ann/26", "ann/25", "ann/24"])
        self.assertEqual([entry.key for entry in inbox.entries(after="ann/22", before="ann/25")], ["ann/23", "ann/24"])
        self.assertEqual(inbox.delete_range(prefix="ann/", before="ann/24"), 2)

    def test_an_index_or_a_large_set(self) -> None:
        by_city = self.bucket(conflict="lww")
        for key in "oslo/ann", "oslo/bob", "rome/cy":
            by_city.put(key, "")
        by_city.delete("oslo/bob")
        self.assertEqual(list(by_city.keys(prefix="oslo/")), ["oslo/ann"])
        self.assertTrue(by_city.get("rome/cy"))

    def test_a_session_for_each_user(self) -> None:
        name, ann, bob = self.bucket().name, dunlindb.Session(), dunlindb.Session()
        self.db.bucket(name, w=1, session=ann).put("comment", "hello")
        self.assertNotEqual(str(ann), str(bob))
        resumed = self.db.bucket(name, r=1, session=dunlindb.Session(str(ann)))
        self.assertEqual(self.read(resumed, "comment").text, "hello")
        self.assertTrue(resumed.get("comment", max_staleness=1))

    def test_a_copy_for_service_discovery(self) -> None:
        services, copy, cursor = self.bucket(changes="2h", conflict="lww"), {}, None
        for ttl, want in (3600, "one:8080"), (0.1, None):
            services.put("api/one", "one:8080", ttl=ttl)
            with services.changes(prefix="api/", cursor=cursor) as feed:
                for page in feed:
                    copy.update({change.key: change.entry and change.entry.text for change in page.changes})
                    cursor = json.loads(json.dumps(page.as_dict()))["cursor"]
                    if copy == {"api/one": want}:
                        break
        self.assertEqual(copy, {"api/one": None})

    def test_results_as_json(self) -> None:
        name = self.bucket(consistency="strong").name
        with self.assertRaises(dunlindb.BatchFailed) as caught:
            self.db.batch([Op.put(name, b"\xff", b"\xfe"), Op.get(name, b"\xff"), Op.add(name, "k", 2, max=1)], ttl=60)
        put, get, add = json.loads(json.dumps([result.as_dict() for result in caught.exception.results]))
        self.assertEqual(put["written"]["fence"], get["entry"]["fence"])
        self.assertEqual((get["entry"]["key"], get["entry"]["siblings"][0]["value"], add["error"]["status"]), ("/w==", "/g==", 412))
