"""Finds the words that may come next on a command line of `kubette`, and prints them as cobra's `__complete` does.

It reads only files, so Tab also works while a cluster is stopped or broken.
"""

import importlib
import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from types import ModuleType

from kubette.cli import common_flags
from kubette.cluster.errors import ClusterError
from kubette.component_base.cli import shell_scripts
from kubette.component_base.cli.flags import Flag
from kubette.component_base.cli.shell_scripts import Directive
from kubette.machines import layout, spec
from kubette.stdx.terminal import print_exact

_FIXED_VERBS = {
    "addon": ("list", "enable", "disable"),
    "audit": ("cis",),
    "completion": shell_scripts.SHELLS,
    "config": ("check", "schema"),
    "network": ("run", "connect", "disconnect"),
    "shim": ("kind",),
}


@dataclass
class _Typed:
    """The words after the command's name. `open_flag` still lacks its value."""

    arguments: list[str] = field(default_factory=list)
    values: dict[str, str] = field(default_factory=dict)
    open_flag: str = ""


def respond(commands: Mapping[str, str], words: Sequence[str]) -> int:
    """Print the candidates for the last word, which may be empty."""
    *before, begun = words or [""]
    try:
        choices = list(_choices(commands, before, begun))
    except (ClusterError, OSError):  # The command itself will say what is wrong with its cluster.
        choices = []
    for choice in sorted(choices):
        if choice.startswith(begun):
            print_exact(choice)
    directive = Directive.NoFileComp if choices and "/" not in begun else Directive.Default
    print_exact(f":{directive.value}")
    return 0


def _choices(commands: Mapping[str, str], before: Sequence[str], begun: str) -> Iterable[str]:
    if not before:
        return commands
    name, *rest = before
    if name not in commands or "--" in rest:
        return ()
    command = importlib.import_module(f"kubette.cli.{name.replace('-', '_')}")
    flags: Mapping[str, Flag] = command.flags().flags
    typed = _read(rest, flags)
    cluster = typed.values.get("name") or os.environ.get(common_flags.CLUSTER_VARIABLE) or spec.DEFAULT_NAME
    if typed.open_flag:
        return _values(typed.open_flag, cluster)
    if begun.startswith("--") and "=" in begun:
        written = begun.partition("=")[0]
        return [f"{written}={value}" for value in _values(written.removeprefix("--"), cluster)]
    if begun.startswith("-"):
        return ["--help", *(f"--{flag.name}" for flag in flags.values() if not flag.is_hidden)]
    return _arguments(name, command, typed.arguments, cluster)


def _read(words: Sequence[str], flags: Mapping[str, Flag]) -> _Typed:
    """Read a line that is not finished, which the command's own parser would refuse."""
    by_word = {f"-{flag.shorthand}": flag for flag in flags.values() if flag.shorthand}
    by_word |= {f"--{name}": flag for name, flag in flags.items()}
    typed = _Typed()
    for word in words:
        written, equals, value = word.partition("=")
        flag = by_word.get(written)
        if typed.open_flag:
            typed.values[typed.open_flag] = word
            typed.open_flag = ""
        elif flag and (equals or flag.kind == "bool"):
            typed.values[flag.name] = value
        elif flag:
            typed.open_flag = flag.name
        elif not word.startswith("-"):
            typed.arguments.append(word)
    return typed


def _values(flag: str, cluster: str) -> Iterable[str]:
    match flag:
        case "name":
            return [each.root.name for each in layout.usable()]
        case "machine":
            return _machines(cluster)
    return ()


def _arguments(name: str, command: ModuleType, arguments: Sequence[str], cluster: str) -> Iterable[str]:
    match name, *arguments:
        case ("machine" | "lab" | "rehearse",) | ("at", _):
            return tuple(command.VERBS)
        case ("ssh" | "logs",):
            return _machines(cluster)
        case ("machine", verb) if verb != "add":
            return _machines(cluster)
        case ("chaos", *_):
            return _chaos_words(arguments, cluster)
        case ("rollback",):
            from kubette.library.cluster import Cluster

            return [each.name for each in Cluster.open(cluster).checkpoints()]
        case ("lab", "start"):
            from kubette.tools.lab import library, outage_list

            return [*library.names(), *outage_list.names()]
        case ("addon", "enable" | "disable"):
            from kubette.tools.addons import commands

            return commands.NAMES
    return () if arguments else _FIXED_VERBS.get(name, ())


def _chaos_words(arguments: Sequence[str], cluster: str) -> Iterable[str]:
    """Follow the verb's line of usage, such as `TARGET [MACHINES]`."""
    from kubette.tools.chaos import names, request

    if not arguments:
        return request.VERBS
    verb, *given = arguments
    usage = request.VERBS[verb][0] if verb in request.VERBS else ""
    remaining = usage.split()[len(given) :]
    expected = remaining[0].strip("[]") if remaining else ""
    if expected == "TARGET":
        return [*names.COMPONENTS, *_machines(cluster)]
    if expected in ("MACHINE", "MACHINES", "SIDE"):
        return _machines(cluster)
    return expected.split("|") if expected.islower() else ()


def _machines(cluster: str) -> list[str]:
    return [machine.name for machine in layout.of(cluster).load().machines]
