"""Reads the three metrics APIs, each of which an APIService provides (upstream: podautoscaler/metrics/client.go)."""

from collections.abc import Sequence
from urllib.parse import quote

from kubette.apimachinery import k8s, meta, quantity, selectors, timestamps
from kubette.apimachinery.objects import Object
from kubette.client.rest import FAILURES, Client
from kubette.component_base.cli.flags import parse_duration
from kubette.kube_controller_manager.horizontal.replicas import NoMetrics, Value
from kubette.kube_controller_manager.objects import spec
from kubette.stdx.mappings import get_in

_RESOURCES = "metrics.k8s.io"
_CUSTOM = "custom.metrics.k8s.io"
_CUSTOM_VERSION = "v1beta2"
_EXTERNAL = "external.metrics.k8s.io"
_EXTERNAL_VERSION = "v1beta1"


class Metrics:
    """Queries the metrics APIs. Each method raises NoMetrics with upstream's text if it gets no value."""

    def __init__(self, client: Client) -> None:
        self._client = client

    async def of_pods(self, namespace: str, selector: str, resource: str, container: str = "") -> dict[str, Value]:
        """Return what each pod uses of a resource, in one container or in all."""
        items = await self._items(
            f"/apis/{_RESOURCES}/v1beta1/namespaces/{namespace}/pods", {"labelSelector": selector}, "resource"
        )
        found = {}
        for item in items:
            used = {one["name"]: one.get("usage") or {} for one in item.get("containers") or ()}
            chosen = [used[container]] if container in used else [] if container else list(used.values())
            if not chosen or any(resource not in usage for usage in chosen):
                continue  # A pod with incomplete metrics counts as having none.
            total = sum(quantity.parse(usage[resource]).milli_value for usage in chosen)
            found[item["metadata"]["name"]] = Value(
                total, timestamps.parse_time(item["timestamp"]), _seconds(item.get("window"))
            )
        return found

    async def of_pods_by_name(self, namespace: str, selector: str, metric: k8s.MetricIdentifier) -> dict[str, Value]:
        path = f"/apis/{_CUSTOM}/{_CUSTOM_VERSION}/namespaces/{namespace}/pods/*/{quote(metric['name'], safe='')}"
        items = await self._items(
            path, {"labelSelector": selector, **_metric_selector(metric, "metricLabelSelector")}, "custom"
        )
        return {
            item["describedObject"]["name"]: Value(
                quantity.parse(item["value"]).milli_value, timestamps.parse_time(item["timestamp"])
            )
            for item in items
        }

    async def of_object(self, namespace: str, group_resource: str, name: str, metric: k8s.MetricIdentifier) -> int:
        """Return the metric of one object, in milli-units."""
        path = (
            f"/apis/{_CUSTOM}/{_CUSTOM_VERSION}/namespaces/{namespace}/{group_resource}/{quote(name)}/"
            f"{quote(metric['name'], safe='')}"
        )
        items = await self._items(path, _metric_selector(metric, "metricLabelSelector"), "custom")
        return quantity.parse(items[0]["value"]).milli_value

    async def external(self, namespace: str, metric: k8s.MetricIdentifier) -> int:
        """Return the sum of all series, in milli-units."""
        path = f"/apis/{_EXTERNAL}/{_EXTERNAL_VERSION}/namespaces/{namespace}/{quote(metric['name'], safe='')}"
        items = await self._items(path, _metric_selector(metric, "labelSelector"), "external")
        return sum(quantity.parse(item["value"]).milli_value for item in items)

    async def _items(self, path: str, params: dict[str, str], api: str) -> Sequence[Object]:
        try:
            answer = await self._client.request("GET", path, {k: v for k, v in params.items() if v})
        except FAILURES as error:
            raise NoMetrics(f"unable to fetch metrics from {api} metrics API: {error}") from error
        if not answer.get("items"):
            raise NoMetrics(f"no metrics returned from {api} metrics API")
        return list(answer["items"])


def _metric_selector(metric: k8s.MetricIdentifier, parameter: str) -> dict[str, str]:
    return {parameter: selectors.format_label_selector(metric["selector"])} if metric.get("selector") else {}


def _seconds(window: object) -> float:
    try:
        return parse_duration(str(window)) or 60.0
    except ValueError:
        return 60.0


def ready_count(pods: Sequence[k8s.Pod]) -> int:
    """Pure: count the ready pods, which share an object metric or an external metric."""
    return sum(
        get_in(pod, "status", "phase") == "Running" and meta.is_condition_true(pod, "Ready") and bool(spec(pod))
        for pod in pods
    )
