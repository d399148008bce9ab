"""The errors of the package. A write of one key that raises any but OutcomeUnknown has changed nothing."""

from typing import Any


class DunlinError(Exception):
    """The base of all errors. If a node or proxy has answered, status is its status, and problem its document (RFC 9457)."""

    def __init__(self, message: str, problem: dict[str, Any] | None = None) -> None:
        super().__init__(message)
        self.problem = problem or {}
        self.status: int | None = self.problem.get("status")
        self.type = str(self.problem.get("type", "")).removeprefix("urn:dunlin:problem:")


class Unavailable(DunlinError):
    """No node could do the request in time. It may succeed later."""


class OutcomeUnknown(DunlinError):
    """The write may have taken effect, or may still do so. To find out, repeat the call with this idempotency_key and since."""

    idempotency_key: str | None = None
    since: str | None = None


class PreconditionFailed(DunlinError):
    """The condition of a write does not hold, or an add would pass its bounds."""


class Forbidden(DunlinError):
    """The token is missing or invalid, or lacks a right."""


class Siblings(DunlinError):
    """The key has several concurrent values. Read Entry.siblings, or merge them with Bucket.update."""


class LockHeld(DunlinError):
    """Somebody else holds the lock."""


class LockLost(DunlinError):
    """The lock may have passed to somebody else."""


def error_of(problem: dict[str, Any], where: str) -> DunlinError:
    """Returns the error for a problem document. Whether a write may have happened is for the caller to add."""
    status = problem["status"]
    kind = {401: Forbidden, 403: Forbidden, 412: PreconditionFailed}.get(status, DunlinError)
    if status in (429, 502, 503, 504) or problem.get("retryable"):
        kind = Unavailable
    return kind(f"{where}: {status} {problem.get('detail') or problem.get('title', '')}", problem)


def did_nothing(error: DunlinError) -> bool:
    """Reports whether an answer shows that its attempt had no effect. A proxy names no outcome."""
    if "outcome" in error.problem:
        return bool(error.problem["outcome"] == "none")
    return error.status is not None and error.status < 500


def is_busy(error: DunlinError) -> bool:
    """Reports whether the node is sound, but has too much to do."""
    return error.status == 429 or error.type == "overloaded"


def may_pass(error: DunlinError) -> bool:
    """Reports whether the same request may succeed at another node, or later."""
    return isinstance(error, Unavailable) and error.type != "retry-forgotten"


def unknown(error: DunlinError, idempotency_key: str | None, since: str | None) -> OutcomeUnknown:
    doubt = OutcomeUnknown(f"{error}; the write may or may not have taken effect", error.problem)
    doubt.idempotency_key, doubt.since = idempotency_key, since
    return doubt
