"""Asks a cluster's scheduler which nodes refuse a pod and how it scores the others, and renders the result."""

import asyncio
import functools
import json
from pathlib import Path

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, resources, rest
from kubette.cluster.access import admin_kubeconfig, calls, on_machines
from kubette.cluster.errors import CommandError
from kubette.machines import layout, spec
from kubette.stdx.printable import paragraphs, printable
from kubette.stdx.tables import table
from kubette.tools import host_view

TIMEOUT_S = 60.0
# The first limit applies to all scored nodes, and the second to each reason for refusal.
_SCORED_ROWS = 10
_REFUSED_ROWS = 3
_PROGRAMS = {"why": "kubette.kube_scheduler.why:main"}


def explain(cluster_dir: layout.Layout, namespace: str, name: str) -> Object:
    """Return the document that `kubette why -o json` prints."""
    cluster = cluster_dir.load()
    pod = asyncio.run(_pod(admin_kubeconfig.of_cluster(cluster_dir, cluster), namespace, name))
    return {
        "pod": meta.key(pod),
        "schedulerName": pod["spec"]["schedulerName"],
        "nodeName": pod["spec"].get("nodeName", ""),
        "schedulingGates": [gate["name"] for gate in pod["spec"].get("schedulingGates") or ()],
        **_explanation(cluster_dir, cluster, pod),
    }


async def _pod(config: Path, namespace: str, name: str) -> k8s.Pod:
    try:
        async with rest.Client(kubeconfig.from_file(str(config)), user_agent="kubette") as api:
            return await api.get(resources.PODS, namespace, name)
    except rest.FAILURES as error:
        raise CommandError(str(error)) from None


def _explanation(cluster_dir: layout.Layout, cluster: spec.Cluster, pod: k8s.Pod) -> Object:
    running = host_view.running_machines(cluster_dir)
    problem = f'no kube-scheduler on a control plane runs with the profile "{pod["spec"]["schedulerName"]}"'
    for machine in (one.name for one in cluster.control_planes if one.name in running):
        done = on_machines.run(
            running[machine], functools.partial(calls.Programs(_PROGRAMS).call, ["why", json.dumps(pod)]), TIMEOUT_S
        )
        last = done.output.rstrip().rpartition("\n")[2]
        answer: Object = (
            {"error": f"no answer in {TIMEOUT_S:g}s" if done.is_late else last} if done.code else json.loads(last)
        )
        if "nodes" in answer:
            return answer
        if answer:
            problem = f"cannot decide as the kube-scheduler of {machine} does: {answer['error']}"
    raise CommandError(problem)


def render(answer: Object, is_wide: bool) -> str:
    nodes = answer["nodes"]
    own = answer["nodeName"]
    fitting = [node for node in nodes if "scores" in node]
    where = (
        f"is on {own}. If {answer['schedulerName']} decided again now"
        if own
        else f"has no node. For {answer['schedulerName']}"
    )
    parts = [f"Pod {answer['pod']} {where}, {len(fitting)} of {len(nodes)} nodes {'would ' if own else ''}fit."]
    if answer["schedulingGates"]:
        parts.append(
            f"It is not tried before its scheduling gates are removed: {', '.join(answer['schedulingGates'])}."
        )

    def shown(group: list[Object], rows: int) -> list[Object]:
        return [node for index, node in enumerate(group) if is_wide or index < rows or node["name"] == own]

    if fitting:
        rows = [
            (node["name"], *map(str, (node["total"], *node["scores"].values())))
            for node in shown(fitting, _SCORED_ROWS)
        ]
        more = [f"({len(fitting) - len(rows)} more; -o wide shows all)"] if len(rows) < len(fitting) else []
        parts.append(printable(table([("NODE", "TOTAL", *fitting[0]["scores"]), *rows]), *more))
    refusals: dict[tuple[str, str], list[Object]] = {}
    for node in nodes[len(fitting) :]:
        refusals.setdefault((node["refusedBy"], ", ".join(node["reasons"])), []).append(node)
    rows = []
    for words, group in refusals.items():
        names = [node["name"] for node in shown(group, _REFUSED_ROWS)]
        rows += [(name, *words) for name in names + [f"({len(group) - len(names)} more)"] * (len(names) < len(group))]
    if rows:
        parts.append(table([("NODE", "REFUSED BY", "REASON"), *rows]))
    if "message" in answer:
        parts.append(answer["message"])
    if room := answer.get("preemption"):
        parts.append(f"Preemption makes room on {room['node']} by evicting {', '.join(room['victims'])}.")
    return paragraphs(*parts)
