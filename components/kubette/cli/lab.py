"""`kubette lab`: a course of graded exercises on a running cluster, and a timed exam."""

from kubette.cli import common_flags
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.tools.lab import exam

_SUMMARIES = {
    "list": "List the course and your progress, or the tasks of the exam.",
    "start": "Begin the exercise NAME, or the next one. In an exam, open the task with that number.",
    "task": "Show the task again.",
    "hint": "Give the next hint.",
    "check": "Grade your work, and say what is still missing.",
    "solve": "Show the solution, and run it.",
    "reset": "Save your work, and return the cluster to its state before the exercise.",
    "exam": "Begin a timed exam.",
    "finish": "End the exam, and show the score and the solutions.",
}
_VERBS_OF_FLAG = {"wait": ("check",), "tasks": ("exam",), "time": ("exam",), "seed": ("start", "exam")}
VERBS = tuple(_SUMMARIES)
USAGE = f"kubette lab {'|'.join(VERBS)} [NAME]"


class Options(common_flags.ClusterOptions):
    wait: float = option.duration(0.0, "How long check waits for your changes to take effect.")
    tasks: int = option.integer(exam.TASKS, "The number of tasks in the exam.")
    time: float = option.duration(exam.DURATION_S, "How long the exam lasts.")
    seed: int = option.integer(0, "For start, the variant of the exercise. For exam, a number that repeats its tasks.")


def flags() -> FlagSet:
    lines = [
        f"Take a course of graded exercises, or an exam: {USAGE}",
        "",
        *(f"    {verb:8}{summary}" for verb, summary in _SUMMARIES.items()),
        "",
        "  For list, start and exam, NAME can be a teacher's file or directory, or a Killercoda scenario.",
    ]
    return common_flags.flag_set("lab", "\n".join(lines), positional=True, options=Options)


def discards(options: Options) -> bool:
    """These verbs break the cluster on purpose, or roll it back."""
    return bool(options.args) and options.args[0] in ("start", "solve", "reset", "exam", "finish")


def run(options: Options) -> int:
    from kubette.cluster import lifecycle
    from kubette.tools.lab import verbs

    verb, *rest = common_flags.arguments(options, USAGE, 1, 2)
    if verb not in VERBS:
        raise FlagError(f'unknown command "{verb}" for "kubette lab"')
    for flag, owners in _VERBS_OF_FLAG.items():
        if flag in options.changed and verb not in owners:
            raise FlagError(f"--{flag} has no meaning for {verb}")
    if options.seed < 0:
        raise FlagError(f"--seed must not be negative, got {options.seed}")
    seed = options.seed if "seed" in options.changed else None
    if verb == "finish":
        common_flags.arguments(options, "kubette lab finish", 1, 1)
    if verb in ("start", "reset", "exam"):
        lifecycle.interrupt_on_signals()
    cluster_dir = lifecycle.locate(options.name)
    return verbs.run(
        cluster_dir, verb, "".join(rest), options.wait, tasks=options.tasks, duration_s=options.time, seed=seed
    )
