"""Collects the facts of an audit: a survey on each machine, all at once, and the roles from the API.

Anything that cannot be collected is reported, and never skipped silently.
"""

import asyncio
import functools
from pathlib import Path

from kubette.api import default_roles, releases
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, resources, rest
from kubette.client.resources import Resource
from kubette.cluster.access import admin_kubeconfig, on_machines
from kubette.cluster.errors import CommandError
from kubette.machines import layout, spec
from kubette.tools import host_view
from kubette.tools.audit import survey
from kubette.tools.audit.facts import API_SERVER, CONTROLLER_MANAGER, ETCD, KUBELET, PROXY, SCHEDULER, Facts, Machine

SURVEY_TIMEOUT_S = 60.0
API_TIMEOUT_S = 20.0
LISTED: tuple[Resource, ...] = (
    resources.CLUSTERROLES,
    resources.CLUSTERROLEBINDINGS,
    resources.ROLES,
    resources.ROLEBINDINGS,
    resources.SERVICEACCOUNTS,
)


def gather(cluster_dir: layout.Layout, cluster: spec.Cluster) -> Facts:
    """Collect the facts of a running cluster."""
    states = {each["name"]: each for each in host_view.status(cluster_dir)["machines"]}
    powered = {name: each["pid"] for name, each in states.items() if each["state"] == "running"}
    surveys = on_machines.run_all(powered, lambda name: functools.partial(survey.tell, name), SURVEY_TIMEOUT_S)
    machines: list[Machine] = []
    unexamined: list[str] = []
    for machine in cluster.machines:
        done = surveys.get(machine.name)
        if done is None:
            unexamined.append(f"machine {machine.name} is {states[machine.name]['state']}")
        elif done.code:
            unexamined.append(
                f"machine {machine.name} did not respond: {done.output.strip().rpartition(chr(10))[2] or 'time is up'}"
            )
        else:
            machines.append(survey.read(done.output))
            unexamined += [
                f"{one} does not run on {machine.name}"
                for one in _expected(cluster, machine)
                if one not in machines[-1].processes
            ]
    objects = None
    try:
        objects = asyncio.run(_list(admin_kubeconfig.of_cluster(cluster_dir, cluster)))
    except (*rest.FAILURES, CommandError, OSError, kubeconfig.KubeconfigError) as error:
        unexamined.append(f"roles and accounts: {error}")
    defaults = default_roles.load(releases.parse(cluster.kubernetes_version).minor)
    return Facts(cluster.style, tuple(machines), objects, tuple(defaults), tuple(unexamined))


def _expected(cluster: spec.Cluster, machine: spec.Machine) -> list[str]:
    return [
        *([ETCD] if machine in cluster.etcd_members else []),
        *([API_SERVER, CONTROLLER_MANAGER, SCHEDULER] if machine in cluster.control_planes else []),
        *([KUBELET, PROXY] if machine in cluster.nodes else []),
    ]


async def _list(path: Path) -> tuple[Object, ...]:
    async with rest.Client(kubeconfig.from_file(str(path)), user_agent="kubette", timeout_s=API_TIMEOUT_S) as api:
        return tuple(
            [{**one, "kind": resource.kind} for resource in LISTED for one in (await api.list_all(resource))[0]]
        )
