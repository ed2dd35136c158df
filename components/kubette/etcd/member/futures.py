"""How a member passes an error to whoever waits for a future."""

import asyncio
from typing import TypeVar

_Result = TypeVar("_Result")


def fail(future: "asyncio.Future[_Result]", error: BaseException) -> None:
    """Set the future's error. Its waiter may have been cancelled, or may have failed, before it began to await."""
    future.set_exception(error)
    future.exception()  # Otherwise asyncio would then log "Future exception was never retrieved".
