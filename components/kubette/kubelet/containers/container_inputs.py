"""Gathers a container's variables, mounts and DNS settings (kubelet_pods' GenerateRunContainerOptions)."""

import asyncio
import os
import secrets
import stat
from pathlib import Path

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.client.informer import Informer
from kubette.component_base import version
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.containers import env_files, network_files
from kubette.kubelet.containers.container_config import BindMount
from kubette.kubelet.containers.object_cache import ObjectCache
from kubette.kubelet.decisions import environment
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.recorder import WARNING, EventRecorder
from kubette.kubelet.pods.start_error import StartError
from kubette.kubelet.volumes import persistent, sub_paths
from kubette.stdx import beneath, ip_family, system_errors

SERVICES_TIMEOUT_S = 10.0
ETC_HOSTS = "/etc/hosts"
ENV_FILE_BYTES_MAX = 1 << 20


class ContainerInputs:
    """Gathers what a container needs.

    Each sync fills `volume_paths`, which has the paths by pod UID and volume name, and `claimed_volumes`, which has the
    names of the PersistentVolumes behind claims.
    """

    def __init__(
        self,
        config: Config,
        objects: ObjectCache,
        services: Informer[k8s.Service] | None,
        recorder: EventRecorder,
        node: NodeState,
    ) -> None:
        self._config = config
        self._objects = objects
        self._services = services
        self._recorder = recorder
        self._node = node
        self.volume_paths: dict[str, dict[str, Path]] = {}
        self.claimed_volumes: dict[str, dict[str, str]] = {}

    def dns_of(self, pod: k8s.Pod) -> network_files.Dns:
        """Return the pod's resolver configuration, and warn if the cluster DNS is missing. Raises ValueError."""
        try:
            node = (
                network_files.parse_resolv_conf(Path(self._config.resolv_conf).read_text())
                if self._config.resolv_conf
                else network_files.Dns()
            )
        except OSError as error:
            raise ValueError(f"open {self._config.resolv_conf}: {system_errors.cause(error)}") from error
        if changes.DROPS_SCOPED_NAME_SERVERS.is_in(version.minor()) and not pod_spec.host_network(pod):
            node = network_files.without_scoped_servers(node)
        dns, warning = network_files.pod_dns(pod, node, self._config.cluster_dns, self._config.cluster_domain)
        if warning:
            self._recorder.pod(pod, WARNING, "MissingClusterDNS", f'pod: "{pod_spec.described(pod)}". {warning}')
        for text in dns.warnings:
            self._recorder.pod(pod, WARNING, "DNSConfigForming", text)
        return dns

    async def environment_of(self, pod: k8s.Pod, container: k8s.Container, ips: tuple[str, ...]) -> dict[str, str]:
        """Return the container's environment variables. Raises InvalidEnvironment and StartError."""
        services: dict[str, str] = {}
        if self._services is not None:
            # A static pod may be the API server, so it takes the services that are known.
            if not pod_spec.is_static(pod):
                await self._wait_services()
            links = pod["spec"].get("enableServiceLinks", True)
            services = environment.service_variables(self._services.list(), pod_spec.namespace(pod), bool(links))
        uid = pod_spec.uid(pod)
        namespace = pod_spec.namespace(pod)
        wanted = sorted(environment.needed_objects(container))
        objects: dict[tuple[str, str], environment.Source | None] = {}
        for kind, name in wanted:
            objects[kind, name] = await self._objects.get(uid, kind, namespace, name)
        for reference in environment.needed_files(container):
            if (value := self._file_variable(uid, reference)) is not None:
                objects[environment.file_key(reference)] = {reference["key"]: value}
        return environment.make_environment(
            self._with_addresses(pod, ips), container, objects, services, self._node.allocatable()
        )

    def _file_variable(self, uid: str, reference: k8s.FileKeySelector) -> str | None:
        """Read a variable from a file in a pod's volume. An optional one may be missing. Raises InvalidEnvironment."""
        volume = reference["volumeName"]
        root = self.volume_paths.get(uid, {}).get(volume)
        if root is None:
            raise environment.InvalidEnvironment(f'cannot find the volume "{volume}" referenced by FileKeyRef')
        file = (root / reference["path"]).resolve()
        failure = f'couldn\'t parse env file "{reference["path"]}"'
        try:
            if root.resolve() not in file.parents or file.stat().st_size > ENV_FILE_BYTES_MAX:
                raise environment.InvalidEnvironment(f"{failure}: it is too large, or outside its volume")
            value = env_files.value_of(file.read_text(errors="surrogateescape"), reference["key"], version.minor())
        except FileNotFoundError:
            if reference.get("optional") and changes.ENV_FILES_ARE_READ_LIKE_A_SHELL.is_in(version.minor()):
                return None
            raise environment.InvalidEnvironment(f"{failure}: no such file or directory") from None
        except env_files.EnvFileError as error:
            raise environment.InvalidEnvironment(f"{failure}: {error}") from None
        if value is None and not reference.get("optional"):
            raise environment.InvalidEnvironment(
                f'environment variable key "{reference["key"]}" not found in file "{file}"'
            )
        return value

    async def _wait_services(self) -> None:
        assert self._services is not None
        try:
            async with asyncio.timeout(SERVICES_TIMEOUT_S):
                await self._services.wait_synced()
        except TimeoutError:
            raise StartError(
                "CreateContainerConfigError", "services have not yet been read at least once, cannot construct envvars"
            ) from None

    def _with_addresses(self, pod: k8s.Pod, ips: tuple[str, ...]) -> k8s.Pod:
        """Return the pod with the addresses of its new sandbox, for the downward API."""
        host_ips = self._node.addresses
        shown = host_ips if pod_spec.host_network(pod) else ip_family.in_order_of(ips, host_ips)
        status: k8s.PodStatus = {
            **(pod.get("status") or {}),
            "podIP": shown[0] if shown else "",
            "podIPs": [{"ip": ip} for ip in shown],
            "hostIP": host_ips[0] if host_ips else "",
            "hostIPs": [{"ip": ip} for ip in host_ips],
        }
        return {**pod, "status": status}

    async def mounts_of(
        self, pod: k8s.Pod, container: k8s.Container, ips: tuple[str, ...], variables: dict[str, str], attempt: int
    ) -> list[BindMount]:
        """Return the container's bind mounts. Raises OSError, InvalidEnvironment and StartError."""
        uid = pod_spec.uid(pod)
        paths = self.volume_paths.get(uid, {})
        read_only = {volume["name"] for volume in pod["spec"].get("volumes") or () if persistent.is_read_only(volume)}
        mounts = []
        for device in container.get("volumeDevices") or []:
            name = device["name"]
            if not device["devicePath"].startswith("/"):
                raise StartError(
                    "CreateContainerConfigError", f"error DevicePath `{device['devicePath']}` must be an absolute path"
                )
            if name not in paths:
                raise StartError(
                    "CreateContainerConfigError",
                    f'cannot find volume "{name}" to pass into container "{container["name"]}"',
                )
            mounts.append(BindMount(str(paths[name]), device["devicePath"], name in read_only, is_device=True))
        images = {volume["name"] for volume in pod["spec"].get("volumes") or () if "image" in volume}
        directory = Path(self._config.root_dir) / "pods" / uid
        for index, mount in enumerate(container.get("volumeMounts") or []):
            sub_path = environment.sub_path(mount, variables)
            target = _absolute(mount["mountPath"])
            if mount["name"] in images:
                mounts.append(BindMount(sub_path, target, image_volume=mount["name"]))
                continue
            volume = paths.get(mount["name"])
            if volume is None:
                raise StartError(
                    "CreateContainerConfigError",
                    f'cannot find volume "{mount["name"]}" to mount into container "{container["name"]}"',
                )
            source = str(volume)
            if sub_path:
                name = self.claimed_volumes.get(uid, {}).get(mount["name"], mount["name"])
                pinned = directory / sub_paths.DIRECTORY / name / container["name"] / str(index)
                source = sub_paths.bind(sub_path_of(volume, sub_path), pinned)
            is_read_only = bool(mount.get("readOnly")) or mount["name"] in read_only
            recursion = mount.get("recursiveReadOnly")
            is_recursive = recursion in ("Enabled", "IfPossible") and self._node.abilities.has_recursive_read_only
            if recursion == "Enabled" and not is_recursive:
                cause = (
                    f'volume "{mount["name"]}" requested recursive read-only mode, but it is not '
                    "supported by the runtime"
                )
                raise StartError("CreateContainerConfigError", f"failed to resolve recursive read-only mode: {cause}")
            mounts.append(
                BindMount(source, target, is_read_only, mount.get("mountPropagation") or "None", is_recursive)
            )
        if not any(m.container_path.rstrip("/") == ETC_HOSTS for m in mounts):
            mounts.append(BindMount(str(self._write_hosts(pod, directory, ips)), ETC_HOSTS))
        if path := container.get("terminationMessagePath"):
            log_path = directory / "containers" / container["name"] / f"{attempt}-{secrets.token_hex(4)}"
            log_path.parent.mkdir(parents=True, exist_ok=True)
            for old in log_path.parent.iterdir():
                # Older attempts than the previous one are no longer needed.
                if old.name.partition("-")[0].isdigit() and int(old.name.partition("-")[0]) < attempt - 1:
                    old.unlink(missing_ok=True)
            log_path.touch(mode=0o666)
            os.chmod(log_path, 0o666)
            mounts.append(BindMount(str(log_path), _absolute(path)))
        return mounts

    def _write_hosts(self, pod: k8s.Pod, directory: Path, ips: tuple[str, ...]) -> Path:
        hostname, domain = network_files.hostname_and_domain(pod, self._config.cluster_domain)
        try:
            node_hosts = Path(ETC_HOSTS).read_text() if pod_spec.host_network(pod) else ""
        except OSError:
            node_hosts = ""
        directory.mkdir(parents=True, exist_ok=True)
        path = directory / "etc-hosts"
        # The file is written in place, because its inode is bind-mounted into the pod's other containers.
        path.write_text(network_files.hosts_file(pod, ips, hostname, domain, node_hosts))
        os.chmod(path, 0o644)
        return path


def _absolute(path: str) -> str:
    return path if path.startswith("/") else f"/{path}"


def sub_path_of(volume: Path, sub_path: str) -> str:
    """Return a path inside the volume, and create it if needed. It must not lead out of the volume. Raises StartError.

    A running container could put a symlink there before this one starts. The path is therefore marked, so that
    whoever mounts it follows no symlinks.
    """
    if sub_path.startswith("/") or ".." in sub_path.split("/"):
        raise StartError("CreateContainerConfigError", f"subPath must not be absolute or contain '..': {sub_path}")
    root = volume.resolve()
    target = (root / sub_path).resolve()
    if target != root and root not in target.parents:
        raise StartError(
            "CreateContainerConfigError",
            f'failed to prepare subPath for volumeMount: subpath "{target}" not within volume path "{root}"',
        )
    marked = f"{root}{beneath.MARK}{target.relative_to(root)}"
    try:
        with beneath.opened(marked, stat.S_IMODE(root.stat().st_mode)):
            return marked
    except OSError as error:
        raise StartError("CreateContainerConfigError", f"failed to prepare subPath for volumeMount: {error}") from error
