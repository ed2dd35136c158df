"""The tree of kubeadm's commands, and how one of them is run."""

import json
import os
import sys
import traceback
from collections.abc import Sequence
from typing import cast

from kubette.component_base import logs
from kubette.component_base.cli import command_tree
from kubette.component_base.cli import completion as shell_completion
from kubette.component_base.cli.command_tree import Command, ShowHelp
from kubette.component_base.cli.flags import FlagError, LateValueError
from kubette.component_base.crypto import serial_numbers
from kubette.component_base.version import major_minor
from kubette.kubeadm import release_words
from kubette.kubeadm.cli import (
    certs,
    command_line,
    completion,
    config,
    init_join,
    release_commands,
    reset,
    token,
    upgrade,
    version,
)
from kubette.kubeadm.cli.options import Options
from kubette.kubeadm.configuration.config import ConfigError
from kubette.stdx import unusable_text

_DESCRIPTION = """

    ┌──────────────────────────────────────────────────────────┐
    │ KUBEADM                                                  │
    │ Turns machines into the nodes of a Kubernetes cluster    │
    │                                                          │
    │ This is kubette's kubeadm. It has the commands and       │
    │ flags of the real one.                                   │
    └──────────────────────────────────────────────────────────┘

Example usage:

    Each machine needs a container runtime and a kubelet. kubeadm
    writes the certificates, kubeconfigs and static pods, and the
    kubelet then runs them.

    ┌──────────────────────────────────────────────────────────┐
    │ 1. Start the control plane. This prints a join command.  │
    ├──────────────────────────────────────────────────────────┤
    │ controlplane# kubeadm init                               │
    └──────────────────────────────────────────────────────────┘

    ┌──────────────────────────────────────────────────────────┐
    │ 2. Paste that command on every worker.                   │
    ├──────────────────────────────────────────────────────────┤
    │ node01# kubeadm join HOST:6443 --token ...               │
    └──────────────────────────────────────────────────────────┘

    If you lose it, run "kubeadm token create --print-join-command".
"""
ROOT = Command(
    "kubeadm",
    "",
    inherited=command_line.global_flags,
    long=_DESCRIPTION,
    options_type=Options,
    commands=(
        certs.CERTS,
        completion.COMPLETION,
        config.CONFIG,
        init_join.INIT,
        init_join.JOIN,
        certs.KUBECONFIG,
        reset.RESET,
        token.TOKEN,
        upgrade.UPGRADE,
        version.VERSION,
        command_tree.HELP,
    ),
)
_TRACE_HINT = "To see the stack trace of this error execute with --v=5 or higher"


def main(argv: Sequence[str] | None = None) -> int:
    """Run kubeadm, and return 0 for success, 1 for a failure or 2 for failed preflight checks."""
    serial_numbers.tolerate_zero()
    words = sys.argv[1:] if argv is None else list(argv)
    try:
        return _run(words)
    except KeyboardInterrupt:
        return 130
    except Exception as error:
        problem = unusable_text.encoding_problem(error, words, os.environ)
        return _failed(FlagError(problem) if problem else error)


def _run(words: list[str]) -> int:
    root = release_commands.of_release(ROOT, major_minor()[1])
    if shell_completion.maybe_answer(root, words):
        return 0
    try:
        invocation = command_tree.resolve(root, init_join.with_current_names(words))
    except ShowHelp as shown:
        if shown.complaint:
            print(shown.complaint)
        print(shown.place.help())
        return 0
    place = invocation.place
    options = cast(Options, invocation.options)
    options.offered = set(place.flags().flags)
    command_line.apply_global_flags(options)
    if place.command.run:
        place.command.run(options)
        return 0
    if options.args:
        hint = f"See '{place.name} -h' for help and examples"
        raise FlagError(f"invalid subcommand {json.dumps(' '.join(options.args))}\n{hint}")
    print(place.help())
    return 1 if place.parent else 0


def _failed(error: Exception) -> int:
    """Print the error, and return the exit code."""
    failure = _innermost(error)
    if isinstance(failure, BrokenPipeError):
        # The reader has closed the pipe, as in `kubeadm upgrade diff | head`. Python must not complain when it flushes.
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        return 1
    # Upstream checks a late value after the command line, so its error names no flag.
    text = f"{_prefix()}{failure.__cause__ if isinstance(failure.__cause__, LateValueError) else failure}"
    if not isinstance(failure, (FlagError, ConfigError)):
        from kubette.kubeadm.phases.context import PhaseError

        if not isinstance(failure, PhaseError):
            text = f"error: {str(failure) or type(failure).__name__}"
        elif failure.findings:
            text = f"{failure.findings}\n{_prefix()}{failure.short}" if _prefix() else text
    print(text, file=sys.stderr)
    if logs.is_verbose(5):
        traceback.print_exception(error)
    else:
        print(_TRACE_HINT, file=sys.stderr)
    return 1


def _prefix() -> str:
    """Return the prefix that error messages have since v1.34."""
    return "error: " if major_minor()[1] >= release_words.SHORT_FAILURE_SINCE_MINOR else ""


def _innermost(error: BaseException) -> BaseException:
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error
