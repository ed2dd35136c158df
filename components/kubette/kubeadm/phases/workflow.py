"""Runs the phases of a command in order, or one of them alone (upstream: cmd/phases/workflow)."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Generic, TypeVar

from kubette.kubeadm.configuration.config import ConfigError
from kubette.kubeadm.phases.context import PhaseError

C = TypeVar("C")  # what the phases of a workflow share

ALL = "all"  # `phase certs all`


@dataclass(frozen=True, slots=True)
class Phase(Generic[C]):
    """A step whose `run` gets the names of the chosen children. Without a `short` text, it is not a command."""

    name: str
    short: str
    run: Callable[[C, Sequence[str]], Awaitable[None]]
    children: tuple[str, ...] = ()
    beside: bool = False  # may run at the same time as the phase before it: neither needs the other


def names(phases: Sequence[Phase[C]]) -> list[str]:
    """Return every name that --skip-phases takes, such as `certs` and `certs/ca`."""
    found = []
    for phase in phases:
        found.append(phase.name)
        found += [f"{phase.name}/{child}" for child in phase.children]
    return found


async def run(phases: Sequence[Phase[C]], context: C, skipped: Sequence[str] = ()) -> None:
    """Run the phases that are not skipped. Raises ConfigError for an unknown name, and PhaseError for a failure."""
    for name in skipped:
        if name not in names(phases):
            raise ConfigError(f"invalid phase name: {name}")
    wanted: list[list[tuple[Phase[C], list[str]]]] = []
    for phase in phases:
        children = [child for child in phase.children if f"{phase.name}/{child}" not in skipped]
        if phase.name in skipped or (phase.children and not children):
            continue
        if phase.beside and wanted:
            wanted[-1].append((phase, children))
        else:
            wanted.append([(phase, children)])
    for together in wanted:
        if len(together) == 1:
            await _guarded(*together[0], context)
            continue
        try:
            async with asyncio.TaskGroup() as group:
                for phase, children in together:
                    group.create_task(_guarded(phase, children, context))
        except* PhaseError as failed:
            raise _first(failed) from None


async def run_one(phases: Sequence[Phase[C]], words: Sequence[str], context: C) -> None:
    """Run the phase that words such as `certs apiserver` name. Raises PhaseError."""
    name, *children = words
    (phase,) = [each for each in phases if each.name == name]
    await _guarded(phase, phase.children if children == [ALL] else children, context)


async def _guarded(phase: Phase[C], children: Sequence[str], context: C) -> None:
    try:
        await phase.run(context, children)
    except Exception as error:
        failure = _first(error)
        if isinstance(failure, (PhaseError, BrokenPipeError)):  # A broken pipe means that nobody reads the output.
            raise failure from None
        path = f"{phase.name}/{children[0]}" if len(children) == 1 else phase.name
        raise PhaseError(path, str(failure) or type(failure).__name__) from failure


def _first(error: BaseException) -> BaseException:
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error
