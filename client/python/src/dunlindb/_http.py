"""HTTP/1.1 to one node, over kept connections. This is the only module that uses h11."""

import contextlib
import errno
import json
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from time import time
from typing import Any
from urllib.parse import quote, urlsplit

import h11

from ._errors import Unavailable
from ._runtime import Runtime
from ._socket import Socket, dial

MAX_HEAD = 1 << 20
MAX_ANSWER = 512 << 20  # a page has 8 MiB of values and one more key with all its siblings, and JSON can take six bytes for one
KEEP_FOR = 60.0  # an idle connection
SHORTAGES = errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM


@dataclass
class Progress:
    """How far one request has come."""

    sent: bool = False  # a connection may have carried it
    heard: float = 0  # when the latest bytes of the answer arrived
    reused: bool = False  # its connection has carried an earlier request
    starved: bool = False  # it has failed because this process lacks descriptors or memory


@dataclass
class Answer:
    status: int
    headers: Mapping[str, str]  # the names are in lower case
    body: bytes

    def problem(self) -> dict[str, Any]:
        """Returns the problem document of an error. For a proxy's page, it makes one of the first line."""
        with contextlib.suppress(ValueError, TypeError):
            return {**json.loads(self.body), "status": self.status}
        return {"status": self.status, "detail": self.body[:200].decode(errors="replace").strip().partition("\n")[0]}

    def retry_after(self) -> float:
        text: str = self.headers.get("retry-after", "0")
        try:
            wait: float = int(text) if text.isdigit() else parsedate_to_datetime(text).timestamp() - time()
        except ValueError:
            return 0
        return min(max(wait, 0), 3600)

    def facts(self) -> dict[str, Any]:
        """Returns what the headers say about a key, under the names that a result of a batch has."""
        get = self.headers.get
        return {
            "context": get("dunlin-context", ""), "etag": get("etag"), "fence": int(get("dunlin-fence", 0)) or None,
            "sibling_count": int(get("dunlin-siblings", 0)), "repeated": get("dunlin-repeated"), "degraded": get("dunlin-degraded"),
        }

    @property
    def strong(self) -> bool:
        return self.headers.get("dunlin-consistency") == "strong"


class Connection:
    def __init__(self, io: Runtime, socket: Socket) -> None:
        self.socket, self.idle_since = socket, 0.0
        self._io, self._http = io, h11.Connection(h11.CLIENT, max_incomplete_event_size=MAX_HEAD)

    async def exchange(self, request: h11.Request, body: bytes, progress: Progress) -> Answer:
        events = [request, h11.Data(body), h11.EndOfMessage()] if body else [request, h11.EndOfMessage()]
        data = b"".join([self._http.send(event) or b"" for event in events])
        progress.sent = True
        try:
            await self.socket.send(data)
        except ConnectionError:  # a node may refuse a large value early, and its answer says why
            self._http.send_failed()
        return await self._read_answer(progress)

    async def _read_answer(self, progress: Progress) -> Answer:
        status, headers, body = 0, {}, bytearray()
        while True:
            data = await self.socket.receive()
            if not data and not status:
                raise OSError(errno.ECONNRESET, "the connection has broken before the answer")
            self._http.receive_data(data)
            while (event := self._http.next_event()) is not h11.NEED_DATA:
                if type(event) is h11.Response:
                    status = event.status_code
                    headers = {name.decode().lower(): value.decode(errors="replace") for name, value in event.headers.raw_items()}
                elif type(event) is h11.Data:
                    body += event.data
                elif type(event) is h11.EndOfMessage:
                    return Answer(status, headers, bytes(body))
            if len(body) > MAX_ANSWER:
                raise OSError(errno.EMSGSIZE, f"the answer is larger than {MAX_ANSWER} bytes")
            if status:
                progress.heard = self._io.now()

    def recycle(self) -> bool:
        """Prepares the connection for the next request, and reports whether the connection can carry one."""
        http = self._http
        if http.our_state is not h11.DONE or http.their_state is not h11.DONE or any(http.trailing_data):
            return False
        http.start_next_cycle()
        self.idle_since = self._io.now()
        return True


class Connections:
    """Sends requests to one node, each on a free connection. Threads share the object without a mutex."""

    def __init__(self, io: Runtime, url: str, tls: ssl.SSLContext | None, token: str | None, max_idle: int) -> None:
        parts = urlsplit(url)
        self._io, self._url, self._max_idle = io, url, max_idle
        self._tls = tls if parts.scheme == "https" else None
        self._host, self._port = (parts.hostname or "").encode("idna").decode(), parts.port or (443 if self._tls else 80)
        self._prefix = quote(parts.path, safe="/%:@!$&'()*+,;=")
        authority = (f"[{self._host}]" if ":" in self._host else self._host) + (f":{parts.port}" if parts.port else "")
        self._fields = [(b"Host", authority.encode()), (b"User-Agent", b"dunlin-python"), (b"Accept-Encoding", b"identity")]
        if token:
            self._fields.append((b"Authorization", b"Bearer " + token.encode()))
        self._idle: list[Connection] = []

    async def send(self, method: str, target: str, headers: dict[str, str], body: bytes, progress: Progress) -> Answer:
        fields = self._fields + [(name.encode(), value.encode()) for name, value in headers.items()]
        if method not in ("GET", "DELETE"):
            fields.append((b"Content-Length", b"%d" % len(body)))
        try:
            request = h11.Request(method=method, target=self._prefix + target, headers=fields)
        except h11.LocalProtocolError:
            raise ValueError("a header of the request, such as the session, has a character that HTTP does not allow") from None
        connection, keep = self._take_idle(), False
        try:
            progress.reused = connection is not None
            connection = connection or Connection(self._io, await dial(self._io, self._host, self._port, self._tls))
            answer = await connection.exchange(request, body, progress)
            keep = connection.recycle()
            return answer
        except h11.RemoteProtocolError as error:
            raise Unavailable(f"{self._url}: {error}") from None
        except OSError as error:
            if error.errno is None and not isinstance(error, ssl.SSLError):  # such as the TimeoutError of a signal handler
                raise
            progress.starved = error.errno in SHORTAGES
            raise Unavailable(f"{self._url}: {error.strerror or error}") from None
        finally:
            if connection and keep and len(self._idle) < self._max_idle:
                self._idle.append(connection)
            elif connection:
                connection.socket.close()

    def _take_idle(self) -> Connection | None:
        while True:
            try:
                connection = self._idle.pop()
            except IndexError:
                return None
            if self._io.now() - connection.idle_since < KEEP_FOR and connection.socket.is_quiet():
                return connection
            connection.socket.close()

    def close(self) -> None:
        """Closes the idle connections, and keeps no more. It reads no socket, because a parent process may still use the socket."""
        self._max_idle = 0
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop().socket.close()
