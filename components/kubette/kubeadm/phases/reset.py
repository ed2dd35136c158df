"""The phases of `kubeadm reset`, which undo init or join on this machine (upstream: cmd/phases/reset)."""

import os
import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from kubette.apimachinery.status import ApiError
from kubette.client.kubeconfig import KubeconfigError
from kubette.client.transport import TransportError
from kubette.component_base import logs
from kubette.kubeadm import cluster_api
from kubette.kubeadm.configuration import config
from kubette.kubeadm.configuration.config import Cluster, ConfigError
from kubette.kubeadm.control_plane import etcd_members, non_root, static_pods
from kubette.kubeadm.host import container_runtime, unmounting
from kubette.kubeadm.phases import kubelet_start, preflight
from kubette.kubeadm.phases.context import PhaseError
from kubette.kubeadm.phases.workflow import Phase
from kubette.stdx import go_yaml, input_files, ip_family, system_errors

_REMOVAL_ATTEMPTS = 5
_CONFIGS = (
    "admin.conf",
    "super-admin.conf",
    "kubelet.conf",
    "bootstrap-kubelet.conf",
    "controller-manager.conf",
    "scheduler.conf",
)

log = logs.logger(__name__)


@dataclass(slots=True)
class Reset:
    """One run of `kubeadm reset`. `confirm` raises ConfigError if the user declines."""

    say: Callable[[str], None]
    confirm: Callable[[], None] = lambda: None
    dry_run: bool = False
    certificates_dir: str = config.PKI_DIR
    cri_socket: str = config.CRI_SOCKET
    cleanup_tmp_dir: bool = False
    ignored: frozenset[str] = frozenset()
    kubeconfig: Path = Path(config.KUBERNETES_DIR) / "admin.conf"
    unmount_flags: tuple[str, ...] = ()
    cluster: Cluster | None = None  # if this is a control plane, and its cluster still answers
    etcd_data: Path | None = None  # emptied when its member left


async def _preflight(reset: Reset, _: Sequence[str]) -> None:
    reset.confirm()
    reset.say("[preflight] Running pre-flight checks")
    preflight.judge(preflight.root(), reset.ignored)


async def _remove_etcd_member(reset: Reset, _: Sequence[str]) -> None:
    say = reset.say
    manifest = Path(config.MANIFESTS_DIR) / "etcd.yaml"
    data = _etcd_data_dir(reset, manifest)
    if data is None:
        # The data directory is unknown, and nothing is deleted on a guess.
        say("[reset] No etcd config found. Assuming external etcd")
        say("[reset] Please, manually reset etcd to prevent further issues")
        return
    if reset.dry_run:
        if manifest.exists():
            say("[dryrun] Would remove the etcd member on this node from the etcd cluster")
            say(f"[dryrun] Would delete contents of the etcd data directory: {data}")
        return
    # As upstream, the member stays in etcd if the cluster's configuration could not be read.
    is_control_plane = manifest.exists() or static_pods.manifest_path("kube-apiserver").exists()
    if reset.cluster and not reset.cluster.etcd_external and is_control_plane:
        try:
            await etcd_members.leave(Path(reset.cluster.certificates_dir), _peer_url(), await _members(reset))
        except Exception as error:
            # A machine that is cut off must still be resettable; the operator removes the member by hand.
            log.line(
                "W",
                f"[reset] Failed to remove etcd member: {error}, please manually remove this etcd member using etcdctl",
            )
    reset.etcd_data = data
    if _empty(data):
        say(f"[reset] Deleted contents of the etcd data directory: {data}")


def _peer_url() -> str:
    """Return the URL by which etcd knows this machine's member. The user may have moved its manifest away."""
    if static_pods.manifest_path("etcd").exists():
        return static_pods.flags_of("etcd")["initial-advertise-peer-urls"]
    address = static_pods.flags_of("kube-apiserver")["advertise-address"]
    return f"https://{ip_family.host_port(address, 2380)}"


def _etcd_data_dir(reset: Reset, manifest: Path) -> Path | None:
    """Return the directory to empty, or None if it is not known (upstream: getEtcdDataDir).

    The cluster's configuration comes first, so a directory to which the user has pointed the manifest stays.
    """
    if reset.cluster and not reset.cluster.etcd_external:
        return Path(reset.cluster.etcd_data_dir)
    if not reset.dry_run:
        log.line("W", "[reset] No kubeadm config, using etcd pod spec to get data directory")
    if not manifest.exists():
        return Path(config.ETCD_DATA_DIR)
    try:
        volumes = go_yaml.load(input_files.read(manifest))["spec"]["volumes"]
        paths = [Path(volume["hostPath"]["path"]) for volume in volumes if volume["name"] == "etcd-data"]
    except (OSError, KeyError, TypeError, ValueError):
        return None
    return paths[0] if paths and paths[0].is_absolute() else None


async def _members(reset: Reset) -> list[str]:
    """Return the URLs of etcd's members if the API responds. They are needed when the local member is down."""
    try:
        async with cluster_api.connect(reset.kubeconfig, may_use_proxy=True) as client:
            return await etcd_members.endpoints(client)
    except (ApiError, TransportError, KubeconfigError, ConfigError, OSError, TimeoutError):
        return []


async def _cleanup_node(reset: Reset, _: Sequence[str]) -> None:
    say = reset.say
    # The mount table has real paths. Behind a link, a volume would stay mounted and lose its files.
    kubelet_dir = os.path.realpath(config.KUBELET_DIR)
    directories = [config.MANIFESTS_DIR, kubelet_dir, reset.certificates_dir]
    if reset.cleanup_tmp_dir:
        directories.append(f"{config.KUBERNETES_DIR}/tmp")
    paths = [Path(config.KUBERNETES_DIR) / name for name in _CONFIGS]
    shown = f"[{' '.join(map(str, paths))}]"
    if reset.dry_run:
        say("[dryrun] Would stop the kubelet service")
        say(f'[dryrun] Would unmount mounted directories in "{config.KUBELET_DIR}"')
        say("[dryrun] Would remove Kubernetes-managed containers")
        say(f"[dryrun] Would delete contents of directories: [{' '.join(directories)}]")
        say(f"[dryrun] Would delete files: {shown}")
        if reset.cluster and reset.cluster.is_rootless:
            say("[dryrun] Would remove users and groups created for rootless control-plane")
        return
    say("[reset] Stopping the kubelet service")
    try:
        await kubelet_start.systemctl("stop", "kubelet")
    except PhaseError as error:
        log.line("W", f"[reset] The kubelet service could not be stopped by kubeadm: [{error}]")
        log.line("W", "[reset] Please ensure kubelet is stopped manually")
    say(f'[reset] Unmounting mounted directories in "{config.KUBELET_DIR}"')
    unmounting.unmount_below(kubelet_dir, reset.unmount_flags)
    await _remove_containers(reset)
    if reset.certificates_dir != config.PKI_DIR:
        log.line("W", f'[reset] WARNING: Cleaning a non-default certificates directory: "{reset.certificates_dir}"')
    say(f"[reset] Deleting contents of directories: [{' '.join(directories)}]")
    for directory in directories:
        if directory:  # An empty --cert-dir names nothing, but Path would take it for the current directory.
            _empty(Path(directory))
    if reset.etcd_data:
        _empty(reset.etcd_data)  # the kubelet may have started etcd once more in between.
    say(f"[reset] Deleting files: {shown}")
    for path in paths:
        _remove(path)
    non_root.forget()


PHASES: tuple[Phase[Reset], ...] = (
    Phase("preflight", "Ask whether you are sure, and check that you are root", _preflight),
    Phase(
        "remove-etcd-member",
        "Take this node's member out of etcd, so that it no longer counts for the quorum",
        _remove_etcd_member,
    ),
    Phase(
        "cleanup-node",
        "Stop the kubelet, and delete the containers, manifests, kubeconfigs and certificates",
        _cleanup_node,
    ),
)


async def _remove_containers(reset: Reset) -> None:
    """Stop and remove all pods of this machine through the runtime."""
    import grpc

    from kubette.cri import api_pb2 as cri
    from kubette.cri import services

    async def remove(runtime: services.Stub, sandbox_id: str) -> str:
        """Return the last failure, or nothing when the pod is gone."""
        failure = ""
        for _ in range(_REMOVAL_ATTEMPTS):
            step = "stop running"
            try:
                await runtime.StopPodSandbox(cri.StopPodSandboxRequest(pod_sandbox_id=sandbox_id), timeout=60)
                step = "remove"
                await runtime.RemovePodSandbox(cri.RemovePodSandboxRequest(pod_sandbox_id=sandbox_id), timeout=60)
                return ""
            except grpc.aio.AioRpcError as error:
                failure = f"failed to {step} pod {sandbox_id}: {error.details()}"
                if error.code() is grpc.StatusCode.DEADLINE_EXCEEDED:  # Each attempt would take another minute.
                    break
        return failure

    if failure := await container_runtime.connection_failure(reset.cri_socket):
        log.line("W", f"[reset] Failed to remove containers: {failure}")
        return
    async with grpc.aio.insecure_channel(reset.cri_socket) as channel:
        runtime = services.Stub(channel, services.RUNTIME_SERVICE)
        try:
            found = await runtime.ListPodSandbox(cri.ListPodSandboxRequest(), timeout=10)
        except grpc.aio.AioRpcError as error:
            log.line("W", f"[reset] Failed to remove containers: {error.details()}")
            return
        for sandbox in found.items:
            if failure := await remove(runtime, sandbox.id):
                log.line("W", f"[reset] Failed to remove containers: {failure}")


def _empty(directory: Path) -> bool:
    """Return whether everything in the directory is gone."""
    entries = directory.iterdir() if directory.is_dir() else ()
    remaining = [entry for entry in entries if not _remove(entry)]
    return not remaining


def _remove(path: Path) -> bool:
    """Return whether the path is gone. As upstream, a failure is a warning, and the reset goes on."""
    try:
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path, ignore_errors=True)  # One busy file must not keep the others from being deleted.
            path.rmdir()
        else:
            path.unlink()
    except FileNotFoundError:
        pass
    except OSError as error:
        log.line("W", f'[reset] Failed to remove file: "{path}" [{system_errors.cause(error)}]')
        return False
    return True
