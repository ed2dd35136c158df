"""`kubette lab list|start|hint|check|solve|reset [NAME]`: exercises on a running cluster.

Each builds its situation in seconds, grades what the learner did and says what is missing. Without NAME the one that is
under way is meant.
"""

from typing import TYPE_CHECKING

from kubette.cli import common_flags
from kubette.cluster.errors import CommandError
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet

if TYPE_CHECKING:
    from kubette.tools.lab.exercise import Exercise
    from kubette.tools.lab.session import Session

__path__: list[str] = []  # This was a package, and its modules stay importable: see moved.txt.

VERBS = ("list", "start", "hint", "check", "solve", "reset")
USAGE = f"kubette lab {'|'.join(VERBS)} [NAME]"
SOLVED_WITHIN_S = 90.0
SITUATION_WITHIN_S = 30.0


class Options(common_flags.ClusterOptions):
    wait: float = option.duration(0.0, "How long check waits for your changes to take effect.")


def flags() -> FlagSet:
    description = f"Practise with graded exercises on a running cluster: {USAGE}"
    return common_flags.flag_set("lab", description, positional=True, options=Options)


def run(options: Options) -> int:
    from kubette.machines import layout, spec
    from kubette.tools.lab import exercise, library, session

    verb, *rest = common_flags.arguments(options, USAGE, 1, 2)
    if verb not in VERBS:
        raise FlagError(f'unknown command "{verb}" for "kubette lab"')
    if "wait" in options.changed and verb != "check":
        raise FlagError(f"--wait has no meaning for {verb}")
    spec.check_name(options.name)
    known = library.load()
    lab_session = session.Session(layout.of(options.name))
    if verb == "list":
        return _list(lab_session, known)
    active = lab_session.state()["active"]
    if not rest and (verb == "start" or not active):
        raise CommandError("no exercise is under way; kubette lab list shows them, kubette lab start NAME begins one")
    name = rest[0] if rest else active
    if name not in known:
        raise CommandError(exercise.unknown(name, known))
    if verb == "start":
        return _start(lab_session, known[name], active)
    if active and name != active:
        raise CommandError(f'exercise "{active}" is under way, not "{name}"; kubette lab reset {active} gives it up')
    if verb != "reset" and not active:
        raise CommandError(f'exercise "{name}" was not started; kubette lab start {name}')
    verbs = {"hint": _hint, "check": lambda p, e: _check(p, e, options.wait), "solve": _solve, "reset": _reset}
    return verbs[verb](lab_session, known[name])


def _list(lab_session: "Session", known: "dict[str, Exercise]") -> int:
    from kubette.stdx.tables import table

    active = lab_session.state()["active"]
    rows = [("NAME", "TOPIC", "STATE", "TITLE")]
    for name, one in known.items():
        state = "under way" if name == active else "not here" if lab_session.refusal(one) else "-"
        rows.append((name, one.topic, state, one.title))
    print(table(rows))
    return 0


def _start(lab_session: "Session", one: "Exercise", active: str) -> int:
    if active:
        raise CommandError(
            f'exercise "{active}" is under way; kubette lab check {active} grades it, kubette lab reset '
            f"{active} gives it up"
        )
    if refusal := lab_session.refusal(one):
        raise CommandError(f'exercise "{one.name}" is not for this cluster: {refusal}')
    lab_session.save(one.name)
    if failed := lab_session.run(one, "setup"):
        raise CommandError(
            f'cannot set up exercise "{one.name}"; kubette lab reset {one.name} undoes the attempt\n{failed}'
        )
    if not lab_session.wait(one, bool, SITUATION_WITHIN_S):
        raise CommandError(
            f'cannot set up exercise "{one.name}", because its checks already pass; kubette lab reset '
            f"{one.name} undoes the attempt"
        )
    print(
        f"{one.title}\n\n{one.task}\n\nRun kubette lab hint for a hint (there are {len(one.hints)}), and "
        "kubette lab check to see what is still missing."
    )
    return 0


def _hint(lab_session: "Session", one: "Exercise") -> int:
    given = lab_session.state()["hints"]
    index = min(given, len(one.hints) - 1)
    lab_session.save(one.name, min(given + 1, len(one.hints)))
    print(f"hint {index + 1} of {len(one.hints)}: {one.hints[index]}")
    return 0


def _check(lab_session: "Session", one: "Exercise", wait_s: float) -> int:
    return _grade(one, lab_session.wait(one, lambda seen: not seen, wait_s))


def _grade(one: "Exercise", missing: list[str]) -> int:
    if missing:
        print(
            f"{one.name}: {len(one.checks) - len(missing)} of {len(one.checks)} done; still missing:",
            *(f"  - {text}" for text in missing),
            sep="\n",
        )
        return 1
    print(f"{one.name}: done ({len(one.checks)} of {len(one.checks)}). kubette lab reset {one.name} cleans up.")
    return 0


def _solve(lab_session: "Session", one: "Exercise") -> int:
    if failed := lab_session.run(one, "solve", lambda text: print(text, end="", flush=True)):
        raise CommandError(f'a command in the solution of "{one.name}" failed\n{failed}')
    return _grade(one, lab_session.wait(one, lambda seen: not seen, SOLVED_WITHIN_S))


def _reset(lab_session: "Session", one: "Exercise") -> int:
    failed = lab_session.run(one, "reset")
    lab_session.save("")
    if failed:
        again = f"kubette lab reset {one.name} tries again, kubette doctor says what is wrong with the cluster"
        raise CommandError(f'the reset of "{one.name}" did not undo everything; {again}\n{failed}')
    print(f"{one.name}: reset")
    return 0
