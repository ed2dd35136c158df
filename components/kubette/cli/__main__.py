"""Dispatches the commands. The exit code is 0, 1 for a failure or 130 after Ctrl-C; `ssh` returns its command's."""

import contextlib
import gc
import importlib
import os
import sys
from collections.abc import Iterator, Sequence
from typing import NoReturn

from kubette.cli import encoding
from kubette.cluster.errors import NotReadyError, PhaseError
from kubette.component_base.cli.flags import FlagError, HelpRequested, VersionRequested
from kubette.component_base.crypto import serial_numbers
from kubette.machines.isolation import apparmor
from kubette.stdx import linux_only
from kubette.stdx.printable import multiline, prefixed, printable, with_log
from kubette.stdx.terminal import print_err, print_out

# Each command has a line in `--help`, under a heading. The module of the same name has `flags()` and
# `run(options) -> int`, and is imported when it is called. If the command can destroy something of the user's, its
# module also has `discards(options) -> bool`. If 1 has another meaning for it, it has a `FAILURE_CODE`.
_GROUPS = {
    "Cluster Commands": {
        "up": "Create a cluster, or start an existing one",
        "down": "Stop a cluster; --purge also deletes its data",
        "status": "Show the machines of a cluster",
        "list": "List the clusters",
        "kubeconfig": "Print the administrator's kubeconfig, or its path",
        "config": "Check a configuration file, or print its JSON Schema: config check FILE | schema",
        "load": "Put images on all machines: load FILE..., load --tag NAME PROGRAM, load --from docker|podman IMAGE...",
        "images": "List the images in the store that all clusters share; --prune removes unused ones",
        "addon": "Install an ingress controller or a local registry: addon list|enable|disable [NAME]",
    },
    "Machine Commands": {
        "machine": "Add, remove or power a machine: machine add|remove|start|stop|reboot|kill|pause|resume NAME",
        "ssh": "Open a shell or run a command on a machine: ssh NAME [-- COMMAND...]",
        "ssh-config": "Print a configuration with which ssh, scp, sftp and Ansible reach the machines",
        "network": "Reach the nodes at their own addresses: network run -- COMMAND... | connect | disconnect",
        "swap": "Run another program as one component: swap COMPONENT PROGRAM|--back",
    },
    "Backup and Fork Commands": {
        "rehearse": "Say whether maintenance on your own cluster would work: rehearse upgrade|drain|outage|restore",
        "backup": "Save and verify a snapshot of etcd: backup [FILE]",
        "restore": "Restore etcd from a snapshot, after listing what would be lost: restore [FILE]",
        "checkpoint": "Save the state of a running cluster for rollbacks: checkpoint [NAME], --list, --delete NAME",
        "rollback": "Discard everything since a checkpoint, without a restart if possible: rollback [NAME]",
        "fork": "Start a second cluster from this one: fork NAME",
        "export": "Write what a kubeadm cluster on real servers needs to take over: export DIR",
        "abandon": "Give up an operation that was interrupted or cannot succeed",
    },
    "Troubleshooting and Learning Commands": {
        "doctor": "Diagnose a cluster or this computer, and suggest remedies",
        "logs": "Show the journal of a machine or a unit, or export all logs: logs MACHINE [UNIT], logs --export DIR",
        "trace": "Show what happened to a pod, step by step: trace pod/NAME",
        "why": "Show which nodes reject a pod, and how the others score: why pod/NAME",
        "at": "Show the API as it was: at REVISION get ...",
        "audit": "Check a cluster against the CIS benchmark: audit cis",
        "ui": "Show the cluster live in a browser",
        "lab": "Take graded exercises or an exam: lab list|start|task|hint|check|solve|reset|exam|finish",
    },
    "Fault Commands": {
        "chaos": "Inject a fault and confirm its effect: chaos kill|partition|disk|storm|heal ...",
        "clock": "Show, step or speed up the cluster's time: clock [+5m]",
        "check": "Check a cluster or a saved history for lost writes, watch gaps and duplicate processes",
        "explore": "Find an operator's bugs by repeating a script with faults: explore -- COMMAND...",
        "scale-test": "Put load on a cluster in steps, and measure its service levels: scale-test FILE",
    },
    "Test Suite Commands": {
        "temporary": "Start a cluster for a test, which ends with its caller: temporary [-- COMMAND...]",
        "spawn": "Start a program on the host that faults, the clock and rollbacks reach: spawn -- COMMAND...",
        "report": "Print what may explain a failed test: objects, faults, requests and logs",
        "envtest": "Print a directory with etcd, kube-apiserver and kubectl for envtest",
        "go-package": "Copy the Go package for tests into your project: go-package DIR",
        "shim": "Print the path of a kind-compatible command: shim kind",
    },
    "Other Commands": {
        "completion": "Print a script for tab completion: completion bash|zsh|fish|powershell",
        "version": "Print kubette's version and commit",
        "versions": "List the Kubernetes releases that a cluster can run: versions [LINE]",
    },
}
COMMANDS = {name: text for group in _GROUPS.values() for name, text in group.items()}
_BOOTING = ("up", "fork", "rollback")
_CREATING = ("up", "temporary")
# These import aiohttp whenever they run. A missing or needless entry costs only time.
_CALLING_THE_API = ("addon", "at", "audit", "checkpoint", "doctor", "export", "report", "trace", "ui", "why")


def main(argv: Sequence[str] | None = None) -> int:
    """Run the `kubette` command."""
    if not linux_only.is_linux():
        print_err(prefixed("error: ", linux_only.explanation()))
        return 1
    if argv is None:
        encoding.use_utf8()
        serial_numbers.tolerate_zero()
    words = sys.argv[1:] if argv is None else list(argv)
    if not words or words[0] in ("-h", "--help", "help"):
        print_out(_help())
        return 0
    if words[0] == "--version":
        from kubette.cli import version

        print_out(version.summary())
        return 0
    if words[0] == apparmor.EXEC_ARGUMENT and words[1:]:
        return _become(words[1:])
    if words[0] == "__complete":
        from kubette.cli import candidates

        return candidates.respond(COMMANDS, words[1:])
    name = words[0]
    if name not in COMMANDS:
        what = (
            f"unknown flag: {name.partition('=')[0]}"
            if name.startswith("-")
            else f'unknown command "{name}" for "kubette"'
        )
        print_err(f"error: {what}", "See 'kubette --help' for usage.")
        return 1
    try:
        if argv is not None:
            return _run(name, words[1:])
        with _quick_imports(name, words[1:]):
            code = _run(name, words[1:])
        if name in _BOOTING:
            _exit_at_once(code)
        gc.freeze()  # The interpreter's teardown would search all that was imported for garbage.
        return code
    except BrokenPipeError:
        # The reader may have gone, as in `kubette logs node01 | head`. The interpreter must not complain when it
        # flushes.
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        return 1
    except OSError as error:  # Even the module that explains failures could not be read.
        print_err(f"error: cannot start kubette: {error}")
        return 1
    except KeyboardInterrupt:
        return 130


def _become(command: list[str]) -> int:
    """Execute a command in this process. It returns only after a failure."""
    try:
        os.execv(command[0], command)
    except (OSError, ValueError) as error:
        print_err(f"error: cannot execute {command[0]}: {error}")
    return 1


@contextlib.contextmanager
def _quick_imports(name: str, words: Sequence[str]) -> Iterator[None]:
    """Make a command's imports cheaper. A boot does that itself, because its forks must not keep the cache."""
    if name in (*_BOOTING, *_CREATING):
        yield
        return
    from kubette.machines.host import quick_imports

    # A command that only looks should leave no new directory behind.
    with quick_imports.cached_dataclasses(f"command-{name}", may_create=False):
        if name in _CALLING_THE_API and "--help" not in words:
            quick_imports.import_http()
        yield


def _exit_at_once(code: int) -> NoReturn:
    """Skip the interpreter's teardown, which takes a noticeable time once a boot has imported every component."""
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(code)


def _run(name: str, words: list[str]) -> int:
    # These need Linux. They are imported now, because a failure may leave no descriptor to read them with.
    from kubette.cli import common_flags, forgotten_name
    from kubette.cluster import causes, failure

    cluster_name = ""
    is_unnamed = False
    failure_code = 1
    try:
        command = importlib.import_module(f"kubette.cli.{name.replace('-', '_')}")
        failure_code = getattr(command, "FAILURE_CODE", failure_code)
        flag_set = command.flags()
        options = command.parse(words) if hasattr(command, "parse") else flag_set.parse(words)
        if hasattr(options, "name") and "name" not in options.changed:
            options.name = os.environ.get(common_flags.CLUSTER_VARIABLE) or options.name
            is_unnamed = name not in _CREATING and not os.environ.get(common_flags.CLUSTER_VARIABLE)
        cluster_name = getattr(options, "name", "")
        if name not in _BOOTING:  # A boot needs more, and says so.
            causes.check_open_files()
        if cluster_name and name != "down":
            _check_build(cluster_name)
        if is_unnamed and hasattr(command, "discards") and command.discards(options):
            forgotten_name.refuse_to_guess(cluster_name)
        elif is_unnamed:
            _note(forgotten_name.other_context(cluster_name))
        code: int = command.run(options)
        return code
    except HelpRequested:
        print_out(multiline(flag_set.usage()))
        return 0
    except VersionRequested:
        print_err("error: unknown flag: --version", f"See 'kubette {name} --help' for usage.")
    except FlagError as error:
        print_err(f"error: {error}", f"See 'kubette {name} --help' for usage.")
    except BrokenPipeError:
        raise
    except Exception as error:
        _report(failure.explained(error, cluster_name))
        if is_unnamed:
            _note(forgotten_name.other_clusters(cluster_name))
    return failure_code


def _check_build(cluster_name: str) -> None:
    from kubette.machines import layout, spec

    spec.check_name(cluster_name)
    layout.of(cluster_name).check_build()


def _note(text: str) -> None:
    if text:
        print_err(f"note: {text}")


def _report(error: Exception) -> None:
    print_err(prefixed("error: ", str(error)))
    if isinstance(error, NotReadyError):
        from kubette.tools.doctor import verdict

        verdict.diagnose(error)
        if error.diagnosis:
            print_err("", error.diagnosis)
            return
    if isinstance(error, PhaseError) and error.tail:
        print_err(with_log(f"{error.component}, last log lines:", error.tail))


def _help() -> str:
    lines = [
        "kubette: a small Kubernetes that behaves like a big one",
        "",
        "Usage:",
        "  kubette [command]",
    ]
    for heading, commands in _GROUPS.items():
        lines += ["", f"{heading}:"]
        lines += [f"  {name:<11} {text}" for name, text in commands.items()]
    return printable(*lines, "", "Add --help to any command to see what it does and which flags it takes.")


def _main_of_module() -> int:
    """Run `python -m kubette.cli`. AppArmor attaches our profile only to the installed program, so use that."""
    program = apparmor.program_with_profile()
    if program is None:
        return main()
    from kubette.machines.disk import own_python

    # The installed program itself may have chosen this Python, and would leave it again.
    return main() if own_python.is_entered() else _become([str(program), *sys.argv[1:]])


if __name__ == "__main__":
    sys.exit(_main_of_module())
