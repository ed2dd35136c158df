"""Replaces this machine's static Pods one by one, with rollback (upstream: phases/upgrade/staticpods.go).

Order matters: the old manifest is copied to the backup before the new one takes its place by one rename, so that at
every moment, killed or not, the kubelet sees a whole manifest, and running the upgrade again goes on where it stopped.
"""

import functools
import math
import shutil
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from pathlib import Path

from kubette.api import changes
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.rest import FAILURES, Client
from kubette.kubeadm import cluster_api
from kubette.kubeadm.certificates import expiration, pki, renewal
from kubette.kubeadm.configuration import config, timeouts
from kubette.kubeadm.control_plane import images, manifests
from kubette.kubeadm.host import container_runtime
from kubette.kubeadm.phases import control_plane
from kubette.kubeadm.phases.context import Context, PhaseError, write_yaml
from kubette.kubeadm.upgrade import cluster_state, etcd_policy
from kubette.program_options.definitions import command_lines
from kubette.stdx import files, go_yaml, input_files, ip_family, polling
from kubette.stdx.clock import utc_now
from kubette.stdx.mappings import get_in

_PAUSE_S = 0.2
_READY_WITHIN_S = 30.0
_HASH = "kubernetes.io/config.hash"
_CERTIFICATES = {
    # In the order in which upstream renews them.
    "etcd": ("etcd-server", "etcd-peer", "etcd-healthcheck-client"),
    "kube-apiserver": ("apiserver", "apiserver-kubelet-client", "front-proxy-client", "apiserver-etcd-client"),
    "kube-controller-manager": ("controller-manager.conf",),
    "kube-scheduler": ("scheduler.conf",),
}
_ETCD_ROLLED_BACK = "fatal error when trying to upgrade the etcd cluster, rolled the state back to pre-upgrade state"
_OWN_CERTIFICATES = ("admin.conf", "super-admin.conf")
# Before, the backup of etcd has its data in a directory `etcd`.
_FLAT_BACKUP = changes.Backport(("1.35.11", "1.36.7", "1.37.3"))
_PREVIEWS_ETCD = changes.Change(38)  # `upgrade diff` and a dry run show etcd's manifest too.


@dataclass(slots=True)
class Run:
    """One upgrade of this machine's control plane."""

    context: Context
    client: Client
    renew: bool = True
    with_etcd: bool = True
    timeout_s: float = 0.0
    check_etcd: Callable[[], Awaitable[None]] | None = None  # asked before etcd is touched
    replaced: list[str] = field(default_factory=list)
    stamp: str = field(default_factory=lambda: utc_now().strftime("%Y-%m-%d-%H-%M-%S"))

    def __post_init__(self) -> None:
        self.timeout_s = self.timeout_s or self.context.timeouts["upgradeManifests"]

    @property
    def backup(self) -> Path:
        return Path(config.KUBERNETES_DIR) / "tmp" / f"kubeadm-backup-manifests-{self.stamp}"

    @property
    def etcd_backup(self) -> Path:
        return Path(config.KUBERNETES_DIR) / "tmp" / f"kubeadm-backup-etcd-{self.stamp}"

    @property
    def fresh(self) -> Path:
        return Path(config.KUBERNETES_DIR) / "tmp" / f"kubeadm-upgraded-manifests{self.stamp}"


def wanted(context: Context, component: str) -> k8s.Pod:
    """Return the manifest of the new release. Raises PhaseError."""
    if component != "etcd":
        return control_plane.document(context, component)
    # A member with data needs no peers' names.
    peer_url = f"https://{ip_family.host_port(context.local.advertise_address, 2380)}"
    body = manifests.etcd(context.cluster, context.local, {context.local.node_name: peer_url})
    return control_plane.finished(context, "etcd", body)


def etcd_data_path() -> Path:
    """Return the host path behind etcd's --data-dir. Raises PhaseError."""
    return _data_path(read("etcd"))


def _data_path(etcd: k8s.Pod) -> Path:
    data_dir = Path(_flags(etcd).get("data-dir", ""))
    paths = {volume["name"]: volume.get("hostPath", {}).get("path", "") for volume in etcd["spec"].get("volumes", [])}
    for mount in etcd["spec"]["containers"][0].get("volumeMounts", []):
        if data_dir.is_relative_to(mount["mountPath"]) and paths.get(mount["name"]):
            return Path(paths[mount["name"]]) / data_dir.relative_to(mount["mountPath"])
    return data_dir


def etcd_data_check(context: Context) -> list[tuple[str, str]]:
    """Return a failed check if the upgrade would give etcd another directory. Upstream does that without a word."""
    if context.cluster.etcd_external:
        return []
    try:
        if _reason_to_keep_etcd(context):
            return []
        used = etcd_data_path()
        configured = _data_path(wanted(replace(context, say=lambda _: None), "etcd"))
    except (PhaseError, config.ConfigError, ValueError):
        return []  # The phase control-plane reports these, in upstream's words.
    if used == configured or (used.exists() and configured.exists() and used.samefile(configured)):
        return []
    message = (
        f"etcd keeps its data in {used}, but its new manifest would use {configured}, so the cluster would lose its "
        f"current data. Set etcd.local.dataDir to {used} in the ConfigMap kubeadm-config, or move the data"
    )
    return [("EtcdDataDir", message)]


def manifest_path(component: str) -> Path:
    return Path(config.MANIFESTS_DIR) / f"{component}.yaml"


def check_exists(component: str) -> None:
    """Raise ConfigError if a component has no manifest."""
    path = manifest_path(component)
    if not path.exists():
        raise config.ConfigError(f'the manifest file "{path}" does not exist: stat {path}: no such file or directory')


def read(component: str) -> k8s.Pod:
    """Return the manifest that is in place. Raises PhaseError."""
    path = manifest_path(component)
    try:
        body: k8s.Pod = go_yaml.load(input_files.read(path))
        if not body["spec"]["containers"][0]["command"]:
            raise ValueError("its container has no command")
    except (OSError, KeyError, TypeError, ValueError, IndexError) as error:
        raise PhaseError("control-plane", f"failed to read the static Pod manifest {path}: {error}") from error
    return body


def flags_of(component: str) -> dict[str, str]:
    """Return the command line of the manifest that is in place. Raises PhaseError."""
    return _flags(read(component))


def _flags(pod: k8s.Pod) -> dict[str, str]:
    container = pod["spec"]["containers"][0]
    return command_lines.flags([*container["command"], *container.get("args", ())])


def _image(pod: k8s.Pod) -> str:
    return pod["spec"]["containers"][0]["image"]


async def _check_mirror_pods(run: Run) -> None:
    """Raise PhaseError unless the kubelet reports every component, because its replacement could not be observed."""
    try:
        for component in images.CONTROL_PLANE:
            await _pod_hash(run, component)
    except TimeoutError as error:
        raise PhaseError("control-plane", str(error)) from error


def _reason_to_keep_etcd(context: Context) -> str | None:
    """Return why etcd stays. As upstream, the configuration decides and not a patch. Raises ValueError."""
    return etcd_policy.reason_to_skip(images.tag_of(context.cluster.etcd_image), images.tag_of(_image(read("etcd"))))


def previewed(context: Context, with_etcd: bool, warn: Callable[[str], None]) -> tuple[str, ...]:
    """Return the components whose new manifests a preview of the upgrade shows. Raises ConfigError or PhaseError."""
    cluster = context.cluster
    if not with_etcd or cluster.etcd_external or not _PREVIEWS_ETCD.is_in(cluster.kubeadm.minor):
        return images.CONTROL_PLANE
    check_exists("etcd")
    try:
        reason = _reason_to_keep_etcd(context)
    except ValueError as error:
        raise config.ConfigError(str(error)) from error
    if reason:
        warn(reason)
        return images.CONTROL_PLANE
    return cluster_state.STATIC_PODS


async def _may_upgrade_etcd(run: Run) -> bool:
    """Back up etcd's data, and return whether etcd takes part in the upgrade. Raises PhaseError."""
    if not run.with_etcd or not manifest_path("etcd").exists():
        return False
    try:
        if run.check_etcd:
            await run.check_etcd()
        _back_up_etcd(run)
        reason = _reason_to_keep_etcd(run.context)
    except (TimeoutError, ValueError) as error:
        raise PhaseError("control-plane", str(error)) from error
    except OSError as error:
        raise PhaseError("control-plane", f"failed to back up etcd data: {error}") from error
    if reason:
        run.context.say(f"[upgrade/etcd] Non fatal issue encountered during upgrade: {reason}")
    return reason is None


def _back_up_etcd(run: Run) -> None:
    make_private_directory(run.etcd_backup)
    is_flat = _FLAT_BACKUP.is_in(run.context.cluster.kubeadm)
    shutil.copytree(etcd_data_path(), run.etcd_backup if is_flat else run.etcd_backup / "etcd", dirs_exist_ok=True)
    run.etcd_backup.chmod(0o700)  # The copy has brought the mode of the data directory.


def make_private_directory(path: Path) -> None:
    """Create a directory in /etc/kubernetes/tmp that only root can enter, because backups hold the Secrets."""
    for directory in (path.parent, path):
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)


def remove_leftovers() -> None:
    """Remove the new manifests that a killed upgrade did not put in place."""
    for leftover in (Path(config.KUBERNETES_DIR) / "tmp").glob("kubeadm-upgraded-manifests*"):
        shutil.rmtree(leftover, ignore_errors=True)


async def upgrade(run: Run) -> None:
    """Upgrade the components one by one. After a failure, roll them back and raise PhaseError."""
    say = run.context.say
    remove_leftovers()
    await _check_mirror_pods(run)
    say(f'[upgrade/staticpods] Writing new Static Pod manifests to "{run.fresh}"')
    with_etcd = await _may_upgrade_etcd(run)
    make_private_directory(run.fresh)
    components = cluster_state.STATIC_PODS if with_etcd else images.CONTROL_PLANE
    for component in components:
        control_plane.prepare(run.context, component)
        write_yaml(run.fresh / f"{component}.yaml", wanted(run.context, component))
    try:
        for component in components:
            say(f'[upgrade/staticpods] Preparing for "{component}" upgrade')
            await _upgrade_one(run, component)
            if component == "etcd" and run.check_etcd:
                say("[upgrade/etcd] Waiting for etcd to become available")
                await run.check_etcd()
        if run.renew:
            _renew(run, _OWN_CERTIFICATES)
    except Exception as error:  # As upstream, Ctrl-C rolls nothing back.
        _roll_back(run)
        is_of_etcd = run.replaced == ["etcd"] and isinstance(error, (PhaseError, TimeoutError))
        if is_of_etcd:
            await _previous_etcd(run, error)
        if not isinstance(error, (PhaseError, config.ConfigError, OSError, TimeoutError)):
            raise
        reason = (
            "couldn't upgrade control plane. kubeadm has tried to recover everything into the earlier state. "
            f"Errors faced: {error}"
        )
        if is_of_etcd:
            reason = f"{_ETCD_ROLLED_BACK}: {reason}"
        raise PhaseError("control-plane", reason) from error
    finally:
        shutil.rmtree(run.fresh, ignore_errors=True)


async def _upgrade_one(run: Run, component: str) -> None:
    say = run.context.say
    current = manifest_path(component)
    fresh = run.fresh / f"{component}.yaml"
    is_equal = _is_unchanged(run, component)
    # etcd's certificates are renewed together with the API server's, even if its manifest stays.
    if is_equal and (component != "etcd" or _is_unchanged(run, "kube-apiserver")):
        say(f"[upgrade/staticpods] Current and new manifests of {component} are equal, skipping upgrade")
        # An upgrade that was killed right after the replacement has not seen whether the component came up.
        await _wait(run, component, "")
        return
    before = "" if is_equal else await _pod_hash(run, component)
    if run.renew:
        _renew(run, _CERTIFICATES[component])
    make_private_directory(run.backup)
    kept = run.backup / current.name
    shutil.copy2(current, kept)
    run.replaced.append(component)
    fresh.replace(current)
    files.fsync_directory(current.parent)
    if is_equal and run.renew:
        say(f'[upgrade/staticpods] Restarting the {component} static pod and backing up its manifest to "{kept}"')
    else:
        say(f'[upgrade/staticpods] Moving new manifest to "{current}" and backing up old manifest to "{kept}"')
    say("[upgrade/staticpods] Waiting for the kubelet to restart the component")
    say(f"[upgrade/staticpods] This can take up to {timeouts.text(run.timeout_s)}")
    if is_equal:
        await _restart(run, component)
    await _wait(run, component, before)
    # The API server may still be looking for an etcd that was just restarted.
    found, _ = await run.context.retried(
        lambda: run.client.list_all(resources.PODS, "kube-system", label_selector=f"component={component}")
    )
    say(f"[apiclient] Found {len(found)} Pods for label selector component={component}")
    say(f'[upgrade/staticpods] Component "{component}" upgraded successfully!')


async def _restart(run: Run, component: str) -> None:
    """Restart a static pod. Upstream takes its manifest away for a moment, which a crash could make permanent."""
    try:
        await container_runtime.restart_pod(run.context.local.cri_socket, "kube-system", _pod_name(run, component))
    except container_runtime.CallError as error:
        raise PhaseError("control-plane", f"failed to restart {component}: {error}") from error


def _is_unchanged(run: Run, component: str) -> bool:
    fresh: k8s.Pod = go_yaml.load(input_files.read(run.fresh / f"{component}.yaml"))
    return read(component) == fresh


def _pod_name(run: Run, component: str) -> str:
    return f"{component}-{run.context.local.node_name}"


async def _pod_hash(run: Run, component: str) -> str:
    """Return the mirror Pod's hash, and retry while the API server is away. Raises TimeoutError."""
    name = _pod_name(run, component)
    get_pod = functools.partial(run.client.get, resources.PODS, "kube-system", name)
    try:
        pod = await cluster_api.retry_on((*FAILURES, TimeoutError), get_pod, polling.Attempts(run.timeout_s, _PAUSE_S))
    except (*FAILURES, TimeoutError) as error:
        where = f"for component {component} on Node {run.context.local.node_name}"
        raise TimeoutError(f"failed to obtain static Pod hash {where}: {error}") from error
    return meta.annotations(pod).get(_HASH, "")


async def _wait(run: Run, component: str, before: str) -> None:
    """Wait until the mirror Pod runs and its hash differs from `before`. Raises TimeoutError.

    Upstream does not wait for readiness, so a component that never becomes Ready does not fail an upgrade. We give it
    a moment, so that the next steps usually find it working.
    """
    running_since = math.inf
    where = f"for component {component} on Node {run.context.local.node_name}"
    async for _ in polling.Attempts(run.timeout_s, _PAUSE_S):
        try:
            pod = await run.client.get(resources.PODS, "kube-system", _pod_name(run, component))
            if pod["metadata"].get("annotations", {}).get(_HASH, "") == before:
                reason = f"static Pod hash {where} did not change"
            elif cluster_state.is_ready(pod):
                return
            else:
                reason = f"the component {component} did not become healthy"
                if get_in(pod, "status", "phase") == "Running":
                    running_since = min(running_since, time.monotonic())
                    if time.monotonic() - running_since >= min(_READY_WITHIN_S, run.timeout_s / 2):
                        return
        except (*FAILURES, TimeoutError) as error:
            reason = f"failed to obtain static Pod hash {where}: {error}"
    raise TimeoutError(f"{reason} after {timeouts.text(run.timeout_s)}")


def _roll_back(run: Run) -> None:
    """Restore the old manifests. A new etcd that works stays, because it also serves the older API server."""
    failed = run.replaced[-1:] == ["etcd"]
    for component in run.replaced:
        if component == "etcd" and not failed:
            continue
        restored = run.fresh / f"restored-{component}.yaml"
        shutil.copy2(run.backup / f"{component}.yaml", restored)
        restored.replace(manifest_path(component))
        files.fsync_directory(manifest_path(component).parent)
        run.context.say(
            f'[upgrade/staticpods] Rolled back "{manifest_path(component)}" from "{run.backup / f"{component}.yaml"}"'
        )


async def _previous_etcd(run: Run, error: Exception) -> None:
    """Wait until the previous etcd runs again, on the data that the new one left. Raises PhaseError."""
    run.context.say(f"[upgrade/etcd] Failed to upgrade etcd: {error}")
    run.context.say("[upgrade/etcd] Waiting for previous etcd to become available")
    try:
        if run.check_etcd:
            await run.check_etcd()
    except TimeoutError as dead:
        run.context.say(f"[upgrade/etcd] Failed to healthcheck previous etcd: {dead}")
        reason = (
            "fatal error rolling back local etcd cluster manifest, the backup of etcd database is stored "
            f"here:({run.etcd_backup}): {dead}"
        )
        raise PhaseError("control-plane", reason) from error
    run.context.say("[upgrade/etcd] Etcd was rolled back and is now available")


def _is_expected(run: Run, place: renewal.Place, managed: expiration.Managed) -> bool:
    """Return whether an upgrade renews this certificate, and so fails without it."""
    if managed.name == "super-admin.conf":
        return place.read(managed) is not None
    return managed.name != "apiserver-etcd-client" or not run.context.cluster.etcd_external


def _renew(run: Run, names: tuple[str, ...]) -> None:
    place = renewal.Place(run.context.pki, Path(config.KUBERNETES_DIR))
    known = {managed.name: managed for managed in expiration.MANAGED}
    chosen = [known[name] for name in names if _is_expected(run, place, known[name])]
    for managed in chosen:
        if managed.name not in _OWN_CERTIFICATES:
            run.context.say(f"[upgrade/staticpods] Renewing {managed.name} certificate")
        if place.is_external(managed.authority):
            run.context.say(f"[upgrade/staticpods] External CA detected, {managed.name} certificate can't be renewed")
    usable = [managed for managed in chosen if not place.is_external(managed.authority)]
    for managed in usable:
        if place.read(managed) is None:
            raise PhaseError("control-plane", f"failed to renew the certificate {managed.name}: its file is missing")
    now = utc_now()
    renewal.renew(
        place, usable, now, lambda _: None, pki.validities(run.context.cluster)[1], run.context.cluster.key_algorithm
    )
