"""Measures the client's CPU time for a small get, beside bare transports.

Usage: get.py URL [SOURCE]

SOURCE is the directory src of another version of the package. Each measurement has a process of its own, and the contenders take turns.
"""

import asyncio
import concurrent.futures
import http.client
import json
import os
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from urllib.parse import urlsplit

import h11

ROUNDS, CALLS = 7, 1600
PATH, ACCEPT = "/kv/bench/small", "application/vnd.dunlin.object+json"


def bare_h11(url: str) -> Callable[[], object]:
    parts = urlsplit(url)
    sock, parser = socket.create_connection((parts.hostname, parts.port or 80)), h11.Connection(h11.CLIENT)

    def get() -> object:
        sock.sendall(parser.send(h11.Request(method="GET", target=PATH, headers=[("Host", parts.netloc), ("Accept", ACCEPT)])) or b"")
        parser.send(h11.EndOfMessage())
        body = b""
        while not isinstance(event := parser.next_event(), h11.EndOfMessage):
            if event is h11.NEED_DATA:
                parser.receive_data(sock.recv(65536))
            elif isinstance(event, h11.Data):
                body += event.data
        parser.start_next_cycle()
        return json.loads(body)

    return get


def bare_http_client(url: str) -> Callable[[], object]:
    connection = http.client.HTTPConnection(urlsplit(url).netloc)

    def get() -> object:
        connection.request("GET", PATH, headers={"Accept": ACCEPT})
        return json.load(connection.getresponse())

    return get


def measure(kind: str, url: str, callers: int) -> float:
    """Returns the microseconds of CPU for one call, after a round that opens the connections."""
    import dunlindb  # PYTHONPATH chooses the version

    bucket, aio = dunlindb.Client(url).bucket("bench"), dunlindb.asyncio.Client(url).bucket("bench")
    bucket.put("small", "x" * 100)
    bare = {"h11": bare_h11, "http.client": bare_http_client}.get(kind)
    gets = [bare(url) if bare else lambda: bucket.get("small") for _ in range(callers)]
    loop, pool = asyncio.new_event_loop(), concurrent.futures.ThreadPoolExecutor(callers)

    async def task(calls: int) -> None:
        for _ in range(calls):
            assert await aio.get("small")

    for calls in 10, CALLS // callers:
        began = time.process_time()
        if kind == "asyncio":
            loop.run_until_complete(asyncio.gather(*[loop.create_task(task(calls)) for _ in range(callers)]))
        else:
            assert all(pool.map(lambda get: all(get() for _ in range(calls)), gets))
    return (time.process_time() - began) / CALLS * 1e6


def compare(url: str, other: str | None = None) -> None:
    here = str(Path(__file__).parent.parent / "src")
    contenders = {kind: (kind, here) for kind in ("h11", "http.client", "blocking", "asyncio")}
    if other:
        contenders |= {"other " + kind: (kind, other) for kind in ("blocking", "asyncio")}
    for callers in 1, 16:
        costs: dict[str, list[float]] = {name: [] for name in contenders}
        for _ in range(ROUNDS):
            for name, (kind, source) in contenders.items():
                command = [sys.executable, __file__, "--measure", kind, url, str(callers)]
                costs[name].append(float(subprocess.check_output(command, env=os.environ | {"PYTHONPATH": source})))
        print(f"{callers} at once, medians of {ROUNDS} rounds")
        for name, cost in costs.items():
            bases = [base for base in ("h11", "other " + name) if base in costs]
            ratios = [f"{statistics.median(a / b for a, b in zip(cost, costs[base])):.2f} of {base}" for base in bases]
            print(f"  {name:15} {statistics.median(cost):5.0f} µs  {', '.join(ratios)}")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--measure"]:
        print(measure(sys.argv[2], sys.argv[3], int(sys.argv[4])))
    elif len(sys.argv) in (2, 3):
        compare(*sys.argv[1:])
    else:
        sys.exit(__doc__)
