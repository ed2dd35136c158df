"""Parses and runs a command line, and reports errors as upstream does."""

import sys
from collections.abc import Sequence

from kubette.etcdctl import completion
from kubette.etcdctl.cobra import CommandLineError, Program, ShowHelp
from kubette.etcdctl.context import Context, apply_environment, environment
from kubette.etcdctl.errors import CommandError, Exit


def run(program: Program, argv: Sequence[str]) -> int:
    """Run the command that `argv` names, and return the exit code."""
    try:
        if argv and argv[0] in completion.QUESTIONS:
            completion.answer(program, argv)
            return 0
        invocation = program.parse(argv)
    except ShowHelp as shown:
        if shown.complaint:
            print(shown.complaint, file=sys.stderr)
        print(shown)
        return 0
    except CommandLineError as error:
        if error.usage:
            print(f"Error: {error}", file=sys.stderr)
            print(error.usage)
            print(f"\nError: {error}", file=sys.stderr)
        else:
            print(f"Error: {error}\n{error.hint}\nError: {error}", file=sys.stderr)
        return int(Exit.ERROR)
    if invocation.note:
        print(invocation.note, file=sys.stderr)
    context = Context(invocation)
    try:
        apply_environment(program.global_flags(), invocation.options, environment())
        assert invocation.command.run is not None
        invocation.command.run(context)
    except CommandError as error:
        sys.stdout.flush()
        if str(error):
            print(f"Error: {error}", file=sys.stderr)
        return error.code
    finally:
        context.close()
    return 0
