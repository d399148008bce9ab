"""A WSGI application that makes a call while it is imported, and so before its server forks."""

import os
import ssl
from collections.abc import Callable

import dunlindb

authority = os.environ.get("AUTHORITY")
db = dunlindb.Client(os.environ["DUNLIN_URL"], tls=ssl.create_default_context(cafile=authority) if authority else None)
strong = db.bucket("strong")


def read(key: str = "greeting") -> str:
    entry = strong.get(key)
    assert entry
    return entry.text


def add() -> str:
    db.bucket("counter").add("hits", 1)
    return "ok"


def locked() -> str:
    """Counts in two steps, which only the lock makes exact."""
    with strong.lock("guard"):
        strong.put("guarded", str(int(read("guarded")) + 1))
    return "ok"


def renewed() -> str:
    """Holds a lock until a watch shows its renewal."""
    with strong.lock("renewed", ttl=6):
        for changes, _ in enumerate(strong.watch("renewed")):
            if changes:
                break
    return "ok"


routes: dict[str, Callable[[], str]] = {"/get": read, "/add": add, "/locked": locked, "/renewed": renewed}
read()


def application(environ: dict[str, str], start: Callable[[str, list[tuple[str, str]]], object]) -> list[bytes]:
    body = routes[environ["PATH_INFO"]]().encode()
    start("200 OK", [("Content-Length", str(len(body)))])
    return [body]
