"""Turns the orders of the shared scenarios into calls; internal/proof/clients/DESIGN.md has the protocol.

Usage: driver.py threads|asyncio

Both clients have the same methods, so each order is written once. With threads, it runs on a thread of its own, and no event loop
is involved: nothing that it awaits ever suspends.
"""

import asyncio
import base64
import concurrent.futures
import contextlib
import inspect
import json
import logging
import sys
import threading
import traceback
from collections.abc import AsyncIterator, Callable
from typing import Any

import dunlindb

THREADS = sys.argv[1] == "threads"
KINDS: dict[Any, str] = {
    dunlindb.OutcomeUnknown: "unknown", dunlindb.LockLost: "lock_lost", dunlindb.PreconditionFailed: "precondition",
    dunlindb.Forbidden: "forbidden", (asyncio.CancelledError, concurrent.futures.CancelledError): "cancelled",
    dunlindb.Unavailable: "unavailable", BaseException: "other",
}
clients: dict[str, Any] = {}
orders: dict[int, "Order"] = {}
printing = threading.Lock()
logging.getLogger("dunlindb").addHandler(logging.NullHandler())  # a driver does not report failures that may pass


async def result(call: Any) -> Any:
    return await call if inspect.isawaitable(call) else call


def show_bytes(data: str | bytes) -> str:
    return base64.b64encode(data.encode(errors="surrogateescape") if isinstance(data, str) else data).decode()


def show_entry(entry: dunlindb.Entry | None) -> dict[str, Any]:
    if not entry:
        return {}
    values = [
        {"value": show_bytes(v.value), "type": v.content_type, "encoding": v.content_encoding, "expires": bool(v.expires)}
        for v in entry.siblings
    ]
    return {"values": values, "etag": entry.etag, "context": entry.context}


def show_error(error: BaseException) -> dict[str, Any]:
    kind = next(name for kinds, name in KINDS.items() if isinstance(error, kinds))
    return {"error": {"kind": kind, "message": "".join(traceback.format_exception(error))}}


def show_result(line: dunlindb.Result) -> dict[str, Any]:
    if line.error:
        return show_error(line.error)
    return {**show_entry(line.entry), "degraded": line.written and line.written.degraded}


def key_of(fields: dict[str, Any]) -> str | bytes:
    key = base64.b64decode(fields.get("key") or "")
    try:
        return key.decode()
    except UnicodeDecodeError:
        return key


def op_of(fields: dict[str, Any]) -> dunlindb.Op:
    more = {"put": [base64.b64decode(fields.get("value") or "")], "add": [int(fields.get("n") or 0)]}.get(fields["op"], [])
    op: dunlindb.Op = getattr(dunlindb.Op, fields["op"])(fields["bucket"], key_of(fields), *more)
    return op


class Order:
    def __init__(self, line: str) -> None:
        self.fields = {name: value for name, value in json.loads(line).items() if value}
        self.cancelled = False
        self.end: Callable[[], object] = lambda: None
        orders[self.fields.get("id", 0)] = self

    def say(self, fields: dict[str, Any]) -> None:
        with printing:
            print(json.dumps({"id": self.fields.get("id", 0), **fields}), flush=True)

    def seconds(self, name: str) -> float | None:
        return float(self.fields[name]) / 1000 if name in self.fields else None

    def ends_by(self, end: Callable[[], object]) -> None:
        self.end = end
        if self.cancelled:
            end()

    async def items(self, stream: Any) -> AsyncIterator[Any]:
        if THREADS:
            self.ends_by(stream.close)
            for item in stream:
                yield item
        else:
            async for item in stream:
                yield item

    async def run(self) -> None:
        try:
            if task := None if THREADS else asyncio.current_task():
                self.ends_by(task.cancel)
            self.say(await self.do() or {})
        except BaseException as error:
            self.say(show_error(error))

    def run_on_thread(self) -> None:
        with contextlib.suppress(StopIteration):
            self.run().send(None)

    async def do(self) -> dict[str, Any] | None:
        get, op = self.fields.get, self.fields["op"]
        if op == "cancel":
            target = orders[get("target", 0)]
            target.cancelled = True
            target.end()
        elif op == "open":
            kind = dunlindb.Client if THREADS else dunlindb.asyncio.Client
            clients[get("client", "")] = kind(get("urls", []), token=get("token"), session=dunlindb.Session() if get("session") else None)
        elif op == "close":
            db = clients.pop(get("client", ""))
            await result(db.close() if THREADS else db.aclose())
        elif op == "batch":
            try:
                ops = [op_of(fields) for fields in get("ops", [])]
                results = await result(clients[get("client", "")].batch(ops, deadline=self.seconds("timeout_ms")))
            except dunlindb.BatchFailed as failure:
                results = failure.results
            return {"results": [show_result(r) for r in results]}
        else:
            bucket = clients[get("client", "")].bucket(get("bucket"), r=get("r"), w=get("w"), deadline=self.seconds("timeout_ms"))
            return await self.do_in(bucket, op, key_of(self.fields), base64.b64decode(get("value", "")))
        return None

    async def do_in(self, bucket: Any, op: str, key: str | bytes, value: bytes) -> dict[str, Any] | None:
        get = self.fields.get
        match op:
            case "get":
                return show_entry(await result(bucket.get(key)))
            case "put":
                written = await result(bucket.put(
                    key, value, content_type=get("type"), content_encoding=get("encoding"), ttl=self.seconds("ttl_ms"),
                    context=get("context"), if_match=get("if_match"), if_absent=get("if_absent", False),
                ))
                return {"etag": written.etag, "degraded": written.degraded}
            case "delete":
                await result(bucket.delete(key, if_match=get("if_match")))
            case "update":
                def merge(siblings: list[dunlindb.Value]) -> bytes:
                    return b"\n".join(sorted({line for text in [value, *(s.value for s in siblings)] for line in text.split(b"\n")}))
                await result(bucket.update(key, merge))
            case "add":
                return {"count": str(await result(bucket.add(key, int(get("n", 0)))))}
            case "change_set":
                await result(bucket.change_set(key, add=get("add", []), remove=get("remove", [])))
            case "patch":
                await result(bucket.patch(key, json.loads(self.fields["json"])))
            case "put_json":
                await result(bucket.put(key, json=json.loads(self.fields["json"])))
            case "get_json":
                entry = await result(bucket.get(key))
                return {"json": json.dumps(entry.json() if entry else None)}
            case "keys":
                keys = bucket.keys(prefix=get("prefix", ""), reverse=get("reverse", False), page_size=get("page", 4000))
                return {"keys": [show_bytes(key) async for key in self.items(keys)]}
            case "watch":
                async for entry in self.items(bucket.watch(key)):
                    self.say({"event": True, **show_entry(entry)})
            case "changes":
                async for page in self.items(bucket.changes(cursor=get("cursor"))):
                    changes = [{"key": show_bytes(change.key), **show_entry(change.entry)} for change in page.changes]
                    self.say({"event": True, "cursor": page.cursor, "changes": changes})
            case "lock":
                await self.hold(bucket.lock(key, ttl=self.seconds("ttl_ms") or 30, wait=self.seconds("timeout_ms") or float("inf")))
            case _:
                raise ValueError(f"there is no op {op!r}")
        return None

    async def hold(self, lock: Any) -> None:
        if not THREADS:
            async with lock:
                self.say({"event": True, "fence": str(lock.fence)})
                await lock.lost.wait()
            return
        self.ends_by(lock.release)
        with lock:
            self.ends_by(lambda: None)
            self.say({"event": True, "fence": str(lock.fence)})
            while not self.cancelled and not lock.lost.wait(0.02):
                pass


async def serve() -> None:
    tasks = []
    while line := await asyncio.to_thread(sys.stdin.readline):
        tasks.append(asyncio.create_task(Order(line).run()))
    await asyncio.gather(*tasks)
    if left := asyncio.all_tasks() - {asyncio.current_task()}:  # asyncio.run would end them without a word
        sys.exit(f"tasks are left: {left}")


if THREADS:
    for line in sys.stdin:
        threading.Thread(target=Order(line).run_on_thread).start()
    if any(thread.name == "dunlindb" for thread in threading.enumerate()):  # as a daemon, it would not keep the driver from ending
        sys.exit("the thread of a client is left")
else:
    asyncio.run(serve())
