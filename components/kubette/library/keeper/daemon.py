"""The daemon that boots a run's clusters (`ps` shows `kubette: keeper RUN`). It removes them when its caller has
ended, however that was.

It has one thread, and has imported every program once. So a forked child boots a cluster as `kubette up` does, but
saves a second of imports. An order is a JSON object with a descriptor, which receives a one-line response. That is
null, an error message, or an object with the `reason` for which a rollback could not be done in place.
"""

import contextlib
import json
import os
import select
import signal
import socket
import sys
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

import setproctitle

from kubette.cluster import images, lifecycle
from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import ClusterError, NotReadyError, PhaseError
from kubette.library.keeper import booting, prepared, runs
from kubette.machines import layout
from kubette.machines.isolation import namespaces
from kubette.machines.supervision import warm
from kubette.stdx import forking, json_lines
from kubette.stdx.printable import printable, with_log

ORDER_BYTES_MAX = 1 << 16
_EXPLAINED = (ClusterError, OSError)


class Daemon:
    def __init__(self, run: runs.Run) -> None:
        self._run = run
        self._states = prepared.States(run.home / runs.FOLDER / "prepared")
        self._children: set[int] = set()

    def serve(self, orders: socket.socket, caller_fd: int) -> None:
        """Serve until the caller says so or ends. Its descriptor shows that even if a child of it holds the socket."""
        try:
            self._fork(lambda: _sweep(self._run.home))
            while caller_fd not in select.select([orders.fileno(), caller_fd], [], [])[0]:
                order, fds, _, _ = socket.recv_fds(orders, ORDER_BYTES_MAX, 1)
                if not order:
                    break
                self._reap()
                self._take(json.loads(order), fds[0])
        finally:
            for which in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
                signal.signal(which, signal.SIG_IGN)
            for child in self._children:
                os.kill(child, signal.SIGTERM)
            for child in self._children:
                os.waitpid(child, 0)
            _remove(self._run)
            self._reap()

    def _take(self, order: dict[str, Any], answer_fd: int) -> None:
        def work() -> None:
            forking.close_all_but({0, 1, 2, answer_fd})
            outcome = self._outcome(order)
            with contextlib.suppress(BrokenPipeError):
                os.write(answer_fd, json_lines.encode(outcome))
            if order["do"] == "remove" and outcome is None:
                booting.remove(layout.of(order["name"]))  # its ports are free, and no test need wait for the disk

        self._fork(work)
        os.close(answer_fd)

    def _outcome(self, order: dict[str, Any]) -> str | dict[str, object] | None:
        cluster_dir = layout.of(order["name"])
        try:
            if order["do"] == "refresh":
                return {"reason": booting.refresh(cluster_dir)}
            if order["do"] == "rollback":
                reason = booting.roll_back(cluster_dir, order["checkpoint"], order["programs"], order["reboot"])
                return {"reason": reason}
            if order["do"] == "start":
                booting.start(cluster_dir, ClusterConfig.from_dict(order["settings"]), self._states)
                if order["is_reused"]:
                    booting.remember(cluster_dir)
            elif order["do"] == "fork":
                booting.start_fork(layout.of(order["source"]), cluster_dir)
            else:
                booting.stop(cluster_dir)
                return None
            images.mark_temporary(cluster_dir, self._run.folder.name)
        except NotReadyError as error:
            from kubette.tools.doctor import verdict

            verdict.diagnose(error)
            cause = error.cause
            return {"notReady": [cause.component, str(cause), cause.tail], "diagnosis": error.diagnosis}
        except PhaseError as error:
            return with_log(str(error), error.tail)
        except _EXPLAINED as error:
            return printable(str(error))
        return None

    def _fork(self, work: Callable[[], None]) -> None:
        def logged() -> None:
            try:
                work()
            except Exception:  # The test that waits for an answer shows this output.
                traceback.print_exc()

        self._children.add(forking.start(logged))

    def _reap(self) -> None:
        with contextlib.suppress(ChildProcessError):
            while child := os.waitpid(-1, os.WNOHANG)[0]:
                self._children.discard(child)


def _remove(run: runs.Run) -> None:
    """Remove a run's clusters. If that fails, the run's directory stays, so that a later run can try again."""
    failures = []
    for cluster_dir in run.cluster_dirs():
        try:
            booting.remove(cluster_dir)
        except _EXPLAINED as error:
            failures.append(error)
    if failures:
        raise ExceptionGroup(f"cannot remove the clusters of run {run.folder.name}", failures)
    # This comes last, so that a later test that loads the same image finds its layers unpacked.
    images.release(run.folder.name)
    run.remove()


def _sweep(home: Path) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # a short run waits for it
    for run, _ in runs.abandoned(home):
        _remove(run)


def main(folder: str, orders_fd: str, caller_fd: str) -> None:
    run = runs.Run(Path(folder))
    setproctitle.setproctitle(f"kubette: keeper {run.folder.name}")
    # This makes the supervisors its children, so a runner that kills the whole process tree finds them.
    namespaces.adopt_orphans()
    warm.load()
    lifecycle.interrupt_on_signals()
    with contextlib.suppress(KeyboardInterrupt):
        Daemon(run).serve(socket.socket(fileno=int(orders_fd)), int(caller_fd))


if __name__ == "__main__":
    main(*sys.argv[1:])
