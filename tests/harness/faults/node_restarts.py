"""Brings pods to chosen moments of their lives, takes a part of their node down and up again, and checks each pod."""

import contextlib
import functools
import itertools
import json
import random
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from harness.checks import leftover_check
from harness.clusters.cluster import Cluster
from harness.faults import pod_kinds
from harness.faults.pod_kinds import KINDS, NODE, SLEEP, Kind, Place
from harness.kube_api.api import Api
from harness.nodes import node_plugins
from harness.processes.eventually import eventually
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

TIMEOUT_S = 240.0
PODS = "/api/v1/namespaces/default/pods"
TARGETS = ("machine", "kubelet", "containerd")
MANNERS = ("stop", "kill")
# A pod stays at one of these moments until the test lets it go on. A `vanished` pod is deleted by force in the outage.
HELD_MOMENTS = ("initializing", "running", "terminating", "vanished")
# The outage begins a random time after these pods were created or deleted, so it meets each at another step.
RACING_MOMENTS = ("created", "deleted")
_SURVIVING_MOMENTS = ("created", "initializing", "running")
_NAME_LABEL = "io.kubernetes.pod.name"
# The second signal comes from a machine that shuts down, and which would otherwise wait.
_OUTLAST_ONE_SIGNAL = "trap 'trap exit TERM; echo stopping' TERM; while true; do sleep 10000 & wait; done"
_WAIT_AT_GATE = "trap 'exit 1' TERM; until grep -q open /gate/labels; do sleep 0.5; done"


@dataclass(frozen=True)
class Case:
    name: str
    kind_name: str
    kind: Kind
    moment: str

    def pod(self) -> Object:
        script = _OUTLAST_ONE_SIGNAL if self.moment in ("terminating", "vanished") else SLEEP
        main = {"name": "main", "image": "busybox", "command": ["sh", "-c", script], **self.kind.main}
        spec = {"nodeSelector": {"kubernetes.io/hostname": NODE}, "terminationGracePeriodSeconds": 3600}
        spec |= self.kind.spec
        spec["containers"] = [main, *self.kind.spec.get("containers", ())]
        if self.moment == "initializing":
            mount = {"name": "gate", "mountPath": "/gate"}
            gate = {"name": "gate", "image": "busybox", "command": ["sh", "-c", _WAIT_AT_GATE], "volumeMounts": [mount]}
            labels = {"items": [{"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}}]}
            spec["initContainers"] = [*self.kind.spec.get("initContainers", ()), gate]
            spec["volumes"] = [*self.kind.spec.get("volumes", ()), {"name": "gate", "downwardAPI": labels}]
        pod = pod_kinds.made("Pod", self.name, spec=spec)
        pod["metadata"]["labels"] = {"moment": self.moment}
        return pod


class Node:
    """The only worker of a cluster, with the drivers that the pods need."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._kubectl = cluster.kubectl
        self._numbers = itertools.count()
        self._drivers = contextlib.ExitStack()
        self._disks: list[str] = []
        self._kubectl.apply(*pod_kinds.shared_objects(), node_plugins.csi_driver_pod(NODE))
        self._start_drivers()

    def close(self) -> None:
        self._drivers.close()

    def run(self, target: str, manner: str, wanted: Iterable[tuple[str, str]], chance: random.Random) -> None:
        """Disrupt one pod for each kind and moment that is wanted. Then delete them all."""
        try:
            cases = [self._case(kind, moment) for kind, moment in wanted]
            self._bring_to_their_moments(cases)
            before = self._pods()
            self._start_race(cases, chance)
            with self._outage(target, manner):
                self._delete(_at(cases, "vanished"), grace_s=0)
            self._check_survivors(_at(cases, *_SURVIVING_MOMENTS), before, target)
            self._delete(_at(cases, *_SURVIVING_MOMENTS), grace_s=1)
            self._let_go(_at(cases, "terminating"))
            if target == "containerd":
                self._free_sidecars(_at(cases, "terminating", "deleted"))
            self._wait_for(cases, lambda pod: not pod, "the pods are gone")
            eventually(self._leftovers, lambda found: not found, TIMEOUT_S, "nothing is left on the node")
        finally:
            self._clean_up()

    def _case(self, kind: str, moment: str) -> Case:
        number = next(self._numbers)
        name = f"{kind}-{moment}-{number}"
        return Case(name, kind, KINDS[kind](Place(name, 20000 + number, self._attach_disk)), moment)

    def _attach_disk(self) -> str:
        attach = "file=$(mktemp -p /var) && truncate -s 20M $file && losetup --find --show $file && rm $file"
        self._disks.append(self._cluster.typed(NODE, attach).strip())
        return self._disks[-1]

    def _clean_up(self) -> None:
        """A failed run must fail no other, and the loop devices belong to the host."""
        self._call("DELETE", f"{PODS}?labelSelector=moment", {"gracePeriodSeconds": 0})
        if self._disks:
            subprocess.run(["losetup", "--detach", *self._disks], check=False)
        self._disks.clear()

    def _start_drivers(self) -> None:
        self._drivers.close()
        self._ask = self._drivers.enter_context(node_plugins.device_drivers(self._cluster, NODE))
        self._register_devices()

    def _register_devices(self) -> None:
        self._ask("list")  # This waits for the kubelet, which removes the sockets of device plugins when it starts.
        self._ask("register")

    def _bring_to_their_moments(self, cases: list[Case]) -> None:
        early = [case for case in cases if case.moment != "created"]
        objects = itertools.chain.from_iterable(case.kind.objects for case in cases)
        self._kubectl("create", "-f", "-", stdin="\n".join(map(json.dumps, [*objects, *map(Case.pod, early)])))
        self._wait_for(_at(cases, "initializing"), _is_at_gate, "the pods wait in an init container")
        self._wait_for([case for case in early if case.moment != "initializing"], _is_ready, "the pods are ready")
        for case in _at(cases, "running"):
            if case.kind.note:
                self._kubectl.exec(case.name, f"echo {case.name} > {case.kind.note}")
        self._delete(_at(cases, "terminating"))
        for case in _at(cases, "terminating"):
            eventually(functools.partial(self._kubectl, "logs", case.name, "-c", "main"), timeout_s=TIMEOUT_S)

    def _start_race(self, cases: list[Case], chance: random.Random) -> None:
        racing = _at(cases, *RACING_MOMENTS)
        for case in chance.sample(racing, len(racing)):
            if case.moment == "created":
                self._call("POST", PODS, case.pod())
            else:
                self._delete([case])
            time.sleep(chance.uniform(0, 0.05))

    @contextlib.contextmanager
    def _outage(self, target: str, manner: str) -> Iterator[None]:
        if target == "machine":
            self._cluster("machine", manner, NODE)
        else:
            kill = f"systemctl kill --kill-whom=main --signal=KILL {target}; " if manner == "kill" else ""
            self._cluster.typed(NODE, f"{kill}systemctl stop {target}")
        yield
        if target == "machine":
            self._cluster("machine", "start", NODE)
            self._start_drivers()
        else:
            self._cluster.on(NODE, "systemctl", "start", target)
            # In the systemd style the kubelet requires the runtime, and so was stopped with it.
            self._cluster.on(NODE, "systemctl", "start", "kubelet")
            self._register_devices()

    def _let_go(self, cases: list[Case]) -> None:
        """Kill the containers that hold up their pods' deletion. A shorter grace period would not end the wait."""
        for case in cases:
            running = f"crictl ps -q --name=main --label={_NAME_LABEL}={case.name}"
            self._cluster.typed(NODE, f"for id in $({running}); do crictl stop --timeout=0 $id || true; done")

    def _free_sidecars(self, cases: list[Case]) -> None:
        """As upstream, a sidecar waits out the grace period if the call that stops the main container has failed."""
        self._delete([case for case in cases if case.kind_name == "sidecar"], grace_s=0)

    def _check_survivors(self, cases: list[Case], before: dict[str, Object], target: str) -> None:
        if _at(cases, "initializing"):
            self._kubectl("label", "pods", "--selector=moment=initializing", "gate=open")
        for case in cases:
            self._check_survivor(case, before.get(case.name, {}), target)

    def _check_survivor(self, case: Case, before: Object, target: str) -> None:
        def has_settled(pod: Object) -> bool:
            # After a reboot, the API shows the old containers as ready until the kubelet reports.
            is_stale = target == "machine" and _container_ids(pod) & _container_ids(before)
            return _is_rejected(pod) or (_is_ready(pod) and not is_stale)

        self._wait_for([case], has_settled, "the pod is ready again")
        pod = self._pods()[case.name]
        if _is_rejected(pod):
            # As upstream, a pod without a sandbox is rejected if its device plugin has not registered again yet.
            assert case.kind_name == "device-plugin", pod["status"]
            assert target == "machine" or case.moment == "created", pod["status"]
            return
        script = case.kind.check
        if case.moment == "running" and case.kind.note and not (target == "machine" and case.kind.is_note_in_memory):
            script += f" && head -n 1 {case.kind.note} | grep -qx {case.name}"
        eventually(lambda: self._kubectl.exec(case.name, script), lambda _: True, TIMEOUT_S, f"{case.name} works")
        if target != "machine":
            assert _container_ids(before) <= _container_ids(pod), f"a container of {case.name} was restarted"
        running = self._cluster.on(NODE, "crictl", "ps", "-q", "--name=main", f"--label={_NAME_LABEL}={case.name}")
        assert len(running.split()) == 1, f"{case.name} runs its main container {len(running.split())} times"

    def _call(self, method: str, path: str, body: Object | None = None) -> Any:
        with Api(self._cluster.kubeconfig, TIMEOUT_S) as api:
            return api(method, path, body)

    def _pods(self) -> dict[str, Object]:
        return {pod["metadata"]["name"]: pod for pod in self._call("GET", "/api/v1/pods")["items"]}

    def _delete(self, cases: list[Case], grace_s: int | None = None) -> None:
        """A pod may be gone already, which is no error for the deletion of a collection."""
        for case in cases:
            self._call("DELETE", f"{PODS}?fieldSelector=metadata.name={case.name}", {"gracePeriodSeconds": grace_s})

    def _wait_for(self, cases: list[Case], is_reached: Callable[[Object], bool], what: str) -> None:
        def lagging() -> dict[str, Object | None]:
            pods = self._pods()
            names = [case.name for case in cases if not is_reached(pods.get(case.name, {}))]
            return {name: get_in(pods, name, "status") for name in names}

        eventually(lagging, lambda found: not found, TIMEOUT_S, what)

    def _leftovers(self) -> list[str]:
        # The test's device driver keeps a file for each claim until the kubelet has it unprepared.
        prepared = self._cluster.typed(NODE, "test ! -d /run/cdi || find /run/cdi -type f").split()
        return [*leftover_check.look(self._cluster), *prepared]


def _at(cases: list[Case], *moments: str) -> list[Case]:
    return [case for case in cases if case.moment in moments]


def _statuses(pod: Object) -> list[Object]:
    status = pod.get("status", {})
    return [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]


def _container_ids(pod: Object) -> set[str]:
    return {status["containerID"] for status in _statuses(pod) if "containerID" in status}


def _is_at_gate(pod: Object) -> bool:
    return any(status["name"] == "gate" and "running" in status["state"] for status in _statuses(pod))


def _is_ready(pod: Object) -> bool:
    conditions = get_in(pod, "status", "conditions") or ()
    return any((one["type"], one["status"]) == ("Ready", "True") for one in conditions)


def _is_rejected(pod: Object) -> bool:
    return bool(get_in(pod, "status", "reason") == "UnexpectedAdmissionError")
