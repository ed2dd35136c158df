"""Dispatches kubeadm's commands."""

import functools
import json
import os
import sys
import traceback
from collections.abc import Sequence
from typing import TYPE_CHECKING

from kubette.component_base import logs
from kubette.component_base.cli import subcommands
from kubette.component_base.cli.flags import FlagError, FlagSet, HelpRequested
from kubette.component_base.crypto import serial_numbers
from kubette.component_base.version import major_minor
from kubette.kubeadm import release_words
from kubette.kubeadm.cli import certs, command_line, completion, config, init_join, reset, token, upgrade, version
from kubette.kubeadm.configuration.config import ConfigError
from kubette.stdx import unusable_text

if TYPE_CHECKING:
    from kubette.kubeadm.cli import command_tree

_GROUPS = {
    "certs": "See when the control plane's certificates expire, and renew them",
    "config": "Print, check and convert kubeadm's configuration files",
    "config images": "List or download the images that a control plane needs",
    "config print": "Print a configuration with its defaults, as a start for your own file",
    "kubeconfig": "Make kubeconfigs for more users",
    "token": "Manage the tokens with which new nodes join",
    "upgrade": "Move a cluster to a later release, one node at a time",
}
_COMMANDS = {
    **certs.COMMANDS,
    **completion.COMMANDS,
    **config.COMMANDS,
    **init_join.COMMANDS,
    **reset.COMMANDS,
    **token.COMMANDS,
    **upgrade.COMMANDS,
    **version.COMMANDS,
}
_TRACE_HINT = "To see the stack trace of this error execute with --v=5 or higher"


def main(argv: Sequence[str] | None = None) -> int:
    """Run kubeadm, and return 0 for success, 1 for a failure or 2 for failed preflight checks."""
    serial_numbers.tolerate_zero()
    words = sys.argv[1:] if argv is None else list(argv)
    if words and not words[0].startswith("__"):
        words = _commands_first(words)
    if not words or words[0] in ("-h", "--help", "help"):
        return _help(words[1:])
    if words[0] in ("__complete", "__completeNoDesc"):
        return _complete(words)
    command = _find(words)
    try:
        if command is None:
            return _group(words)
        return _run(command, words[len(command.split()) :])
    except KeyboardInterrupt:
        return 130
    except Exception as error:
        problem = unusable_text.encoding_problem(error, words, os.environ)
        return _failed(FlagError(problem) if problem else error)


def _commands_first(words: list[str]) -> list[str]:
    """Move the subcommands in front of the flags, which may appear anywhere: `kubeadm -v 5 token list`."""
    command = _find(words)
    if command is not None and "phase" not in words and not command.endswith("renew"):
        return words
    node = _tree()
    rest = list(words)
    while node.children and rest:
        at = subcommands.next_word(rest, _flags_before_subcommand(node)) if rest[0].startswith("-") else 0
        if at is None or rest[at] not in node.children:
            break
        node = node.children[rest.pop(at)]
    return [*node.path[1:], *rest]


def _flags_before_subcommand(node: "command_tree.Node") -> FlagSet:
    own, _ = _flags(node)
    if node.path[1:] == ("token",):
        own.bool("dry-run")  # It hands this switch down to its subcommands.
    return own


def _failed(error: Exception) -> int:
    """Print the error, and return the exit code."""
    failure = _innermost(error)
    if isinstance(failure, BrokenPipeError):
        # The reader has closed the pipe, as in `kubeadm upgrade diff | head`. Python must not complain when it flushes.
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        return 1
    text = f"{_prefix()}{failure}"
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


def _find(words: list[str]) -> str | None:
    """Return the longest command that the words begin with."""
    return next((name for n in (3, 2, 1) if (name := " ".join(words[:n])) in _COMMANDS and len(words) >= n), None)


def _group(words: list[str]) -> int:
    """Print a group's help and fail, as upstream does. Raises FlagError for an unknown subcommand."""
    from kubette.kubeadm.cli import command_tree

    node, rest = command_tree.find(_tree(), words)
    if rest and rest[0].startswith("-"):
        try:
            flag_set = FlagSet(" ".join(node.path), positional=True)
            if node.path[1:] in (("config",), ("token",)):
                command_line.admin_flags(flag_set)
            rest = command_line.parse(flag_set, rest, len(rest)).args
        except HelpRequested:
            return _help(list(node.path[1:]))
        if not rest and len(node.path) == 1:
            return _help([])
    if len(node.path) == 1:
        meant = "".join(f"\t{name}\n" for name in node.children if command_tree.resembles(rest[0], name))
        hint = f"\n\nDid you mean this?\n{meant}" if meant else ""
        raise FlagError(f'unknown command "{rest[0]}" for "kubeadm"{hint}')
    if rest:
        raise FlagError(
            f"invalid subcommand {json.dumps(' '.join(rest))}\nSee '{' '.join(node.path)} -h' for help and examples"
        )
    print(node.show(*_flags(node)))
    return 1


def _run(command: str, words: list[str]) -> int:
    if command.endswith(("phase", "renew")):
        from kubette.kubeadm.cli import command_tree

        node, rest = command_tree.find(_tree(), [*command.split(), *words])
        if node.children and (not rest or rest[0] in ("-h", "--help")):
            return _group([*command.split(), *words])
    flag_set = FlagSet(f"kubeadm {command}", _COMMANDS[command].help, positional=True)
    try:
        return _COMMANDS[command].run(flag_set, words)
    except HelpRequested:
        return _help([*command.split(), *(word for word in words if not word.startswith("-"))])


@functools.cache
def _tree() -> "command_tree.Node":
    from kubette.kubeadm.certificates import expiration
    from kubette.kubeadm.cli import command_tree

    tree = command_tree.tree(_GROUPS, _COMMANDS)
    renew = tree.children["certs"].children["renew"]
    for name, text in (
        ("all", "Sign every certificate on this node again, except those of the CAs and the kubelet"),
        *((one.name, f"Sign the certificate in {one.file_name} again") for one in expiration.MANAGED),
    ):
        renew.children[name] = command_tree.Node((*renew.path, name), text, runs=True)
    renew.runs = False
    return tree


def _help(words: list[str]) -> int:
    from kubette.kubeadm.cli import command_tree

    node, rest = command_tree.find(_tree(), words)
    if rest and len(node.path) == 1 and not rest[0].startswith("-"):
        print(f"Unknown help topic [{' '.join(f'`{word}`' for word in rest)}]")
    print(node.show(*_flags(node)))
    return 0


def _flags(node: "command_tree.Node") -> tuple[FlagSet, FlagSet]:
    """Return the command's own flags and the global flags."""
    own = FlagSet(" ".join(node.path), positional=True)
    everywhere = FlagSet("kubeadm")
    command = _find(list(node.path[1:]))
    if node.runs and command and (declare := _COMMANDS[command].declare):
        own.program = f"kubeadm {command}"
        declare(own)
        if command.endswith(" phase"):
            phase = node.path[node.path.index("phase") + 1 :]
            command_line.only_of_phase(own, command.removesuffix(" phase"), phase)
    shown = own if len(node.path) == 1 else everywhere
    command_line.global_flags(shown)
    shown.flags["v"].kind = "Level"
    return own, everywhere


def _complete(words: list[str]) -> int:
    """Respond to cobra's completion scripts with one candidate per line, followed by a directive."""
    from kubette.kubeadm.cli import command_tree

    *before, begun = words[1:] or [""]
    for name, text in command_tree.candidates(_tree(), before, begun, lambda node: _flags(node)[0]):
        print(f"{name}\t{text}" if text and words[0] == "__complete" else name)
    print(":4" if command_tree.find(_tree(), before)[0].children or begun.startswith("-") else ":0")
    return 0


def _innermost(error: BaseException) -> BaseException:
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error
