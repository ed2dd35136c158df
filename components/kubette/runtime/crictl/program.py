"""crictl's `main`: finds the command, parses its flags, runs it and reports failures."""

import os
import sys
from collections.abc import Sequence
from typing import Any

from kubette.component_base import version
from kubette.component_base.cli import flags
from kubette.oci import reference as image_reference
from kubette.runtime.crictl import settings
from kubette.runtime.crictl.client import Client, Failure, WrongArguments, log
from kubette.runtime.crictl.command_line import Parser
from kubette.runtime.crictl.commands import ALIASES, ARGUMENTS_MAX, COMMANDS, DESCRIPTIONS, LOCAL_FLAGS
from kubette.runtime.crictl.settings import GlobalOptions
from kubette.runtime.crictl_options import Options
from kubette.stdx import unusable_text

USAGE = """NAME:
   crictl - inspect this node's pods, containers and images without the API server

USAGE:
   crictl [global options] command [command options] [arguments...]

COMMANDS:
"""
_GLOBAL_FLAGS = "config,c debug,D image-endpoint,i runtime-endpoint,r timeout,t version,v"
_TLS_FLAGS = frozenset({"tls-ca", "tls-cert", "tls-key", "tls-sni"})
_NO_HELP_TOPIC = 3  # urfave/cli's exit code
_INTERRUPTED = 130


def main(argv: Sequence[str] | None = None) -> int:
    words = sys.argv[1:] if argv is None else argv
    try:
        if text := _run(words):
            print(text)
        sys.stdout.flush()
    except BrokenPipeError:
        # `crictl logs ID | head`: the interpreter must not complain when it flushes.
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        return 1
    except Failure as error:
        if error.is_plain:
            print(error, file=sys.stderr)
        else:
            log("FATA", str(error))
        return error.exit_code
    except (flags.FlagError, image_reference.InvalidReference, OSError) as error:
        log("FATA", str(error))
        return 1
    except UnicodeError as error:
        if not (problem := unusable_text.encoding_problem(error, words, os.environ)):
            raise
        log("FATA", problem)
        return 1
    except KeyboardInterrupt:
        return _INTERRUPTED
    return 0


def _run(words: Sequence[str]) -> str:
    global_parser = Parser(GlobalOptions, _GLOBAL_FLAGS)
    try:
        found, rest = global_parser.split(words)
    except flags.HelpRequested:
        return _usage()
    chosen = global_parser.parse(GlobalOptions, found, ())
    if chosen.version:
        return f"crictl version {version.git_version()}"
    command = ALIASES.get(rest[0], rest[0]) if rest else "help"
    if command == "help":
        return _command_help(ALIASES.get(rest[1], rest[1])) if rest[1:] else _usage()
    try:
        options = _options(command, rest[1:])
    except flags.HelpRequested:
        return _command_help(command)
    if len(options.args) > ARGUMENTS_MAX.get(command, len(options.args)):
        return _command_help(command)
    if command == "completion":
        return _completion(next(iter(options.args), "bash"))
    if command == "config":
        return settings.configure(settings.path_of(chosen), options)
    stored = settings.read(settings.path_of(chosen))
    settings.complete(chosen, stored)
    _complete(command, options, stored)
    client = Client(chosen.runtime_endpoint, chosen.timeout, chosen.image_endpoint, chosen.debug)
    try:
        return COMMANDS[command][0](client, options)
    except WrongArguments:
        return _command_help(command)


def _parser(command: str) -> Parser:
    if command not in DESCRIPTIONS:
        raise Failure(f"No help topic for '{command}'", _NO_HELP_TOPIC, is_plain=True)
    return Parser(Options, LOCAL_FLAGS[command] if command in LOCAL_FLAGS else COMMANDS[command][1])


def _options(command: str, words: Sequence[str]) -> Options:
    parser = _parser(command)
    found, rest = parser.split(words)
    return parser.parse(Options, found, rest)


def _complete(command: str, options: Options, stored: dict[str, Any]) -> None:
    """Check the flags that several commands share, and decide whether an image is pulled."""
    if not options.sync and options.transport not in ("spdy", "websocket"):
        raise Failure(f"unknown transport: {options.transport}")
    if not _TLS_FLAGS.isdisjoint(options.changed):
        raise Failure("the --tls flags are not supported by kubette: its streaming servers do not use TLS")
    if options.no_pull and options.with_pull:
        raise Failure("conflict: no-pull and with-pull are both set")
    by_default = not stored["disable-pull-on-run"] if command == "run" else stored["pull-image-on-create"]
    options.with_pull = options.with_pull or (by_default and not options.no_pull)


def _usage() -> str:
    width = max(map(len, DESCRIPTIONS))
    commands = [f"   {name.ljust(width)}  {text}" for name, (_, text) in DESCRIPTIONS.items()]
    return USAGE + "\n".join([*commands, "", "GLOBAL OPTIONS:", *Parser(GlobalOptions, _GLOBAL_FLAGS).help_lines()])


def _command_help(command: str) -> str:
    option_lines = _parser(command).help_lines()
    arguments, text = DESCRIPTIONS[command]
    usage = f"   crictl {command} [command options] {arguments}".rstrip()
    return "\n".join(["NAME:", f"   crictl {command} - {text}", "", "USAGE:", usage, "", "OPTIONS:", *option_lines])


def _completion(shell: str) -> str:
    words = " ".join([*DESCRIPTIONS, *Parser(GlobalOptions, _GLOBAL_FLAGS).flag_words()])
    scripts = {
        "bash": f'complete -o default -W "{words}" crictl',
        "zsh": f"_crictl() {{ compadd -- {words} }}\ncompdef _crictl crictl",
        "fish": f'complete -c crictl -n __fish_use_subcommand -f -a "{words}"',
    }
    if shell not in scripts:
        raise Failure("only bash, zsh or fish are supported")
    return scripts[shell]
