"""Runs one action for the page, over a WebSocket of its own.

The page sends `{"action", "values", "input", "size"}`, then keys as bytes and `{"size": [rows, columns]}`. It gets the
output as bytes, then `{"code"}`, with an `error` if the command was not run. An action that changes the cluster is also
one of the `runs`, which every open page sees.
"""

import asyncio
import contextlib
import fcntl
import json
import os
import signal
import struct
import sys
import termios
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from aiohttp import WSMsgType, web

from kubette.cluster.errors import CommandError
from kubette.machines.host import official_kubectl
from kubette.stdx import tasks
from kubette.tools.ui import actions, calls, process_groups
from kubette.tools.ui.runs import Runs, Tracked

RUNNING_MAX = 32
FIRST_WORD_TIMEOUT_S = 30.0
CHANGE_TIMEOUT_S = 900.0  # longer than the slowest exercise
TYPING_TIMEOUT_S = 3.0
_CHUNK_BYTES = 1 << 16


class Runner:
    """Serves the requests to run an action.

    `kubeconfig` is in the cluster's directory. `lines` returns the actions' command lines as the page shows them.
    """

    def __init__(self, kubeconfig: Path, lines: Callable[[], dict[str, str]], runs: Runs) -> None:
        self._kubeconfig = kubeconfig
        self._runs = runs
        self._lines = lines
        self._kubectl = str(official_kubectl.checked())
        self._running = 0

    async def serve(self, page: web.WebSocketResponse) -> None:
        self._running += 1
        try:
            if self._running > RUNNING_MAX:
                raise CommandError(f"{RUNNING_MAX} commands are running already")
            ending: dict[str, object] = {
                "code": await self._run(page, await page.receive_json(timeout=FIRST_WORD_TIMEOUT_S))
            }
        except CommandError as error:
            ending = _failed(str(error))
        except TimeoutError:
            ending = _failed("timed out")
        except OSError as error:
            ending = _failed(f"cannot run the command: {error}")
        except (ValueError, TypeError, AttributeError, struct.error) as error:
            ending = _failed(f"malformed request: {error}")
        finally:
            self._running -= 1
        with contextlib.suppress(ConnectionError):
            await page.send_json(ending)

    async def _run(self, page: web.WebSocketResponse, request: dict[str, Any]) -> int:
        name = request.get("action")
        if name not in actions.TABLE:
            raise CommandError(f'unknown action "{name}"')
        action = actions.TABLE[name]
        values = request.get("values") or {}
        shown = actions.words(self._lines()[name], values)  # This also checks the values.
        words = self._command(name, shown, values)
        if action.has_terminal:
            return await self._on_terminal(page, words, request.get("size") or (24, 80))
        given = str(request.get("input") or "").encode()
        process = await self._start(
            words, stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
        )
        node = str(values["name"]) if name == "drain" else ""
        tracked = None if action.only_shows else self._runs.begin(process, name, " ".join(shown), node)
        try:
            async with tasks.Scope() as scope, asyncio.timeout(None if action.only_shows else CHANGE_TIMEOUT_S):
                assert process.stdin is not None
                assert process.stdout is not None
                process.stdin.write(given)
                process.stdin.close()
                scope.start(_listen(page, process if action.only_shows else None))
                await _pass_on(process.stdout, page, tracked)
                return await process.wait()
        finally:
            try:
                await process_groups.end(process)
            finally:
                if tracked:
                    self._runs.end(tracked)

    def _command(self, name: str, shown: Sequence[str], values: Mapping[str, object]) -> list[str]:
        if name not in calls.CALLS:
            return [self._kubectl, *shown[1:]]
        given = {key: str(value) for key, value in values.items() if value != ""}
        return _call(self._kubeconfig.parent.name, name, given)

    async def _on_terminal(self, page: web.WebSocketResponse, words: Sequence[str], size: Sequence[int]) -> int:
        master, slave = os.openpty()
        with open(master, "rb", buffering=0) as ours:
            try:
                _resize(master, size)
                process = await self._start(words, stdin=slave, stdout=slave, stderr=slave)
            finally:
                os.close(slave)
            output = asyncio.StreamReader()
            transport, _ = await asyncio.get_running_loop().connect_read_pipe(
                lambda: asyncio.StreamReaderProtocol(output), ours
            )
            try:
                async with tasks.Scope() as scope:
                    scope.start(_listen(page, process, os.dup(master)))
                    await _pass_on(output, page, None)
                    return await process.wait()
            finally:
                transport.close()
                await process_groups.end(process)

    async def _start(self, words: Sequence[str], **streams: Any) -> asyncio.subprocess.Process:
        environment = {**os.environ, "PYTHONUNBUFFERED": "1", "TERM": "xterm-256color"}
        if words[0] == self._kubectl:
            environment["KUBECONFIG"] = str(self._kubeconfig)
        return await asyncio.create_subprocess_exec(*words, env=environment, start_new_session=True, **streams)


async def output_of_call(cluster: str, name: str, values: Mapping[str, str]) -> str:
    """Run one of `calls` for the server itself. A cancellation ends its process."""
    process = await asyncio.create_subprocess_exec(
        *_call(cluster, name, values),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
        start_new_session=True,
    )
    try:
        output, _ = await process.communicate()
    finally:
        await tasks.uninterrupted(process_groups.end(process))
    return output.decode(errors="replace")


def _call(cluster: str, name: str, values: Mapping[str, str]) -> list[str]:
    return [sys.executable, "-P", "-m", calls.__name__, cluster, name, json.dumps(values)]


def _failed(text: str) -> dict[str, object]:
    return {"code": 1, "error": f"error: {text}"}


async def _pass_on(output: asyncio.StreamReader, page: web.WebSocketResponse, tracked: Tracked | None) -> None:
    with contextlib.suppress(OSError):  # A closed terminal raises EIO.
        while chunk := await output.read(_CHUNK_BYTES):
            if tracked:
                tracked.print(chunk)
            with contextlib.suppress(ConnectionError):
                await page.send_bytes(chunk)


async def _listen(
    page: web.WebSocketResponse, process: asyncio.subprocess.Process | None, terminal: int | None = None
) -> None:
    """Listen until the page closes, then end `process` and close `terminal`."""
    try:
        async for message in page:
            if terminal is not None and message.type is WSMsgType.BINARY:
                await _type(terminal, message.data)
            elif terminal is not None and process is not None and message.type is WSMsgType.TEXT:
                _resize(terminal, json.loads(message.data).get("size"))
                process_groups.send(process, signal.SIGWINCH)  # This is not the process's controlling terminal.
    finally:
        if terminal is not None:
            os.close(terminal)
    if process is not None:
        await process_groups.end(process)


async def _type(terminal: int, keys: bytes) -> None:
    """Write keys to the terminal, and drop those that the program does not read within seconds."""
    with contextlib.suppress(OSError):  # This includes TimeoutError.
        async with asyncio.timeout(TYPING_TIMEOUT_S):
            while keys:
                try:
                    keys = keys[os.write(terminal, keys) :]
                except BlockingIOError:
                    await asyncio.sleep(0.01)


def _resize(terminal: int, size: Sequence[int]) -> None:
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", *size, 0, 0))
