"""Runs the iptables programs for kube-proxy and the kubelet (upstream: pkg/util/iptables).

A firewall manager that reloads its rules deletes everybody else's chains. To notice that, each of the two components
keeps an empty chain in every table, which is called its canary.
"""

import asyncio
import contextlib
import os
from collections.abc import Awaitable, Callable

from kubette.component_base import logs
from kubette.kernel import descriptors
from kubette.stdx import polling, system_errors
from kubette.stdx.ip_family import IPV4, IPV6, Family

log = logs.logger(__name__)

# The first table is the one that is polled, because it has no rules for Services and is quick to list.
CANARY_TABLES = ("mangle", "nat", "filter")
_TIMEOUT_S = 30.0
_LOCK_WAIT = ("-w", "5")  # Another process may hold the xtables lock.
_FLUSH_TIMEOUT_S = 5.0
_FLUSH_POLL_S = 0.1


class IptablesError(RuntimeError):
    """A program has failed, is missing or has hung. A plain RuntimeError would be logged as a bug of ours."""


def program_name(family: Family, verb: str) -> str:
    return f"ip6tables-{verb}" if family == IPV6 else f"iptables-{verb}"


async def save(table: str = "", family: Family = IPV4) -> str:
    """Return the rules of one table, or of all tables."""
    return await _run(program_name(family, "save"), *(("-t", table) if table else ()))


async def restore(text: str, family: Family = IPV4) -> None:
    """Write rules. A chain that the text declares is emptied first, and all other chains stay as they are."""
    await _run(program_name(family, "restore"), *_LOCK_WAIT, "--noflush", text=text)


async def monitor(canary: str, period_s: float, reload: Callable[[], Awaitable[object]], family: Family = IPV4) -> None:
    """Call `reload` after each flush of the tables, until the task is cancelled."""
    await _plant(canary, period_s, family)
    while True:
        await asyncio.sleep(period_s)
        try:
            if await _has_chain(CANARY_TABLES[0], canary, family):
                continue
            await _wait_for_end_of_flush(canary, family)
        except IptablesError as error:
            log.error("Could not check for iptables canary", err=error, chain=canary)
            continue
        log.info("Reloading after iptables flush")
        # The canary comes first, so that a second flush during the reload is noticed too.
        await _plant(canary, period_s, family)
        await reload()


async def _plant(canary: str, retry_s: float, family: Family) -> None:
    text = "".join(f"*{table}\n:{canary} - [0:0]\nCOMMIT\n" for table in CANARY_TABLES)
    async for _ in polling.Attempts(pause=retry_s):
        try:
            return await restore(text, family)
        except IptablesError as error:
            log.error("Could not set up iptables canary", err=error, chain=canary)


async def _wait_for_end_of_flush(canary: str, family: Family) -> None:
    """Wait until all tables are flushed.

    They are flushed one by one, so rules that are written too early would be deleted again.
    """
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_FLUSH_TIMEOUT_S):
            for table in CANARY_TABLES[1:]:
                async for _ in polling.Attempts(pause=_FLUSH_POLL_S):
                    if not await _has_chain(table, canary, family):
                        break


async def _has_chain(table: str, chain: str, family: Family) -> bool:
    return f"\n:{chain} " in await save(table, family)


async def _run(program: str, *args: str, text: str = "") -> str:
    try:
        process = await _start(program, args, text)
    except OSError as error:
        raise IptablesError(f"{program}: {system_errors.cause(error)}") from error
    try:
        async with asyncio.timeout(_TIMEOUT_S):
            output, errors = await process.communicate()
    except TimeoutError:
        raise IptablesError(f"{program}: context deadline exceeded") from None
    finally:
        # A program that is left running would write its outdated rules later.
        with contextlib.suppress(ProcessLookupError):
            process.kill()
    if process.returncode:
        words = " ".join(errors.decode(errors="replace").split())
        raise IptablesError(f"{program}: exit status {process.returncode}: {words}")
    return output.decode(errors="replace")


async def _start(program: str, args: tuple[str, ...], text: str) -> asyncio.subprocess.Process:
    """Start a program. Its input is an in-memory file, so no pipe breaks if it exits without reading."""
    pipe = asyncio.subprocess.PIPE
    fd = descriptors.memory_file("rules")
    try:
        os.write(fd, text.encode())
        os.lseek(fd, 0, os.SEEK_SET)
        return await asyncio.create_subprocess_exec(program, *args, stdin=fd, stdout=pipe, stderr=pipe)
    finally:
        os.close(fd)
