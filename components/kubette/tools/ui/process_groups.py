"""Signals and ends an action's process together with its children. It leads a session of its own."""

import asyncio
import contextlib
import os
import signal

END_TIMEOUT_S = 3.0


def send(process: asyncio.subprocess.Process, which: int) -> None:
    if process.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, which)


async def end(process: asyncio.subprocess.Process) -> None:
    for which in (signal.SIGTERM, signal.SIGKILL):
        send(process, which)
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(process.wait(), END_TIMEOUT_S)
