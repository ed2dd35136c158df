"""Explains why a pod does not run, with its warnings, the failing container's log and the doctor's findings."""

import asyncio
import contextlib
import copy

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import resources, rest
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import copies, finding, pod_states, reading
from kubette.tools.doctor.conditions import pods, programs, scheduling
from kubette.tools.doctor.facts import Copy, Facts, LogLine

LOG_LINES = 8
LOG_BYTES_MAX = 8192
NODES_MAX = 100  # the most nodes whose taints are listed
TIMEOUT_S = 10.0
_OF_PODS = finding.rules_of(scheduling, pods, programs)


async def of_pod(
    api: rest.Client, namespace: str, name: str, now: float, of_copy: Copy | None = None
) -> dict[str, object]:
    """Return the explanation for one pod. The errors of its requests are passed on."""
    pod = await api.get(resources.PODS, namespace, name)
    (events, _), nodes, (config_maps, _), (secrets, _), log = await asyncio.gather(
        api.list_all(resources.EVENTS, namespace, field_selector=f"involvedObject.uid={meta.uid(pod)}"),
        api.list(
            resources.NODES,
            limit=NODES_MAX,
            field_selector=f"metadata.name={node}" if (node := pod["spec"].get("nodeName")) else "",
        ),
        api.list_all(resources.CONFIGMAPS, namespace, metadata_only=True),
        api.list_all(resources.SECRETS, namespace, metadata_only=True),
        _log(api, pod, has_logs=of_copy is None),
    )
    objects = {
        "pods": [_as_waiting(pod) if pod_states.is_active(pod) else pod],
        "events": events,
        # From a part of the nodes, the doctor would conclude that none has what the pod needs.
        "nodes": [] if get_in(nodes, "metadata", "continue") else nodes.get("items") or [],
        "configmaps": config_maps,
        "secrets": secrets,
    }
    examine = copies.examine if of_copy else finding.examine
    causes = examine(Facts(now, style="", objects=objects, logs=_for_doctor(pod, log), copy=of_copy), _OF_PODS)
    return {
        "events": warnings(events),
        "log": log,
        "causes": [{"what": each.what, "why": each.why, "remedy": each.remedy} for each in causes],
    }


def warnings(events: list[k8s.Event]) -> list[dict[str, object]]:
    """Return one line for each reason, with its latest message."""
    lines: dict[str, Object] = {}
    for event in sorted(events, key=lambda each: each.get("lastTimestamp") or each.get("eventTime") or ""):
        if event.get("type") == "Warning":
            reason = event.get("reason", "")
            count = event.get("count") or get_in(event, "series", "count") or 1
            lines[reason] = {
                "reason": reason,
                "message": event.get("message", ""),
                "count": count + lines.get(reason, {}).get("count", 0),
            }
    return list(lines.values())


def _for_doctor(pod: k8s.Pod, log: dict[str, str] | None) -> dict[tuple[str, str, int], tuple[LogLine, ...]]:
    """Return the log as that of its container's last run, from which the doctor quotes the cause."""
    if log is None:
        return {}
    status = next(each for each in reading.container_statuses(pod) if each["name"] == log["container"])
    run = meta.uid(pod), status["name"], status.get("restartCount", 0)
    return {run: tuple(map(LogLine, log["text"].splitlines()))}


def _as_waiting(pod: k8s.Pod) -> k8s.Pod:
    """Return the pod as if its crashed containers were in back-off already, which is how the doctor knows a crash."""
    pod = copy.deepcopy(pod)
    for container in reading.container_statuses(pod):
        if get_in(container, "state", "terminated", "exitCode"):
            container["lastState"] = container["state"]
            container["state"] = {"waiting": {"reason": "CrashLoopBackOff"}}
    return pod


async def _log(api: rest.Client, pod: k8s.Pod, has_logs: bool) -> dict[str, str] | None:
    """Return the log of the first container that is not ready and has written something."""
    if not has_logs:
        return None
    for container in (each for each in reading.container_statuses(pod) if not each.get("ready")):
        for is_previous in (False, True):
            query = {
                "container": container["name"],
                "tailLines": str(LOG_LINES),
                "limitBytes": str(LOG_BYTES_MAX),
                "previous": str(is_previous).lower(),
            }
            with contextlib.suppress(*rest.FAILURES):
                if text := await api.request_bytes(
                    "GET", resources.PODS.path(meta.namespace(pod), meta.name(pod), "log"), query, timeout_s=TIMEOUT_S
                ):
                    return {"container": container["name"], "text": text.decode(errors="replace")}
    return None
