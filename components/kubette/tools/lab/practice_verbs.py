"""The verbs of `kubette lab` outside an exam. Each returns an exit code."""

import os

from kubette.cluster.errors import CommandError
from kubette.cluster.operations import report
from kubette.cluster.operations.session import locked
from kubette.stdx import shell_quoting
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.printable import multiline, prefixed, printable
from kubette.stdx.tables import table
from kubette.tools.lab import attempt, backends, course, exercise, library, texts
from kubette.tools.lab.attempt import Attempt
from kubette.tools.lab.library import Source
from kubette.tools.lab.request import Request
from kubette.tools.lab.session import Session

SOLVED_WITHIN_S = 90.0


def _list(request: Request) -> int:
    sources = request.sources()
    session = attempt.session_after_reset(request.cluster_dir) if request.cluster_dir.exists() else None
    states = course.passed()
    outages = [] if request.name else library.outages()
    summary = f"You have done {_share_done(sources, states)}."
    if outages:
        summary += f" The outages are not part of the course, and you have done {_share_done(outages, states)}."
    current = attempt.read(request.cluster_dir)
    if current and not current.has_passed and not current.exam_task:
        states[current.source.key] = "under way"
    rows = [("NAME", "TOPIC", "STATE", "DIFFICULTY", "TITLE")]
    for source in [*sources, *outages]:
        one = source.exercise()
        state = "not here" if session and session.refusal(one) else "-"
        name = source.name if source.is_own else os.path.relpath(source.key)
        rows.append((name, one.topic, states.get(source.key, state), one.difficulty, one.title))
    request.say(table(rows))
    request.progress.say(summary)
    return 0


def _share_done(sources: list[Source], passed: dict[str, str]) -> str:
    return f"{sum(source.key in passed for source in sources)} of {len(sources)}"


def _start(request: Request) -> int:
    session = attempt.session_after_reset(request.cluster_dir)
    sources = [course.varied(source, request.seed or 0, session) for source in request.sources()]
    if len(sources) == 1:
        _check_suits(request, sources[0])
    elif not course.remaining(sources, session):
        raise CommandError("you have done all of these exercises that suit this cluster; name one to repeat it")
    previous = _to_be_undone(request)
    space = request.workspace()
    first = sources[0] if len(sources) == 1 else course.remaining(sources, session)[0]
    # The learner reads the task during the switch. One that may be skipped for lack of a tool has to wait. So does
    # that of an outage, which tells the learner to look at a failure that has not begun yet.
    is_shown = previous is not None and not first.is_outage and _has_what_it_requires(request, first)
    if is_shown:
        _announce(request, first)
    if previous:
        space.undo(previous)
    source = _choose(request, sources)
    _check_suits(request, source)  # A checkpoint's record lacks the control planes that the learner has joined by hand.
    if not first.is_outage and (not is_shown or source is not first):
        _announce(request, source)
    following = _following(request, source, sources)
    begun = Attempt(source, space.starting_point(source), following, started_at=SYSTEM_CLOCK.host_wall())
    try:
        space.set_up(begun)
    except CommandError:
        space.undo(begun)
        raise
    if first.is_outage:
        _announce(request, source)
    request.say("The task is ready.")
    return 0


def _has_what_it_requires(request: Request, source: Source) -> bool:
    try:
        return not Session(request.cluster_dir, as_admin=source.is_own).failing(source.exercise().requires)
    except CommandError:  # A machine is off until the previous exercise has been undone.
        return False


def _announce(request: Request, source: Source) -> None:
    _show(request, Attempt(source))
    request.say("")


def make_room(request: Request) -> None:
    """Undo a passed exercise or an ended exam, and refuse to drop an unfinished exercise."""
    if previous := _to_be_undone(request):
        request.workspace().undo(previous)


def _to_be_undone(request: Request) -> Attempt | None:
    current = attempt.read(request.cluster_dir)
    if current and not current.has_passed and not current.exam_task:
        raise CommandError(
            f'exercise "{current.name}" is under way; {request.typed("check")} grades it, and '
            f"{request.typed('reset')} gives it up"
        )
    if not request.cluster_dir.is_running():
        up = report.typed(request.cluster_dir, "up")
        raise CommandError(f'cluster "{request.cluster_dir.root.name}" is not running; {up} starts it')
    return current


def _check_suits(request: Request, source: Source) -> None:
    session = attempt.session_after_reset(request.cluster_dir)
    if refusal := session.refusal(source.exercise()):
        lines = [f'exercise "{source.name}" is not for this cluster: {refusal}']
        if advice := backends.advice(source.backend, session.cluster):
            lines.append(prefixed("It ", advice))
        raise CommandError(printable(*lines))


def _choose(request: Request, sources: list[Source]) -> Source:
    """Return the only exercise, or the first of a course that is not done and does not lack a tool."""
    session = Session(request.cluster_dir, as_admin=sources[0].is_own)
    *earlier, chosen = sources if len(sources) == 1 else course.remaining(sources, session)
    for source in earlier:
        lacking = session.failing(source.exercise().requires)
        if not lacking:
            chosen = source
            break
        request.progress.say(prefixed(f"note: {source.name} is skipped, because ", _with_names(session, lacking[0])))
    if lacking := session.failing(chosen.exercise().preconditions()):
        raise CommandError(prefixed(f'cannot start exercise "{chosen.name}": ', _with_names(session, lacking[0])))
    return chosen


def _with_names(session: Session, advice: str) -> str:
    return multiline(texts.with_names(advice, session.cluster.name, session.machine(exercise.FIRST)))


def _following(request: Request, source: Source, sources: list[Source]) -> str:
    if source.is_outage:
        sources = library.outages()
    elif source.is_own:
        sources, _ = library.find("")
    remaining = course.remaining(sources, Session(request.cluster_dir), after=source.key)
    if not source.is_own:  # A teacher's directory stands for its next exercise, and only it knows the one after that.
        return os.path.realpath(request.name) if remaining else ""
    return next((each.key for each in remaining if _has_what_it_requires(request, each)), "")


def _show(request: Request, current: Attempt) -> None:
    one = current.exercise
    steps = len(current.source.documents)
    position = f" (step {current.step + 1} of {steps})" if steps > 1 else ""
    request.say_task(one.title + position, one.task)
    request.say("These commands work there too:")
    rows = [(f"  {request.typed('task')}", "shows this task again.")]
    if one.hints:
        rows.append((f"  {request.typed('hint')}", "gives you a hint."))
    is_graded = current.source.is_graded(current.step)
    effect = "says what is still missing." if is_graded else "ends this step, which is not graded."
    rows.append((f"  {request.typed('check')}", effect))
    request.say(table(rows))
    if not current.step:
        request.warn_of_backend(current.source)


def _named(request: Request) -> Attempt | None:
    """Return the attempt, if there is one. Refuse a name that means another exercise."""
    current = attempt.read(request.cluster_dir)
    if not request.name or (current and request.name == current.name):
        return current
    keys = [source.key for source in request.sources()]
    if current and current.source.key not in keys:
        reset = request.typed("reset")
        raise CommandError(f'exercise "{current.name}" is under way, not "{request.name}"; {reset} gives it up')
    return current


def _current(request: Request) -> Attempt:
    current = _named(request)
    if current is None and request.name:
        start = request.typed(f"start {shell_quoting.quote(request.name)}")
        raise CommandError(f'exercise "{request.name}" was not started; {start} begins it')
    if current is None:
        raise CommandError(f"no exercise is under way; {request.typed('start')} begins the next one")
    if not current.is_set_up:
        raise CommandError(f'the setup of "{current.name}" has not finished; {request.typed("reset")} undoes it')
    return current


def _refuse_during_setup(request: Request) -> None:
    """The verbs that do not wait for the cluster's lock can meet a setup that another command is running."""
    current = _named(request)
    if current and attempt.is_being_set_up(request.cluster_dir, current):
        raise CommandError(f'exercise "{current.name}" is still being set up; try again when its task is ready')


def _task(request: Request) -> int:
    _refuse_during_setup(request)
    _show(request, _current(request))
    return 0


def _hint(request: Request) -> int:
    current = _current(request)
    hints = current.exercise.hints
    if not hints:
        request.say("This task has no hints.")
        return 0
    current.hints = min(current.hints + 1, len(hints))
    current.save(request.cluster_dir)
    request.say(multiline(f"hint {current.hints} of {len(hints)}: {hints[current.hints - 1]}"))
    return 0


def _check(request: Request) -> int:
    _refuse_during_setup(request)
    return _grade(request, _current(request), request.wait_s)


def _grade(request: Request, graded: Attempt, wait_s: float) -> int:
    one = graded.exercise
    missing = graded.session(request.cluster_dir).wait(one, lambda seen: not seen, wait_s)
    if missing:
        request.say(f"{one.name}: {len(one.checks) - len(missing)} of {len(one.checks)} done; still missing:")
        request.say(*texts.still_missing(missing))
        request.warn_of_backend(graded.source)
        return 1
    with locked(request.cluster_dir, request.progress):
        # A reset in another terminal also makes the checks of a repair pass.
        current = attempt.read(request.cluster_dir)
        if current is None or (current.started_at, current.step) != (graded.started_at, graded.step):
            raise CommandError(f'cannot grade "{one.name}": another command has ended its task')
        if current.step + 1 < len(current.source.documents):
            _advance(request, current)
        else:
            _pass(request, current)
    return 0


def _advance(request: Request, current: Attempt) -> None:
    outcome = "is done" if current.source.is_graded(current.step) else "has no check, so nothing was graded"
    current.step += 1
    current.hints = 0
    request.say(f"{current.name}: step {current.step} {outcome}.", "")
    request.workspace().set_up(current)
    _show(request, current)


def _pass(request: Request, current: Attempt) -> None:
    if not current.has_seen_solution and not current.source.is_scenario:
        request.say_explanation(current.exercise.explanation)
    if not current.has_passed:
        # The result of an exam shows the solution of each task that was opened.
        course.record(current.source, current.has_seen_solution or bool(current.exam_task))
        current.has_passed = True
        current.save(request.cluster_dir)
    count = len(current.exercise.checks)
    outcome = f"done ({count} of {count})"
    if not current.source.is_graded(current.step):
        outcome = "the last step has no check, so nothing was graded"
    request.say(f"{current.name}: {outcome}. {request.typed('reset')} cleans up.")
    if current.following:
        start = request.typed(f"start {shell_quoting.quote(current.following)}")
        request.say(f"{start} does that too, and begins the next exercise.")


def _solve(request: Request) -> int:
    current = _current(request)
    one = current.exercise
    session = current.session(request.cluster_dir)
    has_script = bool(one.steps("solve", session.cluster.style))
    if not has_script and not one.explanation:
        raise CommandError(f'cannot solve "{one.name}": its author has given no solution')
    current.has_seen_solution = True
    current.save(request.cluster_dir)
    request.say_explanation(one.explanation)
    if not has_script:
        request.say(f"This solution is for you to type. {request.typed('check')} then grades it.")
        return 0
    if failed := session.run_script(one, "solve", lambda text: request.say(multiline(text.removesuffix("\n")))):
        raise CommandError(printable(f'a command in the solution of "{one.name}" failed', failed))
    return _grade(request, current, SOLVED_WITHIN_S)


def _reset(request: Request) -> int:
    current = _named(request)
    if current is None:
        request.say("No exercise is under way, so there is nothing to reset.")
        return 0
    request.workspace().undo(current)
    request.say(f"{'exam' if current.exam_task else current.name}: reset")
    return 0


TABLE = {
    "list": _list,
    "start": _start,
    "task": _task,
    "hint": _hint,
    "check": _check,
    "solve": _solve,
    "reset": _reset,
}
