"""A FastAPI application. When the reader of a stream leaves, anyio cancels every later await of that stream."""

import asyncio
import os
import ssl
from collections.abc import AsyncIterator

from fastapi import FastAPI
from fastapi.responses import PlainTextResponse, StreamingResponse

import dunlindb

authority = os.environ.get("AUTHORITY")
db = dunlindb.asyncio.Client(os.environ["DUNLIN_URL"], tls=ssl.create_default_context(cafile=authority) if authority else None)
strong = db.bucket("strong")
app = FastAPI(default_response_class=PlainTextResponse)


@app.get("/get")
async def read(key: str = "greeting") -> str:
    entry = await strong.get(key)
    assert entry
    return entry.text


@app.get("/add")
async def add() -> str:
    await db.bucket("counter").add("hits", 1)
    return "ok"


@app.get("/locked")
async def locked() -> str:
    """Counts in two steps, which only the lock makes exact."""
    async with strong.lock("guard"):
        await strong.put("guarded", str(int(await read("guarded")) + 1))
    return "ok"


@app.get("/many")
async def many(n: int) -> str:
    await asyncio.gather(*(db.bucket("many").put(str(i), "x") for i in range(n)))
    return "ok"


@app.get("/stream/lock")
async def stream_lock() -> StreamingResponse:
    async def lines() -> AsyncIterator[str]:
        async with strong.lock("streamed", ttl=600):
            yield "held\n"
            await asyncio.Event().wait()

    return StreamingResponse(lines())


@app.get("/stream/watch")
async def stream_watch() -> StreamingResponse:
    return StreamingResponse(f"{entry and entry.text}\n" async for entry in strong.watch("greeting"))
