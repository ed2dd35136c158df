"""The program: its commands, its own flags, and how it ends."""

import sys
from collections.abc import Sequence

from kubette.etcdctl import versions
from kubette.etcdctl.v2 import backup, cluster, command_line, keys, users
from kubette.etcdctl.v2.client import FailureError
from kubette.etcdctl.v2.command_line import HELP, VERSION, Command, Flag, Parsed, UsageError
from kubette.etcdctl.v2.run import Run

_NO_TOPIC = 3
_NAME = "etcdctl"
_USAGE = "Use etcd's old v2 API. Kubernetes' keys are visible only with ETCDCTL_API=3."
COMMANDS = (backup.BACKUP, cluster.HEALTH, *keys.COMMANDS, cluster.MEMBER, users.USER, users.ROLE, users.AUTH)
_HELP_COMMAND = Command("help, h", "Explain a command and its flags", "[command]")
_DEFAULTS = '(default: "http://127.0.0.1:2379,http://127.0.0.1:4001")'
FLAGS = (
    Flag("debug", "bool", "Print each HTTP request as a curl command."),
    Flag(
        "no-sync",
        "bool",
        "Use the endpoints as given, and do not ask for the members' own URLs. This helps behind a proxy or a tunnel.",
    ),
    Flag(
        "output, o",
        "string",
        "How to print the result: `simple`, extended with the indexes and the TTL, or json.",
        "simple",
    ),
    Flag(
        "discovery-srv, D",
        "string",
        "Look the members up in this domain's SRV records, so that you need not list them.",
    ),
    Flag("insecure-discovery", "bool", "Also use the endpoints without TLS that --discovery-srv finds."),
    Flag("peers, C", "string", "A former name of --endpoints."),
    Flag("endpoint", "string", "A former name of --endpoints."),
    Flag("endpoints", "string", f"The client URLs of the members to talk to, with commas between them. {_DEFAULTS}"),
    Flag("cert-file", "string", "The client certificate to show. An etcd that kubeadm has set up demands one."),
    Flag("key-file", "string", "The private key that belongs to --cert-file."),
    Flag(
        "ca-file",
        "string",
        "The CA that signed the members' certificates. kubeadm keeps it in /etc/kubernetes/pki/etcd/ca.crt.",
    ),
    Flag(
        "username, u",
        "string",
        "Log in as NAME or NAME:PASSWORD, once authentication is on. etcdctl asks for a missing password.",
    ),
    Flag("timeout", "duration", "How long to wait for one member.", 2.0),
    Flag("total-timeout", "duration", "How long the whole command may take. A watch has no limit.", 5.0),
)


def main(words: Sequence[str]) -> int:
    """Run a v2 command, and return the exit code."""
    try:
        _run(words)
    except FailureError as failure:
        sys.stdout.flush()
        if str(failure):
            print(failure, file=sys.stderr)
        return failure.code
    return 0


def _run(words: Sequence[str]) -> None:
    release = versions.release()[0]
    listed = [(each.name, each.usage) for each in (*COMMANDS, _HELP_COMMAND)]
    text = command_line.program_help(_NAME, _USAGE, release, listed, (*FLAGS, HELP, VERSION))
    try:
        options = command_line.parse(words, (*FLAGS, HELP, VERSION))
    except UsageError as error:
        print(f"Incorrect Usage. {error}\n\n{text}")
        raise FailureError(str(error)) from None
    if options["help"]:
        print(text)
    elif options["version"]:
        print(f"{_NAME} version: {release}\nAPI version: 2")
    else:
        _dispatch(_NAME, COMMANDS, text, options, options.args)


def _dispatch(name: str, commands: Sequence[Command], text: str, options: Parsed, words: Sequence[str]) -> None:
    """Run the command that the first word names, or explain."""
    if not words:
        print(text)
        return
    word, *rest = words
    command = next((each for each in commands if each.name == word), None)
    if command is not None and command.commands:
        _group(f"{name} {word}", command, options, rest)
    elif command is not None:
        _single(f"{name} {word}", command, options, rest)
    elif word in ("help", "h"):
        _explain(name, commands, _as_program(name, commands, text), rest)
    else:
        raise FailureError(f"No help topic for '{word}'", _NO_TOPIC)


def _as_program(name: str, commands: Sequence[Command], text: str) -> str:
    """Return the output of `GROUP help`. Upstream formats the group as if it were a program."""
    if name == _NAME:
        return text
    usage = next(each.usage for each in COMMANDS if each.commands is commands)
    return command_line.program_help(
        name, usage, versions.release()[0], [(each.name, each.usage) for each in commands], (HELP,)
    )


def _explain(name: str, commands: Sequence[Command], text: str, words: Sequence[str]) -> None:
    """Run `help [COMMAND]`."""
    if not words:
        print(text)
        return
    if words[0] in ("help", "h"):
        print(command_line.command_help("", _HELP_COMMAND))
        return
    command = next((each for each in commands if each.name == words[0]), None)
    if command is None:
        raise FailureError(f"No help topic for '{words[0]}'", _NO_TOPIC)
    print(command_line.command_help(f"{name} {command.name}", command))


def _group(name: str, command: Command, options: Parsed, words: Sequence[str]) -> None:
    text = command_line.group_help(name, command)
    try:
        parsed = command_line.parse(words, (HELP,))
    except UsageError as error:
        print(f"Incorrect Usage. {error}\n\n{text}")
        raise FailureError(str(error)) from None
    if parsed["help"]:
        print(text)
    else:
        _dispatch(name, command.commands, text, options, parsed.args)


def _single(name: str, command: Command, options: Parsed, words: Sequence[str]) -> None:
    text = command_line.command_help(name, command)
    try:
        parsed = command_line.parse_moved(words, (*command.flags, HELP))
    except UsageError as error:
        print(f"Incorrect Usage: {error}\n\n{text}")
        raise FailureError(str(error)) from None
    if parsed["help"]:
        print(text)
        return
    assert command.action is not None
    command.action(Run(options, parsed))
