"""Time limits that leave no task behind."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

T = TypeVar("T")


def clock() -> float:
    """Returns the time of the event loop, which tests replace by a virtual one."""
    return asyncio.get_running_loop().time()


async def stop(*tasks: "asyncio.Task[Any] | None") -> None:
    """Cancels the tasks, waits for their end, and drops their results."""
    running = [task for task in tasks if task and _insist(task)]
    if running:
        await asyncio.wait(running)
    for task in tasks:
        if task and not task.cancelled():
            task.exception()


def _insist(task: "asyncio.Task[Any]") -> bool:
    """Cancels a task until it ends. The libraries below httpx can swallow a cancellation that meets one of their own."""
    if not task.cancel():
        return False
    again = task.get_loop().call_later(0.25, _insist, task)
    task.add_done_callback(lambda _: again.cancel())
    return True


async def within(limit: float, work: Coroutine[Any, Any, T], may_finish: Callable[[], bool] = lambda: False) -> T:
    """Is asyncio.wait_for, which before Python 3.12 can lose the caller's cancellation. At the limit, it raises TimeoutError unless
    may_finish returns true."""
    task = asyncio.create_task(work)
    try:
        await asyncio.wait([task], timeout=max(limit, 0))
        if not task.done():
            if not may_finish():
                raise TimeoutError
            await asyncio.wait([task])
        return task.result()
    finally:
        await stop(task)
