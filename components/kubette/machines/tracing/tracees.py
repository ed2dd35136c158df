"""Seizes threads, and remembers which ones this thread traces."""

import contextlib
import os
import threading
from collections.abc import Callable, Iterable
from pathlib import Path

from kubette.kernel import ptrace

SWEEPS_MAX = 10  # A family that forks all the time must not keep us for ever.
FORBIDDEN = "this host forbids ptrace (kernel.yama.ptrace_scope, or a seccomp profile)"


class Tracees:
    """The threads that we trace. `prepare` is called before one is seized, and raises OSError if none can be."""

    def __init__(self, prepare: Callable[[], None]) -> None:
        self.threads: set[int] = set()
        self._prepare = prepare

    def seize(self, thread: int) -> None:
        """Trace a thread and its future children, unless it has ended. Raises OSError with the reason."""
        try:
            self._prepare()
        except PermissionError as error:
            raise OSError(error.errno, FORBIDDEN) from None
        try:
            ptrace.watch_programs(thread)
        except OSError as error:
            fields = status_of(thread)
            if not fields or fields["State"][0] in "ZX":
                return
            # We already trace the child of a traced thread.
            if int(fields["TracerPid"]) != threading.get_native_id():
                why = FORBIDDEN if fields["TracerPid"] == "0" else "it has a debugger"
                raise OSError(error.errno, f"cannot trace {fields['Name']}: {why}") from None
        self.threads.add(thread)

    def seize_all(self, family: Callable[[], Iterable[int]]) -> list[str]:
        """Trace every thread of these processes. Return the reasons why some could not be traced."""
        refusals = []
        tried = set(self.threads)
        for _ in range(SWEEPS_MAX):
            fresh = [thread for pid in family() for thread in ptrace.threads(pid) if thread not in tried]
            if not fresh:
                break
            tried.update(fresh)
            for thread in fresh:
                try:
                    self.seize(thread)
                except OSError as error:
                    refusals.append(str(error.strerror))
        return refusals

    def interrupt(self, threads: Iterable[int]) -> None:
        """Make these threads stop soon. Only at a stop can a tracer release a thread, or ask to see its calls."""
        for thread in list(threads):
            try:
                ptrace.interrupt(thread)
            except ProcessLookupError:
                self.threads.discard(thread)


def status_of(thread: int) -> dict[str, str]:
    """Return the fields of a thread's status in /proc, or none if it is gone."""
    fields = {}
    with contextlib.suppress(OSError):
        for line in Path(f"/proc/{thread}/status").read_bytes().splitlines():
            name, _, value = os.fsdecode(line).partition(":")
            fields[name] = value.strip()
    return fields


def program_name(thread: int) -> str:
    """Return the name of a thread's process. A thread may have a name of its own."""
    pid = int(status_of(thread).get("Tgid", thread))
    return status_of(pid).get("Name", "?")
