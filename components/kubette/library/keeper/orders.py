"""The caller's side of the daemon: starting it, and telling it what to do."""

import itertools
import json
import os
import socket
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from kubette.cluster import host_checks
from kubette.cluster.access.log_tail import tail
from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import ClusterError, CommandError, NotReadyError, PhaseError
from kubette.kernel import descriptors
from kubette.library.keeper import runs
from kubette.machines import layout
from kubette.machines.disk import own_python
from kubette.machines.isolation import apparmor
from kubette.stdx.printable import multiline, with_log

_DAEMON = "kubette.library.keeper.daemon"


class Order:
    """An order that was sent to the daemon. Waiting needs no timeout, because each of the daemon's steps has one."""

    def __init__(self, cluster_dir: layout.Layout, answer_fd: int, run: runs.Run) -> None:
        self.cluster_dir = cluster_dir
        self._run = run
        self._answers = os.fdopen(answer_fd, "rb")
        self._line = b""

    def wait(self) -> layout.Layout:
        """Wait for the daemon to carry the order out, and return the cluster's directory. Raises ClusterError."""
        if not self._answers.closed:
            with self._answers:
                self._line = self._answers.readline()
        if not self._line:
            raise ClusterError(with_log("the daemon of this run's clusters has ended", tail(self._run.log)))
        outcome = json.loads(self._line)
        if isinstance(outcome, str):
            raise ClusterError(multiline(outcome))  # The daemon has made it printable.
        if outcome and "notReady" in outcome:
            error = NotReadyError(self.cluster_dir.root.name, PhaseError(*outcome["notReady"]))
            error.diagnosis = multiline(outcome["diagnosis"])
            error.add_note(error.diagnosis)
            raise error
        return self.cluster_dir

    def reason(self) -> str:
        """Wait for a rollback. Return why it could not be done in place, or nothing. Raises ClusterError."""
        self.wait()
        return str(json.loads(self._line)["reason"])


class Orders:
    """Sends orders to the daemon.

    The clusters are in `home`, and their names begin with `prefix`. Raises ClusterError.
    """

    def __init__(self, home: Path | None = None, prefix: str = runs.PYTEST) -> None:
        home = home or layout.home()
        self._prefix = prefix
        try:
            host_checks.check_folder(home)
            self._run, self._lock = runs.begin(home)
        except (CommandError, OSError) as error:
            raise ClusterError(str(error)) from None
        self._numbers = itertools.count(1)
        self._socket, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        named = own_python.folders()
        myself = descriptors.pidfd_open(os.getpid())
        python = own_python.write(self._run.python_dir, named) if named else sys.executable
        with theirs, open(self._run.log, "ab") as log:
            command = [str(python), "-P", "-m", _DAEMON, str(self._run.folder), str(theirs.fileno()), str(myself)]
            # A session of its own: neither Ctrl-C nor the kill of a process group reaches it.
            self._daemon = subprocess.Popen(
                apparmor.under_profile(command),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, "KUBETTE_HOME": str(self._run.home)},
                pass_fds=(theirs.fileno(), myself, self._lock),
                start_new_session=True,
            )
        os.close(myself)

    def start(self, config: ClusterConfig, is_reused: bool = False) -> Order:
        """Order a new cluster. Only one that `is_reused` can be refreshed later."""
        cluster_dir = self._next_dir()
        return self._give(cluster_dir, do="start", settings=config.to_dict(), is_reused=is_reused)

    def refresh(self, cluster_dir: layout.Layout) -> Order:
        return self._give(cluster_dir, do="refresh")

    def roll_back(self, cluster_dir: layout.Layout, checkpoint: str, programs: Sequence[int], reboot: bool) -> Order:
        return self._give(cluster_dir, do="rollback", checkpoint=checkpoint, programs=programs, reboot=reboot)

    def fork(self, source: layout.Layout) -> Order:
        return self._give(self._next_dir(), do="fork", source=source.root.name)

    def remove(self, cluster_dir: layout.Layout) -> Order:
        return self._give(cluster_dir, do="remove")

    def _next_dir(self) -> layout.Layout:
        return self._run.cluster_dir(next(self._numbers), self._prefix)

    def _give(self, cluster_dir: layout.Layout, **order: object) -> Order:
        answer_fd, theirs = os.pipe()
        try:
            socket.send_fds(self._socket, [json.dumps({**order, "name": cluster_dir.root.name}).encode()], [theirs])
        except ConnectionError:
            pass  # Whoever waits for the response learns that the daemon has ended.
        finally:
            os.close(theirs)
        return Order(cluster_dir, answer_fd, self._run)

    def close(self) -> None:
        """End the run, and wait until nothing of it is left."""
        self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()
        self._daemon.wait()
        os.close(self._lock)
        if self._run.folder.exists():
            raise ClusterError(
                with_log("clusters of this run are left, for the next run to remove", tail(self._run.log))
            )
