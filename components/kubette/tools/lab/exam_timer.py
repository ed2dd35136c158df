"""A daemon that warns of an exam's end, and ends it on time even if no terminal or page is open.

Its argument is the cluster's name.
If it has died with the host, the next `kubette lab` starts another, or ends an exam that is overdue.
"""

import contextlib
import fcntl
import math
import subprocess
import sys

from kubette.cluster.access import open_shells
from kubette.cluster.errors import ClusterError
from kubette.cluster.operations import report, session
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.stdx import forking, polling
from kubette.tools.lab import exam, exam_record, host_terminals, texts

_PERIOD_S = 1.0


def ensure(cluster_dir: layout.Layout) -> None:
    """Start the daemon unless it runs. It inherits the lock that shows this."""
    with (cluster_dir.root / "exam.lock").open("w") as lock, (cluster_dir.root / "logs/exam.log").open("a") as log:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return

        def detach() -> None:
            command = [sys.executable, "-P", "-m", __name__, cluster_dir.root.name]
            subprocess.Popen(command, stdin=lock, stdout=log, stderr=log, start_new_session=True)

        forking.wait(forking.start(detach))


def end_if_due(cluster_dir: layout.Layout, progress: Progress) -> None:
    if not _due(cluster_dir):
        return
    from kubette.tools.lab import sitting, workspace

    with session.locked(cluster_dir, progress):
        if record := _due(cluster_dir):  # The previous holder of the lock may have moved the deadline.
            sitting.finish(workspace.Workspace(cluster_dir, progress, progress), record)
            finish = report.typed(cluster_dir, "lab finish")
            _tell(cluster_dir, record, f"The exam's time is up. On the host, {finish} shows your result.")


def _tell(cluster_dir: layout.Layout, record: exam_record.Record, text: str) -> None:
    host_terminals.tell(record.terminals, text)
    with contextlib.suppress(ClusterError, OSError):  # The machines may be rebooting, and the exam must still end.
        open_shells.tell(cluster_dir, text)


def _due(cluster_dir: layout.Layout) -> exam_record.Record | None:
    record = exam_record.under_way(cluster_dir)
    return record if record and not record.left_s() else None


def main(name: str) -> None:
    cluster_dir = layout.of(name)
    progress = Progress()
    left_before_s = 0.0
    try:
        for _ in polling.Attempts(pause=_PERIOD_S):
            end_if_due(cluster_dir, progress)
            record = exam_record.under_way(cluster_dir)
            if not record:
                return
            left_s = record.left_s()
            if exam.is_warning_due(left_before_s, left_s):
                _tell(cluster_dir, record, f"You have {texts.clock(math.ceil(left_s))} left in the exam.")
            left_before_s = left_s
    except (ClusterError, OSError) as error:
        progress.warn(str(error))


if __name__ == "__main__":
    main(sys.argv[1])
