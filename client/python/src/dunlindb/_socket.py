"""A stream of bytes to a node, with or without TLS."""

import codecs
import collections
import contextlib
import errno
import ipaddress
import math
import os
import socket
import ssl
import struct

from ._runtime import Address, Runtime

CHUNK = 64 << 10
FIRST_LIMIT = 0.25  # until the next address of a host gets its turn

_open: set[socket.socket] = set()
watched: set[socket.socket] = set()  # a greenlet waits for each of these, so the hub of gevent or eventlet has its descriptor

codecs.lookup("idna")  # Python caches the codec. The first lookup imports a module, which fails while Python exits


class Socket:
    _open = _open  # the last finalizers run after Python has cleared the module

    def __init__(self, io: Runtime, sock: socket.socket) -> None:
        self._io, self._sock = io, sock

    async def send(self, data: bytes) -> None:
        await self._io.send(self._sock, data)

    async def receive(self) -> bytes:
        return await self._io.receive(self._sock, CHUNK)

    def is_quiet(self) -> bool:
        """Reports whether the node has neither closed the connection nor sent anything."""
        try:
            self._sock.recv(1)
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return False

    def close(self) -> None:
        self._open.discard(self._sock)
        self._sock.close()

    def __del__(self) -> None:
        if hasattr(self, "_sock"):  # an interrupt may have ended __init__
            self.close()


class SecureSocket(Socket):
    """Does TLS in memory. That works with both runtimes, and with a context that is older than the patches of gevent."""

    async def shake_hands(self, context: ssl.SSLContext, host: str) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        context.set_alpn_protocols(["http/1.1"])  # another library may have offered HTTP/2 with this context since the last handshake
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host)
        while True:
            try:
                return self._tls.do_handshake()  # the last message goes out with the request
            except ssl.SSLWantReadError:
                pass
            if not await self._refill():
                raise OSError(errno.ECONNRESET, "the connection has broken during the TLS handshake")

    async def send(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self._tls.write(rest[:CHUNK]):]
            await super().send(self._outgoing.read())

    async def receive(self) -> bytes:
        while True:
            try:
                return self._tls.read(CHUNK)
            except ssl.SSLWantReadError:
                pass
            if not await self._refill():
                return b""

    def is_quiet(self) -> bool:
        return not self._incoming.pending and super().is_quiet()

    async def _refill(self) -> bool:
        if self._outgoing.pending:
            await super().send(self._outgoing.read())
        return self._incoming.write(await super().receive()) > 0


async def dial(io: Runtime, host: str, port: int, tls: ssl.SSLContext | None) -> Socket:
    sock = await _connect_any(io, _literal(host, port) or await io.resolve(host, port))
    if not tls:
        return Socket(io, sock)
    secure = SecureSocket(io, sock)
    try:
        await secure.shake_hands(tls, host)
    except BaseException:
        secure.close()
        raise
    return secure


def _literal(host: str, port: int) -> list[Address]:
    try:
        family = socket.AF_INET if ipaddress.ip_address(host).version == 4 else socket.AF_INET6
    except ValueError:
        return []
    return [] if "%" in host else [(family, (host, port))]  # getaddrinfo translates a zone


async def _connect_any(io: Runtime, addresses: list[Address]) -> socket.socket:
    """Tries the addresses in turn. A silent address gets twice the time in the next round."""
    waiting = collections.deque((address, FIRST_LIMIT) for address in addresses)
    failure = OSError(errno.EHOSTUNREACH, "the host has no address")
    while waiting:
        address, limit = waiting.popleft()
        try:
            if sock := await _connect(io, address, limit if waiting else math.inf):
                return sock
            waiting.append((address, 2 * limit))
        except OSError as error:
            if error.errno is None:  # of the application's signal handler
                raise
            failure = error
    raise failure


async def _connect(io: Runtime, address: Address, limit: float) -> socket.socket | None:
    sock, connected = socket.socket(address[0], socket.SOCK_STREAM), False
    try:
        _open.add(sock)
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # Closing then resets the connection. Otherwise the kernel would still deliver the rest of an abandoned write.
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("HH" if os.name == "nt" else "ii", 1, 0))
        connected = await io.connect(sock, address[1], limit)
        return sock if connected else None
    finally:
        if not connected:
            _open.discard(sock)
            sock.close()


def _close_inherited() -> None:
    """Lets go of the parent's sockets, which the parent could not reset while a child has them."""
    for sock in _open - watched:
        sock.close()
    for sock in _open & watched:
        with contextlib.suppress(OSError):  # without a free descriptor, the socket stays open until its greenlet wakes
            _disconnect(sock)
    _open.clear()


def _disconnect(sock: socket.socket) -> None:
    """Puts an ended pipe under the socket's descriptor. That wakes the waiting greenlet, which then closes the descriptor.

    Greenlets go on in the child of a fork. A closed descriptor would abort gevent, and make eventlet throw into other greenlets.
    """
    ended, writer = os.pipe()
    try:
        os.dup2(ended, sock.fileno(), inheritable=False)
    finally:
        os.close(ended)
        os.close(writer)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_inherited)
