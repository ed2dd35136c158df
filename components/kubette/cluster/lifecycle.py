"""Creates, starts, forks, stops and deletes clusters, in the calling process.

These functions fork, set signal handlers and run event loops, so the process must have a single thread. The command
line and the pytest plugin's daemon call them directly. `kubette.Cluster` calls them in a `worker` process.

Provisioning is imported only for a boot, so that `kubette down` stays quick.
"""

import contextlib
import dataclasses
import fcntl
import os
import select
import shutil
import signal
import socket
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any, NoReturn

from kubette.cluster import config as cluster_config
from kubette.cluster import fault_journal, host_checks
from kubette.cluster.config import ANY_PORT, OFFLINE_VARIABLE, ClusterConfig
from kubette.cluster.errors import CommandError, ConfigError, PhaseError
from kubette.cluster.machine_config import MachineConfig
from kubette.cluster.progress import Progress
from kubette.component_base.flags import parse_bool
from kubette.machines import (
    cgroups,
    client,
    clocks,
    layout,
    own_python,
    ownership,
    power,
    real_node,
    replacements,
    spec,
    warm,
)
from kubette.stdx import descriptors

if TYPE_CHECKING:
    from kubette.cluster.provision import hollow_nodes

END_TIMEOUT_S = 10.0


def locate(name: str) -> layout.Layout:
    """Return the paths of the cluster with this name, whether it exists or not."""
    spec.check_name(name)
    return layout.of(name)


def create(config: ClusterConfig, progress: Progress, *, retain: bool = False) -> spec.Cluster:
    """Create a cluster and wait until its nodes are Ready. If that fails, it is removed unless `retain` is set."""
    warm.import_http()
    from kubette.cluster.provision import component_checks, hollow_nodes

    cluster = resolve(cluster_config.plan(config), config.to_dict())
    cluster_dir = layout.of(cluster.name)
    _check_stopped(cluster_dir)
    _check_unused(cluster_dir)
    cluster = with_upstream_programs(cluster, config, progress)
    component_checks.check(cluster)
    hollow = hollow_nodes.read(cluster_dir, cluster, config.hollow_config)
    with _prepared(cluster_dir, cluster, config.api_port) as api_socket:
        _check_unused(cluster_dir)  # Again under the lock, because a failure removes whatever has this name.
        progress.say(f'Creating cluster "{cluster.name}" ({cluster.kubernetes_version}) ...')
        return boot(cluster_dir, cluster, hollow, api_socket, progress, purge_on_failure=not retain)


def with_upstream_programs(cluster: spec.Cluster, config: ClusterConfig, progress: Progress) -> spec.Cluster:
    """Return a new cluster's state with the programs that `config.upstream` names, and with their release."""
    if not config.upstream:
        return cluster
    from kubette.cluster.upstream import choice

    check_host(cluster)  # A refusal should not have to wait for a download.
    chosen = choice.choose(config, cluster.offline, progress)
    return dataclasses.replace(cluster, kubernetes_version=chosen.kubernetes_version, upstream_programs=chosen.programs)


def start(cluster_dir: layout.Layout, changes: Mapping[str, Any], progress: Progress) -> spec.Cluster:
    """Boot a stopped cluster and wait until its nodes are Ready. `changes` are fields of `ClusterConfig`.

    Machines that the changes ask for are added. That is also the only change that a running cluster takes.
    """
    warm.import_http()
    from kubette.cluster import membership
    from kubette.cluster.provision import hollow_nodes

    wanted = ClusterConfig.from_dict(changes)
    if cluster_dir.is_running() and _only_grows(cluster_dir.load(), changes):
        with _changing_machines(cluster_dir):
            return membership.grow(cluster_dir, changes, progress)
    _check_stopped(cluster_dir)
    cluster = resolve(cluster_dir.load(), changes)
    membership.planned(cluster, cluster_config.missing_machines(cluster, changes))  # It refuses before the boot.
    hollow = hollow_nodes.read(cluster_dir, cluster, wanted.hollow_config)
    for component in replacements.outdated(cluster) if wanted.upstream else ():
        progress.say(
            f"note: {cluster.upstream_programs[component].source} has changed. The cluster keeps the program that "
            "it was created with; kubette swap replaces it."
        )
    with _prepared(cluster_dir, cluster, wanted.api_port) as api_socket:
        progress.say(f'Starting cluster "{cluster.name}" ({cluster.kubernetes_version}) ...')
        boot(cluster_dir, cluster, hollow, api_socket, progress, purge_on_failure=False)
        return membership.grow(cluster_dir, changes, progress)


def _only_grows(cluster: spec.Cluster, changes: Mapping[str, Any]) -> bool:
    """Whether the changes ask for machines that are not nodes yet, and for nothing else that needs a restart."""
    from kubette.cluster import membership

    if not changes.keys() & set(cluster_config.SHAPE):
        return False
    is_unchanged = cluster_config.changed(cluster, changes) == cluster
    keeps_port = changes.get("api_port") in (None, ANY_PORT, cluster.api_port)
    grows = cluster_config.missing_machines(cluster, changes) or membership.unfinished(cluster)
    return bool(is_unchanged and keeps_port and grows and not changes.get("hollow_config"))


def add_machine(cluster_dir: layout.Layout, wanted: MachineConfig, progress: Progress) -> spec.Machine:
    """Add a machine to a running cluster, or finish the one whose addition was interrupted."""
    from kubette.cluster import membership

    with _changing_machines(cluster_dir):
        return membership.add(cluster_dir, wanted, progress)


def remove_machine(cluster_dir: layout.Layout, name: str, progress: Progress, timeout_s: float, force: bool) -> None:
    """Drain a machine of a running cluster, take it out of etcd, and delete it with its disk."""
    from kubette.cluster import machine_removal

    with _changing_machines(cluster_dir):
        machine_removal.remove(cluster_dir, name, progress, timeout_s, force)


@contextlib.contextmanager
def _changing_machines(cluster_dir: layout.Layout) -> Iterator[None]:
    name = cluster_dir.load().name
    if not cluster_dir.is_running():
        raise CommandError(f'cluster "{name}" is not running; start it with: kubette up --name {name}')
    own_python.enter(cluster_dir.python)
    with locked(cluster_dir):
        with client.Control(cluster_dir) as control:
            try:
                control.call("ReloadMachines")
            except client.ControlError as error:
                raise CommandError(
                    f'cannot change the machines of cluster "{name}": {error}; if an earlier release of kubette '
                    "started it, restart it with kubette down and kubette up"
                ) from None
        yield


def fork(
    source: layout.Layout,
    cluster_dir: layout.Layout,
    changes: Mapping[str, Any],
    progress: Progress,
    source_lock: contextlib.AbstractContextManager[object] | None = None,
) -> spec.Cluster:
    """Copy a running or stopped cluster to `cluster_dir`, and boot the copy with `changes` to its settings.

    `source_lock` is held while the disks are copied. By default it keeps the source from being started meanwhile.
    """
    from kubette.cluster import cluster_copy
    from kubette.cluster.provision import hollow_nodes

    wanted = ClusterConfig.from_dict(changes)
    original = source.load()
    _check_unused(cluster_dir)
    with _prepared(cluster_dir, original, wanted.api_port, is_copy=True) as api_socket:
        _check_unused(cluster_dir)
        progress.say(f'Forking cluster "{original.name}" as "{cluster_dir.root.name}" ...')
        try:
            with source_lock or locked(source), progress.phase("Copying the machines' disks"):
                cluster = cluster_config.changed(cluster_copy.copy(source, cluster_dir), changes)
            hollow = hollow_nodes.read(cluster_dir, cluster, wanted.hollow_config)
        except BaseException:
            purge(cluster_dir)
            raise
        return boot(cluster_dir, cluster, hollow, api_socket, progress, purge_on_failure=True)


def stop(cluster_dir: layout.Layout, timeout_s: float | None = None) -> bool:
    """Power off a cluster and wait until its supervisor has exited. Return whether it was running."""
    was_running = cluster_dir.is_running()
    if was_running:
        try:
            with client.Control(cluster_dir) as control:
                pidfd = descriptors.pidfd_open(control.status()["pid"])
                control.call("Shutdown", timeout=power.DOWN_TIMEOUT_S if timeout_s is None else timeout_s)
        except ProcessLookupError:
            return was_running
        except client.ControlError:
            if cluster_dir.is_running():
                raise
            return stop(cluster_dir)  # The supervisor has exited by itself meanwhile, so only its leftovers remain.
        ended, _, _ = select.select([pidfd], [], [], END_TIMEOUT_S)
        os.close(pidfd)
        if not ended:
            raise CommandError(f'the supervisor of cluster "{cluster_dir.root.name}" did not end')
    fault_journal.wait_for_daemon(cluster_dir)  # It undoes faults on the disks, which must not race with a purge.
    cluster_dir.control_socket.unlink(missing_ok=True)  # A killed supervisor leaves it behind.
    cgroups.remove_leftovers(cluster_dir.root.name)
    clocks.calm(cluster_dir)
    return was_running


def delete(cluster_dir: layout.Layout) -> None:
    """Cut a cluster's power and remove all of its data. Do nothing if it does not exist."""
    with turn_to_stop(cluster_dir):
        if cluster_dir.root.exists():
            stop(cluster_dir, timeout_s=0.0)
            purge(cluster_dir)


@contextlib.contextmanager
def turn_to_stop(cluster_dir: layout.Layout) -> Iterator[None]:
    """Wait for others who are stopping or removing the cluster. It may be gone afterwards."""
    with contextlib.ExitStack() as stack:
        # The lock is on the directory, because a file in it would be removed while others wait.
        with contextlib.suppress(OSError):
            fd = os.open(cluster_dir.root, os.O_RDONLY | os.O_DIRECTORY)
            stack.callback(os.close, fd)
            fcntl.flock(fd, fcntl.LOCK_EX)
        yield


def purge(cluster_dir: layout.Layout) -> None:
    """Remove all data of a stopped cluster."""
    remove_tree(cluster_dir)
    if not layout.clusters():
        with contextlib.suppress(OSError):  # Images stay, but an empty directory need not.
            cluster_dir.image_store.rmdir()


def remove_tree(cluster_dir: layout.Layout) -> None:
    """Remove a cluster's directory."""
    ownership.remove(cluster_dir.root)


def resolve(cluster: spec.Cluster, changes: Mapping[str, Any]) -> spec.Cluster:
    """Return the state with which a cluster starts on this host, given changed settings and the environment."""
    text = os.environ.get(OFFLINE_VARIABLE)
    if text and changes.get("offline") is None:
        try:
            changes = {**changes, "offline": parse_bool(text)}
        except ValueError:
            raise ConfigError(f'invalid value "{text}" of {OFFLINE_VARIABLE}: must be true or false') from None
    cluster = cluster_config.changed(cluster, changes)
    if not cluster.offline and cluster.egress not in ("auto", "relay") and not shutil.which(cluster.egress):
        raise CommandError(f"{cluster.egress} is not installed; --egress=auto does without it")
    return cluster


def check_host(cluster: spec.Cluster) -> None:
    """Raise CommandError unless this computer and this user can run the cluster."""
    if cluster.has_containerd and (refusal := real_node.refusal()):
        raise CommandError(refusal)
    host_checks.check_memory(len(cluster.machines))
    host_checks.check_rights()
    host_checks.prepare_mounts(cluster)


@contextlib.contextmanager
def _prepared(
    cluster_dir: layout.Layout,
    cluster: spec.Cluster,
    api_port: int | None,
    is_copy: bool = False,
) -> Iterator[socket.socket]:
    """Take the steps that come before every boot. Yield the API's listening socket while the cluster is locked."""
    host_checks.check_folder(cluster_dir.root.parent)
    check_host(cluster)
    if api_port == ANY_PORT:
        api_socket = host_checks.reserve_any_port(cluster.api_address)
    elif api_port is not None:
        api_socket = host_checks.reserve_api_port(cluster_dir.root.name, api_port, True, cluster.api_address)
    elif is_copy:
        api_socket = host_checks.reserve_port_after(cluster.api_port, cluster.api_address)
    else:
        api_socket = host_checks.reserve_api_port(cluster_dir.root.name, cluster.api_port, False, cluster.api_address)
    with api_socket:
        cluster_dir.root.mkdir(mode=0o700, exist_ok=True)
        own_python.enter(cluster_dir.python)
        with locked(cluster_dir):
            yield api_socket


def boot(
    cluster_dir: layout.Layout,
    cluster: spec.Cluster,
    hollow: "hollow_nodes.Wanted",
    api_socket: socket.socket,
    progress: Progress,
    purge_on_failure: bool,
) -> spec.Cluster:
    """Boot the machines and provision them until the nodes are Ready. After a failure nothing is left running."""
    from kubette.cluster import diagnosis
    from kubette.cluster.clock import start as clock_start
    from kubette.cluster.provision import hollow_nodes, styles

    cluster = dataclasses.replace(cluster, api_port=api_socket.getsockname()[1])
    bring_up = styles.STYLES[cluster.style](cluster_dir, cluster, progress)
    try:
        cluster_dir.save(cluster)
        for machine in cluster.machines:
            replacements.install(cluster_dir, cluster, machine.name)
        clock_start.renew_certificates(cluster_dir, cluster, progress)
        bring_up.run(api_socket)
        hollow_nodes.bring_up(cluster_dir, bring_up.cluster, hollow, progress)
    except (KeyboardInterrupt, Exception) as error:
        if isinstance(error, PhaseError):
            error = diagnosis.explain(cluster_dir, bring_up.cluster, error)
        _clean_up(cluster_dir, purge_on_failure, progress)
        raise error from None
    return bring_up.cluster


@contextlib.contextmanager
def locked(cluster_dir: layout.Layout) -> Iterator[None]:
    """Keep others from starting or copying a cluster. They are refused, not made to wait."""
    fd = os.open(cluster_dir.root / "up.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(fd)
        raise CommandError(
            f'cluster "{cluster_dir.root.name}" is being started by another kubette up, or copied or changed'
        ) from None
    try:
        yield
    finally:
        os.close(fd)


def interrupt_on_signals() -> None:
    """Treat a closed terminal and SIGTERM like Ctrl-C, so that they leave nothing half done."""
    for which in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(which, _interrupt)


def _interrupt(*_: object) -> NoReturn:
    raise KeyboardInterrupt


def _check_stopped(cluster_dir: layout.Layout) -> None:
    if cluster_dir.is_running():
        raise CommandError(
            f'cluster "{cluster_dir.root.name}" is already running (kubette status shows it); kubette down stops it, '
            "--name starts another beside it"
        )


def _check_unused(cluster_dir: layout.Layout) -> None:
    if cluster_dir.exists():
        name = cluster_dir.root.name
        raise CommandError(
            f'cluster "{name}" already exists; remove it with "kubette down --name {name} --purge", or '
            "choose another name"
        )


def _clean_up(cluster_dir: layout.Layout, remove: bool, progress: Progress) -> None:
    """Clean up after a failure or Ctrl-C. A second Ctrl-C does not interrupt this."""
    previous = signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        with progress.phase("Cleaning up"):
            if remove:
                delete(cluster_dir)
            else:
                stop(cluster_dir)
    finally:
        signal.signal(signal.SIGINT, previous)
