"""Connections, threads and forks, against a server on the loopback address."""

import asyncio
import concurrent.futures
import gc
import http.server
import os
import queue
import subprocess
import sys
import threading
import unittest
import warnings
from typing import Any

import dunlindb


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers a read with the client's port. It never answers about the key "hang", and reports when the client has left."""

    protocol_version = "HTTP/1.1"
    events: "queue.SimpleQueue[str]" = queue.SimpleQueue()

    def do_GET(self) -> None:
        if self.path.startswith("/kv/b/hang"):
            self.events.put("asked")
            try:
                self.rfile.read(1)
            finally:
                self.events.put("left")
            return
        body = b'{"context":"c","values":[{"value":"%d"}]}' % self.client_address[1]
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    def do_PUT(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.wfile.write(b'HTTP/1.1 204 No Content\r\nETag: "5"\r\nDunlin-Fence: 5\r\n\r\n')

    do_DELETE = do_PUT


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def handle_error(self, *_: Any) -> None:
        """The client resets its connections."""


class Sockets(unittest.TestCase):
    def setUp(self) -> None:
        server = Server(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}"
        self.db = dunlindb.Client(self.url)
        self.addCleanup(self.db.close)
        self.bucket = self.db.bucket("b")
        self.pool = concurrent.futures.ThreadPoolExecutor(8)
        self.addCleanup(self.pool.shutdown, wait=False)

    def port(self) -> str:
        entry = self.bucket.get("k")
        assert entry
        return entry.text

    def expect(self, event: str) -> None:
        self.assertEqual(Handler.events.get(timeout=60), event)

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

    def test_a_forgotten_client_ends_its_thread(self) -> None:
        bucket = dunlindb.Client(self.url).bucket("b")
        gc.collect()
        bucket.get("k")
        thread = next(thread for thread in threading.enumerate() if thread.name == "dunlindb")
        del bucket
        gc.collect()
        thread.join(60)
        self.assertFalse(thread.is_alive())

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

    def test_the_first_request_loads_no_backend(self) -> None:
        script = f"import dunlindb, sys; old = set(sys.modules); dunlindb.Client({self.url!r}).bucket('b').get('k')"
        loaded = subprocess.check_output([sys.executable, "-c", script + "; print(set(sys.modules) - old)"], text=True)
        self.assertNotIn("anyio", loaded)

    def test_host_names_work_after_the_main_thread_has_ended(self) -> None:
        script = f"""if True:
            import dunlindb, threading
            db = dunlindb.Client({self.url.replace("127.0.0.1", "localhost")!r})
            def work():
                threading.main_thread().join()
                print(db.bucket("b").get("k").context)
            db.batch([])  # starts the thread of the client, which Python 3.12.1 would refuse later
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
