"""Collects the facts: from the machines' files as the host sees them, from one script on each machine that has power,
from the API server if it answers.

Everything that cannot be had is left out; nothing here judges.
"""

import asyncio
import os
import stat
from pathlib import Path

from kubette.apimachinery.objects import Kind, Object
from kubette.client import kubeconfig, resources, rest
from kubette.client.resources import Resource
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import report as operations
from kubette.machines import layout, os_errors, spec
from kubette.machines.disk import clocks
from kubette.machines.statuses import GatewayStatus, MachineStatus
from kubette.tools import host_view
from kubette.tools.doctor import machine_files, machine_report, manifests, pki
from kubette.tools.doctor.facts import MANIFESTS, Facts, File, Machine
from kubette.tools.log_check import reader

SCRIPT_TIMEOUT_S = 30.0
API_TIMEOUT_S = 5.0
LISTED: tuple[Resource, ...] = (
    resources.NODES,
    resources.PODS,
    resources.SERVICES,
    resources.ENDPOINTSLICES,
    resources.DEPLOYMENTS,
    resources.REPLICASETS,
    resources.DAEMONSETS,
    resources.EVENTS,
    resources.LEASES,
    resources.NAMESPACES,
    resources.SERVICEACCOUNTS,
    resources.CONFIGMAPS,
    resources.SECRETS,
    resources.PERSISTENTVOLUMECLAIMS,
    resources.RESOURCEQUOTAS,
    resources.PODDISRUPTIONBUDGETS,
    resources.CERTIFICATESIGNINGREQUESTS,
    resources.NETWORKPOLICIES,
    resources.APISERVICES,
    Resource(
        "admissionregistration.k8s.io",
        "v1",
        "validatingwebhookconfigurations",
        "ValidatingWebhookConfiguration",
        namespaced=False,
    ),
    Resource(
        "admissionregistration.k8s.io",
        "v1",
        "mutatingwebhookconfigurations",
        "MutatingWebhookConfiguration",
        namespaced=False,
    ),
)


def gather(cluster_dir: layout.Layout, cluster: spec.Cluster) -> Facts:
    """Collect all facts about a cluster. This takes a second or two."""
    states: dict[str, MachineStatus] = {}
    surroundings: GatewayStatus = {}
    if cluster_dir.is_running():
        status = host_view.status(cluster_dir)
        states = {each["name"]: each for each in status["machines"]}
        surroundings = status.get("gateway") or {}
    wanted = {m.name: machine_report.Wanted(cluster.style, m.role == "control-plane") for m in cluster.nodes}
    reports = machine_report.of_all(
        {name: each["pid"] for name, each in states.items() if each["state"] == "running" and name in wanted},
        wanted,
        SCRIPT_TIMEOUT_S,
    )
    objects, version, error = _api(cluster_dir, cluster) if states else (None, "", "the cluster is stopped")
    machines = tuple(
        _machine(cluster_dir.machine_root(m.name), m, states.get(m.name), reports.get(m.name)) for m in cluster.nodes
    )
    unusable = os_errors.disk_error(cluster_dir.root)
    return Facts(
        clocks.now(cluster_dir),
        cluster.style,
        version,
        cluster.endpoint,
        bool(states),
        machines,
        objects,
        error,
        surroundings,
        operations=tuple(operations.unfinished(cluster_dir)),
        wants_proxy=cluster.components.proxy_mode != "none",
        own_faults=tuple(reader.recent_faults(cluster_dir)),
        disk_fault=f"{cluster_dir.root}: {str(unusable.strerror).lower()}" if unusable else "",
        disk_remedy=os_errors.remedy(unusable, cluster_dir.root) if unusable else "",
    )


def _machine(
    root: Path, machine: spec.Machine, state: MachineStatus | None, report: machine_report.Report | None
) -> Machine:
    files = machine_files.read(root)
    certificates, keys = pki.read({path: file.text for path, file in files.items() if file.text})
    report = report or machine_report.Report()
    return Machine(
        machine.name,
        machine.role,
        machine.address,
        state["state"] if state else "off",
        str(state["reason"] or "") if state else "",
        files,
        _folders(root),
        tuple(
            manifests.read(path, file.text)
            for path, file in sorted(files.items())
            if path.startswith(MANIFESTS + "/") and "/." not in path
        ),
        certificates,
        keys,
        report.units,
        report.journals,
        report.containers,
        manifests.commands(files, report.command_lines),
        report.programs,
        report.etcd,
    )


def _folders(root: Path) -> dict[str, File]:
    """Read the directories whose owner, mode or absence matters. `text` lists their entries."""
    found = {}
    for path in (root / "etc/kubernetes/manifests", *root.glob("var/lib/etcd*"), *root.glob("opt/etcd*")):
        try:
            status = path.stat()
            found["/" + path.relative_to(root).as_posix()] = File(
                "\n".join(sorted(os.listdir(path))), stat.S_IMODE(status.st_mode), status.st_uid
            )
        except OSError:
            continue
    return found


def _api(cluster_dir: layout.Layout, cluster: spec.Cluster) -> tuple[dict[str, list[Object]] | None, str, str]:
    """Return the lists, the API server's version, and what was refused, or why there is no answer."""
    try:
        return asyncio.run(_ask(admin_kubeconfig.of_cluster(cluster_dir, cluster)))
    except (*rest.FAILURES, CommandError) as error:
        return None, "", str(error)
    except (OSError, ValueError, LookupError, kubeconfig.KubeconfigError) as error:
        return None, "", f"cannot use {cluster_dir.kubeconfig.name}: {error}"


async def _ask(path: Path) -> tuple[dict[str, list[Object]], str, str]:
    async with rest.Client(kubeconfig.from_file(str(path)), user_agent="kubette", timeout_s=API_TIMEOUT_S) as api:
        version = await api.request("GET", "/version", {})
        listed: dict[str, list[Object]] = {}
        refusals = []
        async with asyncio.TaskGroup() as group:
            tasks = {resource.resource: group.create_task(_list(api, resource)) for resource in LISTED}
        for name, task in tasks.items():
            objects = task.result()
            if isinstance(objects, str):
                refusals.append(objects)
            else:
                listed[name] = objects
        return listed, str(version.get("gitVersion", "")), next(iter(refusals), "")


async def _list(api: rest.Client, resource: Resource[Kind]) -> list[Kind] | str:
    """Return the objects, or why there are none to be had."""
    try:
        return (await api.list_all(resource))[0]
    except rest.FAILURES as error:
        return str(error)
