"""Moves a process into a user namespace in which the only user has another number. `runtime/one_id/` says why.

A process can enter a namespace only by its own system call. So its next call is replaced by `unshare`, and is then
made again.
"""

import os
from collections.abc import Callable
from pathlib import Path

from kubette.kernel import ptrace, syscalls

_UNSHARE = {"x86_64": 272, "aarch64": 97}


class UserSwitch:
    """One process's switch to another user. `finished` is called with whether it has succeeded.

    The kernel moves only a process with a single thread. With `awaits_exec`, the switch waits until the process has
    executed a program, which any of its `threads` may do.
    """

    def __init__(
        self, threads: set[int], uid: int, gid: int, awaits_exec: bool, finished: Callable[[bool], None]
    ) -> None:
        self.threads = threads
        self.awaits_exec = awaits_exec
        self.finished = finished
        self._maps = {"uid_map": uid, "gid_map": gid}
        self._own_call: ptrace.SavedCall | None = None

    def advance(self, pid: int, entry: ptrace.Entry | None) -> bool | None:
        """Act on a stop at the start or the end of a call. Return the outcome, or None while there is none."""
        if self._own_call is None:
            if entry is not None:
                self._own_call = ptrace.replace_call(pid, _UNSHARE[os.uname().machine], syscalls.CLONE_NEWUSER)
            return None
        if ptrace.restore_call(pid, self._own_call) < 0:
            return False
        try:
            for name, number in self._maps.items():
                Path(f"/proc/{pid}/{name}").write_text(f"{number} 0 1")
        except OSError:
            return False
        return True
