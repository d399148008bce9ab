"""Connections to one node. This is the only module that uses httpx."""

import contextlib
import importlib
import json
import os
import socket
import ssl
import struct
import weakref
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from time import time
from typing import Any

import httpx

from ._errors import Unavailable
from ._tasks import clock

# httpx would import these during the first request. On a slow machine, the first probes would then miss their limit. And with
# anyio 3, a second thread would use the module while it is half loaded.
for module in "httpcore", "anyio._backends._asyncio":
    with contextlib.suppress(ImportError):
        importlib.import_module(module)

MAX_IDLE = 100  # connections to one node
MAX_ANSWER = 512 << 20  # a page has 8 MiB of values and one more key with all its siblings, and JSON can take six bytes for one


@dataclass
class Progress:
    """How far one request has come."""

    sent: bool = False  # a connection may have carried it
    heard: float = 0  # when the latest bytes of the answer arrived


@dataclass
class Answer:
    status: int
    headers: httpx.Headers
    body: bytes

    def problem(self) -> dict[str, Any]:
        """Returns the problem document of an error. For a proxy's page, it makes one of the first line."""
        with contextlib.suppress(ValueError, TypeError):
            return {**json.loads(self.body), "status": self.status}
        return {"status": self.status, "detail": self.body[:200].decode(errors="replace").strip().partition("\n")[0]}

    def retry_after(self) -> float:
        text: str = self.headers.get("Retry-After", "0")
        try:
            wait: float = int(text) if text.isdigit() else parsedate_to_datetime(text).timestamp() - time()
        except ValueError:
            return 0
        return min(max(wait, 0), 3600)

    def facts(self) -> dict[str, Any]:
        """Returns what the headers say about a key, under the names that a result of a batch has."""
        get = self.headers.get
        return {
            "context": get("Dunlin-Context", ""), "etag": get("ETag"), "fence": int(get("Dunlin-Fence", 0)) or None,
            "sibling_count": int(get("Dunlin-Siblings", 0)), "repeated": get("Dunlin-Repeated"), "degraded": get("Dunlin-Degraded"),
        }

    @property
    def strong(self) -> bool:
        return bool(self.headers.get("Dunlin-Consistency") == "strong")


class Connection:
    """One connection of HTTP/1.1. In a shared pool of httpx, the client could not be sure to close the one that it abandons."""

    def __init__(self, tls: ssl.SSLContext) -> None:
        self._transport = httpx.AsyncHTTPTransport(verify=tls, limits=httpx.Limits(max_connections=1, keepalive_expiry=60))
        self._stream: Any = None
        self.socket: Any = None
        _connections.add(self)

    async def send(self, request: httpx.Request, progress: Progress) -> Answer:
        async def trace(event: str, info: dict[str, Any]) -> None:
            if event == "connection.connect_tcp.complete":
                self._stream = info["return_value"]
                self.socket = self._stream.get_extra_info("socket")
                # Closing then resets the connection. Otherwise the kernel would still deliver the rest of an abandoned write.
                self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("HH" if os.name == "nt" else "ii", 1, 0))
            elif event == "http11.send_request_headers.started":
                progress.sent = True

        request.extensions = {"trace": trace}
        response = await self._transport.handle_async_request(request)
        progress.heard, body = clock(), bytearray()
        async for chunk in response.aiter_raw():
            progress.heard = clock()
            body += chunk
            if len(body) > MAX_ANSWER:
                raise ValueError(f"the answer is larger than {MAX_ANSWER} bytes")
        return Answer(response.status_code, response.headers, bytes(body))

    async def close(self) -> None:
        for part in (self._stream, self._transport):  # during a handshake, the transport does not own the stream yet
            with contextlib.suppress(Exception):  # it is broken already, or was never opened
                await part.aclose()


class Connections:
    """Sends requests to one node, each on a free connection."""

    def __init__(self, url: str, tls: ssl.SSLContext, token: str | None) -> None:
        self._url, self._tls = url, tls
        self._headers = {"User-Agent": "dunlin-python", "Accept-Encoding": "identity"}
        if token:
            self._headers["Authorization"] = "Bearer " + token
        self._idle: list[Connection] = []
        self._closed = False

    async def send(self, method: str, target: str, headers: dict[str, str], body: bytes, progress: Progress) -> Answer:
        fields = [(name.encode(), value.encode()) for name, value in (self._headers | headers).items()]
        request = httpx.Request(method, self._url + target, headers=fields, content=body)
        connection = self._idle.pop() if self._idle else Connection(self._tls)
        keep = False
        try:
            answer = await connection.send(request, progress)
            keep = not self._closed and len(self._idle) < MAX_IDLE
            return answer
        except Exception as error:  # httpx 0.23 also lets errors of ssl and anyio through
            raise Unavailable(f"{self._url}: {str(error) or f'the connection has broken ({type(error).__name__})'}") from None
        finally:
            if keep:
                self._idle.append(connection)
            else:
                await connection.close()

    async def close(self) -> None:
        self._closed = True
        while self._idle:
            await self._idle.pop().close()


_connections: "weakref.WeakSet[Connection]" = weakref.WeakSet()
_inherited: list[Connection] = []


def _drop_after_fork() -> None:
    """Lets go of the parent's sockets, which the parent could not reset while a child has them. The objects stay, because their
    cleanup would act on the parent's event loop."""
    for connection in list(_connections):
        _inherited.append(connection)
        if connection.socket and connection.socket.fileno() >= 0:
            with open(os.devnull) as null:
                os.dup2(null.fileno(), connection.socket.fileno(), inheritable=False)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_drop_after_fork)
