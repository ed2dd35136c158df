"""The tree of kind's commands, and the exit code: 0, or 1 after any error."""

import contextlib
import functools
import os
import sys
import traceback
from collections.abc import Callable, Sequence
from typing import Any, cast

from kubette.cli import encoding
from kubette.cli.kind import clusters, kubeconfigs, loading, logs, options, version
from kubette.cluster import causes, failure
from kubette.cluster.access.engine_images import SaveError
from kubette.cluster.errors import CommandError, PhaseError
from kubette.component_base.cli import command_tree, option
from kubette.component_base.cli.command_tree import Command, Invocation, ShowHelp
from kubette.component_base.cli.flags import FlagError
from kubette.stdx.printable import multiline, prefixed
from kubette.stdx.terminal import print_out


def _command(
    use: str,
    short: str,
    run: Callable[[Any], None] | None = None,
    options_type: type[options.Global] = options.Global,
    args_max: int | None = 0,
    commands: Sequence[Command] = (),
) -> Command:
    flags = functools.partial(option.add_all, options_type=options_type)
    return Command(use, short, run, flags, commands=commands, options_type=options_type, args_max=args_max)


_CREATE = (_command("cluster", "Create a cluster and wait until it is ready", clusters.create, options.Create),)
_DELETE = (
    _command("cluster", "Delete a cluster, if it exists", clusters.delete, options.Delete),
    _command("clusters [NAME...]", "Delete several clusters", clusters.delete_many, options.DeleteMany, None),
)
_EXPORT = (
    _command("kubeconfig", "Add a cluster to the kubeconfig", kubeconfigs.export, options.ExportKubeconfig),
    _command("logs [output-dir]", "Write a cluster's logs to a directory", logs.export, options.Named, 1),
)
_GET = (
    _command("clusters", "List the clusters that this command created", clusters.list_clusters),
    _command("kubeconfig", "Print a cluster's kubeconfig", kubeconfigs.get, options.GetKubeconfig),
    _command("nodes", "List the nodes of a cluster", clusters.list_nodes, options.GetNodes),
)
_LOAD = (
    _command("docker-image IMAGE...", "Load images from Docker", loading.from_engine, options.Load, None),
    _command("image-archive FILE...", "Load images from archives", loading.from_archives, options.Load, None),
)
ROOT = _command(
    "kind",
    "Manage kubette clusters with the commands of kind",
    options_type=options.Root,
    commands=(
        _command("create", "Create a cluster", commands=_CREATE),
        _command("delete", "Delete clusters", commands=_DELETE),
        _command("export", "Export a kubeconfig or logs", commands=_EXPORT),
        _command("get", "Show clusters, nodes or a kubeconfig", commands=_GET),
        _command("load", "Load images into nodes", commands=_LOAD),
        _command("version", "Show which release of kind this command imitates", version.show),
        command_tree.HELP,
    ),
)
_UNSUPPORTED = {
    "build": "kubette needs no node image; the tag in --image kindest/node:TAG selects the release",
    "completion": "this command has no shell completion",
}


def main(argv: Sequence[str] | None = None) -> int:
    if argv is None:
        encoding.use_utf8()
    words = sys.argv[1:] if argv is None else list(argv)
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
        _refuse_unsupported(words)
        try:
            invocation = command_tree.resolve(ROOT, words)
        except ShowHelp as shown:
            if shown.complaint:
                options.say(shown.complaint)
            print_out(multiline(shown.place.help()))
        else:
            verbosity = cast(options.Global, invocation.options).verbosity
            _call(invocation)
    except BrokenPipeError:
        raise
    except Exception as error:
        _report(error if isinstance(error, FlagError) else failure.explained(error), verbosity)
        return 1
    return 0


def _refuse_unsupported(words: list[str]) -> None:
    at = command_tree.Place(ROOT).first_argument(words)
    if at is not None and (reason := _UNSUPPORTED.get(words[at])):
        raise CommandError(f'"kind {words[at]}" is not supported: {reason}')


def _call(invocation: Invocation) -> None:
    place = invocation.place
    if run := place.command.run:
        if run is not clusters.create:  # A boot needs more, and says so.
            causes.check_open_files()
        run(invocation.options)
    elif place.parent:
        print_out(multiline(place.help()))
        raise FlagError("Subcommand is required")
    elif cast(options.Root, invocation.options).version:
        print_out(f"kind version {version.NUMBER}")
    else:
        print_out(multiline(place.help()))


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
