"""Results in a form that JSON can hold."""

import base64
from datetime import datetime
from typing import Any

from ._errors import DunlinError


class Plain:
    def as_dict(self) -> dict[str, Any]:
        """Returns the fields for json.dumps. A value or key that is not UTF-8 becomes base64, and encoding or key_encoding says so."""
        doc: dict[str, Any] = {}
        for name, field in vars(self).items():
            if name == "value":
                doc |= _text("value", "encoding", field)
            elif name == "key":
                doc |= _text("key", "key_encoding", field.encode(errors="surrogateescape"))
            else:
                doc[name.lstrip("_")] = _plain(field)
        return doc


def _text(name: str, encoding: str, data: bytes) -> dict[str, str]:
    try:
        return {name: data.decode()}
    except UnicodeDecodeError:
        return {name: base64.b64encode(data).decode(), encoding: "base64"}


def _plain(field: Any) -> Any:
    if isinstance(field, list):
        return [_plain(item) for item in field]
    if isinstance(field, DunlinError):
        return {"name": type(field).__name__, "message": str(field), **vars(field)}
    if isinstance(field, datetime):
        return field.isoformat()
    return field.as_dict() if isinstance(field, Plain) else field
