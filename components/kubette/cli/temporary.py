"""`kubette temporary [-- COMMAND...]`: a cluster of the kind that the pytest fixtures boot, for any language."""

import contextlib
import json
import os
import select
import shutil
import signal
import subprocess
import threading
from collections.abc import Mapping, Sequence
from typing import NoReturn

from kubette.api import caveats
from kubette.cli import common_flags, up
from kubette.cluster import config_file
from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.kernel import descriptors
from kubette.library import programs
from kubette.library.cluster_programs import HELM_OVERRIDES, own_variables
from kubette.library.keeper import runs
from kubette.library.keeper.orders import Orders
from kubette.library.process_tree import ProcessTree
from kubette.machines import caveat_log, confinement
from kubette.machines.host import official_kubectl
from kubette.stdx import forking, shell_quoting
from kubette.stdx.terminal import print_err, print_exact, print_out
from kubette.testing import shape, spawner_client, strictness
from kubette.testing.spawner import Served, Spawner

USAGE = "kubette temporary [FLAGS] [-- COMMAND...]"
_ENDING = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Options(up.ShapeOptions):
    output: str = option.string("", "Describe the cluster in one line as soon as it is ready: json.", shorthand="o")


def flags() -> FlagSet:
    description = (
        f"Start a cluster with a unique name and a free port, and leave your kubeconfig alone: {USAGE}\n"
        "The COMMAND's environment leads kubectl and kubette to it. The cluster is removed when the COMMAND, this "
        "process or its caller ends, in whatever way."
    )
    flag_set = common_flags.flag_set("temporary", description, positional=True, options=Options)
    flag_set.set_default("workers", shape.DEFAULTS["workers"])
    return flag_set


def run(options: Options) -> int:
    common_flags.check_output(options.output)
    confinement.refuse("create a temporary cluster")
    config = _config(options)
    choice = strictness.choice()
    if options.args and not shutil.which(options.args[0], path=programs.host_environment()["PATH"]):
        raise CommandError(f"cannot run {options.args[0]}: it is not an executable file, or not on the PATH")
    for which in _ENDING:
        signal.signal(which, _interrupt_once)
    _follow_caller()
    with contextlib.closing(Orders(prefix=runs.EXPLORER)) as orders:
        try:
            with Served(orders.start(config).wait(), orders) as cluster:
                failing = strictness.failing_reasons(choice, cluster.cluster_dir.load().offline)
                code = _serve(cluster, options, failing)
                # With -o json, the caller reads the caveats itself, and knows which of its tests has met them.
                return code if options.output else _report_caveats(cluster, failing, code)
        finally:
            _ignore_signals()


def _config(options: Options) -> ClusterConfig:
    settings = config_file.read(options.config, None, Progress().warn) if options.config else {}
    settings.pop("name", None)  # A file for kind or for `kubette up` may have one.
    for setting in ("api_port", "machines_only"):
        if settings.pop(setting, None):
            raise CommandError(f"cannot use {options.config} for a temporary cluster, because it sets {setting}")
    return shape.config(settings | options.given_settings())


def _serve(cluster: Served, options: Options, failing: set[str]) -> int:
    variables = {**own_variables(cluster.cluster_dir), common_flags.CLUSTER_VARIABLE: cluster.name}
    with spawner_client.listen(cluster.cluster_dir) as listener:
        spawner = Spawner(cluster, listener)
        if options.output:
            print_exact(json.dumps(_description(cluster, variables, failing)))
        if options.args:
            return _run_command(options.args, variables, spawner)
        if not options.output:
            print_err(f'Cluster "{cluster.name}" is up: {cluster.server}. Ctrl-C removes it. To use it:')
            print_out(*(f"export {name}={shell_quoting.quote(value)}" for name, value in variables.items()))
        with contextlib.suppress(KeyboardInterrupt):  # It is the usual end.
            spawner.serve()
    return 0


def _report_caveats(cluster: Served, failing: set[str], code: int) -> int:
    """List the cluster's caveats, and return the exit code."""
    found = caveats.merged(caveat_log.Reader(cluster.cluster_dir.caveat_log).take())
    for caveat in found:
        print_err(f"This may fail in production: {caveat}")
    if code == 0 and any(caveat.reason in failing for caveat in found):
        print_err(strictness.EXPLANATION)
        return 1
    return code


def _description(cluster: Served, variables: Mapping[str, str], failing: set[str]) -> dict[str, object]:
    return {
        "name": cluster.name,
        "server": cluster.server,
        "kubeconfig": str(cluster.kubeconfig),
        "kubectl": str(official_kubectl.checked()),
        "env": variables,
        "caveats": str(cluster.cluster_dir.caveat_log),
        "failOnCaveats": sorted(failing),
    }


def _run_command(command: Sequence[str], variables: Mapping[str, str], spawner: Spawner) -> int:
    """Serve while the command runs, and return its exit code."""
    environment = {name: value for name, value in programs.host_environment().items() if name not in HELM_OVERRIDES}
    try:
        process = ProcessTree(command, env={**environment, **variables})
    except OSError as error:
        raise CommandError(f"cannot run {command[0]}: {error.strerror}") from None
    # The terminal sends Ctrl-C to the command too, which may still need the cluster while it cleans up.
    signal.signal(signal.SIGINT, lambda *_: None)
    try:
        spawner.serve(until=[process.pidfd])
        process.wait()
    except KeyboardInterrupt:
        process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(programs.GRACE_S)
    finally:
        process.end()
    code = process.wait()
    return code if code >= 0 else forking.SIGNALLED - code


def _follow_caller() -> None:
    """End when the parent process does. The kernel's own signal for that would come when one of its threads ends."""
    parent = os.getppid()
    if not parent:  # It is outside of this container.
        return
    caller = descriptors.pidfd_open(parent)

    def wait() -> None:
        select.select([caller], [], [])
        signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)

    threading.Thread(target=wait, name="kubette-caller", daemon=True).start()


def _interrupt_once(*_: object) -> NoReturn:
    _ignore_signals()
    raise KeyboardInterrupt


def _ignore_signals() -> None:
    """Ignore further signals. The caller's exit often follows a signal, and must not cut the cleanup short."""
    for which in _ENDING:
        signal.signal(which, lambda *_: None)
