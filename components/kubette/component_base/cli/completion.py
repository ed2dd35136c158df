"""Responds to the completion scripts of the shells (`shell_scripts`), for any tree of commands.

A script calls the program itself, as cobra's scripts do. `etcdctl __complete WORDS... WORD` prints one candidate per
line, with a description after a tab, and then `:` and a directive. The output is the same as cobra's.
"""

from collections.abc import Iterator, Sequence

from kubette.component_base.cli import command_tree
from kubette.component_base.cli.command_tree import Command, Place, UsageError
from kubette.component_base.cli.flags import Flag, FlagError, FlagSet, HelpRequested, VersionRequested
from kubette.component_base.cli.shell_scripts import Directive
from kubette.stdx.terminal import print_err, print_exact

_QUESTIONS = ("__complete", "__completeNoDesc")
_COMPLETE = Command(
    "__complete [command-line]",
    "Print the words that may come next",
    long="The completion scripts run this command when you press Tab.",
    bare_use=True,
)

Candidate = tuple[str, str]


def maybe_answer(root: Command, argv: Sequence[str]) -> bool:
    """Print the response if the line is `__complete WORDS...`. Raises UsageError if that has no words."""
    if not argv or argv[0] not in _QUESTIONS:
        return False
    question, *words = argv
    if not words:
        raise UsageError("requires at least 1 arg(s), only received 0", Place(_COMPLETE, Place(root)))
    try:
        found, directive = _candidates(root, words[:-1], words[-1])
    except FlagError as error:
        print_err(f"[Debug] [Error] {error}")
        found = []
        directive = Directive.Default
    for name, text in found:
        print_exact(name if question == "__completeNoDesc" or not text else f"{name}\t{text.splitlines()[0]}")
    print_exact(f":{directive.value}")
    print_err(f"Completion ended with directive: ShellCompDirective{directive.name}")
    return True


def _candidates(root: Command, words: Sequence[str], begun: str) -> tuple[list[Candidate], Directive]:
    """Return the completions of the partial word `begun`, which follows `words`. Raises FlagError for wrong words."""
    place, rest = command_tree.find(root, words)
    flags = place.flags()
    if not place.parent and place.first_argument(rest) is not None:
        raise FlagError(f"Unable to find a command for arguments: [{' '.join(words)}]")
    may_be_flag = "--" not in rest
    is_flag = may_be_flag and begun.startswith("-")
    if is_flag and "=" in begun:
        name = begun.lstrip("-").partition("=")[0]
        if _flag_named(name, flags) is None:
            raise FlagError(f"Subcommand '{place.command.name}' does not support flag '{name}'")
        return [], Directive.Default
    if rest and may_be_flag and not is_flag and _needs_value(rest[-1], flags):
        return [], Directive.Default
    try:
        options = flags.parse(rest)
    except (HelpRequested, VersionRequested):
        return [], Directive.NoFileComp
    except FlagError as error:
        raise FlagError(f"Error while parsing flags from args [{' '.join(rest)}]: {error}") from None
    if is_flag:
        return list(_flags(place, begun, options.changed)), Directive.NoFileComp
    return _words(place, options.args, begun)


def _flag_named(name: str, flags: FlagSet) -> Flag | None:
    return next((flag for flag in flags.flags.values() if name and name in (flag.name, flag.shorthand)), None)


def _needs_value(word: str, flags: FlagSet) -> bool:
    is_one_flag = word.startswith("--") or (word.startswith("-") and len(word) == 2)
    flag = _flag_named(word.lstrip("-"), flags) if is_one_flag else None
    return flag is not None and flag.kind != "bool"


def _flags(place: Place, begun: str, changed: set[str]) -> Iterator[Candidate]:
    """Yield the inherited flags, then the command's own. Skip a flag that was given and cannot be repeated."""
    first = place.inherited_flags()
    if place.parent:
        place.command.inherited(first)
    every = place.flags()
    every.bool("help", False, f"help for {place.command.name}", "h")
    for flag in sorted(every.flags.values(), key=lambda each: (each.name not in first.flags, each.name)):
        if flag.is_hidden or (flag.name in changed and not flag.appends):
            continue
        if f"--{flag.name}".startswith(begun):
            yield f"--{flag.name}", flag.help
        if flag.shorthand and f"-{flag.shorthand}".startswith(begun):
            yield f"-{flag.shorthand}", flag.help


def _words(place: Place, args: Sequence[str], begun: str) -> tuple[list[Candidate], Directive]:
    is_topic = place.command is command_tree.HELP
    if is_topic:
        place, args = command_tree.find(place.path[0], args)
    command = place.command
    known = command.listed() + [(each, "") for each in command.choices]
    found = [] if args else [(name, text) for name, text in known if name.startswith(begun)]
    is_complete = is_topic or command.args_max == 0 or (known and not args)
    return found, Directive.NoFileComp if is_complete else Directive.Default
