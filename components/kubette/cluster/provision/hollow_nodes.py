"""Starts the unit on the first control plane that simulates the nodes of `kubette up --hollow-nodes`."""

import asyncio
import contextlib
import datetime
from dataclasses import dataclass
from pathlib import Path
from string import Template

from kubette.api import hollow_nodes
from kubette.apimachinery import k8s, meta, status
from kubette.client import resources, rest
from kubette.client.informer import Informer
from kubette.cluster.access import journal
from kubette.cluster.access.machine_commands import Batch
from kubette.cluster.errors import CommandError, PhaseError
from kubette.cluster.progress import Progress
from kubette.cluster.provision import hard_way_files, readiness, tree_writer
from kubette.component_base.configuration import config_file
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.installation import shipped_files
from kubette.kubeadm import cluster_api
from kubette.kubeadm.certificates import kubeconfigs, pki
from kubette.kubeadm.configuration.config import ConfigError
from kubette.kubeadm.control_plane import addons
from kubette.machines import client, layout, spec
from kubette.machines.disk import clocks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

NAME = "hollow-nodes"
USER = f"kubette:{NAME}"
STALL_S = 180.0  # the longest wait for one more node
_FOLDER = f"etc/{NAME}"
_UNIT = f"{hard_way_files.UNITS_DIRECTORY}/{NAME}.service"
_DEVICES_GATE = "DynamicResourceAllocation"
_NOT_YET = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")
# These add-ons are useful only on real machines.
_ADDONS: dict[str, resources.Resource] = {"coredns": resources.DEPLOYMENTS, "kube-proxy": resources.DAEMONSETS}
_ON_MACHINES = {"nodeSelectorTerms": [{"matchExpressions": [{"key": hollow_nodes.LABEL, "operator": "DoesNotExist"}]}]}


@dataclass(frozen=True, slots=True)
class Wanted:
    file: bytes
    plan: hollow_nodes.Plan


def read(cluster_dir: layout.Layout, cluster: spec.Cluster, path: str) -> Wanted:
    """Read the plan from `path`, or else from the file that the cluster has kept. Raises CommandError."""
    if path and not cluster.hollow_nodes:
        raise CommandError("--hollow-config needs --hollow-nodes")
    kept = cluster_dir.machine_root(cluster.control_planes[0].name) / _FOLDER / "config.yaml"
    path = path or (str(kept) if cluster.hollow_nodes and kept.exists() else "")
    try:
        file = config_file.read_bytes(path) if path else b""
        plan = config_file.interpret(file, path, lambda document: hollow_nodes.plan(document, cluster.hollow_nodes))
    except config_file.ConfigFileError as error:
        raise CommandError(str(error)) from None
    if any(node.devices for node in plan.nodes) and not FeatureGates(cluster.kubernetes_version)[_DEVICES_GATE]:
        raise CommandError(f"{path}: pools with devices need Kubernetes 1.34 or later")
    return Wanted(file, plan)


def bring_up(cluster_dir: layout.Layout, cluster: spec.Cluster, wanted: Wanted, progress: Progress) -> None:
    """Start the wanted hollow nodes, and remove all others. Raises PhaseError."""
    machine = cluster.control_planes[0]
    root = cluster_dir.machine_root(machine.name)
    count = cluster.hollow_nodes
    # The unit of a copy has the same name, and is no leftover.
    if cluster.is_copy or (not count and not (root / _UNIT).exists()):
        return
    with progress.phase(f"Starting {count} hollow nodes" if count else "Removing the hollow nodes"):
        try:
            if count:
                tree_writer.write(root, _files(cluster_dir, cluster, wanted.file))
                asyncio.run(_prepare(cluster_dir))
                _systemctl(cluster_dir, machine, ["daemon-reload"], ["enable", NAME], ["restart", NAME])
            else:
                _systemctl(cluster_dir, machine, ["disable", "--now", NAME])
            missing = asyncio.run(readiness.while_writable(root, settle(cluster_dir.kubeconfig, wanted.plan)))
        except (*rest.FAILURES, ConfigError) as error:
            raise PhaseError(NAME, f"cannot set up hollow nodes: {error}", []) from error
        if missing:
            raise PhaseError(
                NAME,
                (
                    f"{len(missing)} hollow nodes are not Ready, and no more became so in {STALL_S:.0f} s: "
                    f"{min(missing)}, …"
                ),
                journal.tail(root, NAME),
            )
        if not count:
            (root / _UNIT).unlink()


def _files(cluster_dir: layout.Layout, cluster: spec.Cluster, config: bytes) -> hard_way_files.Tree:
    machine = cluster.control_planes[0]
    made = hard_way_files.Tree()
    inside = "etc/kubernetes/pki" if cluster.style == "kubeadm" else hard_way_files.KUBERNETES
    directory = cluster_dir.machine_root(cluster.first_server.name) / inside
    authority = pki.load_authority(directory, "ca")
    # With this group, priority and fairness treats their heartbeats like those of other nodes.
    leaf = pki.Leaf(NAME, "ca", USER, ("system:nodes",), client=True, server=True, sans=(machine.name, machine.address))
    (key,) = pki.new_keys(1, "ECDSA-P256")
    now = datetime.datetime.fromtimestamp(clocks.now(cluster_dir), datetime.UTC)
    ca = (directory / "ca.crt").read_bytes()  # During a rotation, it has the old CA too.
    pair = (pki.pem(pki.sign(leaf, key, authority, now)), pki.key_pem(key))
    made.add(f"{_FOLDER}/config.yaml", config)
    made.add(f"{_FOLDER}/ca.crt", ca)
    made.add_pair(f"{_FOLDER}/tls", pair)
    made.add_yaml(
        f"{_FOLDER}/kubeconfig",
        kubeconfigs.with_certificate(f"https://{cluster.endpoint}", "kubernetes", USER, ca, *pair),
        0o600,
    )
    made.add(
        _UNIT,
        Template((shipped_files.UNITS / NAME / f"{NAME}.service").read_text()).substitute(
            NODES=cluster.hollow_nodes, ADDRESS=machine.address
        ),
    )
    return made


def _systemctl(cluster_dir: layout.Layout, machine: spec.Machine, *commands: list[str]) -> None:
    with client.Control(cluster_dir) as control:
        pid = control.machine(machine.name)["pid"]
    with Batch() as batch:
        for words in commands:
            batch.start(machine.name, pid, f"systemctl {words[0]}", ["systemctl", *words], cluster_dir.up_log)
            batch.wait_all()


async def _prepare(cluster_dir: layout.Layout) -> None:
    patch = {
        "spec": {
            "template": {
                "spec": {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": _ON_MACHINES}}}
            }
        }
    }
    async with cluster_api.connect(cluster_dir.kubeconfig) as api:
        for body in addons.objects(NAME, {"user": USER}):
            await cluster_api.ensure(api, body)
        for name, resource in _ADDONS.items():
            try:
                await api.patch(resource, "kube-system", name, patch)
            except status.ApiError as error:
                if not status.is_not_found(error):
                    raise


async def settle(kubeconfig: Path, plan: hollow_nodes.Plan) -> set[str]:
    """Delete the nodes of an earlier plan, wait for those of this one, and return those that are still missing."""
    names = {node.name for node in plan.nodes}
    missing = set(names)
    progressed = asyncio.Event()

    def seen(node: k8s.Node) -> None:
        if meta.name(node) in missing and _is_settled(node, plan):
            missing.remove(meta.name(node))
            progressed.set()

    async with cluster_api.connect(kubeconfig) as api, Scope() as scope:
        present, _ = await api.list_all(resources.NODES, label_selector=hollow_nodes.LABEL, metadata_only=True)
        for name in set(map(meta.name, present)) - names:
            await api.delete(resources.NODES, "", name)
        nodes = Informer(api, resources.NODES, label_selector=hollow_nodes.LABEL)
        nodes.on_change(seen)
        scope.start(nodes.run())
        with contextlib.suppress(TimeoutError):
            while missing:
                progressed.clear()
                await asyncio.wait_for(progressed.wait(), STALL_S)
    return missing


def _is_settled(node: k8s.Node, plan: hollow_nodes.Plan) -> bool:
    """Return whether a node accepts pods, or is not meant to be Ready."""
    if plan.of_node(node, SYSTEM_CLOCK.wall()).settings.get("state", hollow_nodes.READY) != hollow_nodes.READY:
        return True
    return (
        "podCIDR" in node["spec"]
        and meta.is_condition_true(node, "Ready")
        and not any(one["key"] in _NOT_YET for one in node["spec"].get("taints") or ())
    )
