"""Whole etcd members that run in the test's own event loop, on free ports."""

import asyncio
import contextlib
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.etcd.dialogue import Client
from harness.processes.eventually import eventually_async
from harness.processes.ports import free_ports
from kubette.etcd import app, housekeeping
from kubette.etcd.member import passwords
from kubette.etcd.options import config
from kubette.etcd.storage import wal
from kubette.program_options.etcd import flag_table
from kubette.program_options.etcd.release_choice import DEFAULT_VERSION


class Member:
    """A member that can be started again on its directory and ports."""

    def __init__(self, directory: Path, name: str) -> None:
        self.name = name
        self.data_dir = directory / name
        self.url, self.peer_url = (f"http://127.0.0.1:{port}" for port in free_ports(2))
        self.client = Client(self.url, self.peer_url)
        self.task: asyncio.Task[None] | None = None

    def launch(self, *flags: str, version: str = DEFAULT_VERSION) -> "asyncio.Task[None]":
        """Start the member without waiting for it."""
        words = [
            f"--name={self.name}",
            f"--data-dir={self.data_dir}",
            f"--listen-client-urls={self.url}",
            f"--advertise-client-urls={self.url}",
            f"--listen-peer-urls={self.peer_url}",
            f"--initial-advertise-peer-urls={self.peer_url}",
            "--bcrypt-cost=4",
            "--unsafe-no-fsync",
            *flags,
        ]
        options = flag_table.flag_set().parse_as(flag_table.Options, words)
        self.task = asyncio.create_task(app.serve(config.check(options), version))
        return self.task

    async def start(self, *flags: str, version: str = DEFAULT_VERSION) -> None:
        """Start the member, and wait until it serves and knows the cluster's version. Raises what ends it."""
        task = self.launch(*flags, version=version)
        await eventually_async(
            lambda: "" if task.done() else self.say("GET /version"), lambda said: "not_decided" not in said
        )
        if task.done():
            await self.wait_end()

    async def wait_end(self) -> None:
        """Wait until the member ends by itself, and raise its error."""
        task = self.task
        assert task is not None
        self.task = None
        await asyncio.wait_for(task, 60)

    async def stop(self) -> None:
        self.client.close()
        if task := self.task:
            self.task = None
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task

    async def say(self, line: str) -> str:
        """Send one request in the notation of `dialogue`, and return its response."""
        return await asyncio.to_thread(self.client.say, line)

    async def wait(self, line: str, wanted: str) -> None:
        """Repeat a request until its response contains a text."""
        await eventually_async(lambda: self.say(line), lambda said: wanted in said)


@contextlib.asynccontextmanager
async def members(directory: Path, count: int) -> AsyncIterator[list[Member]]:
    """Yield members that have not started. They leave the process's settings alone, and are stopped at the end."""
    hash_password = passwords.hash_password
    with pytest.MonkeyPatch.context() as patch:
        collector = dict.fromkeys(("collect", "disable", "enable", "freeze"), lambda: None)
        patch.setattr(app, "gc", SimpleNamespace(**collector))
        patch.setattr(app, "THREAD_SWITCH_S", sys.getswitchinterval())
        patch.setattr(housekeeping, "HOUSEKEEPING_S", 0.03)
        patch.setattr(wal, "SEGMENT_BYTES", 1 << 18)
        patch.setattr(passwords, "hash_password", lambda password, cost=4: hash_password(password, cost))
        patch.delenv("NOTIFY_SOCKET", raising=False)
        made = [Member(directory, f"m{number}") for number in range(count)]
        async with contextlib.AsyncExitStack() as stack:
            for member in made:
                stack.push_async_callback(member.stop)
            yield made
