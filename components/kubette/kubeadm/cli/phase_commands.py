"""Builds the command of a workflow such as `init`, in which each phase is a subcommand of `phase`."""

import functools
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from kubette.component_base import version
from kubette.component_base.cli.command_tree import Command, Flags
from kubette.component_base.cli.flags import FlagSet
from kubette.kubeadm.cli import phase_flags, phase_words
from kubette.kubeadm.cli.options import Options

if TYPE_CHECKING:
    from kubette.kubeadm.phases.workflow import Phase


@dataclass(frozen=True, slots=True)
class Workflow:
    """What it takes to run the phases of one command alone."""

    name: str  # such as `upgrade apply`
    short: str  # the help of `phase`
    run_phase: Callable[[Sequence[str], Options], None]
    flags: Flags  # Each phase takes some of these.


def with_phases(whole: Command, workflow: Workflow) -> Command:
    """Add the subcommand `phase` to the command that runs all phases, and list the phases in its help."""
    phases = functools.partial(_commands, workflow, whole.args_max)
    phase = Command("phase", workflow.short, commands=phases, args_max=0)
    return replace(whole, commands=(*whole.subcommands(), phase), long=lambda: _description(whole, workflow))


def _phases(workflow: Workflow) -> list["Phase[Any]"]:
    from kubette.kubeadm.phases import init, join, reset, upgrade

    workflows: dict[str, Sequence[Phase[Any]]] = {
        "init": init.PHASES,
        "join": join.phases(version.minor()),
        "reset": reset.PHASES,
        "upgrade apply": upgrade.APPLY,
        "upgrade node": upgrade.NODE,
    }
    return [phase for phase in workflows[workflow.name] if phase.short]


def _commands(workflow: Workflow, args_max: int | None) -> list[Command]:
    def alone(short: str, *words: str) -> Command:
        def flags(flag_set: FlagSet) -> None:
            workflow.flags(flag_set)
            flag_set.keep(phase_flags.of(workflow.name, words))

        return Command(words[-1], short, functools.partial(workflow.run_phase, words), flags, args_max=args_max)

    commands = []
    for phase in _phases(workflow):
        if not phase.children:
            commands.append(alone(phase.short, phase.name))
            continue
        parts = [alone(phase_words.child(phase.name, child), phase.name, child) for child in phase.children]
        parts.append(alone(phase_words.everything(phase.name), phase.name, "all"))
        commands.append(Command(phase.name, phase.short, commands=parts, args_max=0))
    return commands


def _description(whole: Command, workflow: Workflow) -> str:
    rows = []
    for phase in _phases(workflow):
        rows.append(("", phase.name, phase.short))
        # A subphase's whole row is indented, including its description.
        rows += [("  ", f"/{child}", phase_words.child(phase.name, child)) for child in phase.children]
    width = max(len(name) for _, name, _ in rows)
    table = "\n".join(f"{indent}{name:{width}}  {text}" for indent, name, text in rows)
    return f'{whole.short}\n\n"{whole.use}" goes through these phases in order:\n```\n{table}\n```\n'
