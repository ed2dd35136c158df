"""Carries out a verb of `kubette lab`, for the command line, the web page or a machine."""

import contextlib
import shutil

from kubette.cluster.errors import CommandError
from kubette.cluster.operations import report, session
from kubette.machines import layout
from kubette.tools.lab import exam, exam_record, exam_timer, exam_verbs, practice_verbs
from kubette.tools.lab.request import Request

# The other verbs only read, or take the lock when they have something to record.
_LOCKING = ("start", "hint", "solve", "reset", "exam", "finish")


def run(
    cluster_dir: layout.Layout,
    verb: str,
    name: str,
    wait_s: float = 0.0,
    *,
    tasks: int = exam.TASKS,
    duration_s: float = exam.DURATION_S,
    seed: int | None = None,
) -> int:
    """Print the outcome and return an exit code. An empty name means the exercise that is under way, or the next."""
    columns = shutil.get_terminal_size((0, 0)).columns
    if exam_record.under_way(cluster_dir):
        exam_timer.ensure(cluster_dir)
    return carry_out(verb, Request(cluster_dir, name, wait_s, columns, tasks, duration_s, seed=seed))


def carry_out(verb: str, request: Request) -> int:
    cluster_dir = request.cluster_dir
    if verb != "list":
        report.load(cluster_dir).refuse_if_copy("take exercises")
    with session.locked(cluster_dir, request.progress) if verb in _LOCKING else contextlib.nullcontext():
        exam_timer.end_if_due(cluster_dir, request.progress)
        if record := exam_record.under_way(cluster_dir):
            exam_verbs.during(verb, request, record)
        elif verb == "exam":
            exam_verbs.begin(request)
        elif verb == "finish":
            exam_verbs.show_result(request)
        elif verb in practice_verbs.TABLE:
            exam_verbs.refuse_if_late(verb, request)
            return practice_verbs.TABLE[verb](request)
        else:
            raise CommandError(f'unknown command "{verb}" for "kubette lab"')
    return 0
