"""Manages pod sandboxes. Each has a pause process, a pinned network namespace, an address and files for /etc.

Counterpart of containerd's sandbox_run.go, sandbox_stop.go, sandbox_remove.go. A sandbox is ready exactly as long as
its pause process lives, which init reports. So a reboot makes every sandbox NotReady, as on a real node, and the
kubelet makes new ones.
"""

import contextlib
import json
import os
import secrets
import socket
from pathlib import Path

from kubette.component_base import logs
from kubette.component_base.node import pod_announcement
from kubette.cri import api_pb2
from kubette.kernel import syscalls
from kubette.runtime import config as settings_module
from kubette.runtime.errors import CriError
from kubette.runtime.image.images import Images
from kubette.runtime.launch import launch_spec, sysctls
from kubette.runtime.network.network_choice import Networks
from kubette.runtime.network.pod_network import PodNetwork
from kubette.runtime.pods import pause_executable, records, units
from kubette.runtime.user_namespaces import requests as user_namespaces
from kubette.stdx import clock, files, tree_removal

log = logs.logger(__name__)


SANDBOXES_MAX = 1000
SHM_BYTES = 64 << 20  # docker's and containerd's default
_CREATE_FAILED = (
    "failed to create containerd task: failed to create shim task: OCI runtime create failed: runc create failed"
)


def pause_program(directory: Path) -> str:
    """Return the path of the pause program in `directory`, and write it there if it is missing."""
    path = directory / "pause"
    if not path.exists():
        directory.mkdir(parents=True, exist_ok=True)
        files.write_atomic(path, pause_executable.for_processor(os.uname().machine), 0o755)
    return str(path)


def user_namespace(sandbox: records.Sandbox) -> api_pb2.UserNamespace | None:
    """Return the mappings of a sandbox that has a user namespace."""
    return launch_spec.user_namespace(sandbox.config.linux.security_context.namespace_options)


class Sandboxes:
    """Makes, stops, removes and describes sandboxes."""

    def __init__(
        self,
        settings: settings_module.Settings,
        network: PodNetwork,
        init: units.Units,
        now: clock.Clock,
        images: Images | None = None,
    ) -> None:
        self.store: records.Store[records.Sandbox] = records.Store(
            settings.cri_root / "sandboxes", records.Sandbox, api_pb2.PodSandboxConfig, records.SandboxStatus, "sandbox"
        )
        self.settings = settings
        self._network = network
        self.networks = Networks(network, settings)
        self._init = init
        self._images = images
        self._clock = now

    def state_directory(self, sandbox_id: str) -> Path:
        return self.settings.cri_state / "sandboxes" / sandbox_id

    def user_namespace_path(self, sandbox: records.Sandbox) -> Path:
        return self.settings.task(sandbox.id) / "userns"

    def shm(self, sandbox: records.Sandbox) -> str:
        if sandbox.config.linux.security_context.namespace_options.ipc == api_pb2.NODE:
            return "/dev/shm"
        return str(self.state_directory(sandbox.id) / "shm")

    def etc_files(self, sandbox: records.Sandbox) -> dict[str, str]:
        """Return the sandbox's files that its containers see in /etc."""
        directory = self.store.path(sandbox.id)
        return {f"/etc/{name}": str(directory / name) for name in ("hostname", "hosts", "resolv.conf")}

    def hostname(self, sandbox: records.Sandbox) -> str:
        own = sandbox.config.linux.security_context.namespace_options.network != api_pb2.NODE
        return (sandbox.config.hostname if own else "") or socket.gethostname()

    def namespaces(self, sandbox: records.Sandbox) -> dict[str, str | None]:
        """Return the namespaces that a container joins. A PID namespace is among them only if the pod shares one."""
        options = sandbox.config.linux.security_context.namespace_options
        held = f"/proc/{sandbox.status.pid}/ns"
        own_network = options.network != api_pb2.NODE
        return {
            "net": sandbox.status.network_namespace if own_network else None,
            "ipc": f"{held}/ipc" if options.ipc != api_pb2.NODE else None,
            "uts": f"{held}/uts" if own_network else None,
            "pid": f"{held}/pid" if options.pid == api_pb2.POD else None,
        }

    def _write_etc(self, sandbox: records.Sandbox) -> None:
        directory = self.store.path(sandbox.id)
        hostname = self.hostname(sandbox)
        own_network = sandbox.config.linux.security_context.namespace_options.network != api_pb2.NODE
        hosts = launch_spec.hosts_file(hostname, sandbox.status.ip) if own_network else _text("/etc/hosts")
        resolv = launch_spec.resolv_conf(sandbox.config.dns_config) or _text("/etc/resolv.conf")
        for name, text in (("hostname", hostname + "\n"), ("hosts", hosts), ("resolv.conf", resolv)):
            files.write_atomic(directory / name, text)

    async def run(self, config: api_pb2.PodSandboxConfig, handler: str) -> str:
        """Serve RunPodSandbox. A failure undoes everything that was created so far."""
        if refusal := self.settings.handlers.get(handler, f'no runtime for "{handler}" is configured'):
            raise CriError("UNKNOWN", f"failed to get sandbox runtime: {refusal}")
        await self._ensure_image()
        user_namespaces.check(config.linux.security_context.namespace_options)
        meta = config.metadata
        if not meta.name or not meta.uid or not meta.namespace:
            raise CriError("INVALID_ARGUMENT", "sandbox config must include metadata")
        if len(self.store) >= SANDBOXES_MAX:
            raise CriError(
                "RESOURCE_EXHAUSTED", f"failed to create sandbox: {SANDBOXES_MAX} sandboxes are on this machine already"
            )
        # Nothing is awaited from here until the sandbox is in the store, so two calls cannot both take a name.
        name = _name(meta)
        for other in self.store:
            if _name(other.config.metadata) == name:
                raise CriError(
                    "UNKNOWN", f'failed to reserve sandbox name "{name}": name "{name}" is reserved for "{other.id}"'
                )
        status = records.SandboxStatus(created_at=int(self._clock.wall() * 1e9), runtime_handler=handler)
        sandbox = records.Sandbox(secrets.token_hex(32), config, status)
        self.store.add(sandbox)
        try:
            await self._start(sandbox)
        except BaseException:
            # This includes a cancellation, which is how a kubelet's timeout arrives.
            await self._take_back(sandbox)
            self.store.remove(sandbox.id)
            raise
        log.info("RunPodSandbox returned", pod=f"{meta.namespace}/{meta.name}", sandbox=sandbox.id[:12], ip=status.ip)
        return sandbox.id

    async def _ensure_image(self) -> None:
        name = self.settings.sandbox_image
        if not name or self._images is None or self._images.find(name):
            return
        try:
            await self._images.pull(name)
        except CriError as error:
            text = f'failed to get sandbox image "{name}": failed to pull image "{name}": {error.message}'
            raise CriError(error.code, text) from error

    async def _start(self, sandbox: records.Sandbox) -> None:
        status = sandbox.status
        config = sandbox.config
        options = config.linux.security_context.namespace_options
        bundle = self.settings.task(sandbox.id)
        bundle.mkdir(parents=True, mode=0o711)
        users = user_namespace(sandbox)
        await self._make_namespaces(sandbox)
        if options.network != api_pb2.NODE:
            try:
                status.ip = await self.networks.attach(sandbox)
            except (CriError, OSError) as error:
                raise CriError("UNKNOWN", f'failed to setup network for sandbox "{sandbox.id}": {error}') from error
            # A fault on pods must hold from their first packet, so it hears of the address before anything runs.
            await pod_announcement.announce(f"{config.metadata.namespace}/{config.metadata.name}", status.ip)
        # /etc/hosts needs the address.
        self._write_etc(sandbox)
        if options.ipc != api_pb2.NODE:
            self._mount_shm(sandbox)
        (bundle / "pause").symlink_to(pause_program(self.settings.cri_state))
        places = {name: str(bundle / name) for name in ("pause", "pid_file", "error_file")}
        spec = launch_spec.sandbox(config, status.network_namespace or None, self.hostname(sandbox), places)
        if spec["default_sysctls"]:
            spec["default_sysctls"] = self.settings.pod_sysctls
        if users:
            spec["process"]["user_namespace"] = user_namespaces.describe(users, self.user_namespace_path(sandbox))
        for name in spec["sysctls"]:
            if reason := sysctls.refusal(name, spec["namespaces"]):
                raise CriError("UNKNOWN", f"{_CREATE_FAILED}: {reason}: unknown")
        files.write_atomic(bundle / "config.json", json.dumps(spec))
        await launch(
            self._init,
            sandbox.unit,
            f"cri sandbox {config.metadata.namespace}/{config.metadata.name}",
            bundle,
            "null",
            "journal",
        )
        status.pid = int((bundle / "pid_file").read_text())
        # Only now is it recorded as ready. A runtime that is killed earlier leaves a sandbox for the kubelet to remove.
        status.ready = True
        self.store.save(sandbox)

    def _mount_shm(self, sandbox: records.Sandbox) -> None:
        """Mount the /dev/shm that the pod's containers share."""
        shm = Path(self.shm(sandbox))
        shm.mkdir(parents=True, mode=0o1777)
        flags = syscalls.MS_NOSUID | syscalls.MS_NODEV | syscalls.MS_NOEXEC
        syscalls.mount("shm", str(shm), "tmpfs", flags, f"mode=1777,size={SHM_BYTES}")
        if users := user_namespace(sandbox):
            os.chown(shm, users.uids[0].host_id, users.gids[0].host_id)

    async def _make_namespaces(self, sandbox: records.Sandbox) -> None:
        """Create the namespaces that must exist before the pause process does."""
        status = sandbox.status
        own_network = sandbox.config.linux.security_context.namespace_options.network != api_pb2.NODE
        if own_network:
            status.network_namespace = self._network.namespace_path(sandbox.id)
            self.store.save(sandbox)  # If the runtime is killed from now on, its successor must find the namespace.
        if users := user_namespace(sandbox):
            from kubette.runtime.user_namespaces import creation

            await creation.create(users, self.user_namespace_path(sandbox), status.network_namespace)
        elif own_network:
            self._network.make_namespace(sandbox.id)

    async def stop(self, sandbox: records.Sandbox) -> None:
        """Kill the pause process and release the network, after the containers have stopped. This is idempotent."""
        sandbox.status.ready = False
        await self._take_back(sandbox)
        self.store.save(sandbox)

    async def _take_back(self, sandbox: records.Sandbox) -> None:
        # Each step copes with a thing that was never made, because a start may have failed anywhere.
        await self._init.end(sandbox.unit)
        sandbox.status.pid = 0
        if namespace := sandbox.status.network_namespace:  # A second stop may clear the field meanwhile.
            # The plugins need the namespace, so it is removed after them.
            await self.networks.detach(sandbox)
            self._network.remove_namespace(namespace)
            sandbox.status.network_namespace = ""
        state = self.state_directory(sandbox.id)
        if (state / "shm").is_dir():
            try:
                syscalls.umount(str(state / "shm"))
            except OSError:
                pass  # never mounted, or a reboot took it
            (state / "shm").rmdir()
            state.rmdir()
        if user_namespace(sandbox):
            with contextlib.suppress(OSError):  # It was never mounted, or a reboot took it.
                syscalls.umount(str(self.user_namespace_path(sandbox)))
        tree_removal.remove(self.settings.task(sandbox.id))

    async def remove(self, sandbox: records.Sandbox) -> None:
        """Stop and remove a sandbox whose containers are already gone."""
        await self.stop(sandbox)
        self.store.remove(sandbox.id)

    def unit_gone(self, sandbox: records.Sandbox) -> None:
        """Note that the pause process has ended."""
        if sandbox.status.ready:
            sandbox.status.ready = False
            sandbox.status.pid = 0
            self.store.save_observed(sandbox)
            log.info("Sandbox exited", sandbox=sandbox.id[:12])

    def status_message(self, sandbox: records.Sandbox) -> api_pb2.PodSandboxStatus:
        first, *others = sandbox.status.ip.split(",")
        return api_pb2.PodSandboxStatus(
            id=sandbox.id,
            metadata=sandbox.config.metadata,
            state=sandbox.state,
            created_at=sandbox.status.created_at,
            network=api_pb2.PodSandboxNetworkStatus(ip=first, additional_ips=[api_pb2.PodIP(ip=ip) for ip in others]),
            linux=api_pb2.LinuxPodSandboxStatus(
                namespaces=api_pb2.Namespace(options=sandbox.config.linux.security_context.namespace_options)
            ),
            labels=sandbox.labels,
            annotations=dict(sandbox.config.annotations),
            runtime_handler=sandbox.status.runtime_handler,
        )

    def list_message(self, sandbox: records.Sandbox) -> api_pb2.PodSandbox:
        return api_pb2.PodSandbox(
            id=sandbox.id,
            metadata=sandbox.config.metadata,
            state=sandbox.state,
            created_at=sandbox.status.created_at,
            labels=sandbox.labels,
            annotations=dict(sandbox.config.annotations),
            runtime_handler=sandbox.status.runtime_handler,
        )


async def launch(
    init: units.Units,
    unit: str,
    description: str,
    bundle: Path,
    stdin: str,
    stdout: str,
    wait_for_attach_s: float = 0.0,
) -> None:
    """Have init run the launcher on a bundle. Raises CriError with the launcher's text if the start fails.

    Whatever it raises, the caller ends the unit. It is cancelled when the client goes away, for example when the
    kubelet restarts.
    """
    (bundle / "error_file").unlink(missing_ok=True)
    failure = ""
    try:
        await init.start(
            unit,
            {
                "Description": description,
                "Type": "forking",
                "ExecStart": [*settings_module.launcher_command(), "create", str(bundle / "config.json")],
                "PIDFile": str(bundle / "pid_file"),
                "Slice": "kubepods.slice",
                "KillMode": "control-group",
                "StandardInput": stdin,
                "StandardOutput": stdout,
                "X-WaitForAttachSec": wait_for_attach_s,
            },
        )
    except Exception as error:
        if not hasattr(error, "message"):
            raise
        failure = str(error)
    if (bundle / "error_file").exists():
        failure = (bundle / "error_file").read_text()
    elif failure and (bundle / "pid_file").exists():
        failure = ""  # The process ran and ended before init could check. That is an exit, not a failed start.
    if failure:
        raise start_error(f"error during container init: {failure}")


def start_error(cause: str) -> CriError:
    """Word the failure of a start as containerd and runc do."""
    return CriError("UNKNOWN", f"{_CREATE_FAILED}: unable to start container process: {cause}: unknown")


def _name(meta: api_pb2.PodSandboxMetadata) -> str:
    return f"{meta.name}_{meta.namespace}_{meta.uid}_{meta.attempt}"


def _text(path: str) -> str:
    try:
        return Path(path).read_text()
    except OSError:
        return ""
