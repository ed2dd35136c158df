"""The kubelet's single interface to devices, and to the CPUs and memory that are placed beside them.

It loads the code for claims and for device plugins on first use.
"""

import asyncio
import contextlib
from collections.abc import Callable
from typing import TYPE_CHECKING

from kubette.api import device_claims
from kubette.apimachinery import k8s, meta
from kubette.component_base import logs
from kubette.cri import api_pb2
from kubette.kubelet.decisions.admission import Rejection
from kubette.kubelet.devices import lazy_server
from kubette.kubelet.devices.node_services import NodeServices
from kubette.kubelet.plugins.handler import Handler, PluginError
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.recorder import WARNING
from kubette.kubelet.pods.start_error import StartError
from kubette.stdx import derived, polling
from kubette.stdx.backoff import Backoff

if TYPE_CHECKING:
    from kubette.kubelet.devices.assignments import Assignments
    from kubette.kubelet.devices.claims import Claims
    from kubette.kubelet.placement.placer import Placer

log = logs.logger(__name__)

PREPARE_BACKOFF = Backoff(base_s=1.0, cap_s=60.0)
ORPHAN_CHECK_S = 10.0


class DeviceManager:
    def __init__(self, services: NodeServices, placer: "Placer | None") -> None:
        """Load what earlier kubelets have given to pods. Raises StartupError if a checkpoint cannot be read."""
        self._services = services
        self._placer = placer
        self._claims: Claims | None = None
        self._assignments: Assignments | None = None
        self._prepare_failures = derived.Dict[str, int]()
        if services.claims_checkpoint.exists():
            self.claims()
        if services.assignments_checkpoint.exists():
            self.assignments()

    def claims(self) -> "Claims":
        if self._claims is None:
            from kubette.kubelet.devices.claims import Claims

            self._claims = Claims(self._services)
        return self._claims

    def assignments(self) -> "Assignments":
        if self._assignments is None:
            from kubette.kubelet.devices.assignments import Assignments

            self._assignments = Assignments(self._services)
        return self._assignments

    def plugin_handlers(self) -> dict[str, Callable[[], Handler]]:
        return {"DRAPlugin": lambda: self.claims().drivers, "DevicePlugin": lambda: self.assignments().plugins}

    async def run(self, is_known: Callable[[str], bool]) -> None:
        """Serve the two sockets, and free the devices of pods that `is_known` does not know, until cancelled."""
        services = self._services
        # A device plugin registers again when it sees that its socket was removed.
        for path in services.plugin_directory.glob("*"):
            with contextlib.suppress(OSError):
                if path.is_socket():
                    path.unlink()
        sockets = {
            services.plugin_directory / "kubelet.sock": lambda: self.assignments().plugins.grpc_handler(),
            services.root / "pod-resources" / "kubelet.sock": self._pod_resources_handler,
        }
        for path, handler_of in sockets.items():
            services.scope.start(lazy_server.serve(path, handler_of), f"server at {path}")
        if services.features["DynamicResourceAllocation"]:
            services.scope.start(self._wipe_stale_slices(), "stale resource slices")
        while True:
            await asyncio.sleep(ORPHAN_CHECK_S)
            if services.sources_ready():
                await self._release_orphans(is_known)

    def _pod_resources_handler(self) -> object:
        from kubette.kubelet.devices.pod_resources import PodResources

        return PodResources(self._services, self.assignments(), self.claims(), self._placer).grpc_handler()

    async def _wipe_stale_slices(self) -> None:
        """Delete the node's slices, since a driver may have left while no kubelet ran. Live drivers republish."""
        async for _ in polling.Attempts(pause=PREPARE_BACKOFF, count_max=10):
            if await self._services.wipe_slices():
                return

    async def _release_orphans(self, is_known: Callable[[str], bool]) -> None:
        async def release(uid: str) -> None:
            try:
                await self._release(uid)
            except PluginError as error:
                log.error("Failed to release the devices of a deleted pod", podUID=uid, err=error)

        parts = [part for part in (self._claims, self._assignments, self._placer) if part is not None]
        uids = {uid for part in parts for uid in part.pod_uids()}
        await asyncio.gather(*(release(uid) for uid in uids if not is_known(uid)))

    async def admit(self, pod: k8s.Pod, is_running: bool) -> Rejection | None:
        """Give the pod its CPUs, its memory and its devices of device plugins. Return why it is rejected, if it is."""
        try:
            rejection = await self._place(pod, is_running)
            if rejection is None and self._assignments is not None:
                await self._assignments.admit(pod, is_running)
        except PluginError as error:
            return Rejection("UnexpectedAdmissionError", f"Allocate failed due to {error}, which is unexpected")
        return rejection

    def first_reason(self, pod: k8s.Pod, rejection: Rejection) -> Rejection:
        """Return the rejection that upstream gives, which places a pod before it checks that the pod fits the node."""
        if self._placer is None or not rejection.reason.startswith("OutOf"):
            return rejection
        return self._placer.objection(pod) or rejection

    async def _place(self, pod: k8s.Pod, is_running: bool) -> Rejection | None:
        placer = self._placer
        if placer is None or placer.has_admitted(meta.uid(pod)):
            return None
        for uid in self._services.inactive(placer.pod_uids()):
            placer.release(uid)
        if self._assignments is None or is_running:
            return await placer.admit(pod)
        async with self._assignments.turn(pod):
            return await placer.admit(pod, self._assignments)

    async def prepare(self, pod: k8s.Pod, has_sandbox: bool) -> float | None:
        """Have the pod's claims prepared. If that fails, return in how many seconds to try again."""
        if not device_claims.entries(pod) and not device_claims.extended_status(pod):
            return None
        if has_sandbox and self.must_unprepare(meta.uid(pod)):
            return None
        try:
            with self.claims().measured("PrepareResources"):
                await self.claims().prepare(pod)
        except PluginError as error:
            text = f"Failed to prepare dynamic resources: prepare dynamic resources: {error}"
            self._services.recorder.pod(pod, WARNING, "FailedPrepareDynamicResources", text)
            failures = self._prepare_failures.get(meta.uid(pod), 0)
            self._prepare_failures[meta.uid(pod)] = failures + 1
            return PREPARE_BACKOFF.delay(failures)
        return None

    def must_unprepare(self, uid: str) -> bool:
        return self._claims is not None and uid in self._claims.pod_uids()

    async def release(self, pod: k8s.Pod) -> None:
        """Release the pod's devices after its containers have stopped. Raises PluginError."""
        try:
            await self._release(meta.uid(pod))
        except PluginError as error:
            text = f"Failed to unprepare dynamic resources: {error}"
            self._services.recorder.pod(pod, WARNING, "FailedUnprepareDynamicResources", text)
            raise

    async def _release(self, uid: str) -> None:
        self._prepare_failures.pop(uid, None)
        if self._placer is not None:
            self._placer.release(uid)
        if self._assignments is not None:
            self._assignments.release(uid)
        if self.must_unprepare(uid):
            with self.claims().measured("UnprepareResources"):
                await self.claims().unprepare(uid)

    async def configure(self, pod: k8s.Pod, container: k8s.Container, config: api_pb2.ContainerConfig) -> None:
        """Add the container's devices to its configuration. Raises StartError."""
        if self._placer is not None:
            self._placer.configure(pod, container, config.linux.resources)
        if self._assignments is not None:
            try:
                await self._assignments.configure(pod, config)
            except PluginError as error:
                raise StartError("CreateContainerConfigError", str(error)) from error
        for use in self._claims.uses(pod, container) if self._claims else ():
            for device in use.devices:
                config.CDI_devices.extend(api_pb2.CDIDevice(name=name) for name in device.cdi_ids)

    def add_health(self, pod: k8s.Pod, status: k8s.PodStatus) -> None:
        """Show the health of each container's devices in the pod's new status."""
        parts = [part for part in (self._assignments, self._claims) if part is not None]
        if not parts or not self._services.features["ResourceHealthStatus"]:
            return
        for shown in status.get("containerStatuses") or ():
            container = pod_spec.find_container(pod, shown["name"]) or {"name": shown["name"]}
            health = [entry for part in parts for entry in part.health_of(pod, container)]
            if health:
                shown["allocatedResourcesStatus"] = health
