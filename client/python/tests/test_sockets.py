"""Connections, threads and forks, against a server on the loopback address."""

import asyncio
import concurrent.futures
import gc
import os
import socket
import subprocess
import sys
import threading
import warnings
from unittest import mock

import dunlindb
from server import Handler, Served


class Sockets(Served):
    def test_threads_share_connections(self) -> None:
        self.assertLessEqual(len(set(self.pool.map(lambda _: self.port(), range(100)))), 8)

    def test_closing_a_stream_ends_its_loop_and_connection(self) -> None:
        watch = self.bucket.watch("hang")
        watcher = self.pool.submit(lambda: list(watch))
        self.expect("asked")
        watch.close()
        self.expect("left")
        self.assertEqual(watcher.result(), [])

    def test_closing_the_client_ends_calls_and_its_thread(self) -> None:
        call = self.pool.submit(lambda: self.bucket.get("hang"))
        self.expect("asked")
        self.db.close()
        self.expect("left")
        self.assertRaises(concurrent.futures.CancelledError, call.result)
        self.assertNotIn("dunlindb", [thread.name for thread in threading.enumerate()])
        self.assertRaisesRegex(dunlindb.DunlinError, "closed", self.port)

    def test_a_call_needs_no_thread_and_no_event_loop(self) -> None:
        bucket = dunlindb.Client(self.url).bucket("b")
        gc.collect()
        with mock.patch("asyncio.BaseEventLoop.__init__", side_effect=AssertionError):
            bucket.get("k")
        self.assertNotIn("dunlindb", [thread.name for thread in threading.enumerate()])

    def test_a_connection_that_the_node_has_closed_is_replaced(self) -> None:
        self.bucket.get("close")
        self.expect("closed")
        with mock.patch("dunlindb._call.TRIES", 1):
            self.assertTrue(self.port())

    def test_a_write_that_was_never_sent_is_not_unknown(self) -> None:
        with dunlindb.Client(self.url.replace("http:", "https:")) as db:
            self.assertRaises(dunlindb.Unavailable, db.bucket("b", deadline=0.2).put, "k", "v")

    def test_the_deadline_ends_every_wait(self) -> None:
        with dunlindb.Client(self.url, max_calls=1) as db:
            self.pool.submit(lambda: db.bucket("b").get("hang"))
            self.expect("asked")
            self.assertRaisesRegex(dunlindb.Unavailable, "behind other calls", db.bucket("b", deadline=0.01).put, "k", "v")
        self.expect("left")
        with socket.create_server(("127.0.0.1", 0)) as mute:
            for scheme, size in ("http", 1), ("http", 32 << 20), ("https", 1):
                bucket = dunlindb.Client(f"{scheme}://127.0.0.1:{mute.getsockname()[1]}").bucket("b", deadline=0.1)
                self.assertRaisesRegex(dunlindb.DunlinError, "deadline", bucket.put, "k", bytes(size))
        resolved = threading.Event()
        self.addCleanup(resolved.set)
        with mock.patch("socket.getaddrinfo", lambda *_: resolved.wait() and []):  # that of eventlet has other keywords
            self.assertRaisesRegex(dunlindb.Unavailable, "deadline", dunlindb.Client("localhost").bucket("b", deadline=0.1).get, "k")

    def test_a_host_may_have_dead_addresses(self) -> None:
        with socket.create_server(("127.0.0.1", 0), backlog=0) as full, socket.create_connection(full.getsockname()):
            with socket.socket() as refusing:
                refusing.bind(("127.0.0.1", 0))
                addresses = [full.getsockname(), refusing.getsockname(), self.address]
                with mock.patch("socket.getaddrinfo", return_value=[(socket.AF_INET, 0, 0, "", address) for address in addresses]):
                    self.assertTrue(dunlindb.Client("localhost").bucket("b").get("k"))
                    self.assertTrue(asyncio.run(dunlindb.asyncio.Client("localhost").bucket("b").get("k")))

    def test_a_child_has_connections_of_its_own(self) -> None:
        port = self.port()
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # of a fork with threads
            child = os.fork()
        if not child:
            try:
                own = self.port()
                self.db.close()
                os._exit(own == port)
            finally:
                os._exit(2)
        self.assertEqual(os.waitpid(child, 0)[1], 0)
        self.assertEqual(self.port(), port)

    def test_host_names_work_after_the_main_thread_has_ended(self) -> None:
        script = f"""if True:
            import dunlindb, threading
            db = dunlindb.Client({self.url.replace("127.0.0.1", "localhost")!r})
            def work():
                threading.main_thread().join()
                print(db.bucket("b").get("k").context)
            threading.Thread(target=work).start()
        """
        self.assertEqual(subprocess.check_output([sys.executable, "-c", script], text=True), "c\n")

    def test_a_paused_holder_knows_of_the_loss_at_once(self) -> None:
        with self.assertRaises(dunlindb.LockLost), self.bucket.lock("k", ttl=3600) as lock:
            self.assertFalse(lock.lost.is_set())
            lock._inner._since -= 3600  # the client's thread still sleeps, as it does just after a pause of the process
            self.assertTrue(lock.lost.wait(0))
            self.assertTrue(lock.lost.is_set())

    def test_merge_runs_on_the_callers_thread(self) -> None:
        def merge(_: object) -> None:
            raise LookupError(threading.current_thread(), self.port())

        with self.assertRaises(LookupError) as caught:
            self.bucket.update("k", merge)
        self.assertIs(caught.exception.args[0], threading.current_thread())

    def test_cancelling_a_task_closes_its_connection(self) -> None:
        async def main() -> None:
            async with dunlindb.asyncio.Client(self.url) as db:
                call = asyncio.create_task(db.bucket("b").get("hang"))
                await asyncio.to_thread(self.expect, "asked")
                call.cancel()
                await asyncio.wait([call])
                self.assertEqual(asyncio.all_tasks(), {asyncio.current_task()})
                self.expect("left")

        asyncio.run(main())

    def test_a_holder_that_is_cancelled_at_shutdown_releases_its_lock(self) -> None:
        async def hold(db: dunlindb.asyncio.Client, taken: asyncio.Event) -> None:
            async with db.bucket("b").lock("k") as lock:
                taken.set()
                await lock.lost.wait()

        async def main(close: bool) -> None:
            db, taken = dunlindb.asyncio.Client(self.url), asyncio.Event()
            holder = asyncio.create_task(hold(db, taken))
            await taken.wait()
            holder.cancel()
            if close:
                await db.aclose()

        for close in True, False:
            asyncio.run(main(close))
            self.assertEqual(Handler.writes[-1][0], "DELETE")

    def test_held_locks_share_one_thread_and_are_lost_with_the_client(self) -> None:
        locks = [self.bucket.lock(str(i), ttl=3600) for i in range(20)]
        for lock in locks:
            lock.acquire()
        self.assertEqual([thread.name for thread in threading.enumerate()].count("dunlindb"), 1)
        self.db.close()
        self.assertTrue(all(lock.lost.wait(60) for lock in locks))

    def test_a_lock_that_no_thread_can_renew_is_not_taken(self) -> None:
        with mock.patch("dunlindb._runner.start_thread", return_value=None):
            self.assertRaisesRegex(dunlindb.Unavailable, "thread", self.bucket.lock("k").acquire)
        self.assertEqual([method for method, _ in Handler.writes], ["PUT", "DELETE"])
