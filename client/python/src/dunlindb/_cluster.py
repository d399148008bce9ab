"""Requests that are not about keys: the properties of buckets, and readiness."""

import math
from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from ._call import Call, Request
from ._errors import OutcomeUnknown
from ._keys import escape
from ._nodes import Health, Nodes
from ._values import duration_text, json_bytes

DURATIONS = "ttl", "changes"


async def configure(nodes: Nodes, bucket: str, wanted: Mapping[str, Any], deadline: float) -> dict[str, Any]:
    """Repeats the change while the answer is 202, which means that some members do not use the properties yet."""
    body = json_bytes({name: _duration(value) if name in DURATIONS else value for name, value in wanted.items()})
    request = Request("PUT", "/buckets/" + escape(bucket), {}, {"Content-Type": "application/json"}, body, writes=True, deadline=deadline)
    request.until, pause = nodes.io.now() + deadline, 0.05
    while True:
        call = Call(nodes, request)
        answer = await call.run()
        doc: dict[str, Any] = call.parse(answer.body)
        if answer.status != 202:
            return doc
        if nodes.io.now() + 2 * pause >= request.until:
            missing = ", ".join(doc.get("missing", [])) or "some members"
            raise OutcomeUnknown(f"the properties of {bucket} are stored, but not confirmed by {missing}; call configure again")
        await nodes.io.sleep(pause)
        pause, request.unsure = min(2 * pause, 1), True


def _duration(value: Any) -> Any:
    if not isinstance(value, (int, float, timedelta)) or isinstance(value, bool):
        return value
    return None if value in (math.inf, timedelta.max) else duration_text(value)


async def properties(nodes: Nodes, bucket: str, deadline: float) -> dict[str, Any]:
    call = Call(nodes, Request("GET", "/buckets/" + escape(bucket), deadline=deadline))
    doc: dict[str, Any] = call.parse((await call.run()).body)
    return doc


async def ready(nodes: Nodes, deadline: float) -> bool:
    return await nodes.first(nodes.order(None), lambda node: node.probe.health == Health.GOOD, nodes.io.now() + deadline) is not None
