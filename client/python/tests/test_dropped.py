"""The locks of a client that the program drops without closing it."""

import asyncio
import gc
import queue
import threading
from typing import Any
from unittest import mock

import dunlindb
from server import Handler, Served


class Dropped(Served):
    def setUp(self) -> None:
        super().setUp()
        self.renewed: queue.SimpleQueue[bool] = queue.SimpleQueue()
        renew = dunlindb.asyncio.Lock._renew

        async def report(lock: dunlindb.asyncio.Lock) -> bool:
            self.renewed.put(goes_on := await renew(lock))
            return goes_on

        patch = mock.patch.object(dunlindb.asyncio.Lock, "_renew", report)
        patch.start()
        self.addCleanup(patch.stop)

    def take(self) -> dict[str, Any]:
        db = dunlindb.Client(self.url)
        lock = db.bucket("b").lock("k", ttl=3600)
        lock.acquire()
        self.inner = lock._inner
        self.addCleanup(db._process.close)
        return {"client": db, "bucket": db.bucket("other"), "stream": db.bucket("b").keys(), "lock": lock, "lost": lock.lost}

    def renews(self) -> bool:
        gc.collect()
        self.inner._since -= 1200
        return self.renewed.get(timeout=60)

    def test_the_lock_of_a_dropped_client_expires(self) -> None:
        self.take()
        thread = next(thread for thread in threading.enumerate() if thread.name == "dunlindb")
        with self.assertLogs("dunlindb", "WARNING"):
            self.assertFalse(self.renews())
        thread.join(60)
        self.assertFalse(thread.is_alive())
        self.assertEqual([method for method, _ in Handler.writes], ["PUT"])

    def test_any_object_of_the_client_keeps_the_lock(self) -> None:
        for name in "client", "bucket", "stream", "lock", "lost":
            kept = self.take()[name]
            self.assertTrue(self.renews(), kept)

    def test_a_finalizer_releases_the_lock_of_a_dropped_client(self) -> None:
        class Owner(dict[str, Any]):
            def __del__(self) -> None:
                self["lock"].release()

        owner = Owner(self.take())
        owner["cycle"] = owner
        del owner
        gc.collect()
        self.assertEqual([method for method, _ in Handler.writes], ["PUT", "DELETE"])

    def test_an_event_loop_keeps_the_lock_of_a_dropped_client(self) -> None:
        async def main() -> None:
            await dunlindb.asyncio.Client(self.url).bucket("b").lock("k", ttl=3600).acquire()
            await asyncio.sleep(0)
            gc.collect()
            clock = asyncio.get_running_loop().time
            with mock.patch.object(asyncio.get_running_loop(), "time", lambda: clock() + 1200):
                self.assertTrue(await asyncio.to_thread(self.renewed.get, timeout=60))

        asyncio.run(main())
