"""Creates, starts, forks, stops and deletes clusters, in the calling process.

These functions fork, set signal handlers and run event loops, so the process must have a single thread. The command
line and the pytest plugin's daemon call them directly. `kubette.Cluster` calls them in a `worker` process.

Provisioning is imported only for a boot, so that `kubette down` stays quick.
"""

import contextlib
import os
import shutil
import signal
import socket
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

from kubette.cluster import config as cluster_config
from kubette.cluster import host_checks, release_setting, shutdown, unmet
from kubette.cluster.config import ANY_PORT, OFFLINE_VARIABLE, ClusterConfig
from kubette.cluster.errors import CommandError, ConfigError
from kubette.cluster.machine_config import MachineConfig
from kubette.cluster.operations import report, session
from kubette.cluster.progress import Progress
from kubette.cluster.upstream import etcd_support
from kubette.component_base.cli.flags import parse_bool
from kubette.machines import client, confinement, layout, observed, spec, stopped_processes
from kubette.machines.disk import own_python, real_node, replacements
from kubette.machines.host import host_network, ownership
from kubette.machines.supervision import power, warm
from kubette.stdx import control_groups
from kubette.stdx.ip_family import IPV6

if TYPE_CHECKING:
    from kubette.cluster.provision import hollow_nodes

_BOOTS = "kubette.cluster.boots"


def locate(name: str) -> layout.Layout:
    """Return the paths of the cluster with this name, whether it exists or not. A newer format is refused."""
    spec.check_name(name)
    cluster_dir = layout.of(name)
    cluster_dir.check_format()
    return cluster_dir


def up(settings: Mapping[str, Any], progress: Progress, *, retain: bool = False, kubeconfig: str = "") -> spec.Cluster:
    """Create the cluster that the settings name, or start it if it exists. The keywords are as for `create`."""
    config = ClusterConfig.from_dict(settings)
    cluster_dir = locate(settings["name"])
    with _claimed(cluster_dir, progress):
        if cluster_dir.exists():
            cluster = start(cluster_dir, settings, progress, kubeconfig=kubeconfig)
        else:
            cluster = create(config, progress, retain=retain, kubeconfig=kubeconfig)
    unmet.check_running(cluster_dir)
    return cluster


def create(config: ClusterConfig, progress: Progress, *, retain: bool = False, kubeconfig: str = "") -> spec.Cluster:
    """Create a cluster and wait until its nodes are Ready. If that fails, it is removed unless `retain` is set.

    `kubeconfig` is the absolute path of a file that gets the cluster's context.
    """
    confinement.refuse("create a cluster")
    warm.load_early(_BOOTS)
    from kubette.cluster import boots

    cluster = _planned(config)
    cluster_dir = layout.of(cluster.name)
    with _claimed(cluster_dir, progress) as current:
        _check_stopped(cluster_dir)
        _check_unused(current)
        if cluster.is_copy:
            return _import(current, cluster, config, progress, retain, kubeconfig)
        cluster = with_upstream_programs(cluster, config, progress)
        hollow = _read_inputs(cluster, config, control_groups.is_v1())
        unmet.check_ports_free(cluster.all_ports)
        with _prepared(cluster_dir, cluster, config.api_port, kubeconfig) as api_socket:
            progress.say(f'Creating cluster "{cluster.name}" ({cluster.kubernetes_version}) ...')
            _warn_about_settings(cluster, progress)
            launch = boots.Launch(cluster, api_socket, hollow)
            boot = boots.Create(cluster_dir, progress, launch, kubeconfig, _hollow_config(config), retain=retain)
            with contextlib.closing(boot):
                current.run(boot)
        return cluster_dir.load()


def check(config: ClusterConfig, progress: Progress) -> None:
    """Raise CommandError if `create` would refuse these settings, or a file that they name.

    It downloads nothing and leaves nothing behind. The other clusters and this computer's means are not considered.
    """
    import tempfile

    from kubette.cluster.provision import importing
    from kubette.cluster.upstream import choice

    cluster = _planned(config)
    if cluster.is_copy:
        release = _release_of_copy(cluster, config)
        with tempfile.TemporaryDirectory(prefix="kubette-check-") as scratch:
            importing.checked(layout.Layout(Path(scratch)), cluster, release, config.accept_incomplete, progress)
        return
    if config.upstream:
        cluster = choice.foresee(config).applied_to(cluster)
    _read_inputs(cluster, config, has_cgroup_v1=False)
    _warn_about_settings(cluster, progress)


def _planned(config: ClusterConfig) -> spec.Cluster:
    return resolve(cluster_config.plan(config, host_network.routed_networks()), config.to_dict())


def _read_inputs(cluster: spec.Cluster, config: ClusterConfig, has_cgroup_v1: bool) -> "hollow_nodes.Wanted":
    """Check a new cluster's settings and the files that they name. A check that is made here also serves `check`."""
    from kubette.cluster.provision import component_checks, hollow_nodes

    component_checks.check(cluster, has_cgroup_v1)
    host_checks.check_mounts(cluster)
    return hollow_nodes.read(layout.of(cluster.name), cluster, config.hollow_config)


def _warn_about_settings(cluster: spec.Cluster, progress: Progress) -> None:
    from kubette.cluster.provision import beta_apis

    for warning in (*beta_apis.warnings(cluster), *etcd_support.warnings(cluster)):
        progress.warn(warning)


def _release_of_copy(cluster: spec.Cluster, config: ClusterConfig) -> str:
    """Return the release that the user has chosen, or an empty string to leave it to the inputs."""
    return cluster.kubernetes_version if release_setting.is_given(config.kubernetes_version) else ""


def _import(
    current: session.Session,
    cluster: spec.Cluster,
    config: ClusterConfig,
    progress: Progress,
    retain: bool,
    kubeconfig: str,
) -> spec.Cluster:
    from kubette.cluster import boots

    cluster_dir = current.cluster_dir
    release = _release_of_copy(cluster, config)
    with _prepared(cluster_dir, cluster, config.api_port, kubeconfig) as api_socket:
        progress.say(f'Creating cluster "{cluster.name}" as a copy ...')
        launch = boots.Launch(cluster, api_socket)
        boot = boots.Import(
            cluster_dir,
            progress,
            launch,
            kubeconfig,
            retain=retain,
            release=release,
            accepts_incomplete=config.accept_incomplete,
        )
        with contextlib.closing(boot):
            current.run(boot)
    return cluster_dir.load()


def with_upstream_programs(cluster: spec.Cluster, config: ClusterConfig, progress: Progress) -> spec.Cluster:
    """Return a new cluster's state with the programs that `config.upstream` names, and with their release."""
    if not config.upstream:
        return cluster
    from kubette.cluster.upstream import choice

    check_host(cluster)  # A refusal should not have to wait for a download.
    return choice.choose(config, cluster.offline, progress).applied_to(cluster)


def start(
    cluster_dir: layout.Layout,
    changes: Mapping[str, object],
    progress: Progress,
    *,
    kubeconfig: str = "",
    waits: bool = True,
) -> spec.Cluster:
    """Boot a stopped cluster and wait until its nodes are Ready. `changes` are fields of `ClusterConfig`.

    Machines that the changes ask for are added. That is also the only change that a running cluster takes.
    If the cluster does not become ready, it stays on, and this raises NotReadyError.
    A cluster that is known to be broken can be started without `waits`. This then returns when its machines run.
    """
    warm.load_early(_BOOTS)
    from kubette.cluster import boots, membership

    with session.recovered(cluster_dir, progress) as current:
        if cluster_dir.is_running() and _has_work_without_boot(current, changes):
            boots.add_context(cluster_dir, kubeconfig)
            for finished in current.finished:
                if isinstance(finished, boots.Start):
                    finished.check_ready()
        else:
            _check_stopped(cluster_dir)
            _boot_again(current, changes, progress, kubeconfig, waits)
            current.recover_or_warn()
        if cluster_config.missing_machines(cluster_dir.load(), changes):
            with _changing_machines(cluster_dir, progress):
                membership.grow(cluster_dir, changes, progress)
        cluster = cluster_dir.load()
        if not current.interrupted:
            _mention_idle_machines(cluster_dir, cluster, progress)
        return cluster


def _mention_idle_machines(cluster_dir: layout.Layout, cluster: spec.Cluster, progress: Progress) -> None:
    for machine in cluster.staying:
        removal = report.typed(cluster_dir, f"machine remove {machine.name}")
        if machine.found.is_reset:
            progress.say(f'note: machine "{machine.name}" was reset, and is not a node; {removal} removes it')
        elif machine in cluster.unjoined:
            progress.warn(f'machine "{machine.name}" has never joined the cluster; {removal} removes it')


def _has_work_without_boot(current: session.Session, changes: Mapping[str, object]) -> bool:
    """Whether a start adds machines or has settled an interrupted operation, and asks for nothing else."""
    cluster = current.cluster_dir.load()
    has_recovered = current.finished or current.rolled_back
    if not has_recovered and not cluster_config.missing_machines(cluster, changes):
        return False
    is_unchanged = cluster_config.changed(cluster, changes) == cluster.as_recorded()
    keeps_port = changes.get("api_port") in (None, ANY_PORT, cluster.api_port)
    hollow_config = _hollow_config(ClusterConfig.from_dict(changes))
    applied = [operation.arguments().get("hollow_config") for operation in current.finished]
    return is_unchanged and keeps_port and hollow_config in ("", *applied)


def _boot_again(
    current: session.Session, changes: Mapping[str, object], progress: Progress, kubeconfig: str, waits: bool
) -> None:
    from kubette.cluster import boots, membership
    from kubette.cluster.provision import hollow_nodes

    cluster_dir = current.cluster_dir
    wanted = ClusterConfig.from_dict(changes)
    if any(entry.kind == "machine-add" for entry in current.interrupted):
        # The number of machines is known only when the addition has been finished or rolled back.
        changes = {name: value for name, value in changes.items() if name not in cluster_config.SHAPE}
    present = cluster_dir.load()
    cluster = resolve(present, changes)
    missing = cluster_config.missing_machines(present, changes)
    membership.planned(observed.cluster(cluster, cluster_dir.machine_root), missing)  # It refuses before the boot.
    for note in cluster_config.outdated(present, changes):
        progress.say(f"note: {note}")
    hollow = hollow_nodes.read(cluster_dir, cluster, wanted.hollow_config)
    for component in replacements.outdated(cluster) if wanted.upstream else ():
        progress.say(
            f"note: {cluster.upstream_programs[component].source} has changed. The cluster keeps the program that "
            "it was created with; kubette swap replaces it."
        )
    with _prepared(cluster_dir, cluster, wanted.api_port, kubeconfig) as api_socket:
        progress.say(f'Starting cluster "{cluster.name}" ({present.kubernetes_version}) ...')
        for warning in etcd_support.warnings(cluster):
            progress.warn(warning)
        if not cluster.is_set_up:
            removal = report.typed(cluster_dir, "down --purge")
            progress.say(f"note: this cluster was never set up completely. If it fails again, {removal} removes it.")
        launch = boots.Launch(cluster, api_socket, hollow)
        boot = boots.Start(cluster_dir, progress, launch, kubeconfig, _hollow_config(wanted), waits=waits)
        with contextlib.closing(boot):
            current.run(boot)
    boot.check_ready()


def _hollow_config(config: ClusterConfig) -> str:
    """Return the absolute path of `hollow_config`. The command that finishes a boot may run in another directory."""
    return config.hollow_config and os.path.abspath(config.hollow_config)


def add_machine(cluster_dir: layout.Layout, wanted: MachineConfig, progress: Progress) -> spec.Machine:
    """Add a machine to a running cluster, or finish the one whose addition was interrupted."""
    from kubette.cluster import membership

    with _changing_machines(cluster_dir, progress):
        return membership.add(cluster_dir, wanted, progress)


def remove_machine(cluster_dir: layout.Layout, name: str, progress: Progress, timeout_s: float, force: bool) -> None:
    """Drain a machine of a running cluster, take it out of etcd, and delete it with its disk."""
    from kubette.cluster import machine_removal

    with _changing_machines(cluster_dir, progress):
        machine_removal.remove(cluster_dir, name, progress, timeout_s, force)


@contextlib.contextmanager
def _changing_machines(cluster_dir: layout.Layout, progress: Progress) -> Iterator[None]:
    with session.locked(cluster_dir, progress):
        cluster = report.load(cluster_dir)
        cluster.refuse_if_copy("change its machines", "to try another node, create a Node object")
        name = cluster.name
        if not cluster_dir.is_running():
            raise CommandError(f'cluster "{name}" is not running; start it with: kubette up --name {name}')
        own_python.enter(cluster_dir.python)
        _refresh_kubeconfig(cluster_dir)
        with client.Control(cluster_dir) as control:
            control.call("ReloadMachines")
        yield


def _refresh_kubeconfig(cluster_dir: layout.Layout) -> None:
    from kubette.cluster.access import admin_kubeconfig

    with contextlib.suppress(CommandError):  # Whoever needs the file says that it is missing.
        admin_kubeconfig.of_cluster(cluster_dir, cluster_dir.load())


def fork(
    source: layout.Layout,
    cluster_dir: layout.Layout,
    changes: Mapping[str, object],
    progress: Progress,
    source_lock: contextlib.AbstractContextManager[object] | None = None,
    *,
    kubeconfig: str = "",
) -> spec.Cluster:
    """Fork a running or stopped cluster to `cluster_dir`, and boot the fork with `changes` to its settings.

    `source_lock` is held while the disks are copied. By default that is the source's own lock.
    A fork that does not become ready stays on, and this raises NotReadyError.
    """
    confinement.refuse("fork the cluster")
    warm.load_early(_BOOTS)
    from kubette.cluster import boots, cluster_copy

    wanted = ClusterConfig.from_dict(changes)
    original = report.load(source)
    with _claimed(cluster_dir, progress) as current:
        if any(isinstance(done, boots.Fork) and done.source == str(source.root) for done in current.finished):
            return start(cluster_dir, changes, progress, kubeconfig=kubeconfig)
        _check_unused(current)
        cluster = cluster_copy.renamed(original, cluster_dir)
        with _prepared(cluster_dir, cluster, wanted.api_port, kubeconfig, original) as api_socket:
            progress.say(f'Forking cluster "{original.name}" as "{cluster.name}" ...')
            boot = boots.Fork(
                cluster_dir,
                progress,
                boots.Launch(cluster, api_socket),
                kubeconfig,
                _hollow_config(wanted),
                source=str(source.root),
                changes=changes,
                source_lock=source_lock,
            )
            with contextlib.closing(boot):
                current.run(boot)
        boot.check_ready()
        return cluster_dir.load()


def stop(cluster_dir: layout.Layout, timeout_s: float | None = None, progress: Progress | None = None) -> bool:
    """Power off a cluster and wait until its supervisor has exited. Return whether it was running."""
    confinement.refuse("stop the cluster")
    progress = progress or Progress()
    was_running = False
    stopped_processes.resume(cluster_dir)
    with contextlib.suppress(session.NoClusterError), session.locked(cluster_dir, progress) as current:
        was_running = cluster_dir.is_running()
        current.run(shutdown.Stop(cluster_dir, progress, power.DOWN_TIMEOUT_S if timeout_s is None else timeout_s))
        current.recover_or_warn()
    return was_running


def delete(cluster_dir: layout.Layout, progress: Progress | None = None, kubeconfigs: Sequence[Path] = ()) -> None:
    """Cut a cluster's power, and remove its data and its entries in `kubeconfigs`. It need not exist."""
    progress = progress or Progress()
    stopped_processes.resume(cluster_dir)
    with contextlib.suppress(session.NoClusterError), session.locked(cluster_dir, progress):
        stop(cluster_dir, 0.0, progress)
        purge(cluster_dir, progress, kubeconfigs)
        return
    maybe_remove_contexts(cluster_dir, kubeconfigs)


def maybe_remove_contexts(cluster_dir: layout.Layout, kubeconfigs: Sequence[Path]) -> bool:
    """Remove what a purge has left in kubeconfigs that it could not write. Return whether there was anything.

    The cluster must be gone. Its entries are still known, because their mark names its directory. Raises CommandError.
    """
    from kubette.cluster.access import kubeconfig_file

    left = [path for path in kubeconfigs if kubeconfig_file.has_cluster(path, cluster_dir)]
    for path in left:
        kubeconfig_file.remove_cluster(path, cluster_dir)
    return bool(left)


def purge(cluster_dir: layout.Layout, progress: Progress | None = None, kubeconfigs: Sequence[Path] = ()) -> None:
    """Like `delete`, for a cluster that is stopped."""
    progress = progress or Progress()
    with contextlib.suppress(session.NoClusterError), session.locked(cluster_dir, progress) as current:
        _check_stopped(cluster_dir)
        operation = shutdown.Purge(cluster_dir, progress, [str(path.absolute()) for path in kubeconfigs])
        current.run(operation)
        operation.check_contexts()


def abandon(cluster_dir: layout.Layout, progress: Progress, confirm: Callable[[str], bool], force: bool) -> bool:
    """Roll back a cluster's interrupted operations, or forget them with `force`.

    `confirm` is told what a rollback would lose. Return false if it refuses.
    """
    with session.locked(cluster_dir, progress) as current:
        if not current.interrupted:
            progress.say(f'Cluster "{cluster_dir.root.name}" has no interrupted operation.')
        if force:
            current.forget()
        return current.abandon(confirm)


def resolve(cluster: spec.Cluster, changes: Mapping[str, object]) -> spec.Cluster:
    """Return the state with which a cluster starts on this host, given changed settings and the environment."""
    text = os.environ.get(OFFLINE_VARIABLE)
    if text and changes.get("offline") is None and cluster.abilities.may_go_online:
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
    if IPV6 in cluster.families and (refusal := host_network.ipv6_refusal()):
        raise CommandError(f"cannot start a cluster with IPv6: {refusal}")
    host_checks.check_installation(cluster)
    host_checks.check_memory(len(cluster.machines))
    host_checks.check_rights()
    host_checks.prepare_mounts(cluster)


@contextlib.contextmanager
def _claimed(cluster_dir: layout.Layout, progress: Progress) -> Iterator[session.Session]:
    """Lock a cluster that may not exist yet. If it is refused before its first step, no directory stays behind."""
    home = cluster_dir.root.parent
    had_home = os.path.exists(home)
    if not ownership.is_ours(cluster_dir.root):
        host_checks.check_folder(home)
    with session.recovered(cluster_dir, progress, claim=True) as current:
        try:
            yield current
        finally:
            if current.lock.is_valid() and not current.interrupted and not _holds_data(cluster_dir):
                ownership.remove(cluster_dir.root)
            if not had_home:
                with contextlib.suppress(OSError):  # It goes only if it is still empty.
                    home.rmdir()


def _holds_data(cluster_dir: layout.Layout) -> bool:
    return cluster_dir.exists() or any((cluster_dir.root / name).exists() for name in ("machines", "backups"))


def _prepared(
    cluster_dir: layout.Layout,
    cluster: spec.Cluster,
    api_port: int | None,
    kubeconfig: str,
    original: spec.Cluster | None = None,
) -> socket.socket:
    """Make the checks that come before every boot, and return the API's listening socket. A fork has an `original`."""
    from kubette.cluster.access import kubeconfig_file

    if kubeconfig and not cluster.by_hand:
        kubeconfig_file.check_writable(Path(kubeconfig))
        kubeconfig_file.check_free(Path(kubeconfig), cluster_dir, cluster.context)
    host_checks.check_folder(cluster_dir.root.parent)
    check_host(cluster)
    own_python.enter(cluster_dir.python)
    if original is not None:
        return host_checks.reserve_api_port_of_fork(cluster.name, original, api_port)
    if api_port == ANY_PORT:
        return host_checks.reserve_any_port(cluster.api_address)
    if api_port is not None:
        if api_port != cluster.api_port:
            _check_port_of_relatives(cluster_dir, api_port)
        return host_checks.reserve_api_port(cluster_dir.root.name, api_port, True, cluster.api_address)
    return host_checks.reserve_api_port(cluster_dir.root.name, cluster.api_port, False, cluster.api_address)


def _check_port_of_relatives(cluster_dir: layout.Layout, api_port: int) -> None:
    """Refuse the port of a stopped fork or original. Its context would lead here, and TLS would not notice."""
    from kubette.cluster.access import kubeconfig_owner

    for other, port in host_checks.api_ports(layout.clusters()).items():
        if port == api_port and kubeconfig_owner.has_same_authority(cluster_dir, other):
            raise CommandError(
                f'port {port} belongs to cluster "{other.root.name}", which has the same CA, so kubectl would take '
                "one cluster for the other; choose another with --api-port"
            )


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


def _check_unused(current: session.Session) -> None:
    cluster_dir = current.cluster_dir
    name = cluster_dir.root.name
    removal = f'remove it with "kubette down --name {name} --purge", or choose another name'
    if cluster_dir.exists() and current.lock.has_waited:
        raise CommandError(f'cluster "{name}" already exists, and another command is using it; choose another name')
    if cluster_dir.exists():
        raise CommandError(f'cluster "{name}" already exists; {removal}')
    if _holds_data(cluster_dir):
        raise CommandError(f"{cluster_dir.root} holds a cluster's data, but no cluster.json; {removal}")
