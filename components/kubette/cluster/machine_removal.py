"""Removes a machine from a running cluster.

Until the drain has succeeded, nothing is done that `kubectl uncordon` does not undo. Then the machine is noted as
`leaving` in `cluster.json`, which commits the removal.
"""

import asyncio
import dataclasses
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import TypeVar

from kubette.apimachinery import k8s, meta, status
from kubette.apimachinery.objects import Kind
from kubette.client import resources, rest
from kubette.cluster import causes, machine_list, machine_power
from kubette.cluster.access import on_machines
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import session
from kubette.cluster.operations.operation import Needs, Operation, Steps
from kubette.cluster.progress import Progress
from kubette.cluster.provision import etcd_membership
from kubette.kubeadm import cluster_api
from kubette.machines import client, layout, spec
from kubette.machines.supervision import power
from kubette.stdx.mappings import get_in
from kubette.stdx.printable import printable

T = TypeVar("T")
_HOSTNAME = "kubernetes.io/hostname"
_KUBECTL_MARGIN_S = 60.0


@dataclasses.dataclass
class RemoveMachine(Operation):
    name: str
    timeout_s: float = power.DRAIN_TIMEOUT_S
    force: bool = False
    was_cordoned: bool = False

    def command(self) -> str:
        return f"machine remove {self.name}"

    def steps(self) -> Steps:
        return {"drain": self._drain, "delete": lambda: finish(self.cluster_dir, self.name, self.progress)}

    def needs(self) -> Needs:
        return Needs.API

    def is_committed(self) -> bool:
        return all(machine.name != self.name for machine in self.cluster_dir.load().staying)

    def undo(self) -> None:
        if self.is_committed():
            self._take_back()
        if not self.was_cordoned and (node := _node(self.cluster_dir, self.name)):
            patch = {"spec": {"unschedulable": None}}
            _ask(
                self.cluster_dir,
                f'uncordon node "{meta.name(node)}"',
                lambda api: api.patch(resources.NODES, "", meta.name(node), patch, rest.PatchType.MERGE),
            )

    def _drain(self) -> None:
        if self.is_committed():
            return
        cluster = self.cluster_dir.load()
        if not cluster.by_hand:
            with self.progress.phase(f"Draining {self.name}"):
                _drain(self.cluster_dir, cluster, self.name, self.timeout_s, self.force)
        self.cluster_dir.save(dataclasses.replace(cluster, leaving=(*cluster.leaving, self.name)))

    def _take_back(self) -> None:
        cluster = self.cluster_dir.load()
        machine = cluster.machine(self.name)
        if _is_etcd_member(cluster, machine):
            members = etcd_membership.Members(cluster, _sponsor_pid(self.cluster_dir, cluster, self.name))
            if self.name not in members.voters():
                raise CommandError(f'machine "{self.name}" has already left etcd')
        if self.name not in _running(self.cluster_dir):
            machine_power.switch(self.cluster_dir, "start", self.name)
        leaving = tuple(name for name in cluster.leaving if name != self.name)
        machine_list.replace(self.cluster_dir, cluster, dataclasses.replace(cluster, leaving=leaving))


def remove(cluster_dir: layout.Layout, name: str, progress: Progress, timeout_s: float, force: bool) -> None:
    """Drain a machine, take it out of the cluster and delete it.

    `timeout_s` limits the drain. `force` overrules local volumes, unmanaged pods and disruption budgets.
    """
    known = {disk.name for disk in cluster_dir.root.glob("machines/*")}
    with session.recovered(cluster_dir, progress) as current:
        if any(isinstance(done, RemoveMachine) and done.name == name for done in current.finished):
            return
        cluster = cluster_dir.load()
        # If only the disk was left, or the machine's addition has just been rolled back, there is nothing to refuse.
        is_unlisted = name in known and all(machine.name != name for machine in cluster.machines)
        if not is_unlisted and name not in cluster.leaving:
            if reason := _refusal(cluster_dir, cluster, cluster.machine(name), force):
                raise CommandError(f'cannot remove machine "{name}": {reason}')
        was_cordoned = bool(get_in(_node(cluster_dir, name), "spec", "unschedulable"))
        current.run(RemoveMachine(cluster_dir, progress, name, timeout_s, force, was_cordoned))


def discard(cluster_dir: layout.Layout, name: str, progress: Progress) -> None:
    """Remove a machine whose addition is rolled back, without a drain."""
    cluster = cluster_dir.load()
    if name in {machine.name for machine in cluster.staying}:
        cluster_dir.save(dataclasses.replace(cluster, leaving=(*cluster.leaving, name)))
    finish(cluster_dir, name, progress)


def finish(cluster_dir: layout.Layout, name: str, progress: Progress) -> None:
    """Do all that follows the drain. This can be repeated."""
    cluster = cluster_dir.load()
    machine = next((machine for machine in cluster.machines if machine.name == name), None)
    if machine and _is_etcd_member(cluster, machine):
        with progress.phase(f"Removing {name} from etcd"):
            _leave_etcd(cluster_dir, cluster, machine)
    with progress.phase(f"Deleting {name}"):
        if machine:
            _power_off(cluster_dir, name)
            # A join also fails because the name is taken, and that Node is not ours to delete.
            if name in cluster.joined or has_node(cluster_dir, machine):
                node = machine.node_name
                _ask(cluster_dir, f'delete node "{node}"', lambda api: _delete_node(api, node))
        smaller = dataclasses.replace(
            cluster.behind_load_balancer() if cluster.as_recorded().uses_load_balancer else cluster,
            machines=tuple(other for other in cluster.machines if other != machine),
            joined=tuple(other for other in cluster.joined if other != name),
            leaving=tuple(other for other in cluster.leaving if other != name),
        )
        machine_list.replace(cluster_dir, cluster, smaller)
        machine_list.delete_disk(cluster_dir, name)


def has_node(cluster_dir: layout.Layout, machine: spec.Machine) -> bool:
    """Return whether the machine's kubelet has registered."""
    addresses = get_in(_node(cluster_dir, machine.name), "status", "addresses") or ()
    return any(one["address"] == machine.address for one in addresses)


def _node(cluster_dir: layout.Layout, name: str) -> k8s.Node:
    """Return a machine's Node. It is empty if there is none, or if the Nodes are the user's business."""
    cluster = cluster_dir.load()
    if cluster.by_hand:
        return {}
    node_name = next((machine.node_name for machine in cluster.machines if machine.name == name), name)
    nodes = _list(cluster_dir, resources.NODES, f"metadata.name={node_name}")
    return nodes[0] if nodes else {}


def _is_etcd_member(cluster: spec.Cluster, machine: spec.Machine) -> bool:
    """Return whether etcd may count on the machine. A control plane's member can outlive its files."""
    is_stacked = machine.role == "control-plane" and not cluster.external_etcd
    return not cluster.by_hand and (is_stacked or machine.found.has_etcd)


def _refusal(cluster_dir: layout.Layout, cluster: spec.Cluster, machine: spec.Machine, force: bool) -> str:
    """Return why the machine has to stay, or nothing."""
    others = [server.name for server in cluster.servers if server != machine and server.name not in cluster.leaving]
    if machine.role == "etcd":
        return "it holds the cluster's only etcd"
    if not others:
        return 'it is the last control plane; "kubette down --purge" deletes the whole cluster'
    if not cluster.by_hand and cluster.endpoint == machine.api_endpoint:
        return f"the other machines reach the API at its address, {cluster.endpoint}"
    if cluster.hollow_nodes and machine == cluster.control_planes[0]:
        return 'it runs the hollow nodes; restart the cluster with "kubette up --hollow-nodes=0" first'
    if cluster.by_hand:
        is_node = (cluster_dir.machine_root(machine.name) / "etc/kubernetes/kubelet.conf").exists()
        return 'drain it and run "kubeadm reset" on it first, or use --force' if is_node and not force else ""
    if _is_etcd_member(cluster, machine):
        members = [one.name for one in cluster.etcd_members if one != machine and one.name not in cluster.leaving]
        with client.Control(cluster_dir) as control:
            serving = machine_power.serving(control, members)
        if len(serving) <= len(members) // 2:
            away = ", ".join(name for name in members or others if name not in serving)
            return f"the remaining members of etcd would have no quorum, because etcd does not run on {away}"
    volumes = [] if force else list(_local_volumes(_list(cluster_dir, resources.PERSISTENTVOLUMES), machine.node_name))
    if volumes:
        return f"its disk holds the data of {', '.join(volumes)}; --force deletes that data"
    return ""


def _local_volumes(volumes: Sequence[k8s.PersistentVolume], node: str) -> Iterator[str]:
    """Yield a description of each persistent volume that is tied to the node."""
    for volume in volumes:
        terms = get_in(volume, "spec", "nodeAffinity", "required", "nodeSelectorTerms") or ()
        if not any(_selects(term, node) for term in terms):
            continue
        claim = volume["spec"].get("claimRef")
        if claim and get_in(volume, "status", "phase") == "Bound":
            yield f"the claim {claim['namespace']}/{claim['name']}"
        else:
            yield f"the volume {volume['metadata']['name']}"


def _selects(term: k8s.NodeSelectorTerm, node: str) -> bool:
    requirements = [*(term.get("matchExpressions") or ()), *(term.get("matchFields") or ())]
    return any(
        one["key"] in (_HOSTNAME, "metadata.name") and one["operator"] == "In" and node in one["values"]
        for one in requirements
    )


def _drain(cluster_dir: layout.Layout, cluster: spec.Cluster, name: str, timeout_s: float, force: bool) -> None:
    if not _node(cluster_dir, name):
        return
    command = [
        "kubectl",
        f"--kubeconfig=/{cluster.admin_kubeconfig}",
        "drain",
        cluster.machine(name).node_name,
        "--ignore-daemonsets",
        "--delete-emptydir-data",
        f"--timeout={timeout_s:.3f}s",
    ]
    if force:
        command += ["--force", "--disable-eviction"]
    if name not in _running(cluster_dir):
        command.append("--skip-wait-for-delete-timeout=1")  # No kubelet will confirm that a pod has ended.
    done = on_machines.run(_sponsor_pid(cluster_dir, cluster, name), command, timeout_s + _KUBECTL_MARGIN_S)
    if done.code:
        said = [f"  {line}" for line in dict.fromkeys(done.output.rstrip().split("\n"))]
        heading = f'cannot drain machine "{name}"; kubectl said:'
        raise CommandError(printable(heading, *said[-8:], "--force removes the machine anyway"))


def _leave_etcd(cluster_dir: layout.Layout, cluster: spec.Cluster, machine: spec.Machine) -> None:
    members = etcd_membership.Members(cluster, _sponsor_pid(cluster_dir, cluster, machine.name))
    voters = members.voters()
    with client.Control(cluster_dir) as control:
        others = machine_power.serving(control, [name for name in voters if name != machine.name])
    # An API server that still has its etcd withdraws from the Service `kubernetes` when it stops. So the machine is
    # stopped first, unless the removal itself needs its vote.
    if len(others) > len(voters) // 2:
        _power_off(cluster_dir, machine.name)
    members.remove(machine)


def _running(cluster_dir: layout.Layout) -> dict[str, int]:
    with client.Control(cluster_dir) as control:
        return control.init_pids()


def _sponsor_pid(cluster_dir: layout.Layout, cluster: spec.Cluster, leaver: str) -> int:
    """Return the PID 1 of a control plane that runs and stays. One with an etcd of its own is preferred."""
    running = _running(cluster_dir)
    for machine in sorted(cluster.servers, key=lambda server: not server.found.has_etcd):
        if machine.name in running and machine.name not in (leaver, *cluster.leaving):
            return running[machine.name]
    raise CommandError('no other control plane is running; "kubette machine start NAME" starts one')


def _power_off(cluster_dir: layout.Layout, name: str) -> None:
    with client.Control(cluster_dir) as control:
        state = control.call("WaitMachine", name=name)["state"]
        if state == "running":
            control.call("StopMachine", name=name)
        elif state != "off":
            control.call("KillMachine", name=name)


def _list(cluster_dir: layout.Layout, resource: resources.Resource[Kind], field_selector: str = "") -> list[Kind]:
    purpose = f"list {resource.resource}"
    return _ask(cluster_dir, purpose, lambda api: api.list_all(resource, field_selector=field_selector))[0]


async def _delete_node(api: rest.Client, name: str) -> None:
    try:
        await api.delete(resources.NODES, "", name)
    except status.ApiError as error:
        if not status.is_not_found(error):
            raise


def _ask(cluster_dir: layout.Layout, purpose: str, request: Callable[[rest.Client], Awaitable[T]]) -> T:
    async def attempt(api: rest.Client) -> T:
        try:
            return await request(api)
        except rest.FAILURES:
            causes.check_disk(cluster_dir.root)  # Trying again would not help then.
            raise

    async def connected() -> T:
        async with cluster_api.connect(cluster_dir.kubeconfig) as api:
            return await cluster_api.retried(lambda: attempt(api))

    try:
        return asyncio.run(connected())
    except (*rest.FAILURES, TimeoutError) as error:
        raise CommandError(f"cannot {purpose}: {str(error) or type(error).__name__}") from None
