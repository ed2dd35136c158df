"""etcd's command line."""

import functools
import os
import signal
import sys
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from kubette.component_base import logs, run
from kubette.component_base.cli import flags
from kubette.component_base.cli.flags import FlagError
from kubette.component_base.configuration import config_file
from kubette.component_base.configuration.config_file import ConfigFileError
from kubette.component_base.installation import accepted_settings, foreign_program, replacement
from kubette.component_base.upstream import known_flags, support
from kubette.component_base.version import go_platform
from kubette.etcd import own_release, version
from kubette.etcd.options import config, config_sources, flag_usage
from kubette.program_options.etcd import checks, flag_table, release_choice
from kubette.program_options.etcd.flag_table import Options

if TYPE_CHECKING:
    from kubette.component_base.logs import Logger

FLAGS = flag_table.flag_set()  # those of all releases
USAGE_CODE = 2  # Go's exit code for an invalid command line


class _StartFailure(run.StartupError):
    """etcd has one message for every failure of its start, whether or not it uses discovery."""

    def report(self) -> int:
        logs.logger(__name__).fatal("discovery failed", self)
        return 1


class _FlagFailure(run.StartupError):
    def report(self) -> int:
        from kubette.etcd import zap_log

        if isinstance(self.__cause__, config_sources.ShadowedVariable):
            pairs = {"environment_variable": self.__cause__.name}
            zap_log.ZapSink("info", "json", [sys.stderr]).write("F", __name__, str(self), pairs, depth=1)
        else:
            logs.logger(__name__).warning("failed to verify flags", err=self)
        return 1


class _Panic(run.StartupError):
    """Ends the program as a panic ends one in Go, but without a stack trace."""

    def report(self) -> int:
        from kubette.etcd import bootstrap

        sys.stderr.write(f"panic: {self}\n")
        return bootstrap.PANIC_CODE


async def _serve(known: flags.FlagSet, release: str, refused: set[str], options: Options) -> None:
    from kubette.etcd import app, bootstrap, zap_log
    from kubette.raft.log import LogLost

    zap_log.install(config.Logging())
    log = logs.logger(__name__)
    try:
        if options.args:
            raise FlagError(f"'{options.args[0]}' is not a valid flag")
        options = _completed(options, log, known)
        _check_v2(options, release, refused)
        checked = config.check(options)
        for problem in accepted_settings.unless_accepted("etcd", checks.tolerable_problems(options), release):
            raise FlagError(problem)
    except FlagError as error:
        raise _FlagFailure(str(error)) from error
    zap_log.install(checked.logging)
    for line in flag_table.deprecations(options.changed, foreign_program.release_of(release)[1]):
        log.warning(line)
    run.log_notices(_notices(options))
    run.log_notices(accepted_settings.notices("etcd", release, options.changed))
    run.collect_seldom()
    try:
        await app.serve(checked, release)
    except (app.MemberFailure, bootstrap.InvalidDowngrade):
        raise
    except LogLost as error:
        log.error(str(error))
        raise _Panic(str(error)) from error
    except bootstrap.DamagedDatabase as error:
        log.fatal(error.message, run.StartupError(error.cause))
        raise _Panic(error.message) from error
    except bootstrap.IllegalV2Content as error:
        if not error.cause:
            raise _Panic(error.message) from error
        log.error(error.message, err=error.cause)
        raise _StartFailure(error.cause) from error
    except run.StartupError as error:
        raise _StartFailure(str(error)) from error


def _check_v2(options: Options, release: str, refused: set[str]) -> None:
    """Raise FlagError for what the release refuses among the settings that concern the v2 API."""
    if "discovery-fallback=proxy" in refused and getattr(options, "discovery_fallback", "") == "proxy":
        raise FlagError('v2 proxy is deprecated, and --discovery-fallback can\'t be configured as "proxy"')
    is_enabled = options.enable_v2 and "enable-v2" in options.changed
    if is_enabled and options.v2_deprecation != flag_table.V2_ALLOWED and version.is_before(release, "3.6"):
        raise FlagError(f"--enable-v2 and --v2-deprecation={options.v2_deprecation} are mutually exclusive")


def _notices(options: Options) -> Iterator[flags.Notice]:
    """Yield a notice for each setting without effect, from the command line, the environment or a file."""
    if options.config_file:
        yield from options.notices
    for row in known_flags.of_release("etcd"):
        if row.section == "idle" and row.name in options.changed:
            yield flags.Notice(support.NO_EFFECT, f"--{row.name}", row.reason)
    for gate, value in options.feature_gates.items():
        if gate in config.IDLE_GATES:
            yield flags.Notice(support.NO_EFFECT, f"{gate}={value}", config.IDLE_GATES[gate])


def _log_variable(line: str) -> None:
    log = logs.logger(__name__)
    verdict, _, variable = line.partition(" environment variable ")
    name, _, value = variable.partition("=")
    if verdict == "unrecognized":
        log.warning("unrecognized environment variable", environment_variable=variable)
    else:
        log.info("recognized and used environment variable", variable_name=name, variable_value=value)


def _completed(options: Options, log: "Logger", known: flags.FlagSet = FLAGS) -> Options:
    """Return the options, completed from the environment or read from a configuration file. Raises FlagError."""
    path = options.config_file or os.environ.get(config_sources.variable("config-file"), "")
    if not path:
        config_sources.apply_environment(known, options, os.environ, _log_variable)
        return options
    try:
        document = config_file.read_document(path)
    except ConfigFileError as error:
        raise FlagError(
            str(error) if error.is_unreadable else f"{path}: error converting YAML to JSON: {error.cause}"
        ) from None
    log.info(
        (
            "loaded server configuration, other configuration command line flags and environment variables will be "
            "ignored if provided"
        ),
        path=path,
    )
    read = config_sources.from_file(known, document)
    read.config_file = path
    return read


def main(argv: Sequence[str] | None = None) -> int:
    replacement.exec_if_replaced("etcd", argv)
    words = sys.argv[1:] if argv is None else list(argv)
    chosen = own_release.chosen()
    refused = accepted_settings.refused("etcd", chosen)
    known = flag_table.flag_set(foreign_program.release_of(chosen), refused)
    try:
        known.parse(words)
    except flags.FlagError as error:
        sys.stderr.write(f"{error}\n{flag_usage.COMMANDS}")
        return USAGE_CODE
    except flags.HelpRequested:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # `etcd --help | head` ends quietly
        sys.stderr.write(flag_usage.COMMANDS)
        sys.stdout.write(f"{flag_usage.flags(known)}\n")
        return 0
    except flags.VersionRequested:
        pass  # The version is printed below.
    server = chosen or release_choice.DEFAULT_VERSION
    line = (
        f"etcd Version: {server}\nGit SHA: kubette\nGo Version: python{sys.version.split()[0]}\n"
        f"Go OS/Arch: {go_platform()}"
    )
    serve = functools.partial(_serve, known, server, refused)
    return run.run(known, words, serve, version_line=line, stopped=_die_by)


def _die_by(which: signal.Signals) -> None:
    """Die of the signal, as upstream does, so that the parent sees which one it was. PID 1 cannot die this way."""
    if os.getpid() != 1:
        signal.signal(which, signal.SIG_DFL)
        os.kill(os.getpid(), which)


if __name__ == "__main__":
    sys.exit(main())
