"""Watches of a key, and change feeds."""

import collections
import logging
from collections.abc import AsyncGenerator

from ._errors import DunlinError, Unavailable
from ._keys import Keys, escape, remember
from ._values import Entry, Key, Page, bytes_of, change_of

WAIT = 30.0  # of one request: below the read timeout of common proxies

log = logging.getLogger("dunlindb")


async def watch(keys: Keys, key: Key) -> AsyncGenerator[Entry | None, None]:
    etag, known, wait = None, False, 0.0
    while True:
        began = keys.io.now()
        try:
            _, entry = await keys.read(key, etag, wait)
        except Unavailable as error:
            log.warning("cannot watch %s/%r: %s; trying again", keys.bucket, key, error)
            entry, wait = None, 0  # a node that has too many waiters still answers a plain read
        else:
            wait = WAIT
        if entry and entry.siblings and not entry.etag:
            raise DunlinError("the answer has no ETag, which a watch needs; a proxy may remove it")
        if entry and (not known or entry.etag != etag):
            etag, known = entry.etag, True
            yield entry if entry.siblings else None
        else:
            await keys.io.sleep(began + 1 - keys.io.now())


async def changes(keys: Keys, cursor: str | None, prefix: Key, page_size: int) -> AsyncGenerator[Page, None]:
    etags = collections.OrderedDict[str, str | None]()  # of the latest events: several replicas report each write
    wait = 0.0  # the first page shows at once that the follower is up to date
    reason = None
    until, caught_up = None, False  # the token for the end of a catch-up costs the nodes disk, so only the first catch-up sends it
    while True:
        began = keys.io.now()
        request = keys.request("GET", "/changes/" + escape(keys.bucket), {}, wait=wait)
        request.session = None
        request.query = {
            "cursor": cursor, "until": until, "prefix": bytes_of(prefix) or None, "limit": page_size, "timeout": request.query["timeout"],
        }
        try:
            call, answer = await keys.send(request)
        except DunlinError as error:
            if until and error.status == 400 and error.problem.get("parameter") == "until":
                until = None  # a node of release 0.4 does not know the parameter
                continue
            if error.type == "start-over" and cursor:
                reason = error.problem.get("detail")
                if error.problem.get("cause") == "dropped":
                    yield Page([], cursor, more=False, complete=False, missing=[], reset=True, reason=reason, dropped=True)
                cursor, until, caught_up = None, None, False
                etags.clear()
            elif isinstance(error, Unavailable):
                log.warning("cannot follow %s: %s; trying again", keys.bucket, error)
            else:
                raise
            wait = 0  # a node that has too many waiters still answers at once
            await keys.io.sleep(began + 1 - keys.io.now())
            continue
        doc, changes = call.parse(answer.body), []
        for event in doc["changes"]:
            change, etag = change_of(event), "deleted" if event.get("deleted") else event.get("etag")
            if not etag or etags.get(change.key) != etag:
                changes.append(change)
            remember(etags, change.key, etag, 10_000)
        more = doc.get("more", False)
        page = Page(
            changes, doc["cursor"], more, doc.get("complete", False), doc.get("missing", []), not cursor, reason,
            caught_up=doc.get("caught_up", False), moving=doc.get("moving", False),
        )
        yield page
        cursor, reason, caught_up = page.cursor, None, caught_up or page.caught_up
        until = None if caught_up else doc.get("until") or until
        if wait and not more and not doc["changes"]:
            await keys.io.sleep(began + 1 - keys.io.now())
        wait = 0 if more else WAIT
