"""Batches: many operations in one request."""

import base64
import dataclasses
import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timezone
from typing import Any

from ._call import Call, Request
from ._errors import DunlinError, OutcomeUnknown, did_nothing, error_of, is_busy, may_pass, unknown
from ._nodes import Nodes
from ._plain import Plain
from ._values import (
    Entry, Key, Missing, Name, Written, body_of, bytes_of, entry_of, json_bytes, key_in, new_idempotency_key, set_change, written_of,
)


class Op:
    """One operation of a batch. Its constructors take what the methods of Bucket take, after the bucket's name."""

    def __init__(self, op: str, bucket: str, key: Key, **fields: Any) -> None:
        self._line = {"op": op, "bucket": bucket, **_encode("key", "key_encoding", bytes_of(key))}
        self._line |= {name: value for name, value in fields.items() if value is not None}
        if "idempotency_key" in self._line:
            self._line["idempotency_key"] = str(self._line["idempotency_key"])

    @classmethod
    def get(cls, bucket: str, key: Key) -> "Op":
        return cls("get", bucket, key)

    @classmethod
    def put(
        cls, bucket: str, key: Key, value: str | bytes | None = None, *, json: Any = Missing.MISSING, content_type: str | None = None,
        content_encoding: str | None = None, expires: datetime | None = None, context: str | None = None, if_absent: bool = False,
        keep_ttl: bool = False, idempotency_key: Name | None = None,
    ) -> "Op":
        body, default_type = body_of(value, json)
        return cls(
            "put", bucket, key, **_encode("value", "encoding", body), content_type=content_type or default_type,
            content_encoding=content_encoding, expires=expires.astimezone(timezone.utc).isoformat() if expires else None,
            context=context, if_none_match="*" if if_absent else None, keepttl=keep_ttl or None, idempotency_key=idempotency_key,
        )

    @classmethod
    def delete(cls, bucket: str, key: Key, *, context: str | None = None, idempotency_key: Name | None = None) -> "Op":
        return cls("delete", bucket, key, context=context, idempotency_key=idempotency_key)

    @classmethod
    def add(
        cls, bucket: str, key: Key, n: int = 1, *, min: int | None = None, max: int | None = None, keep_ttl: bool = False,
        idempotency_key: Name | None = None,
    ) -> "Op":
        return cls("change", bucket, key, add=n, min=min, max=max, keepttl=keep_ttl or None, idempotency_key=idempotency_key)

    @classmethod
    def change_set(
        cls, bucket: str, key: Key, *, add: Iterable[str] = (), remove: Iterable[str] = (), keep_ttl: bool = False,
        idempotency_key: Name | None = None,
    ) -> "Op":
        return cls("change", bucket, key, **set_change(add, remove), keepttl=keep_ttl or None, idempotency_key=idempotency_key)

    @classmethod
    def patch(cls, bucket: str, key: Key, patch: dict[str, Any], *, keep_ttl: bool = False, idempotency_key: Name | None = None) -> "Op":
        return cls("change", bucket, key, patch=patch, keepttl=keep_ttl or None, idempotency_key=idempotency_key)


@dataclass(frozen=True)
class Result(Plain):
    """The answer to one operation of a batch."""

    entry: Entry | None = None  # of a get, unless the key is absent, and the new count of an add
    written: Written | None = None  # of a write that has succeeded
    error: DunlinError | None = None


class BatchFailed(DunlinError):
    """Some operations of a batch have failed. The others were done. results has the answer to each."""

    results: list[Result]


def _encode(name: str, encoding: str, data: bytes) -> dict[str, Any]:
    """JSON takes six bytes for a control character, which could make a line too long. So only plain text stays text."""
    if data.isascii() and not re.search(rb"[\x00-\x08\x0b\x0c\x0e-\x1f]", data):
        return {name: data.decode()}
    return {name: base64.b64encode(data).decode(), encoding: "base64"}


def _key(line: dict[str, Any]) -> tuple[str, str]:
    return line["bucket"], key_in(line)


async def run_batch(nodes: Nodes, request: Request, ops: Iterable[Op]) -> list[Result]:
    """Completes the request with the operations, and sends it."""
    ops = list(ops)  # a generator may be slow, and the Idempotency-Keys need the time of the first attempt
    lines = [op._line if op._line["op"] == "get" else {"idempotency_key": new_idempotency_key(), **op._line} for op in ops]
    if not lines:
        return []
    replaces = {"context" not in line for line in lines if line["op"] == "put"}
    if len(replaces) > 1:  # replace=true applies to all lines, and would discard siblings that a context does not cover
        raise ValueError("either all puts of a batch have a context, or none; send two batches")
    request.query["replace"] = True in replaces
    seen = set()
    for line in lines:
        if line["op"] != "get":
            request.writes = True
            request.repeatable &= _key(line) not in seen  # a second run could do the earlier operation after this write
        seen.add(_key(line))

    call, docs = await _send(nodes, request, lines)
    results = [_result(line, doc, call.unsure) for line, doc in zip(lines, docs)]
    again = _failed_at_node(lines, docs)
    if again and call.should_move_on():
        unsure = any(isinstance(results[i].error, OutcomeUnknown) for i in again)
        try:
            call, docs = await _send(nodes, dataclasses.replace(request, unsure=unsure), [lines[i] for i in again])
            for i, doc in zip(again, docs):
                results[i] = _result(lines[i], doc, call.unsure)
        except DunlinError as error:
            for i in again:
                if isinstance(error, OutcomeUnknown) and lines[i]["op"] != "get":
                    results[i] = _result(lines[i], docs[i], True)

    if errors := [result.error for result in results if result.error]:
        failure = BatchFailed(f"{len(errors)} of {len(results)} operations have failed; the first: {errors[0]}")
        failure.results = results
        raise failure
    return results


async def _send(nodes: Nodes, request: Request, lines: list[dict[str, Any]]) -> tuple[Call, list[dict[str, Any]]]:
    call = Call(nodes, dataclasses.replace(request, body=b"".join(json_bytes(line) + b"\n" for line in lines)))
    docs = [call.parse(text) for text in (await call.run()).body.splitlines()]
    missing = {"status": 500, "problem": {"detail": "the answer has no result for this operation"}}
    return call, docs + [missing] * (len(lines) - len(docs))


def _error(line: dict[str, Any], doc: dict[str, Any]) -> DunlinError | None:
    if doc["status"] < 400 or doc["status"] == 404 and line["op"] == "get":
        return None
    return error_of({**doc.get("problem", doc), "status": doc["status"]}, f"{line['bucket']}/{key_in(line)!r}")


def _result(line: dict[str, Any], doc: dict[str, Any], unsure: bool) -> Result:
    error, writes = _error(line, doc), line["op"] != "get"
    if error and writes and (unsure or not did_nothing(error)):
        return Result(error=unknown(error, line["idempotency_key"], "0"))
    if error or doc["status"] == 404:
        return Result(error=error)
    return Result(entry_of(key_in(line), doc) if doc["status"] in (200, 300) else None, written_of(doc) if writes else None)


def _failed_at_node(lines: list[dict[str, Any]], docs: list[dict[str, Any]]) -> list[int]:
    """Returns the places of the operations whose failure may lie with the node, and of the later gets of their keys."""
    places, keys = [], set()
    for i, (line, doc) in enumerate(zip(lines, docs)):
        error = _error(line, doc)
        if error and may_pass(error) and not is_busy(error) or line["op"] == "get" and (doc.get("degraded") or _key(line) in keys):
            places.append(i)
            keys.add(_key(line))
    return places
