"""A fake node on the loopback address."""

import concurrent.futures
import http.server
import queue
import socket
import subprocess
import sys
import textwrap
import threading
import unittest
from typing import Any

import dunlindb


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers a read with the client's port. It never answers about the key "hang", and reports when the client has left."""

    protocol_version = "HTTP/1.1"
    events: "queue.SimpleQueue[str]" = queue.SimpleQueue()
    writes: list[tuple[str, str]] = []  # the method and the Idempotency-Key of each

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
        if self.path.startswith("/kv/b/close"):
            self.connection.shutdown(socket.SHUT_RDWR)
            self.events.put("closed")

    def do_PUT(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.writes.append((self.command, self.headers["Idempotency-Key"]))
        if self.path.startswith("/kv/b/hang") and len(self.writes) == 1:
            return self.do_GET()
        self.wfile.write(b'HTTP/1.1 204 No Content\r\nETag: "5"\r\nDunlin-Fence: 5\r\n\r\n')

    do_DELETE = do_PUT

    def log_message(self, *_: Any, **__: Any) -> None:
        """Some tests send no valid request."""


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def handle_error(self, *_: Any) -> None:
        """The client resets its connections."""


class Served(unittest.TestCase):
    def setUp(self) -> None:
        server = Server(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        Handler.writes.clear()
        self.address = server.server_address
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


class Scripted(Served):
    """Runs scripts in processes of their own. A script has a client as db, and its bucket as b."""

    def start(self, script: str, patch: str = "") -> "subprocess.Popen[str]":
        url = self.url.replace("127.0.0.1", "localhost")  # a name needs a lookup, and two URLs need probes
        setup = f"{patch}\nimport dunlindb\ndb = dunlindb.Client([{url!r}] * 2)\nb = db.bucket('b')\n"
        child = subprocess.Popen(
            [sys.executable, "-c", setup + textwrap.dedent(script)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True)
        self.addCleanup(child.kill)
        return child

    def prints(self, child: "subprocess.Popen[str]", want: str) -> None:
        self.assertEqual((child.communicate(timeout=60)[0].strip(), child.returncode), (want, 0))
