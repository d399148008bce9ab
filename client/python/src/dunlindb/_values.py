"""Keys and values, and their forms in requests and answers."""

import base64
import enum
import json
import re
import secrets
import time
import uuid
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, TypeAlias

from ._errors import DunlinError, Siblings, error_of
from ._plain import Plain

Key: TypeAlias = str | bytes
Duration: TypeAlias = float | timedelta  # a number counts seconds
Name: TypeAlias = str | uuid.UUID  # of a write: its Idempotency-Key


class Missing(enum.Enum):
    """The default of an argument for which None is a value."""

    MISSING = 0


@dataclass(frozen=True)
class Value(Plain):
    """One value that no other write has replaced. The client never packs or unpacks it."""

    value: bytes
    content_type: str
    content_encoding: str | None = None
    modified: datetime | None = None
    expires: datetime | None = None

    @property
    def text(self) -> str:
        return self.value.decode()

    def json(self, **options: Any) -> Any:
        """Parses the value. The options are those of json.loads."""
        return json.loads(self.value, **options)


@dataclass(frozen=True)
class Entry(Plain):
    """A key with its values. value, text and json() raise Siblings if there are several."""

    key: str  # bytes that are not UTF-8 appear as with os.fsdecode, so the key can be passed back
    siblings: list[Value]
    context: str  # a write with it replaces exactly these values
    etag: str | None
    fence: int | None  # of a strong key
    degraded: bool  # too few replicas answered, so newer values may be missing

    def _only(self) -> Value:
        if len(self.siblings) != 1:
            raise Siblings(f"{self.key!r} has {len(self.siblings)} concurrent values; read Entry.siblings, or merge them with update")
        return self.siblings[0]

    @property
    def value(self) -> bytes:
        return self._only().value

    @property
    def text(self) -> str:
        return self._only().text

    def json(self, **options: Any) -> Any:
        return self._only().json(**options)


@dataclass(frozen=True)
class Written(Plain):
    """The answer to a write that has succeeded."""

    context: str
    etag: str | None  # None after a delete, or if the key has values that this client has not seen
    fence: int | None
    siblings: int  # how many concurrent values the key has; 0 unless there are several
    repeated: bool  # an earlier attempt has taken effect, and this one has not
    degraded: bool  # too few replicas answered, so a value that only the others hold may outlast the write
    entry: Entry | None = None  # the document after a patch with return_body


@dataclass(frozen=True)
class Count(Plain):
    """A counter after an addition."""

    count: int
    expires: datetime | None


@dataclass(frozen=True)
class Holder(Plain):
    """The holder of a lock, as others see it."""

    name: str
    fence: int


@dataclass(frozen=True)
class Change(Plain):
    """The state of a key that has changed."""

    key: str
    error: DunlinError | None  # the key cannot be read
    _entry: Entry | None

    @property
    def entry(self) -> Entry | None:
        """None if the key was deleted. Raises error, if there is one: a damaged key is not a deleted one."""
        if self.error:
            raise self.error
        return self._entry


@dataclass(frozen=True)
class Page(Plain):
    """A page of a change feed. Apply its changes, and then keep its cursor."""

    changes: list[Change]
    cursor: str
    more: bool  # the next page comes at once
    complete: bool  # the follower has every write that a majority held before this page
    missing: list[str]  # members that did not answer
    reset: bool  # a listing of all keys begins: build a new copy, and drop the old one at the first page with caught_up
    reason: str | None  # of a reset: why the cursor has ended
    caught_up: bool = False  # the changes from before the call, or before the latest reset, have come. Always true without more
    moving: bool = False  # with caught_up: members are changing, so some earlier changes may come later
    dropped: bool = False  # the bucket was dropped. The page has reset and caught_up, no changes, and the cursor that has ended

    def __post_init__(self) -> None:
        if not self.more:  # the nodes and programs of release 0.4 give no caught_up
            object.__setattr__(self, "caught_up", True)


def seconds(duration: Duration) -> float:
    if isinstance(duration, str):
        raise TypeError(f"a duration is a number of seconds or a timedelta, not {duration!r}")
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def duration_text(duration: Duration | None) -> str | None:
    if duration is None:
        return None
    return "none" if duration in (float("inf"), timedelta.max) else f"{seconds(duration):.3f}s"


def new_idempotency_key() -> str:
    """Returns a UUID of version 7. If an lww bucket cannot check for earlier attempts, the write gets the time in the UUID."""
    milliseconds = time.time_ns() // 1_000_000
    return str(uuid.UUID(int=milliseconds << 80 | 7 << 76 | secrets.randbits(12) << 64 | 2 << 62 | secrets.randbits(62)))


def new_id() -> str:
    """Returns a random text in the form of the Go client's, which recognises it in the value of a lock."""
    return base64.b32encode(secrets.token_bytes(20)).decode()[:26]


def version_of(etag: str | None) -> int:
    """Returns the version in the ETag of a strong key, or 0."""
    match = re.fullmatch(r'(?:W/)?"?(\d{1,19})(?:-\w+)?"?', etag or "")
    return int(match[1]) if match else 0


def bytes_of(key: Key) -> bytes:
    if not isinstance(key, (str, bytes)):
        raise TypeError(f"a key is str or bytes, not {type(key).__name__}")
    return key.encode(errors="surrogateescape") if isinstance(key, str) else key


def text_of(key: Key) -> str:
    return bytes_of(key).decode(errors="surrogateescape")


def json_bytes(value: Any) -> bytes:
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()


def body_of(value: str | bytes | None, as_json: Any) -> tuple[bytes, str]:
    """Returns the bytes of a value, and their default content type."""
    if (value is None) == (as_json is Missing.MISSING):
        raise TypeError("give either a value or json=")
    if value is None:
        return json_bytes(as_json), "application/json"
    if isinstance(value, str):
        return value.encode(), "text/plain; charset=utf-8"
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value), "application/octet-stream"
    raise TypeError(f"a value is str or bytes, not {type(value).__name__}; use json= for others")


def set_change(add: Any, remove: Any) -> dict[str, list[str]]:
    if isinstance(add, str) or isinstance(remove, str):
        raise TypeError("add and remove are collections of str; put a single element into a list")
    return {"add": list(add), "remove": list(remove)}


def _decode(text: str, encoding: str | None) -> bytes:
    return base64.b64decode(text) if encoding == "base64" else text.encode()


def key_in(doc: dict[str, Any] | str, name: str = "key") -> str:
    """Returns the key in a field of an answer. A listing without values has bare strings."""
    if isinstance(doc, str):
        return doc
    return _decode(doc.get(name, ""), doc.get(name + "_encoding")).decode(errors="surrogateescape")


def time_of(text: str | None) -> datetime | None:
    if not text:
        return None
    whole, _, fraction = text.removesuffix("Z").partition(".")  # Python 3.10 takes neither Z nor any number of digits
    return datetime.fromisoformat(f"{whole}.{fraction:0<6.6}+00:00")


def entry_of(key: str, doc: dict[str, Any]) -> Entry:
    """Reads an object, an entry of a listing or feed, or a result of a batch."""
    docs = doc["values"] if "values" in doc else doc.get("siblings") or [doc]
    values = [
        Value(_decode(d.get("value", ""), d.get("encoding")), d.get("content_type", ""), d.get("content_encoding"),
              time_of(d.get("modified")), time_of(d.get("expires")))
        for d in docs if not d.get("deleted")
    ]
    return Entry(key, values, doc.get("context", ""), doc.get("etag"), doc.get("fence"), bool(doc.get("degraded")))


def written_of(doc: dict[str, Any]) -> Written:
    return Written(doc.get("context", ""), doc.get("etag"), doc.get("fence"), doc.get("sibling_count", 0), bool(doc.get("repeated")),
                   bool(doc.get("degraded")))


def change_of(doc: dict[str, Any]) -> Change:
    key = key_in(doc)
    if "problem" in doc:
        return Change(key, error_of(doc["problem"], repr(key)), None)
    return Change(key, None, None if doc.get("deleted") else entry_of(key, doc))
