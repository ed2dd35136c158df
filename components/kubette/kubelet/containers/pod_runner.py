"""Carries out a pod's actions through the CRI (kuberuntime's SyncPod and KillPod).

One instance serves all pods. A pod's worker guarantees that only one call for a pod runs at a time. Failures of single
containers are remembered as their waiting reasons and do not stop the others.
"""

import contextlib
import json
import os
import shutil
from collections.abc import Awaitable, Callable, Collection, Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import cast

from kubette.apimachinery import k8s
from kubette.component_base import logs
from kubette.component_base.monitoring.metrics import Registry
from kubette.cri import api_pb2
from kubette.kubelet.containers import (
    container_config,
    event_texts,
    lifecycle_hooks,
    network_files,
    shortfalls,
)
from kubette.kubelet.containers.backoff import KeyedBackoff, restart_delay_s
from kubette.kubelet.containers.container_config import BindMount, NodeFacts
from kubette.kubelet.containers.container_stopper import ContainerStopper
from kubette.kubelet.containers.images import ImageInfo, ImageManager
from kubette.kubelet.containers.runtime_classes import RuntimeClassError
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.cri.runtime_state import Container, ContainerState, PodRuntime
from kubette.kubelet.decisions import environment, restart_pace
from kubette.kubelet.decisions.pod_actions import Kill, PodActions
from kubette.kubelet.measures import Measures
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.recorder import NORMAL, WARNING, EventRecorder
from kubette.kubelet.pods.start_error import StartError
from kubette.stdx import cluster_time, derived, go_quoting, tasks
from kubette.stdx.clock import Clock
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)

START_RETRY_S = 10.0  # upstream's backOffPeriod of a failed sync
QUICK_SANDBOX_RETRIES = 3  # A network that is just coming up should not cost upstream's whole period.
DEAD_ATTEMPTS_KEPT = 1  # for `kubectl logs --previous` (upstream's maximum-dead-containers-per-container)


@dataclass(slots=True)
class _Sandbox:
    """The sandbox in which one sync starts containers, and what pulling its image volumes gave, by volume name."""

    id: str
    config: api_pb2.PodSandboxConfig
    ips: tuple[str, ...]
    image_volumes: dict[str, ImageInfo | StartError] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class PodInputs:
    """What the rest of the kubelet contributes to a pod. `environment_of` and `mounts_of` may raise StartError."""

    handler_of: Callable[[k8s.Pod], Awaitable[str]]
    dns_of: Callable[[k8s.Pod], network_files.Dns]
    environment_of: Callable[[k8s.Pod, k8s.Container, tuple[str, ...]], Awaitable[dict[str, str]]]
    mounts_of: Callable[[k8s.Pod, k8s.Container, tuple[str, ...], dict[str, str], int], Awaitable[list[BindMount]]]
    open_volumes: Callable[[str], Collection[str]]  # by the pod's UID: the volumes to which everybody may write
    add_devices: Callable[[k8s.Pod, k8s.Container, api_pb2.ContainerConfig], Awaitable[None]]


class PodRunner:
    """Starts and stops containers.

    `uninterrupted(uid)` keeps a deletion from cancelling a block. `sandbox_ready(pod)` is called when a new sandbox is
    up.
    """

    def __init__(
        self,
        cri: CriClient,
        images: ImageManager,
        inputs: PodInputs,
        node: NodeFacts,
        *,
        release: tuple[int, int],
        clock: Clock,
        backoff: KeyedBackoff,
        recorder: EventRecorder,
        uninterrupted: Callable[[str], contextlib.AbstractContextManager[object]],
        sandbox_ready: Callable[[k8s.Pod], None],
    ) -> None:
        self._cri = cri
        self._images = images
        self._inputs = inputs
        self.node = node
        self._release = release
        self._clock = clock
        self._backoff = backoff
        self._recorder = recorder
        self._uninterrupted = uninterrupted
        self._sandbox_ready = sandbox_ready
        self._measures = cri.measures or Measures(Registry(), clock.monotonic)
        self._stopper = ContainerStopper(cri, recorder, clock)
        # uid -> container name -> why it waits
        self.waiting: dict[str, dict[str, tuple[str, str]]] = {}
        self._sandbox_failures = derived.Dict[str, int]()  # by uid

    def forget(self, uid: str) -> None:
        """Drop the state that was kept for a removed pod."""
        self.waiting.pop(uid, None)
        self._sandbox_failures.pop(uid, None)
        self._backoff.forget(f"{uid}/")
        self._images.forget(uid)

    async def sync(self, pod: k8s.Pod, runtime: PodRuntime, actions: PodActions) -> float | None:
        """Carry out the actions, and return the seconds until a retry, if any. A failed sandbox raises StartError."""
        if actions.kill_pod:
            if actions.create_sandbox and runtime.sandboxes:
                self._recorder.pod(
                    pod, NORMAL, "SandboxChanged", "Pod sandbox changed, it will be killed and re-created."
                )
            await self.kill(pod, runtime, None)
            if actions.create_sandbox:
                await self._remove_init_containers(pod, runtime)
        elif actions.restart_all:
            return await self._restart_all(pod, runtime, actions.restart_all)
        else:
            await tasks.together(self._stopper.stop(pod, kill) for kill in actions.kill)
        await self._remove_old_attempts(runtime)
        if not (actions.create_sandbox or actions.start or actions.start_init or actions.start_ephemeral):
            return None
        if not (actions.create_sandbox and pod_spec.has_own_users(pod)):
            return await self._bring_up(pod, runtime, actions)
        self._measures.user_namespaced_pods.inc()
        try:
            retry_s = await self._bring_up(pod, runtime, actions)
        except StartError:
            self._measures.user_namespaced_pod_errors.inc()
            raise
        if retry_s is not None:
            self._measures.user_namespaced_pod_errors.inc()
        return retry_s

    async def _bring_up(self, pod: k8s.Pod, runtime: PodRuntime, actions: PodActions) -> float | None:
        """Create the sandbox if that is planned, and start the containers. The result is that of `sync`."""
        try:
            config = container_config.sandbox_config(pod, actions.attempt, self._inputs.dns_of(pod), self.node)
            if pod_spec.has_own_users(pod):
                users = await self._user_namespace(pod)
                config.linux.security_context.namespace_options.userns_options.CopyFrom(users)
        except (ValueError, CriError, RuntimeClassError) as error:
            raise self._sandbox_failed(pod, "generate sandbox config", error) from error
        if actions.create_sandbox:
            sandbox = await self._create_sandbox(pod, config)
        else:
            sandbox = _Sandbox(actions.sandbox_id, config, runtime.sandboxes[0].ips if runtime.sandboxes else ())
        return await self._start_all(pod, runtime, actions, sandbox)

    def _note_failure(self, pod: k8s.Pod, action: str, target: str, error: StartError) -> None:
        """Log and count a failed sync. While the API is down, only this line says why a static pod does not start."""
        cause = f'failed to "{action}" for "{target}" with {error.reason}: {go_quoting.quoted(error.message)}'
        log.error("Error syncing pod, skipping", err=cause, pod=pod_spec.key(pod), podUID=pod_spec.uid(pod))
        self._measures.action_failed(action, error.reason)

    def _sandbox_failed(self, pod: k8s.Pod, step: str, error: Exception) -> StartError:
        name = pod_spec.described(pod)
        failure = StartError("CreatePodSandboxError", f'Failed to {step} for pod "{name}": {error}')
        self._note_failure(pod, "CreatePodSandbox", name, failure)
        text = f"Failed to create pod sandbox: {error}"
        self._recorder.pod(pod, WARNING, "FailedCreatePodSandBox", text)
        uid = pod_spec.uid(pod)
        self._sandbox_failures[uid] = self._sandbox_failures.get(uid, 0) + 1
        is_lasting = self._sandbox_failures[uid] > QUICK_SANDBOX_RETRIES
        return StartError("CreatePodSandboxError", text, START_RETRY_S if is_lasting else None)

    async def _user_namespace(self, pod: k8s.Pod) -> api_pb2.UserNamespace:
        from kubette.kubelet.containers import user_namespaces

        if not self.node.allows_user_namespaces:
            raise ValueError('the feature gate "UserNamespacesSupport" is disabled: can\'t set spec.HostUsers')
        if not self._cri.abilities.handlers:
            await self._cri.status()  # A static pod may come before the first look at the runtime.
        user_namespaces.check_runtime(self._cri.abilities, await self._inputs.handler_of(pod))
        node = self.node
        ranges = user_namespaces.IdRanges(Path(node.root_dir, "pods"), node.ids_per_pod, node.max_pods)
        return ranges.of_pod(pod_spec.uid(pod))

    async def _start_all(
        self, pod: k8s.Pod, runtime: PodRuntime, actions: PodActions, sandbox: _Sandbox
    ) -> float | None:
        """Start the planned containers in order, and return when to retry those that failed."""
        waiting = self.waiting.setdefault(pod_spec.uid(pod), {})
        retries = []
        for name in [*actions.start_ephemeral, *actions.start_init, *actions.start]:
            container = pod_spec.find_container(pod, name)
            assert container is not None, "a plan names a container of the pod"
            kind = (
                "container"
                if name in actions.start
                else "init_container"
                if name in actions.start_init
                else "ephemeral_container"
            )
            try:
                self._check_backoff(pod, container, runtime)
                self._measures.started_containers.inc(kind)
                await self._start(pod, container, runtime, sandbox)
                waiting.pop(name, None)
            except StartError as error:
                waiting[name] = (error.reason, error.message)
                if error.reason != "CrashLoopBackOff":
                    self._measures.container_errors.inc(error.reason, kind)
                retries.append(START_RETRY_S if error.retry_after_s is None else error.retry_after_s)
                self._note_failure(pod, "StartContainer", name, error)
                # A sidecar in back-off must not keep the regular containers from restarting.
                if name in actions.start_init and not pod_spec.is_sidecar(container):
                    break
        return min(retries, default=None)

    async def _remove_init_containers(self, pod: k8s.Pod, runtime: PodRuntime) -> None:
        """Remove the init containers of a lost sandbox with their logs, because they all run again."""
        names = {container["name"] for container in pod_spec.init_containers(pod)}
        for container in runtime.containers:
            if container.name in names:
                await self.remove_container(container)

    async def _restart_all(self, pod: k8s.Pod, runtime: PodRuntime, name: str) -> float:
        """Remove all but the ephemeral containers, so that the pod starts over in the same sandbox."""
        exited = runtime.latest(name)
        assert exited is not None, "a plan names a container that has exited"
        if delay_s := restart_pace.delay_s(exited, self._clock.wall()):
            return delay_s
        spared = {container["name"] for container in pod_spec.ephemeral_containers(pod)}
        running = [one for one in runtime.running() if one.name not in spared]
        # Without a grace period: no preStop hook runs, and sidecars do not wait.
        await tasks.together(self._stopper.stop(pod, Kill(one, "killing"), 0) for one in running)
        doomed = [one for one in runtime.containers if one.name not in spared]
        newest: dict[str, str] = {}
        # The container that caused the restart goes last, so that a new kubelet would finish the work.
        for one in sorted(doomed, key=lambda one: one.name == name):
            newest.setdefault(one.name, one.log_path)
            await self._ignore_missing(self._cri.remove_container(one.id), "Failed to remove container")
            if one.log_path and one.log_path != newest[one.name]:
                # The newest log stays: it counts the attempts.
                Path(one.log_path).unlink(missing_ok=True)
        self.waiting.pop(pod_spec.uid(pod), None)
        return 0.0

    async def _create_sandbox(self, pod: k8s.Pod, config: api_pb2.PodSandboxConfig) -> _Sandbox:
        Path(config.log_directory).mkdir(parents=True, exist_ok=True)
        self._measures.started_pods.inc()
        try:
            handler = await self._inputs.handler_of(pod)
            began = self._clock.monotonic()
            with self._uninterrupted(pod_spec.uid(pod)):
                sandbox_id = await self._cri.run_sandbox(config, handler)
            self._measures.sandbox_ran(self._clock.monotonic() - began, handler)
            status = await self._cri.sandbox_status(sandbox_id)
        except (CriError, RuntimeClassError) as error:
            self._measures.pod_errors.inc()
            raise self._sandbox_failed(pod, "create sandbox", error) from error
        additional = [extra.ip for extra in status.network.additional_ips]
        ips = tuple(ip for ip in (status.network.ip, *additional) if ip)
        log.v(2, "Created pod sandbox", pod=pod_spec.key(pod), sandbox=sandbox_id, ips=",".join(ips))
        self._sandbox_ready(pod)
        return _Sandbox(sandbox_id, config, ips)

    async def _start(self, pod: k8s.Pod, container: k8s.Container, runtime: PodRuntime, sandbox: _Sandbox) -> None:
        """Pull a container's image, start it and run its postStart hook. Raises StartError."""
        name = container["name"]
        try:
            volume_images = await self._volume_images(pod, container, sandbox)
            image = await self._images.ensure(pod, container, sandbox.config)
        except StartError as error:
            self._recorder.pod(pod, WARNING, "Failed", f"Error: {error.reason}", name)
            raise
        try:
            await self._remove_unstarted(runtime.latest(name))
            config = await self._configure(pod, container, runtime, sandbox, image, volume_images)
            # This comes first, because a test may end as soon as the container has run.
            self._warn(pod, name, self._shortfalls(pod, container, image))
            with self._uninterrupted(pod_spec.uid(pod)):
                container_id = await self._create_and_start(pod, config, sandbox)
        except StartError as error:
            self._recorder.pod(pod, WARNING, "Failed", f"Error: {error.message}", name)
            raise
        if hook := get_in(container, "lifecycle", "postStart"):
            await self._post_start(pod, container, container_id, hook, sandbox)

    async def _remove_unstarted(self, latest: Container | None) -> None:
        """Remove an attempt whose start was cut short by a restart. Raises StartError.

        Its start may still be under way, and it must not come to run beside the next attempt.
        """
        if latest is None or latest.state is not ContainerState.CREATED:
            return
        try:
            await self._cri.remove_container(latest.id)
        except CriError as error:
            if error.code != "NotFound":
                raise StartError("CreateContainerError", error.message) from error

    def _warn(self, pod: k8s.Pod, container: str, found: Iterable[shortfalls.Shortfall]) -> None:
        for shortfall in found:
            self._recorder.caveat(pod, shortfall.reason, shortfall.message, container)

    def _shortfalls(self, pod: k8s.Pod, container: k8s.Container, image: ImageInfo) -> Iterable[shortfalls.Shortfall]:
        yield from shortfalls.of_image(container["image"], image.stand_in)
        if shortfalls.is_built_in(pod, container):
            return
        abilities = self._cri.abilities
        yield from shortfalls.of_container(pod, container, abilities)
        if image.needs_more_memory and "memory" not in abilities.unenforced_limits:
            yield from shortfalls.of_raised_limit(container)
        user = image.user or str(image.uid or 0)
        yield from shortfalls.of_user(pod, container, user, abilities, self._inputs.open_volumes(pod_spec.uid(pod)))

    async def _volume_images(
        self, pod: k8s.Pod, container: k8s.Container, sandbox: _Sandbox
    ) -> dict[str, api_pb2.ImageSpec]:
        """Return the images of the container's image volumes by name. A sync pulls each once. Raises StartError."""
        mounted = {mount["name"] for mount in container.get("volumeMounts") or ()}
        images = {}
        for volume in pod["spec"].get("volumes") or ():
            name = volume["name"]
            if "image" not in volume or name not in mounted:
                continue
            reference = volume["image"].get("reference") or ""
            if name not in sandbox.image_volumes:
                policy = volume["image"].get("pullPolicy", "")
                wanted: k8s.Container = {"name": "", "image": reference, "imagePullPolicy": policy}
                try:
                    sandbox.image_volumes[name] = await self._images.ensure(pod, wanted, sandbox.config)
                except StartError as error:
                    sandbox.image_volumes[name] = error
            pulled = sandbox.image_volumes[name]
            if isinstance(pulled, StartError):
                raise pulled
            self._warn(pod, container["name"], shortfalls.of_image(reference, pulled.stand_in))
            images[name] = api_pb2.ImageSpec(image=pulled.ref, user_specified_image=reference)
        return images

    async def _configure(
        self,
        pod: k8s.Pod,
        container: k8s.Container,
        runtime: PodRuntime,
        sandbox: _Sandbox,
        image: ImageInfo,
        volume_images: dict[str, api_pb2.ImageSpec],
    ) -> api_pb2.ContainerConfig:
        """Return the CRI configuration of a container's next attempt. Raises StartError."""
        name = container["name"]
        latest = runtime.latest(name)
        attempt = (
            latest.restart_count + 1 if latest is not None else attempts_in_logs(sandbox.config.log_directory, name)
        )
        target_id = ""
        if target_name := cast(k8s.EphemeralContainer, container).get("targetContainerName"):
            target = runtime.latest(target_name)
            if target is None:
                raise StartError("CreateContainerConfigError", f"unable to find target container {target_name}")
            target_id = target.id
        try:
            variables = await self._inputs.environment_of(pod, container, sandbox.ips)
            container_config.verify_run_as_non_root(pod, container, image.uid, image.user)
            mounts = await self._inputs.mounts_of(pod, container, sandbox.ips, variables, attempt)
            (Path(sandbox.config.log_directory) / name).mkdir(parents=True, exist_ok=True)
        except (environment.InvalidEnvironment, OSError) as error:
            raise StartError("CreateContainerConfigError", str(error)) from error
        inputs = container_config.ContainerInputs(
            image.ref, attempt, variables, mounts, image.uid, image.user, target_id, volume_images, image.stand_in
        )
        config = container_config.container_config(pod, container, inputs, self.node)
        await self._inputs.add_devices(pod, container, config)
        container_config.put_in_user_namespace(config, sandbox.config)
        return config

    async def _create_and_start(self, pod: k8s.Pod, config: api_pb2.ContainerConfig, sandbox: _Sandbox) -> str:
        """Return the id of the running container. Raises StartError."""
        name = config.metadata.name
        try:
            container_id = await self._cri.create_container(sandbox.id, config, sandbox.config)
        except CriError as error:
            raise StartError("CreateContainerError", error.message) from error
        self._recorder.pod(pod, NORMAL, "Created", event_texts.created(self._release, name), name)
        try:
            await self._cri.start_container(container_id)
        except CriError as error:
            raise StartError("RunContainerError", error.message) from error
        self._recorder.pod(pod, NORMAL, "Started", event_texts.started(self._release, name), name)
        self._link_log(pod, name, container_id, f"{sandbox.config.log_directory}/{config.log_path}")
        return container_id

    async def _post_start(
        self, pod: k8s.Pod, container: k8s.Container, container_id: str, hook: k8s.LifecycleHandler, sandbox: _Sandbox
    ) -> None:
        """Run the postStart hook. The sync waits for it, so the pod's status shows the container only afterwards."""
        ip = sandbox.ips[0] if sandbox.ips else get_in(pod, "status", "podIP") or ""
        try:
            fallback = await lifecycle_hooks.run(self._cri, container_id, pod, container, hook, ip)
        except lifecycle_hooks.HookError as error:
            log.error("Failed to execute PostStartHook", err=error, pod=pod_spec.key(pod), container=container["name"])
            self._recorder.pod(pod, WARNING, "FailedPostStartHook", "PostStartHook failed", container["name"])
            running = Container(container_id, container["name"], ContainerState.RUNNING)
            await self._stopper.stop(pod, Kill(running, "FailedPostStartHook"))
            raise StartError("PostStartHookError", str(error)) from error
        if fallback:
            self._recorder.pod(pod, WARNING, "LifecycleHTTPFallback", fallback)

    def _check_backoff(self, pod: k8s.Pod, container: k8s.Container, runtime: PodRuntime) -> None:
        """Raise StartError while the container has to wait for its back-off."""
        name = container["name"]
        # A new image or new resources may fix the failure, so they get a fresh back-off.
        resources = json.dumps(container.get("resources") or {}, sort_keys=True)
        key = f"{pod_spec.uid(pod)}/{name}/{pod_spec.container_hash(container)}/{resources}"
        remaining_s = restart_delay_s(
            self._backoff, key, runtime.attempts(name), self._clock.wall(), cluster_time.lead_s()
        )
        if remaining_s > 0:
            described = pod_spec.described(pod)
            self._recorder.pod(pod, WARNING, "BackOff", event_texts.restart_back_off(name, described), name)
            raise StartError(
                "CrashLoopBackOff", event_texts.crash_loop(self._backoff.delay_s(key), name, described), remaining_s
            )

    def _link_log(self, pod: k8s.Pod, name: str, container_id: str, log_path: str) -> None:
        """Create the symlink /var/log/containers/<pod>_<namespace>_<container>-<id>.log, which log collectors read."""
        directory = Path(self.node.pod_logs_dir).parent / "containers"
        link = directory / f"{pod_spec.name(pod)}_{pod_spec.namespace(pod)}_{name}-{container_id}.log"
        try:
            directory.mkdir(parents=True, exist_ok=True)
            link.unlink(missing_ok=True)
            link.symlink_to(log_path)
        except OSError as error:
            log.error("Failed to create legacy symbolic link", err=error, path=str(link))

    async def resize(self, pod: k8s.Pod, name: str, running: Container) -> None:
        """Give a running container the resources of its current spec. Raises CriError."""
        container = pod_spec.find_container(pod, name)
        assert container is not None, "a change names a container of the pod"
        await self._cri.update_resources(running.id, container_config.linux_resources(pod, container, self.node))

    async def kill(self, pod: k8s.Pod | None, runtime: PodRuntime, grace_s: int | None) -> None:
        """Stop all containers, then the sandboxes. `grace_s` overrides the pod's own period. Raises CriError."""
        await self._stopper.stop_all(pod, runtime.running(), grace_s)
        for sandbox in runtime.sandboxes:
            await self._cri.stop_sandbox(sandbox.id)

    async def _remove_old_attempts(self, runtime: PodRuntime) -> None:
        """Keep the newest dead attempts of each container only, and no sandbox but the newest."""
        by_name: dict[str, int] = {}
        removed: set[str] = set()
        for container in runtime.containers:
            if container.state is not ContainerState.EXITED:
                continue
            by_name[container.name] = by_name.get(container.name, 0) + 1
            if by_name[container.name] > DEAD_ATTEMPTS_KEPT:
                await self.remove_container(container)
                removed.add(container.id)
        for sandbox in runtime.sandboxes[1:]:
            if not any(c.sandbox_id == sandbox.id and c.id not in removed for c in runtime.containers):
                await self._ignore_missing(self._cri.remove_sandbox(sandbox.id), "Failed to remove sandbox")

    async def remove_container(self, container: Container) -> None:
        """Remove the container, its logs and the symlink to its log."""
        await self._ignore_missing(self._cri.remove_container(container.id), "Failed to remove container")
        if container.log_path:
            live = Path(container.log_path)
            for path in [live, *live.parent.glob(f"{live.name}.*")]:
                path.unlink(missing_ok=True)
        for link in (Path(self.node.pod_logs_dir).parent / "containers").glob(f"*-{container.id}.log"):
            link.unlink(missing_ok=True)

    async def remove_pod(self, runtime: PodRuntime, log_directory: str = "") -> None:
        """Remove everything that the runtime keeps of a pod that is gone, and its log directory if one is given."""
        for container in runtime.containers:
            await self.remove_container(container)
        for sandbox in runtime.sandboxes:
            await self._ignore_missing(self._cri.stop_sandbox(sandbox.id), "Failed to stop sandbox before removing")
            await self._ignore_missing(self._cri.remove_sandbox(sandbox.id), "Failed to remove sandbox")
        if log_directory:
            shutil.rmtree(log_directory, ignore_errors=True)

    def remove_orphaned_logs(self, known_uids: Collection[str]) -> None:
        """Remove the logs of all other pods. A pod whose sandbox never started has a directory too."""
        root = Path(self.node.pod_logs_dir)
        for directory in root.glob("*_*_*"):
            namespace, name, uid = directory.name.split("_", 2)
            if uid in known_uids:
                continue
            # The links go first, because the directory is the only reminder of them.
            for link in (root.parent / "containers").glob(f"{name}_{namespace}_*.log"):
                if link.is_symlink() and link.readlink().is_relative_to(directory):
                    link.unlink()
            shutil.rmtree(directory, ignore_errors=True)

    async def _ignore_missing(self, call: Awaitable[None], failure: str) -> None:
        try:
            await call
        except CriError as error:
            if error.code != "NotFound":
                log.error(failure, err=error)


def attempts_in_logs(log_directory: str, container: str) -> int:
    """Derive the restart count from the log files, for a container that the runtime has forgotten."""
    try:
        names = os.listdir(f"{log_directory}/{container}")
    except OSError:
        return 0
    numbers = [int(n.partition(".")[0]) for n in names if ".log" in n and n.partition(".")[0].isdigit()]
    return max(numbers) + 1 if numbers else 0
