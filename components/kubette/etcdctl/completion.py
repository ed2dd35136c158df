"""Computes command-line completions, and prints the shell scripts that request them.

A script calls the program itself, as cobra's scripts do. `etcdctl __complete WORDS... WORD` prints one candidate per
line, with a description after a tab, and then `:` and a directive. The output is the same as cobra's, but the scripts
are our own shorter ones (`shell_scripts`).
"""

import sys
from collections.abc import Iterator, Sequence

from kubette.component_base.cli import shell_scripts
from kubette.component_base.cli.flags import FlagError, FlagSet, HelpRequested, VersionRequested
from kubette.component_base.cli.shell_scripts import Directive
from kubette.etcdctl.cobra import Command, CommandLineError, Flags, Program, value_flag
from kubette.etcdctl.context import Context

QUESTIONS = ("__complete", "__completeNoDesc")


Candidate = tuple[str, str]


class _NothingError(Exception):
    """The words so far are invalid, so there is nothing to complete."""


def answer(program: Program, argv: Sequence[str]) -> None:
    """Print the response to `__complete WORDS...`. Raises CommandLineError when there are no words."""
    question, *words = argv
    if not words:
        raise CommandLineError(
            "requires at least 1 arg(s), only received 0", usage=program.usage((program.root, _COMPLETE))
        )
    try:
        found, directive = candidates(program, words[:-1], words[-1])
    except _NothingError as error:
        print(f"[Debug] [Error] {error}", file=sys.stderr)
        found = []
        directive = Directive.Default
    for name, text in found:
        print(name if question == "__completeNoDesc" or not text else f"{name}\t{text.splitlines()[0]}")
    print(f":{directive.value}", flush=True)
    print(f"Completion ended with directive: ShellCompDirective{directive.name}", file=sys.stderr)


def candidates(program: Program, words: Sequence[str], begun: str) -> tuple[list[Candidate], Directive]:
    """Return the completions of the partial word `begun`, which follows `words`. Raises _NothingError."""
    path, rest = program.find(words)
    flags = program.flags(path)
    if len(path) == 1 and _arguments(rest, flags):
        if "--" not in rest:
            raise _NothingError(f"Unable to find a command for arguments: [{' '.join(words)}]")
        return [], Directive.Default
    is_after_dashes = "--" in rest
    if begun.startswith("-") and "=" in begun and not is_after_dashes:
        name = begun.lstrip("-").partition("=")[0]
        if name not in flags.flags and all(name != flag.shorthand for flag in flags.flags.values()):
            raise _NothingError(f"Subcommand '{path[-1].name}' does not support flag '{name}'")
        return [], Directive.Default
    if rest and not is_after_dashes and not begun.startswith("-") and value_flag(rest[-1], flags) is not None:
        return [], Directive.Default
    try:
        options = flags.parse(rest)
    except (HelpRequested, VersionRequested):
        return [], Directive.NoFileComp
    except FlagError as error:
        raise _NothingError(f"Error while parsing flags from args [{' '.join(rest)}]: {error}") from None
    if begun.startswith("-") and not is_after_dashes:
        return list(_flags(program, path, begun, options.changed)), Directive.NoFileComp
    return _words(program, path, options.args, begun)


def _arguments(rest: Sequence[str], flags: FlagSet) -> list[str]:
    """Return the words that are neither flags nor flag values."""
    found = []
    skip = False
    for word in rest:
        if word and not skip and not word.startswith("-"):
            found.append(word)
        skip = not skip and value_flag(word, flags) is not None
    return found


def _flags(program: Program, path: Sequence[Command], begun: str, changed: set[str]) -> Iterator[Candidate]:
    """Yield the inherited flags, then the command's own. Skip a flag that was given and cannot be repeated."""
    inherited = program.inherited_flags(path)
    own = program.own_flags(path)
    own.bool("help", False, f"help for {path[-1].name}", "h")
    handed_down = FlagSet(program.name)
    path[-1].inherited(handed_down)
    first = {**inherited.flags, **(handed_down.flags if len(path) > 1 else {})}
    for group in (first, {name: flag for name, flag in own.flags.items() if name not in first}):
        for name, flag in sorted(group.items()):
            if name in changed and not flag.appends:
                continue
            if f"--{name}".startswith(begun):
                yield f"--{name}", flag.help
            if flag.shorthand and f"-{flag.shorthand}".startswith(begun):
                yield f"-{flag.shorthand}", flag.help


def _words(
    program: Program, path: Sequence[Command], args: Sequence[str], begun: str
) -> tuple[list[Candidate], Directive]:
    command = path[-1]
    if command.no_args:
        return [], Directive.NoFileComp
    if command.name == "help" and len(path) == 2:
        found, rest = program.find(args)
        path = found
        args = rest
        if rest:
            return [], Directive.NoFileComp
        command = path[-1]
    elif not command.commands or args:
        return [], Directive.Default
    return sorted(
        (each.name, each.short) for each in command.commands if each.name.startswith(begun)
    ), Directive.NoFileComp


_COMPLETE = Command(
    "__complete [command-line]",
    "Print the words that may come next",
    long="The completion scripts run this command when you press Tab.",
    bare_use=True,
)


def _no_descriptions(flags: FlagSet) -> None:
    flags.bool("no-descriptions", False, "Offer only the names, without a line that explains each.")


def command(name: str) -> Command:
    """Build the `completion SHELL` command for the program called `name`."""

    def of(shell: str) -> Command:
        def write(context: Context) -> None:
            question = "__completeNoDesc" if context.options.no_descriptions else "__complete"
            print(shell_scripts.script(shell, name, question), end="")

        flags: Flags = _no_descriptions
        short = f"Print a script for Tab completion in {shell}"
        long = shell_scripts.explanation(shell, name)
        return Command(shell, short, write, flags, long=long, no_args=True, bare_use=shell == "bash")

    return Command(
        "completion",
        "Set up Tab completion for your shell",
        lacking_in=("3.5",),
        commands=tuple(of(shell) for shell in shell_scripts.SHELLS),
        long=(
            f"Each subcommand prints a script with which one shell completes the commands and flags of {name}.\n"
            "Its --help says where to put the script."
        ),
    )
