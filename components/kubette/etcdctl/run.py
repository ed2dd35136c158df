"""Parses and runs a command line, and reports errors as upstream does."""

import os
import sys
from collections.abc import Sequence
from dataclasses import replace

from kubette.component_base.cli import command_tree, completion
from kubette.component_base.cli.command_tree import Command, Flags, Place, ShowHelp, UsageError
from kubette.etcdctl import own_release, usage, versions
from kubette.etcdctl.context import Context, apply_environment
from kubette.etcdctl.errors import CommandError, Exit
from kubette.etcdctl.options import Options


def tree(name: str, description: str, commands: Sequence[Command], global_flags: Flags) -> Command:
    """Return the root of a program, with the commands that its release has."""
    commands = (*commands, command_tree.HELP)
    root = Command(
        name, description, inherited=global_flags, commands=commands, options_type=Options, takes_prefixes=True
    )
    return _of_own_release(root)


def _of_own_release(command: Command) -> Command:
    known = [_of_own_release(each) for each in command.subcommands() if _exists(each)]
    return replace(command, commands=known) if command.commands else command


def _exists(command: Command) -> bool:
    if command.since and not versions.since(command.since):
        return False
    return not (own_release.is_exact() and versions.release()[1] in command.lacking_in)


def run(root: Command, argv: Sequence[str]) -> int:
    """Run the command that `argv` names, and return the exit code."""
    try:
        if completion.maybe_answer(root, argv):
            return 0
        invocation = command_tree.resolve(root, argv)
        if (run_command := invocation.place.command.run) is None:
            raise ShowHelp(invocation.place)
    except ShowHelp as shown:
        if shown.complaint:
            print(shown.complaint, file=sys.stderr)
        print(usage.of(shown.place, versions.release(), with_help=not shown.complaint))
        return 0
    except UsageError as error:
        print(f"Error: {error}", file=sys.stderr)
        if error.place:
            print(usage.of(error.place, versions.release()))
        hint = "" if error.place else f"Run '{root.name} --help' for usage."
        print(f"{hint}\nError: {error}", file=sys.stderr)
        return int(Exit.ERROR)
    _note_if_lacking(invocation.place)
    context = Context(invocation)
    try:
        apply_environment(Place(root).flags(), context.options, os.environ)
        run_command(context)
    except CommandError as error:
        sys.stdout.flush()
        if str(error):
            print(f"Error: {error}", file=sys.stderr)
        return error.code
    finally:
        context.close()
    return 0


def _note_if_lacking(place: Place) -> None:
    root, *commands = place.path
    release = versions.release()[1]
    for count, command in enumerate(commands, 1):
        if release in command.lacking_in:
            words = " ".join(each.name for each in commands[:count])
            note = own_release.lacking_note(f"{root.name} {release}", f"command `{words}`", command.advice)
            print(note, file=sys.stderr)
            return
