"""Carries out an exam: it draws the tasks, moves between them, and grades them. The caller holds the cluster's lock.

Only one task is in the cluster at a time. On leaving it, the learner's work is graded and saved in a checkpoint. The
next task begins from the state before the exam, or from its own checkpoint. So no task can break another, and sixteen
of them need the memory of one cluster.
"""

import dataclasses
import random
from collections.abc import Sequence

from kubette.cluster.errors import CommandError, NotReadyError
from kubette.cluster.operations import report
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.printable import printable
from kubette.tools.lab import attempt, course, exam, texts
from kubette.tools.lab.attempt import Attempt
from kubette.tools.lab.exam_record import Record, Task
from kubette.tools.lab.exercise import Check
from kubette.tools.lab.library import Source
from kubette.tools.lab.session import Session
from kubette.tools.lab.workspace import Workspace

# The learner's last change may need time to take effect. But one who only skips a task should not have to wait long.
_GRACE_S = 5.0
_GRACE_WITH_PROGRESS_S = 30.0
_API_IS_READY = Check("timeout 5 kubectl get --raw=/readyz", "the API server is not ready")


def begin(
    space: Workspace, sources: Sequence[Source], count: int, duration_s: float, seed: int | None = None
) -> Record:
    generator = random.Random(seed)
    session = Session(space.cluster_dir)
    # The variants come first, because their names decide the preconditions.
    variants = [course.varied(source, generator.randrange(1, 2**32), session) for source in sources]
    usable = _usable(space, variants)
    if not usable:
        raise CommandError("cannot start an exam: none of the exercises suits an exam on this cluster")
    if len(usable) < count:
        space.progress.say(f"note: there are exercises for only {len(usable)} of {count} tasks")
    drawn = exam.draw([source.exercise() for source in usable], count, generator)
    checkpoint = space.save_before("exam")
    record = Record([Task(usable[position]) for position in drawn], checkpoint, SYSTEM_CLOCK.host_wall() + duration_s)
    record.save(space.cluster_dir)
    return record


def _usable(space: Workspace, sources: Sequence[Source]) -> list[Source]:
    session = Session(space.cluster_dir, as_admin=True)
    if session.failing([_API_IS_READY]):
        raise CommandError(f"cannot start an exam: {_API_IS_READY.missing}")
    left_out: dict[str, list[str]] = {}
    suitable = []
    for source in sources:
        exercise = source.exercise()
        if not exercise.suits_exam:
            continue
        if refusal := session.refusal(exercise):
            left_out.setdefault(refusal, []).append(source.name)
        else:
            suitable.append(source)
    # Many exercises have the same preconditions, so each is checked once.
    checks: set[Check] = set()
    for source in suitable:
        checks.update(source.exercise().preconditions())
    # A verbose check would add its output to the message, by which it is recognised below.
    lacking = set(session.failing([dataclasses.replace(check, verbose=False) for check in checks]))
    names = (session.cluster.name, session.cluster.first_server.name)
    usable = []
    for source in suitable:
        reasons = [check.missing for check in source.exercise().preconditions() if check.missing in lacking]
        if reasons:
            left_out.setdefault(texts.with_names(reasons[0], *names), []).append(source.name)
        else:
            usable.append(source)
    if left_out:
        space.progress.say(texts.left_out(left_out))
    return usable


def open_task(space: Workspace, record: Record, number: int, is_first: bool = False) -> None:
    """Put a task into the cluster. The learner gets back the time that this takes."""
    current = attempt.read(space.cluster_dir)
    if current and current.is_set_up and record.number_of(current) == number:
        return
    left_s = record.left_s()
    task = record.tasks[number - 1]
    try:
        if not is_first:
            _leave(space, record)
        if space.has_checkpoint(task.checkpoint):
            _resume(space, record, task)
            return
        if not is_first:
            space.return_to(record.checkpoint)
        _set_up(space, record, number)
    finally:
        record.ends_at = SYSTEM_CLOCK.host_wall() + left_s
        record.save(space.cluster_dir)


def _leave(space: Workspace, record: Record) -> None:
    current = attempt.read(space.cluster_dir)
    if current and space.is_untouched(current):
        # A task that was only read is set up again when the learner returns, which needs no boot.
        task = _grade(space, record, 0.0)
        if task and not task.credit and not task.checkpoint:
            return
    task = _grade(space, record, _GRACE_S)
    work = space.put_aside(f"exam-{task.source.name}" if task else "exam", record.checkpoint)
    if task and current:
        task.checkpoint = work.name
        record.save(space.cluster_dir)
        # If the switch stops halfway, the next one must not grade what is left of this task.
        current.is_set_up = False
        current.save(space.cluster_dir)


def _resume(space: Workspace, record: Record, task: Task) -> None:
    try:
        space.resume(task.checkpoint, record.checkpoint, waits=not task.is_broken)
    except NotReadyError as error:
        space.progress.warn(str(error))


def _set_up(space: Workspace, record: Record, number: int) -> None:
    task = record.tasks[number - 1]
    try:
        task.missing = space.set_up(Attempt(task.source, record.checkpoint, exam_task=number))
    except CommandError as error:
        task.is_void = True
        outcome = f"Task {number} does not count. The exam goes on with the other tasks."
        raise CommandError(printable(str(error), outcome)) from None
    task.note_start()


def _grade(space: Workspace, record: Record, grace_s: float) -> Task | None:
    """Grade the task that is in the cluster, if there is one, and return it."""
    current = attempt.read(space.cluster_dir)
    number = record.number_of(current)
    if not current or not number or not current.is_set_up:
        return None
    if not space.cluster_dir.is_running():
        up = report.typed(space.cluster_dir, "up")
        raise CommandError(f"cannot grade task {number}: the cluster is stopped; {up} starts it")
    task = record.tasks[number - 1]
    exercise = current.exercise
    session = current.session(space.cluster_dir)
    with space.progress.phase(f"Handing in task {number}"):
        try:
            missing = session.wait(exercise, lambda seen: not seen, grace_s)
            has_progress = task.credit or dataclasses.replace(task, missing=missing).credit
            if missing and has_progress and grace_s:
                missing = session.wait(exercise, lambda seen: not seen, _GRACE_WITH_PROGRESS_S)
            task.is_broken = bool(missing and (exercise.doctor or session.failing([_API_IS_READY])))
        except CommandError as error:  # The learner has turned a machine off.
            missing = [str(error), *(check.missing for check in exercise.checks)]
            task.is_broken = True
    task.missing = missing
    return task


def finish(space: Workspace, record: Record) -> None:
    """End the exam. Its last task stays in the cluster until a reset. After the deadline, no change is waited for."""
    _grade(space, record, _GRACE_S if record.left_s() else 0.0)
    record.is_over = True
    record.save(space.cluster_dir)
    for task in record.tasks:
        if task.credit == 1:
            course.record(task.source, has_seen_solution=False)
