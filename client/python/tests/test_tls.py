"""TLS, against a server that prefers HTTP/2 as a node does."""

import asyncio
import ssl
import subprocess
import tempfile
import threading
import unittest

import dunlindb
from server import Handler, Server


class Negotiating(Handler):
    def handle(self) -> None:
        if self.connection.selected_alpn_protocol() != "h2":
            self.handle_one_request()  # so each call needs a handshake


class TLS(unittest.TestCase):
    def setUp(self) -> None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.set_alpn_protocols(["h2", "http/1.1"])
        with tempfile.TemporaryDirectory() as keys:
            subprocess.run([
                "openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-keyout", "key", "-out", "crt", "-subj", "/CN=node",
                "-addext", "subjectAltName=IP:127.0.0.1",
            ], cwd=keys, check=True, capture_output=True)
            context.load_cert_chain(f"{keys}/crt", f"{keys}/key")
            self.tls = ssl.create_default_context(cafile=f"{keys}/crt")
        server = Server(("127.0.0.1", 0), Negotiating)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.url = f"https://127.0.0.1:{server.server_port}"

    def test_another_library_may_offer_http2_with_the_same_context(self) -> None:
        blocking, tasks = dunlindb.Client(self.url, tls=self.tls).bucket("b"), dunlindb.asyncio.Client(self.url, tls=self.tls).bucket("b")
        for offer in ["http/1.1"], ["http/1.1", "h2"], ["h2"]:
            self.tls.set_alpn_protocols(offer)
            self.assertTrue(blocking.get("k"))
            self.tls.set_alpn_protocols(offer)
            self.assertTrue(asyncio.run(tasks.get("k")))
