"""The verbs of `kubette lab` that begin and end an exam, and what the others mean while it lasts.

`sitting` is imported late, because reading a task needs no checkpoints.
"""

from kubette.cluster.errors import CommandError
from kubette.stdx.tables import table
from kubette.tools.lab import attempt, exam_record, exam_timer, host_terminals, practice_verbs, texts
from kubette.tools.lab.exam_record import Record
from kubette.tools.lab.request import Request

_DURATION_S_MAX = 24 * 3600


def begin(request: Request) -> None:
    from kubette.tools.lab import sitting

    if request.tasks < 1:
        raise CommandError(f"an exam needs at least one task, got {request.tasks}")
    if not 0 < request.duration_s <= _DURATION_S_MAX:
        raise CommandError("an exam's time must be above 0, and at most 24h")
    if _has_just_ended(request):  # A new exam would replace a result that the learner may not have seen.
        raise _over(request)
    sources = request.sources()
    practice_verbs.make_room(request)
    record = sitting.begin(request.workspace(), sources, request.tasks, request.duration_s, request.seed)
    exam_timer.ensure(request.cluster_dir)
    _list(request, record, opened=1)
    request.say("")
    _open(request, record, 1, is_first=True)


def during(verb: str, request: Request, record: Record) -> None:
    opened = _open_number(request, record)
    if verb == "list":
        _list(request, record, opened)
    elif verb == "task":
        number = _number(request, record, opened or 1)
        _show(request, record, number)
        if number != opened:
            start = request.typed(f"start {number}")
            request.say(f"This task is not open. Run {start} before you work on it.")
    elif verb == "start":
        following = opened % len(record.tasks) + 1
        _open(request, record, _number(request, record, following))
    elif verb == "finish":
        _finish(request, record)
    else:
        raise CommandError(
            f'an exam is under way, so "{verb}" is not available; {request.typed("list")} shows its tasks, and '
            f"{request.typed('finish')} ends it"
        )


def refuse_if_late(verb: str, request: Request) -> None:
    """Tell a learner who asks for another task that the time has run out."""
    means_task = request.name.isdecimal() or not request.name
    if verb in ("start", "task") and means_task and _has_just_ended(request):
        raise _over(request)


def show_result(request: Request) -> None:
    record = exam_record.read(request.cluster_dir)
    if record is None:
        raise CommandError(f"no exam was started in this cluster; {request.typed('exam')} begins one")
    request.say(texts.of_result(record.result(request.cluster_dir.load().style)))
    if _open_number(request, record):
        request.say(f"{request.typed('reset')} returns the cluster to its state before the exam.")


def _open(request: Request, record: Record, number: int, is_first: bool = False) -> None:
    from kubette.tools.lab import sitting

    record.terminals.update(host_terminals.own())
    record.save(request.cluster_dir)
    _show(request, record, number)  # The learner reads the task during the switch.
    sitting.open_task(request.workspace(), record, number, is_first)
    request.say("The task is ready.")


def _finish(request: Request, record: Record) -> None:
    from kubette.tools.lab import sitting

    sitting.finish(request.workspace(), record)
    show_result(request)


def _open_number(request: Request, record: Record) -> int:
    return record.number_of(attempt.read(request.cluster_dir))


def _has_just_ended(request: Request) -> bool:
    record = exam_record.read(request.cluster_dir)
    return bool(record and _open_number(request, record))


def _over(request: Request) -> CommandError:
    return CommandError(
        f"the exam is over; on the host, {request.typed('finish')} shows the result, and {request.typed('reset')} "
        "cleans up"
    )


def _number(request: Request, record: Record, default: int) -> int:
    if not request.name:
        return default
    if request.name not in map(str, range(1, len(record.tasks) + 1)):
        raise CommandError(f'an exam is under way, and its tasks are 1 to {len(record.tasks)}, not "{request.name}"')
    return int(request.name)


def _list(request: Request, record: Record, opened: int) -> None:
    """List the tasks. Their names and titles would give causes away."""
    rows = [("TASK", "DOMAIN", "STATE")]
    for number, task in enumerate(record.tasks, 1):
        rows.append((str(number), task.source.exercise().topic, "open" if number == opened else task.state))
    request.say(table(rows))
    request.say("", f"You have {texts.clock(record.left_s())} left.")
    request.say(f"{request.typed('start N')} opens a task. On the host, {request.typed('finish')} ends the exam.")


def _show(request: Request, record: Record, number: int) -> None:
    source = record.tasks[number - 1].source
    one = source.exercise()
    heading = f"Task {number} of {len(record.tasks)} ({one.topic}), with {texts.clock(record.left_s())} left"
    request.say_task(heading, one.task)
    request.warn_of_backend(source)
