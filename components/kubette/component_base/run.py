"""How a program of the cluster starts and ends.

    def main(argv: Sequence[str] | None = None) -> int:
        return run.run(FLAGS, argv, serve)

`serve(options)` runs until it is cancelled by SIGTERM or SIGINT. A wrong command line prints one line and the usage
hint, a `StartupError` prints klog's `command failed`; neither prints a traceback.
"""

import asyncio
import gc
import os
import signal
import sys
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Any

from kubette.component_base import logs, version
from kubette.component_base.cli import flags, shared_checks
from kubette.component_base.crypto import serial_numbers
from kubette.component_base.installation import accepted_settings
from kubette.stdx import bell, cluster_time, derived, files, unusable_text
from kubette.stdx.clock import FORGET_BELL, SYSTEM_CLOCK
from kubette.stdx.errors import KubetteError

log = logs.logger(__name__)

NEW_OBJECTS_BETWEEN_COLLECTIONS = 10_000
_LATE_FLAG_PREFIXES = {
    "kubelet": "failed to set feature gates from initial flags-based config: ",
    "kube-proxy": "failed complete: ",
}


class StartupError(KubetteError):
    """The program cannot run: the text says why, in the user's words."""

    def report(self) -> int:
        """Log the error, and return the exit code."""
        log.last_words("command failed", self)
        return 1


class FatalError(StartupError):
    """Upstream's program logs this error under a message of its own, and exits on the spot."""

    def __init__(self, message: str, cause: str) -> None:
        super().__init__(cause)
        self.message = message

    def report(self) -> int:
        log.last_words(self.message, self)
        return 1


class AbortError(StartupError):
    """Upstream's program ends with klog's Fatal."""

    def report(self) -> int:
        log.unstructured("F", str(self))
        return 255


class PanicError(StartupError):
    """Upstream's program panics at this mistake of the user."""

    def report(self) -> int:
        print(f"panic: {self}", file=sys.stderr)
        return 2


def set_title(program: str, argv: Sequence[str]) -> None:
    """Make `ps` show upstream's command line instead of the interpreter's."""
    from kubette.kernel import process_title

    shown = process_title.command_line()
    if os.path.basename(shown[0]) == program and shown[1:] == list(argv):
        return  # After a warm start, the code that forked us has already set the title.
    process_title.set_command_line([program, *argv], os.environ, program)


def collect_seldom() -> None:
    """Raise the garbage collector's threshold. The default would walk a growing cache again and again."""
    gc.set_threshold(NEW_OBJECTS_BETWEEN_COLLECTIONS)


def run(
    flag_set: flags.FlagSet,
    argv: Sequence[str] | None,
    serve: Callable[[flags.OptionsT], Awaitable[None]],
    version_line: str = "",
    stopped: Callable[[signal.Signals], None] = lambda which: None,
) -> int:
    """Parse, run `serve` until a signal, and return the exit code. `stopped` is called last, with the signal."""
    words = sys.argv[1:] if argv is None else list(argv)
    set_title(flag_set.program, words)
    serial_numbers.tolerate_zero()
    is_of_kubernetes = flag_set.program.startswith(("kube-", "kubelet"))
    if is_of_kubernetes:
        flag_set.withhold(accepted_settings.refused_here(flag_set.program))
    try:
        options = flag_set.parse(words)
    except flags.HelpRequested:
        print(flag_set.usage())
        return 0
    except flags.VersionRequested as request:
        print(version_line or (_raw_version() if request.args == ("raw",) else f"Kubernetes {version.git_version()}"))
        return 0
    except flags.FlagError as error:
        _report_flag_error(flag_set.program, error)
        return 1
    for warning in options.warnings:
        print(warning, file=sys.stderr)
    logs.set_verbosity(getattr(options, "v", 0) if "v" in flag_set.flags else 0)
    try:
        logs.set_format(getattr(options, "logging_format", "text"))
    except ValueError as error:
        _report_format_error(flag_set.program, error)
        return 1
    log_notices(options.notices)
    if is_of_kubernetes:
        log_notices(accepted_settings.notices(flag_set.program, version.git_version(), options.changed))
    try:
        if is_of_kubernetes:
            _check_shared_settings(flag_set.program, options)
        received: signal.Signals | None = run_loop(_serve_until_signal(serve, options))
        if received is not None:
            stopped(received)
        return 0
    except StartupError as error:
        return error.report()
    except Exception as error:
        if problem := unusable_text.encoding_problem(error, words, os.environ):
            return StartupError(problem).report()
        # An invariant is broken. Log where it happened, and let the supervisor restart the process.
        import traceback

        log.error("command failed", err=error)
        if not files.is_unwritable_disk(error):
            traceback.print_exception(error, file=sys.stderr)
    return 1


def _check_shared_settings(program: str, options: flags.Options) -> None:
    found = shared_checks.tolerable_problems(options, version.git_version())
    if problems := accepted_settings.unless_accepted(program, found):
        from kubette.component_base.configuration.versioned_config import aggregate

        raise StartupError(_LATE_FLAG_PREFIXES.get(program, "") + aggregate(problems))


def _report_flag_error(program: str, error: flags.FlagError) -> None:
    if isinstance(error.__cause__, flags.LateValueError):
        log.error("command failed", err=f"{_LATE_FLAG_PREFIXES.get(program, '')}{error.__cause__}")
    elif program == "kubelet":  # It parses its flags itself, where the others leave that to cobra.
        prefix = "" if str(error).startswith("unknown command") else "failed to parse kubelet flag: "
        log.error("command failed", err=f"{prefix}{error}")
    else:
        print(f"Error: {error}\nSee '{program} --help' for usage.", file=sys.stderr)


def _report_format_error(program: str, error: ValueError) -> None:
    if program == "kube-scheduler":
        print(error, file=sys.stderr)
    else:
        prefix = "initialize logging: logging." if program in ("kubelet", "kube-proxy") else ""
        log.error("command failed", err=f"{prefix}{error}")


def _raw_version() -> str:
    fields = [f'{name[0].upper()}{name[1:]}:"{value}"' for name, value in version.version_info().items()]
    return f"version.Info{{{', '.join(fields)}}}"


def log_notices(notices: Iterable[flags.Notice]) -> None:
    """Write one line for each setting that was accepted but does not do all that it does upstream."""
    for notice in notices:
        log.warning(notice.message, setting=notice.setting, reason=notice.reason)


def run_loop(work: Any) -> Any:
    """Run like `asyncio.run` on uvloop, and listen for changes of the cluster's clock and for rollbacks."""
    import uvloop

    with (
        asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner,
        cluster_time.followed(runner.get_loop()),
        bell.heard(runner.get_loop(), f"{SYSTEM_CLOCK.folder}/{FORGET_BELL}", derived.forget),
    ):
        runner.get_loop().set_exception_handler(_report_loop_error)
        return runner.run(work)


def _report_loop_error(loop: asyncio.AbstractEventLoop, context: dict[str, object]) -> None:
    """Leave out the loop's tracebacks that only report a lost connection."""
    message = context.get("message")
    error = context.get("exception")
    # uvloop prints one for each TLS connection that closes while it has something to write.
    if message == "Fatal error on SSL protocol" and "closed" in str(error):
        log.v(2, "A TLS connection closed before its data was written")
    # A stream keeps its last error in a future too, and the garbage collector may finalize that before the stream.
    elif message == "Future exception was never retrieved" and isinstance(error, ConnectionError):
        log.v(2, "A connection was lost", err=error)
    else:
        loop.default_exception_handler(context)


async def _serve_until_signal(
    serve: Callable[[flags.OptionsT], Awaitable[None]], options: flags.OptionsT
) -> signal.Signals | None:
    """Serve, and return the signal that has ended the serving, if there was one."""
    task = asyncio.current_task()
    assert task is not None
    received: signal.Signals | None = None

    def stop(which: signal.Signals) -> None:
        nonlocal received
        received = which
        # asyncio reports a leaked task only when it is collected. The end of the loop would cancel it silently.
        gc.collect()
        task.cancel()

    loop = asyncio.get_running_loop()
    for which in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(which, stop, which)
    try:
        await serve(options)
    except asyncio.CancelledError:
        if received is None:
            raise
    return received
