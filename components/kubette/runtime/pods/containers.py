"""Containers: transient units of the machine's init, made by the launcher from a specification.

Counterpart of containerd's container_create.go, container_start.go, container_stop.go. This module keeps each
container's record. init knows whether it runs and how it ended, and reports that in events. So the runtime may be
killed and restarted at any moment without a container noticing.
"""

import asyncio
import contextlib
import dataclasses
import json
import os
import re
import resource
import secrets
import signal
import sys
from collections.abc import Iterator
from pathlib import Path

from google.protobuf import json_format

from kubette.component_base import logs
from kubette.cri import api_pb2
from kubette.oci import layers, store_protocol
from kubette.runtime import config as settings_module
from kubette.runtime.errors import CriError
from kubette.runtime.image import images
from kubette.runtime.launch import accounts, device_access, launch_spec, machine_tools, seccomp, specs
from kubette.runtime.one_id import interception
from kubette.runtime.pods import cgroups, records, sandboxes, stats, units, volume_sources
from kubette.runtime.streams import first_attach
from kubette.runtime.user_namespaces import requests as user_namespaces
from kubette.stdx import clock, control_groups, cpu_lists, files, id_maps, polling, tree_removal

log = logs.logger(__name__)

CONTAINERS_MAX = 5000
KILL_TIMEOUT_S = 30.0  # how long a SIGKILLed container may take to be gone
STARTING_S_MAX = 5.0  # how long a new program may take to install its signal handlers
STARTING_LOOK_S = 0.05
EXIT_UNKNOWN = 255  # containerd's exit code for a container whose end nobody saw
EXIT_START_FAILED = 128


class Containers:
    """Creates, starts, stops, removes and describes containers."""

    def __init__(
        self,
        settings: settings_module.Settings,
        pods: sandboxes.Sandboxes,
        pulled: images.Images,
        init: units.Units,
        now: clock.Clock,
        entry_points: dict[str, str],
        groups: control_groups.Tree,
    ) -> None:
        self.store: records.Store[records.Container] = records.Store(
            settings.cri_root / "containers",
            records.Container,
            api_pb2.ContainerConfig,
            records.ContainerStatus,
            "container",
        )
        self._settings = settings
        self._sandboxes = pods
        self._images = pulled
        self._init = init
        self._clock = now
        self._entry_points = entry_points
        self._cgroups = groups
        self._exited: dict[str, asyncio.Event] = {}
        self._starting: dict[str, units.Unit] = {}  # what init has reported about containers during their start
        self._signalled: set[str] = set()  # those that have been sent their stop signal
        self._start_ended: dict[str, asyncio.Event] = {}

    def of_sandbox(self, sandbox_id: str) -> list[records.Container]:
        return [c for c in self.store if c.status.sandbox_id == sandbox_id]

    def _now_ns(self) -> int:
        return int(self._clock.wall() * 1e9)

    def _check_room(self, sandbox: records.Sandbox, config: api_pb2.ContainerConfig) -> None:
        meta = config.metadata
        if not sandbox.status.ready:
            raise CriError("UNKNOWN", f'failed to find sandbox id "{sandbox.id}": sandbox container is not running')
        if len(self.store) >= CONTAINERS_MAX:
            raise CriError(
                "RESOURCE_EXHAUSTED",
                f"failed to create container: {CONTAINERS_MAX} containers are on this machine already",
            )
        for other in self.of_sandbox(sandbox.id):
            if (other.config.metadata.name, other.config.metadata.attempt) == (meta.name, meta.attempt):
                name = (
                    f"{meta.name}_{sandbox.config.metadata.name}_{sandbox.config.metadata.namespace}"
                    f"_{sandbox.config.metadata.uid}_{meta.attempt}"
                )
                raise CriError(
                    "UNKNOWN", f'failed to reserve container name "{name}": name "{name}" is reserved for "{other.id}"'
                )

    def create(
        self, sandbox: records.Sandbox, config: api_pb2.ContainerConfig, sandbox_config: api_pb2.PodSandboxConfig
    ) -> str:
        """Check everything that can be checked before a process exists, and record the container."""
        self._check_room(sandbox, config)
        image = self._images.find(config.image.image)
        if image is None:
            raise CriError(
                "NOT_FOUND",
                f'failed to create containerd container: failed to resolve image "{config.image.image}": not found',
            )
        launch_spec.check_supported(config, loads_profiles=seccomp.is_supported())
        user_namespaces.check_container(config, sandboxes.user_namespace(sandbox))
        launch_spec.argv(config, image.entry)
        device_hooks = []
        if self._settings.has_cdi and (cdi_names := launch_spec.cdi_names(config)):
            from kubette.runtime.launch import cdi

            has_own_users = bool(sandboxes.user_namespace(sandbox))
            device_hooks = cdi.inject(
                config, cdi_names, self._settings.cri_state / "cdi", has_own_users, self._settings.cdi_directories
            )
        directory = sandbox_config.log_directory or sandbox.config.log_directory
        repository, _, tag = image.name_for(config.image.user_specified_image).rpartition(":")
        status = records.ContainerStatus(
            sandbox_id=sandbox.id,
            image=config.image.user_specified_image or config.image.image,
            image_ref=image.name_by_digest,
            image_id=image.id,
            repository=repository,
            tag=tag,
            stop_signal=image.entry.stop_signal,
            log_path=str(Path(directory) / config.log_path) if directory and config.log_path else "",
            created_at=self._now_ns(),
            resources=json_format.MessageToDict(config.linux.resources) if config.linux.HasField("resources") else {},
        )
        container = records.Container(secrets.token_hex(32), config, status)
        # The specification is made now, so that a wrong configuration is CreateContainerError and not a failed start.
        spec = self._specification(container, sandbox, image)
        if device_hooks:
            from kubette.runtime.launch import hooks

            hooks.add(spec, device_hooks, container.id, self._settings.task(container.id) / "oci")
        process = spec["process"]
        status.uid = int(process["user"])
        status.gid = process["gid"]
        status.groups = process["groups"]
        if (
            image.stored is not None
            and status.uid == 0
            and not id_maps.is_mapped(1)
            and os.uname().machine in interception.CALLS
        ):
            process["agent"] = str(self._settings.agent_socket(container.id))
        if launch_spec.has_default_seccomp(config) and seccomp.is_supported():
            process["seccomp"] = seccomp.default_for(process).hex()
        if launch_spec.has_local_seccomp(config):
            from kubette.runtime.seccomp_profiles import compiler

            program, process["seccomp_logs"] = compiler.load(config.linux.security_context.seccomp.localhost_ref)
            process["seccomp"] = program.hex()
        self.store.add(container)
        try:
            self._tell_images_in_use()
            files.write_atomic(self.store.path(container.id) / "spec", json.dumps(spec))
        except OSError:
            self.store.remove(container.id)  # It could never start, and would keep its name reserved.
            raise
        return container.id

    def _tell_images_in_use(self) -> None:
        """List the images in use for the host, so that it deletes no layer under a container."""
        used: set[str] = set()
        for container in self.store:
            used.update([container.status.image_id, *container.status.volume_image_ids])
        files.write_atomic(self._settings.root / store_protocol.IN_USE, "".join(f"{image_id}\n" for image_id in used))

    def _volume_sources(self, container: records.Container) -> dict[str, specs.Mount]:
        """Find or create what each of the container's mounts shows."""
        sources: dict[str, specs.Mount] = {}
        for mount in container.config.mounts:
            if mount.HasField("image"):
                image = volume_sources.find_image(mount, self._images)
                container.status.volume_image_ids.append(image.id)
                refusal_file = str(self._settings.root / store_protocol.NO_OVERLAY)
                content = volume_sources.image_content(image, mount.image_sub_path, refusal_file)
                sources[mount.container_path] = {"content": content}
            else:
                sources[mount.container_path] = {"source": volume_sources.ensure_host_path(mount.host_path)}
        return sources

    def _specification(
        self, container: records.Container, sandbox: records.Sandbox, image: images.Pulled
    ) -> specs.Spec:
        bundle = self._settings.task(container.id)
        namespaces = self._sandboxes.namespaces(sandbox)
        wanted = container.config.linux.security_context.namespace_options
        if wanted.pid == api_pb2.CONTAINER:
            namespaces["pid"] = "new"
        elif wanted.pid == api_pb2.NODE:
            namespaces["pid"] = None
        elif wanted.pid == api_pb2.TARGET:
            namespaces["pid"] = self._target_pid_namespace(wanted.target_id)
        else:
            namespaces["pid"] = namespaces["pid"] or "new"
        places = {
            "layer": str(self._settings.layer(container.id)),
            "fallback_layer": str(bundle / "layer"),
            "rootfs": str(bundle / "rootfs"),
            "shm": self._sandboxes.shm(sandbox),
            "pid_file": str(bundle / "pid_file"),
            "error_file": str(bundle / "error_file"),
            "etc": self._sandboxes.etc_files(sandbox),
            "sources": self._volume_sources(container),
            "devices": [dataclasses.asdict(device_access.find(device)) for device in container.config.devices],
        }
        content = self._content(container.config, image)
        spec = launch_spec.container(
            container.config, image.entry, image.tag, self._sandboxes.hostname(sandbox), namespaces, places, content
        )
        if users := sandboxes.user_namespace(sandbox):
            user_namespaces.apply(spec, container.config, users, self._sandboxes.user_namespace_path(sandbox))
        return spec

    def _content(self, config: api_pb2.ContainerConfig, image: images.Pulled) -> launch_spec.Content:
        if image.stored is None:
            tools = None if machine_tools.is_replaced_by_script(image.entry) else machine_tools.of(image.entry)
            binds = settings_module.machine_paths(image.entry)
            return launch_spec.catalogue_content(image.entry, sys.executable, binds, self._entry_points, tools)
        stack = layers.Stack(image.layers)
        tree: specs.Image = {
            "layers": image.layers,
            "directories": image.stored.directories,
            "volumes": launch_spec.own_volumes(config, image.stored.configuration.volumes),
            "refusal_file": str(self._settings.root / store_protocol.NO_OVERLAY),
        }
        return launch_spec.Content(
            {"image": tree}, {}, accounts.Tables(stack.text("/etc/passwd"), stack.text("/etc/group"))
        )

    def _target_pid_namespace(self, target_id: str) -> str:
        target = self.store.get(target_id)
        if target is None or target.status.state != api_pb2.CONTAINER_RUNNING:
            raise CriError("INVALID_ARGUMENT", f'invalid target container: container "{target_id}" is not running')
        return f"/proc/{target.status.pid}/ns/pid"

    async def start(self, container: records.Container) -> None:
        """Start a container. As in containerd, a failed exec shows as StartError with the exit code 128."""
        status = container.status
        if status.state != api_pb2.CONTAINER_CREATED or container.id in self._starting:
            shown = api_pb2.ContainerState.Name(status.state)
            raise CriError("UNKNOWN", f'failed to start container "{container.id}": container is in {shown} state')
        self._starting[container.id] = {}
        self._start_ended[container.id] = asyncio.Event()
        bundle = self._settings.task(container.id)
        try:
            sandbox = self._sandboxes.store.get(status.sandbox_id)
            if sandbox is None or not sandbox.status.ready:
                raise CriError("UNKNOWN", f'sandbox container "{status.sandbox_id}" is not running')
            bundle.mkdir(parents=True, mode=0o711, exist_ok=True)
            spec = json.loads((self.store.path(container.id) / "spec").read_text())
            self._confine(container, spec)
            spec["process"]["rlimits"] = _own_rlimits()
            files.write_atomic(bundle / "config.json", json.dumps(spec))
            if status.log_path:
                Path(status.log_path).parent.mkdir(parents=True, exist_ok=True)
            stdin = "pty" if container.config.tty else "pipe" if container.config.stdin else "null"
            output = f"cri:{status.log_path}" if status.log_path else "null"
            description = f"cri container {container.config.metadata.name}"
            image = self._images.find(status.image_id)
            is_stand_in = image is not None and image.stored is None
            wait_s = first_attach.compute_wait_s(container.config, is_stand_in)
            with self._explaining_oom_kill(container):
                await sandboxes.launch(self._init, container.unit, description, bundle, stdin, output, wait_s)
            status.started_at = self._now_ns()
            status.pid = int((bundle / "pid_file").read_text())
            self.store.save(container)
            self._sandboxes.store.sync_nowait(sandbox)
            self.store.sync_nowait(container)
        except (CriError, OSError, asyncio.CancelledError) as error:
            # A process that nobody knows of would live for ever, and keep its ports from its successor.
            await self._init.end(container.unit)
            canceled = isinstance(error, asyncio.CancelledError)
            message = "failed to create containerd task: context canceled" if canceled else str(error)
            self._finish(container, EXIT_START_FAILED, "StartError", message)
            status.started_at = 0
            self.store.save(container)
            self._cgroups.remove(self._group(container))
            raise
        finally:
            told = self._starting.pop(container.id)
            self._start_ended.pop(container.id).set()
        # init may have reported its exit before it was recorded as started.
        self.unit_changed(container, told)

    @contextlib.contextmanager
    def _explaining_oom_kill(self, container: records.Container) -> Iterator[None]:
        """A launcher that is killed for its memory cannot say why the start has failed."""
        try:
            yield
        except CriError as error:
            if self._cgroups.has_killed_for_memory(self._group(container)):
                raise sandboxes.start_error("container init was OOM-killed (memory limit too low?)") from error
            raise

    def _confine(self, container: records.Container, spec: specs.Spec) -> None:
        """Create the container's cgroup, and name it in the specification."""
        group = self._group(container)
        resources = json_format.ParseDict(container.status.resources, api_pb2.LinuxContainerResources())
        directories = self._cgroups.make_in_all_hierarchies(group)
        self._cgroups.make(group, self._limits(container, resources))
        spec["cgroups"] = [str(directory) for directory in directories]
        if cpus := self._affinity(container, resources):
            spec["process"]["cpus"] = cpus
        granted = [device_access.Granted(**device) for device in spec.get("devices", ())]
        # A user namespace cannot create devices. Elsewhere only the device rules make CAP_MKNOD harmless.
        if not spec["privileged"] and id_maps.is_whole() and not device_access.maybe_restrict(directories, granted):
            process = spec["process"]
            process["capabilities"] = [name for name in process["capabilities"] if name != "MKNOD"]

    def _limits(
        self, container: records.Container, resources: api_pb2.LinuxContainerResources
    ) -> control_groups.Limits:
        image = self._images.find(container.status.image_id)
        return cgroups.limits(resources, has_stand_ins=image is not None and image.needs_more_memory)

    def _affinity(self, container: records.Container, resources: api_pb2.LinuxContainerResources) -> list[int]:
        """Return the container's CPUs if no cgroup confines it to them. Hosts rarely delegate cpusets to a user."""
        if not resources.cpuset_cpus or self._cgroups.has_cpuset(self._group(container)):
            return []
        try:
            return sorted(cpu_lists.parse(resources.cpuset_cpus))
        except ValueError as error:
            raise CriError("INVALID_ARGUMENT", f"invalid cpuset: {error}") from None

    async def stop(self, container: records.Container, timeout_s: float) -> None:
        """StopContainer: the stop signal, then SIGKILL when the time is up. Idempotent."""
        if container.id in self._start_ended:
            await self._start_ended[container.id].wait()
        if container.status.state != api_pb2.CONTAINER_RUNNING:
            return
        exited = self._exited.setdefault(container.id, asyncio.Event())
        if timeout_s > 0:
            try:
                async with asyncio.timeout(timeout_s):
                    # Many programs take a second signal as an order to quit at once.
                    if container.id not in self._signalled:
                        await self._ask_to_stop(container, exited)
                    await exited.wait()
                return
            except TimeoutError:
                log.info("Stop timed out, killing container", container=container.id[:12], timeout=timeout_s)
        await self._init.kill(container.unit, signal.SIGKILL, whom="all")
        try:
            async with asyncio.timeout(KILL_TIMEOUT_S):
                await exited.wait()
        except TimeoutError as error:
            raise CriError(
                "DEADLINE_EXCEEDED", f'failed to kill container "{container.id}": context deadline exceeded'
            ) from error

    async def _ask_to_stop(self, container: records.Container, exited: asyncio.Event) -> None:
        """Send the stop signal, and send it again if a new program installs its handler only afterwards.

        The kernel discards a signal for the first process of a PID namespace unless that process catches it.
        """
        number = self.stop_signal(container)
        pid = container.status.pid
        unheard = not _catches(pid, number)
        await self._init.kill(container.unit, number)
        self._signalled.add(container.id)

        async for pauses in polling.Attempts(pause=STARTING_LOOK_S):
            if pauses and _catches(pid, number):
                await self._init.kill(container.unit, number)
                return
            if not unheard or exited.is_set() or self._now_ns() - container.status.started_at >= STARTING_S_MAX * 1e9:
                return

    def stop_signal(self, container: records.Container) -> int:
        """Return the stop signal of the pod's spec, or else the image's, or else SIGTERM."""
        own = api_pb2.Signal.Name(container.config.stop_signal).removeprefix("SIGNAL_")
        return signal_number(container.status.stop_signal if own == "RUNTIME_DEFAULT" else own)

    async def remove(self, container: records.Container) -> None:
        """RemoveContainer, killing it if it runs."""
        if container.id in self._starting:
            raise CriError(
                "UNKNOWN",
                (
                    f'failed to set removing state for container "{container.id}": container is in starting state, '
                    "can't be removed"
                ),
            )
        await self.stop(container, 0)
        if container.status.state == api_pb2.CONTAINER_CREATED:
            await self._init.end(container.unit)  # init may still be starting it for a runtime that was killed.
        else:
            await self._init.forget(container.unit)
        self._cgroups.remove(self._group(container))
        for directory in (self._settings.task(container.id), self._settings.layer(container.id)):
            await asyncio.to_thread(tree_removal.remove, directory)
        self._settings.agent_socket(container.id).unlink(missing_ok=True)
        self.store.remove(container.id)
        self._tell_images_in_use()
        self._exited.pop(container.id, None)
        self._signalled.discard(container.id)

    async def reopen_log(self, container: records.Container) -> None:
        """ReopenContainerLog: init opens the log's path anew after the kubelet has renamed the file."""
        await self._init.call("ReopenLog", name=container.unit)

    def update_resources(self, container: records.Container, resources: api_pb2.LinuxContainerResources) -> None:
        """Serve UpdateContainerResources. Resources that are not given stay as they are."""
        merged = api_pb2.LinuxContainerResources()
        json_format.ParseDict(container.status.resources, merged)
        merged.MergeFrom(resources)
        if container.status.state == api_pb2.CONTAINER_RUNNING:
            spec = json.loads(self.spec_path(container).read_text())
            self._cgroups.make(self._group(container), self._limits(container, merged))
            if cpus := self._affinity(container, resources):
                for thread in stats.Collector(self._clock).threads(container.status.pid):
                    with contextlib.suppress(ProcessLookupError):
                        os.sched_setaffinity(thread, cpus)
                spec["process"]["cpus"] = cpus  # An exec reads it.
                files.write_atomic(self.spec_path(container), json.dumps(spec))
        container.status.resources = json_format.MessageToDict(merged)
        self.store.save(container)

    def _group(self, container: records.Container) -> str:
        sandbox = self._sandboxes.store.get(container.status.sandbox_id)
        return cgroups.group(sandbox.config.linux.cgroup_parent if sandbox else "", container.id)

    def spec_path(self, container: records.Container) -> Path:
        return self._settings.task(container.id) / "config.json"

    def layer(self, container: records.Container) -> Path:
        return self._settings.layer(container.id)

    async def wait_exit(self, container: records.Container) -> int:
        """Block until the container has ended; returns its exit code."""
        if container.status.state == api_pb2.CONTAINER_RUNNING:
            await self._exited.setdefault(container.id, asyncio.Event()).wait()
        return container.status.exit_code

    def unit_changed(self, container: records.Container, unit: units.Unit) -> bool:
        """Apply init's report about a container's unit. Return whether the container has now ended."""
        status = container.status
        if container.id in self._starting:
            self._starting[container.id] = unit
            return False
        if status.state == api_pb2.CONTAINER_CREATED and unit.get("ActiveState") != "activating":
            self._notice_start(container)
        if status.state != api_pb2.CONTAINER_RUNNING or unit.get("ActiveState") not in ("inactive", "failed"):
            return False
        code = int(unit.get("ExecMainStatus") or 0)
        if unit.get("ExecMainCode") in ("killed", "dumped"):
            code += 128
        finished = float(unit.get("ExecMainExitTimestamp") or 0) or self._clock.wall()
        reason = "Error" if code else "Completed"
        if self._cgroups.has_killed_for_memory(self._group(container)):
            reason = "OOMKilled"  # As under containerd, even if only a child was killed and the exit code is 0.
        self._finish(container, code, reason, "", int(finished * 1e9))
        # Without a PID namespace of its own, a container's other processes would outlive its first one.
        self._cgroups.kill(self._group(container))
        self._cgroups.remove(self._group(container))
        return True

    def _notice_start(self, container: records.Container) -> None:
        """Record a container's start, in case an earlier runtime was killed before it could do so.

        The container may also have ended since. If it still counted as created, the kubelet would run it again.
        """
        pid_file = self._settings.task(container.id) / "pid_file"
        with contextlib.suppress(OSError, ValueError):
            container.status.pid = int(pid_file.read_text())
            container.status.started_at = self._now_ns()
            self.store.save_observed(container)

    def unit_missing(self, container: records.Container) -> bool:
        """Record an unknown exit if a running container's unit is gone, as after a reboot. Return whether it did."""
        if container.status.state != api_pb2.CONTAINER_RUNNING or container.id in self._starting:
            return False
        self._finish(container, EXIT_UNKNOWN, "Unknown", "")
        return True

    def _finish(self, container: records.Container, code: int, reason: str, message: str, at_ns: int = 0) -> None:
        status = container.status
        status.exit_code = code
        status.reason = reason
        status.message = message
        status.finished_at = max(at_ns or self._now_ns(), status.started_at)
        status.pid = 0
        self.store.save_observed(container)
        self.store.sync_nowait(container)
        if launch_spec.cdi_names(container.config):
            from kubette.runtime.launch import cdi

            cdi.start_poststop_hooks(self.spec_path(container))
        exited = self._exited.pop(container.id, None)
        if exited is not None:
            exited.set()
        labels = container.labels
        log.info(
            "Container exited",
            pod=f"{labels.get('io.kubernetes.pod.namespace', '')}/{labels.get('io.kubernetes.pod.name', '')}",
            container=container.id[:12],
            name=container.config.metadata.name,
            exitCode=code,
            reason=reason,
        )

    def status_message(self, container: records.Container) -> api_pb2.ContainerStatus:
        status = container.status
        message = api_pb2.ContainerStatus(
            id=container.id,
            metadata=container.config.metadata,
            state=status.state,
            created_at=status.created_at,
            started_at=status.started_at,
            finished_at=status.finished_at,
            exit_code=status.exit_code,
            image=api_pb2.ImageSpec(image=f"{status.repository}:{status.tag}", user_specified_image=status.image),
            image_ref=status.image_ref,
            image_id=status.image_id,
            reason=status.reason,
            message=status.message,
            labels=container.labels,
            annotations=dict(container.config.annotations),
            mounts=container.config.mounts,
            log_path=status.log_path,
            user=api_pb2.ContainerUser(
                linux=api_pb2.LinuxContainerUser(uid=status.uid, gid=status.gid, supplemental_groups=status.groups)
            ),
            stop_signal=_signal_name(self.stop_signal(container)),
        )
        if status.resources:
            json_format.ParseDict(status.resources, message.resources.linux)
        return message

    def list_message(self, container: records.Container) -> api_pb2.Container:
        status = container.status
        return api_pb2.Container(
            id=container.id,
            pod_sandbox_id=status.sandbox_id,
            metadata=container.config.metadata,
            image=container.config.image,
            image_ref=status.image_ref,
            image_id=status.image_id,
            state=status.state,
            created_at=status.created_at,
            labels=container.labels,
            annotations=dict(container.config.annotations),
        )


def _own_rlimits() -> list[list[int]]:
    """Return the runtime's rlimits. Containers inherit them, so `LimitNOFILE=` in containerd.service reaches them."""
    kinds = {value for name, value in vars(resource).items() if name.startswith("RLIMIT_")}
    return [[kind, *resource.getrlimit(kind)] for kind in sorted(kinds)]


def signal_number(name: str) -> int:
    """Parse `SIGQUIT`, `quit`, `SIGRTMIN+3` or a number. Anything else means SIGTERM."""
    found = re.fullmatch(
        r"(?:SIG)?([A-Z][A-Z0-9]*)?([+-]?[0-9]{1,2})?", name.upper().replace("PLUS", "+").replace("MINUS", "-")
    )
    number = getattr(signal, f"SIG{found[1]}", 0) + int(found[2] or 0) if found else 0
    return number if 0 < number <= signal.SIGRTMAX else int(signal.SIGTERM)


def _signal_name(number: int) -> str:
    """Return the name that CRI has for a signal."""
    if number in set(signal.Signals):
        return f"SIGNAL_{signal.Signals(number).name}"
    names = api_pb2.Signal.keys()
    return next((name for name in names if signal_number(name.removeprefix("SIGNAL_")) == number), names[0])


def _catches(pid: int, number: int) -> bool:
    """Return whether the process has a handler for the signal."""
    try:
        text = Path(f"/proc/{pid}/status").read_text(errors="replace")
    except OSError:
        return False
    caught = next((line.split()[1] for line in text.splitlines() if line.startswith("SigCgt:")), "0")
    return bool(int(caught, 16) >> (number - 1) & 1)
