"""Runs one of the user's commands: it shares the files before, and publishes the ports afterwards."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path

from kubette.cli.container import kubectl, outputs, paths, sessions
from kubette.cluster.access import launcher
from kubette.cluster.errors import ClusterError, CommandError, ConfigError
from kubette.machines import layout
from kubette.stdx.printable import prefixed
from kubette.stdx.terminal import print_err

# After these commands, the ports of the running clusters are published.
_WITH_PORTS = ("up", "down", "fork", "machine", "addon", "lab", "rollback", "status", "ui")
# These start the user's programs, as pytest does. The clusters that those make are not for the user's computer.
_WITHOUT_LAUNCHER = ("explore", "network", "spawn")
# These print paths of Linux programs.
_REFUSED = ("envtest", "shim", "temporary")
# Nothing can be created here, so no file of the user's ends up in the container by mistake.
_NOWHERE = "/proc"
_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)
_KILLED_BASE = 128


def run(session: sessions.Session, home: str, directory: str, program: str, words: Sequence[str]) -> int:
    """Return the command's exit code. The last request tells the launcher whether the container is still needed."""
    os.environ[launcher.SESSION_VARIABLE] = str(session.directory)
    for which in _SIGNALS:
        signal.signal(which, signal.default_int_handler)
    with session.running() as requests:
        try:
            code = _run(session, home, directory, program, paths.with_home(words, home))
        except ClusterError as error:
            print_err(prefixed("error: ", str(error)))
            code = 1
        except KeyboardInterrupt:
            code = _KILLED_BASE + signal.SIGINT
        _outlive_signals()
        if _is_any_cluster_running() and not sessions.is_any_watching():
            launcher.ask("watch_ports", "", launcher.PORT_ANSWER_TIMEOUT_S)
        session.end()
        requests.write(f"{_state_of_container()}\n")
    return code


def _outlive_signals() -> None:
    """Ignore signals with an empty handler, because a child would inherit SIG_IGN."""
    for which in _SIGNALS:
        signal.signal(which, lambda *_: None)


def _run(session: sessions.Session, home: str, directory: str, program: str, words: list[str]) -> int:
    verb = words[0] if program == "kubette" and words else ""
    if verb in _REFUSED:
        raise CommandError(f"cannot run kubette {verb} from outside the container: it prints a path inside it")
    _enter(directory)
    kubeconfigs = _shared_kubeconfigs()
    os.environ["KUBECONFIG"] = os.pathsep.join(kubeconfigs)
    named = paths.named(words if verb else ["", *words])
    for name in named:
        try:
            launcher.share(name)
        except launcher.UnseenError:
            raise
        except CommandError:
            # kubectl has other words with slashes, as in `get --raw /healthz`.
            if verb and verb != "at":
                raise
    if verb in ("up", "config") and (config := paths.config_of(words)):
        _share_inputs(config)
    environment = dict(os.environ)
    # The files' own clock is coarser than the system's.
    written = outputs.Outputs([*kubeconfigs, *named], home, session.directory.stat().st_ctime_ns)
    if program == "pytest" or verb in _WITHOUT_LAUNCHER:
        del environment[launcher.SESSION_VARIABLE]
        environment["PYTHONDONTWRITEBYTECODE"] = "1"
        written.include_project(Path.cwd())
    _outlive_signals()
    code = _execute(program, words, environment)
    written.hand_over()
    if verb in _WITH_PORTS:
        from kubette.cli.container import ports

        for problem in ports.synchronize():
            with contextlib.suppress(OSError):  # The terminal may be closed.
                print_err(f"warning: {problem}")
    return code if code >= 0 else _KILLED_BASE - code


def _share_inputs(config: str) -> None:
    """Share the files of which a configuration makes a copy. `kubette up` itself reports a mistake in it."""
    from kubette.cluster import config_file, copy_settings

    with contextlib.suppress(ConfigError):
        for name in config_file.read(config, warn=lambda _: None).get("from_", ()):
            if name != copy_settings.STANDARD_INPUT:
                launcher.share(name)


def _execute(program: str, words: list[str], environment: dict[str, str]) -> int:
    if program == "kubectl":
        if kubectl.command_of(words) in kubectl.SERVING_COMMANDS:
            return kubectl.serve(words, environment)
        environment = environment | kubectl.choose_editor(words, environment)
    return subprocess.run([program, *words], env=environment, check=False).returncode


def _shared_kubeconfigs() -> list[str]:
    """Return the files of $KUBECONFIG that the container can see. Like kubectl, do without the others."""
    shared = []
    problems = []
    for name in filter(None, os.environ.get("KUBECONFIG", "").split(os.pathsep)):
        try:
            launcher.share(name)
            shared.append(name)
        except CommandError as error:
            problems.append(error)
    if problems and not shared:
        raise CommandError(f"{problems[0]}; set KUBECONFIG to another file")
    return shared


def _enter(directory: str) -> None:
    try:
        if paths.is_reserved(directory):
            raise CommandError(f"the container needs its own {directory}")
        launcher.share(directory)
        os.chdir(directory)
    except (CommandError, OSError) as error:
        print_err(f"warning: the files of the current directory cannot be used: {error}")
        os.chdir(_NOWHERE)


def _is_any_cluster_running() -> bool:
    return any(layout.Layout(entry).is_running() for entry in layout.home().glob("[!.]*"))


def _state_of_container() -> str:
    """Return `busy`, or else `idle` if the volume has data to keep, or else `empty`."""
    if sessions.is_any_running() or _is_any_cluster_running():
        return "busy"
    has_data = any(layout.home().glob("[!.]*")) or (layout.home() / layout.LAB_PROGRESS).exists()
    return "idle" if has_data else "empty"
