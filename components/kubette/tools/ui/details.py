"""Reads what a panel shows of one pod or node beyond its summary: its events, its usage and its budgets."""

import asyncio
from collections.abc import Iterable

from kubette.api import drains, pod_resources
from kubette.apimachinery import k8s, meta
from kubette.client import resources, rest
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading
from kubette.tools.ui import summaries

EVENTS_MAX = 12
USAGE_TIMEOUT_S = 3.0
_METRICS = "/apis/metrics.k8s.io/v1beta1"


async def of_pod(api: rest.Client, namespace: str, name: str) -> dict[str, object]:
    pod = await api.get(resources.PODS, namespace, name)
    (events, _), (budgets, _), usage = await asyncio.gather(
        api.list_all(resources.EVENTS, namespace, field_selector=f"involvedObject.uid={meta.uid(pod)}"),
        api.list_all(resources.PODDISRUPTIONBUDGETS, namespace),
        _usage(api, f"{_METRICS}/namespaces/{meta.namespace(pod)}/pods/{meta.name(pod)}"),
    )
    keys = [summaries.key("poddisruptionbudget", budget) for budget in budgets if _selects(budget, pod)]
    return {"events": _latest(events), "usage": usage, "budgets": keys}


async def of_node(api: rest.Client, name: str) -> dict[str, object]:
    name = meta.name(await api.get(resources.NODES, "", name))
    (events, _), usage = await asyncio.gather(
        api.list_all(
            resources.EVENTS, "default", field_selector=f"involvedObject.kind=Node,involvedObject.name={name}"
        ),
        _usage(api, f"{_METRICS}/nodes/{name}"),
    )
    return {"events": _latest(events), "usage": usage}


async def _usage(api: rest.Client, path: str) -> dict[str, int] | None:
    """Return what `kubectl top` would show, or None if nothing has measured it."""
    try:
        metrics = await api.request("GET", path, timeout_s=USAGE_TIMEOUT_S)
    except rest.FAILURES:
        return None
    total: pod_resources.Amounts = {}
    for part in metrics.get("containers") or [metrics]:
        pod_resources.add(total, pod_resources.amounts(part.get("usage")))
    return summaries.amounts(total)


def _latest(events: Iterable[k8s.Event]) -> list[dict[str, object]]:
    newest_first = sorted(events, key=_seen_at, reverse=True)
    return [
        {
            "type": event.get("type", ""),
            "reason": event.get("reason", ""),
            "message": event.get("message", "")[: summaries.MESSAGE_CHARACTERS_MAX],
            "count": event.get("count") or get_in(event, "series", "count") or 1,
            "time": _seen_at(event),
        }
        for event in newest_first[:EVENTS_MAX]
    ]


def _seen_at(event: k8s.Event) -> float:
    return reading.event_time(event) or summaries.moment(meta.creation_timestamp(event))


def _selects(budget: k8s.PodDisruptionBudget, pod: k8s.Pod) -> bool:
    return drains.Budget.of(budget).selector.matches(meta.labels(pod))
