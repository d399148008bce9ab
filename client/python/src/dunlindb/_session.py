"""Sessions: what a user has written and seen."""

import os
import threading

MAX_ITEMS = 200  # keeps the header within the 8 KiB that nginx accepts

_lock = threading.RLock()  # threads may share a session, and a finalizer may call a client while its thread holds the lock
if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_lock.acquire, after_in_parent=_lock.release, after_in_child=_lock.release)


class Session:
    """Makes reads see all that was written and read with it before, at any node. Session(str(session)) resumes it."""

    def __init__(self, text: str | None = "") -> None:
        self._items = _items_of(text or "")

    def __str__(self) -> str:
        return " ".join(self._items) or "new"

    def _learn(self, sent: str, answered: str) -> None:
        """Applies the difference between a request and its answer. What other answers have changed meanwhile stays."""
        before, after = _items_of(sent), _items_of(answered)
        changed = set(before) ^ set(after)
        with _lock:
            items = [item for item in self._items if item not in changed] + [item for item in after if item in changed]
            # Reads that hear all replicas can do without the older items.
            self._items = items if len(items) <= MAX_ITEMS else ["all=1", *items[-MAX_ITEMS:]]


def _items_of(text: str) -> list[str]:
    return [item for item in text.split() if "=" in item]
