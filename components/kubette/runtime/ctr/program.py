"""The program `ctr`. It finds the command, parses the flags, and prints the result or the error."""

import os
import sys
from collections.abc import Callable, Sequence
from typing import NamedTuple

from kubette.component_base.cli import flags
from kubette.cri import api_pb2, dialing
from kubette.oci.errors import ImageError
from kubette.runtime import config
from kubette.runtime.crictl.client import Client, Failure
from kubette.runtime.crictl.command_line import Parser
from kubette.runtime.ctr import containers, images, output
from kubette.runtime.ctr.options import NAMESPACE, Options
from kubette.stdx import unusable_text

_TIMEOUT_S = 30.0
_GLOBAL_FLAGS = "address,a namespace,n"
_IMPORT_FLAGS = "all-platforms platform digests snapshotter no-unpack label"


class _Command(NamedTuple):
    run: Callable[[Client, Options], str]
    flags: str
    help: str


def _version(client: Client, options: Options) -> str:
    server = client.call("Version", api_pb2.VersionRequest()).runtime_version
    return f"Client:\n  Version:  v{config.RUNTIME_VERSION}\n\nServer:\n  Version:  v{server}"


def _list_namespaces(client: Client, options: Options) -> str:
    return output.listing(options, ("NAME", "LABELS"), [(NAMESPACE, "")])


_COMMANDS = {
    "version": _Command(_version, "", "Print the versions of the client and the server"),
    "namespaces list": _Command(_list_namespaces, "quiet,q", "List the namespaces"),
    "images list": _Command(images.list_images, "quiet,q", "List the images"),
    "images pull": _Command(images.pull, "user,u", "Pull an image"),
    "images import": _Command(images.import_archive, _IMPORT_FLAGS, "Import the images of an archive"),
    "images tag": _Command(images.tag, "force", "Give an image more names"),
    "images delete": _Command(images.remove, "", "Remove images by name"),
    "containers list": _Command(containers.list_containers, "quiet,q", "List the containers"),
    "containers info": _Command(containers.info, "", "Describe a container"),
    "tasks list": _Command(containers.list_tasks, "quiet,q", "List the running containers"),
    "tasks kill": _Command(containers.kill, "signal,s all,a", "Send a signal to a container"),
}
_ALIASES = {
    "namespace": "namespaces", "ns": "namespaces", "image": "images", "i": "images", "container": "containers",
    "c": "containers", "task": "tasks", "t": "tasks", "ls": "list", "del": "delete", "remove": "delete", "rm": "delete",
}  # fmt: skip


def _help() -> str:
    lines = ["USAGE:", "   ctr [global options] command [command options]", "", "COMMANDS:"]
    for name, command in _COMMANDS.items():
        lines.append(f"   {name:17} {command.help}")
        lines += [f"   {line}" for line in Parser(Options, command.flags).help_lines()[:-1]]
    return "\n".join([*lines, "", "GLOBAL OPTIONS:", *Parser(Options, _GLOBAL_FLAGS).help_lines()])


def _run(words: Sequence[str]) -> str:
    if list(words) in (["--version"], ["-v"]):
        return f"ctr (kubette) v{config.RUNTIME_VERSION}"
    general, rest = Parser(Options, _GLOBAL_FLAGS).split(words)
    name = " ".join(_ALIASES.get(word, word) for word in rest[:2])
    if not rest or {"help", "--help", "-h"} & set(rest[:2]):
        raise flags.HelpRequested
    if name not in _COMMANDS:
        raise Failure(
            f'kubette\'s embedded runtime has no command "{name}"; see ctr --help, '
            "or create the cluster with --runtime=containerd"
        )
    command = _COMMANDS[name]
    own, args = Parser(Options, command.flags).split(rest[2:])
    defaults = [
        f"--address={os.environ.get('CONTAINERD_ADDRESS') or config.Settings().address}",
        f"--namespace={os.environ.get('CONTAINERD_NAMESPACE') or 'default'}",
    ]
    options = Parser(Options, f"{_GLOBAL_FLAGS} {command.flags}").parse(Options, [*defaults, *general, *own], args)
    client = Client(options.address, _TIMEOUT_S)
    try:
        client.call("Version", api_pb2.VersionRequest())
    except Failure as error:
        cause = dialing.failure(options.address.removeprefix("unix://")) or error
        raise Failure(f'failed to dial "{options.address}": {cause}') from error
    return command.run(client, options)


def main(argv: Sequence[str] | None = None) -> int:
    words = sys.argv[1:] if argv is None else argv
    try:
        if text := _run(words):
            print(text, flush=True)
    except flags.HelpRequested:
        print(_help())
    except (Failure, flags.FlagError, ImageError) as error:
        print(f"ctr: {error}", file=sys.stderr)
        return 1
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        return 1
    except UnicodeError as error:
        if not (problem := unusable_text.encoding_problem(error, words, os.environ)):
            raise
        print(f"ctr: {problem}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    return 0
