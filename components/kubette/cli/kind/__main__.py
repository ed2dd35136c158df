"""The tree of kind's commands, their help, and the exit code: 0, or 1 after any error."""

import contextlib
import os
import sys
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from kubette.cli import encoding
from kubette.cli.kind import clusters, kubeconfigs, loading, logs, options, version
from kubette.cluster import causes, failure
from kubette.cluster.access.engine_images import SaveError
from kubette.cluster.errors import CommandError, PhaseError
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet, HelpRequested, VersionRequested
from kubette.stdx.printable import multiline, prefixed
from kubette.stdx.terminal import print_out


@dataclass(frozen=True, slots=True)
class Command:
    """A command, or a group of commands if it has no `run`. `arguments` is shown in its usage line."""

    summary: str
    run: Callable[[Any], None] | None = None
    options_type: type[options.Global] = options.Global
    arguments: str = ""


COMMANDS = {
    "kind": Command("Manage kubette clusters with the commands of kind"),
    "kind create": Command("Create a cluster"),
    "kind create cluster": Command("Create a cluster and wait until it is ready", clusters.create, options.Create),
    "kind delete": Command("Delete clusters"),
    "kind delete cluster": Command("Delete a cluster, if it exists", clusters.delete, options.Delete),
    "kind delete clusters": Command("Delete several clusters", clusters.delete_many, options.DeleteMany, "[NAME...]"),
    "kind export": Command("Export a kubeconfig or logs"),
    "kind export kubeconfig": Command("Add a cluster to the kubeconfig", kubeconfigs.export, options.ExportKubeconfig),
    "kind export logs": Command("Write a cluster's logs to a directory", logs.export, options.Named, "[output-dir]"),
    "kind get": Command("Show clusters, nodes or a kubeconfig"),
    "kind get clusters": Command("List the clusters that this command created", clusters.list_clusters),
    "kind get kubeconfig": Command("Print a cluster's kubeconfig", kubeconfigs.get, options.GetKubeconfig),
    "kind get nodes": Command("List the nodes of a cluster", clusters.list_nodes, options.GetNodes),
    "kind load": Command("Load images into nodes"),
    "kind load docker-image": Command("Load images from Docker", loading.from_engine, options.Load, "IMAGE..."),
    "kind load image-archive": Command("Load images from archives", loading.from_archives, options.Load, "FILE..."),
    "kind version": Command("Show which release of kind this command imitates", version.show),
}
_UNSUPPORTED = {
    "kind build": "kubette needs no node image; the tag in --image kindest/node:TAG selects the release",
    "kind completion": "this command has no shell completion",
}
_SWITCHES = ("-h", "--help", "-q", "--quiet", "--version")  # the flags of groups that take no value


def main(argv: Sequence[str] | None = None) -> int:
    if argv is None:
        encoding.use_utf8()
    words = sys.argv[1:] if argv is None else list(argv)
    if words[:1] == ["help"]:
        words = [*words[1:], "--help"]
    with contextlib.ExitStack() as stack:
        if {"-q", "--quiet", "--quiet=true"}.intersection(words):
            stack.enter_context(contextlib.redirect_stderr(stack.enter_context(open(os.devnull, "w"))))
        try:
            return _run(words)
        except BrokenPipeError:
            os.dup2(os.open(os.devnull, os.O_WRONLY), 1)  # The interpreter would complain when it flushes.
            return 1
        except KeyboardInterrupt:
            return 130


def _run(words: list[str]) -> int:
    verbosity = 0
    try:
        name, rest = _find(words)
        if (given := _parse(name, rest)) is not None:
            verbosity = given.verbosity
            _call(name, given)
    except BrokenPipeError:
        raise
    except Exception as error:
        _report(error if isinstance(error, FlagError) else failure.explained(error), verbosity)
        return 1
    return 0


def _find(words: list[str]) -> tuple[str, list[str]]:
    """Return the name of the command, and the other words. Flags may stand before the command."""
    name = "kind"
    rest = []
    is_value = False
    for word in words:
        if is_value or COMMANDS[name].run is not None:
            is_value = False
            rest.append(word)
        elif word.startswith("-"):
            is_attached = "=" in word or (len(word) > 2 and not word.startswith("--"))
            is_value = not is_attached and word not in _SWITCHES
            rest.append(word)
        elif f"{name} {word}" in COMMANDS:
            name = f"{name} {word}"
        elif reason := _UNSUPPORTED.get(f"{name} {word}"):
            raise CommandError(f'"{name} {word}" is not supported: {reason}')
        else:
            raise FlagError(f'unknown command "{word}" for "{name}"')
    return name, rest


def _flags(name: str) -> FlagSet:
    command = COMMANDS[name]
    takes_arguments = bool(command.arguments)
    return option.flag_set(command.options_type, name, command.summary, positional=takes_arguments)


def _parse(name: str, words: list[str]) -> options.Global | None:
    """Return the options, or None after printing the help or the version."""
    try:
        return _flags(name).parse_as(COMMANDS[name].options_type, words)
    except HelpRequested:
        print_out(_help(name))
    except VersionRequested:
        if name != "kind":
            raise FlagError("unknown flag: --version") from None
        print_out(f"kind version {version.NUMBER}")
    return None


def _call(name: str, given: options.Global) -> None:
    if run := COMMANDS[name].run:
        if run is not clusters.create:  # A boot needs more, and says so.
            causes.check_open_files()
        run(given)
        return
    print_out(_help(name))
    if name != "kind":
        raise FlagError("Subcommand is required")


def _help(name: str) -> str:
    command = COMMANDS[name]
    lines = [command.summary, "", "Usage:"]
    if command.run:
        lines.append(" ".join(filter(None, [f"  {name}", command.arguments, "[flags]"])))
    else:
        lines += [f"  {name} [command]", "", "Available Commands:"]
        for full_name, child in COMMANDS.items():
            parent, _, word = full_name.rpartition(" ")
            if parent == name:
                lines.append(f"  {word:<13} {child.summary}")
    return multiline("\n".join([*lines, "", "Flags:", *_flags(name).lines(f"help for {name.split()[-1]}")]))


def _report(error: Exception, verbosity: int) -> None:
    if isinstance(error, SaveError):
        output = prefixed("Command Output: ", multiline(error.output))
        options.say(f'ERROR: image: "{error.image}" not present locally', "", output)
    else:
        options.say(prefixed("ERROR: ", str(error)))
    cause = error.__cause__
    if isinstance(cause, PhaseError) and cause.tail:
        options.say("", multiline("Command Output: " + "\n".join(cause.tail)))
    if verbosity > 0:
        options.say("", multiline("Stack Trace: " + "".join(traceback.format_exception(error))))


if __name__ == "__main__":
    sys.exit(main())
