"""Periodically reads each autoscaler's metrics, scales its target within its limits, and reports the reasons."""

from collections.abc import Sequence
from dataclasses import replace
from typing import cast

from kubette.api import changes
from kubette.apimachinery import k8s, meta, quantity, selectors, status, timestamps
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.discovery import discover
from kubette.client.informer import Handler
from kubette.client.resources import Resource
from kubette.client.rest import FAILURES
from kubette.component_base import logs, version
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.horizontal import behavior, replicas
from kubette.kube_controller_manager.horizontal.metrics import Metrics, ready_count
from kubette.kube_controller_manager.horizontal.replicas import NoMetrics, Proposal
from kubette.stdx import derived

log = logs.logger(__name__)

_SCALE_ATTEMPTS = 5
_ZERO_CONDITION_SINCE = (1, 36)
_SYNCS_AT_ONCE_SINCE = (1, 37)  # Before, a new or edited autoscaler waits for one sync period.
_HELD = {
    "ScaleUpStabilized": (
        "recent recommendations were lower than current one, applying the lowest recent recommendation"
    ),
    "ScaleDownStabilized": (
        "recent recommendations were higher than current one, applying the highest recent recommendation"
    ),
}


class Failed(Exception):
    """A metric is unavailable. This holds the event's reason and message, and the text for the failed calculation."""

    def __init__(self, reason: str, cause: str, said: str) -> None:
        super().__init__(said)
        self.reason = reason
        self.cause = cause


class HorizontalController(QueueController):
    def __init__(self, context: Context) -> None:
        options = context.options
        self.client = context.client_of("horizontal-pod-autoscaler")
        self.recorder = context.recorder("horizontal-pod-autoscaler", self.client)
        self.clock = context.clock
        self._period_s = options.horizontal_pod_autoscaler_sync_period
        self.downscale_s = options.horizontal_pod_autoscaler_downscale_stabilization
        self.settings = replicas.Settings(
            cpu_initialization_s=options.horizontal_pod_autoscaler_cpu_initialization_period,
            initial_readiness_s=options.horizontal_pod_autoscaler_initial_readiness_delay,
            tolerance=options.horizontal_pod_autoscaler_tolerance,
            minor=version.minor(),
        )
        self.default_tolerance: float = options.horizontal_pod_autoscaler_tolerance
        self.reads_tolerances = context.features["HPAConfigurableTolerance"]
        self.notes_zero = context.features["HPAScaleToZero"] and version.major_minor() >= _ZERO_CONDITION_SINCE
        self.notes_generation = context.features["HPAGeneration"]
        self.metrics = Metrics(self.client)
        self._autoscalers = context.informer(resources.HORIZONTALPODAUTOSCALERS)
        self.pods = context.informer(resources.PODS)
        self.histories = derived.Dict[str, behavior.History]()
        self.selectors: dict[str, selectors.Selector] = {}
        self._kinds = context.served_kinds()
        caches = (self._autoscalers, self.pods)
        self._controller = context.controller(
            "horizontalpodautoscaler", self.reconcile, caches, options.concurrent_horizontal_pod_autoscaler_syncs
        )
        self._change_delay_s = 0.0 if version.major_minor() >= _SYNCS_AT_ONCE_SINCE else self._period_s
        self._autoscalers.add_handler(Handler(self._changed, self._updated, self._deleted))

    def _changed(self, autoscaler: k8s.HorizontalPodAutoscaler) -> None:
        self._controller.enqueue_after(meta.key(autoscaler), self._change_delay_s)

    def _updated(self, old: k8s.HorizontalPodAutoscaler, new: k8s.HorizontalPodAutoscaler) -> None:
        if old["spec"] != new["spec"]:
            self._changed(new)

    def _deleted(self, autoscaler: k8s.HorizontalPodAutoscaler) -> None:
        self.histories.pop(meta.key(autoscaler), None)
        self.selectors.pop(meta.key(autoscaler), None)

    async def reconcile(self, key: str) -> Result:
        autoscaler = self._autoscalers.get(key)
        if autoscaler is None:
            return DONE
        await _Round(self, autoscaler).run()
        return Result(self._period_s)

    async def resource_of(self, api_version: str, kind: str) -> Resource:
        """Return the resource of an autoscaler's target. Raises NoMetrics for a kind that the server does not have."""
        # The kind may have been created together with its autoscaler.
        found = self._kinds.current.by_kind(api_version, kind) or (await discover(self.client)).by_kind(
            api_version, kind
        )
        if found is None:
            raise NoMetrics(f'no matches for kind "{kind}" in version "{api_version}"')
        return found


class _Round:
    """One sync of one autoscaler."""

    def __init__(self, controller: HorizontalController, autoscaler: k8s.HorizontalPodAutoscaler) -> None:
        self._of = controller
        self._autoscaler = autoscaler
        self._spec = autoscaler["spec"]
        self._namespace = meta.namespace(autoscaler)
        self._key = meta.key(autoscaler)
        self._now = controller.clock.wall()
        self._conditions: list[k8s.HorizontalPodAutoscalerCondition] = list(
            objects.status(autoscaler).get("conditions") or ()
        )
        self._current_metrics: list[k8s.MetricStatus | None] = []
        self._selector = ""
        self._pods: list[k8s.Pod] = []

    async def run(self) -> None:
        of = self._of
        reference = self._spec["scaleTargetRef"]
        try:
            resource = await of.resource_of(reference.get("apiVersion") or "v1", reference["kind"])
            scale = await of.client.get(resource.carrying(k8s.Scale), self._namespace, reference["name"], "scale")
        except (*FAILURES, NoMetrics) as error:
            self._tell("Warning", "FailedGetScale", str(error))
            self._set(
                "AbleToScale",
                "False",
                "FailedGetScale",
                f"the HPA controller was unable to get the target's current scale: {error}",
            )
            await self._store({**objects.status(self._autoscaler), "conditions": self._conditions})
            return
        self._set(
            "AbleToScale", "True", "SucceededGetScale", "the HPA controller was able to get the target's current scale"
        )
        current = objects.spec(scale).get("replicas") or 0
        # The current replica count is the first recommendation, so that nothing shrinks before one window has passed.
        of.histories.setdefault(self._key, behavior.History(recommended=[(self._now, current)]))
        desired = current
        why = ""
        low = self._spec.get("minReplicas", 1)
        high = self._spec["maxReplicas"]
        if not of.notes_zero:
            self._conditions = objects.without_condition(self._conditions, "ScaledToZero")
        if current == 0 and not self._may_leave_zero():
            self._set(
                "ScalingActive",
                "False",
                "ScalingDisabled",
                "scaling is disabled since the replica count of the target is zero",
            )
        elif current > high:
            desired = high
            why = "Current number of replicas above Spec.MaxReplicas"
        elif 0 < current < low:
            desired = low
            why = "Current number of replicas below Spec.MinReplicas"
        else:
            try:
                desired, why = await self._desired(scale, current)
            except Failed as failure:
                self._tell("Warning", "FailedComputeMetricsReplicas", str(failure))
                await self._write(current, objects.status(self._autoscaler).get("desiredReplicas") or 0)
                return
            if current == 0 and low > 0:
                desired = max(desired, low)
                why = why or "Current number of replicas below Spec.MinReplicas"
        if desired != current:
            try:
                await self._rescale(resource, scale, desired)
            except FAILURES as error:
                self._tell("Warning", "FailedRescale", f"New size: {desired}; reason: {why}; error: {error}")
                self._set(
                    "AbleToScale",
                    "False",
                    "FailedUpdateScale",
                    f"the HPA controller was unable to update the target scale: {error}",
                )
                await self._write(current, objects.status(self._autoscaler).get("desiredReplicas") or 0)
                return
            self._set(
                "AbleToScale",
                "True",
                "SucceededRescale",
                f"the HPA controller was able to update the target scale to {desired}",
            )
            if of.notes_zero:
                self._note_zero(desired == 0)
            self._tell("Normal", "SuccessfulRescale", f"New size: {desired}; reason: {why}")
            self._history.changes = [(at, n) for at, n in self._history.changes if at > self._now - 3600] + [
                (self._now, desired - current)
            ]
            log.info(
                "Successfully rescaled", HPA=self._key, currentReplicas=current, desiredReplicas=desired, reason=why
            )
        await self._write(current, desired, scaled=desired != current)

    def _may_leave_zero(self) -> bool:
        """Return whether a target without replicas is scaled. A user pauses the autoscaler by scaling to zero."""
        if version.major_minor() < _ZERO_CONDITION_SINCE:
            return self._spec.get("minReplicas") == 0
        return self._of.notes_zero and meta.is_condition_true(self._autoscaler, "ScaledToZero")

    def _note_zero(self, is_zero: bool) -> None:
        if is_zero:
            self._set("ScaledToZero", "True", "ScaledToZero", "the HPA controller scaled the workload to zero")
        else:
            message = "the HPA controller did not scale the workload to zero"
            self._set("ScaledToZero", "False", "NotScaledToZero", message)

    async def _rescale(self, resource: Resource, scale: k8s.Scale, desired: int) -> None:
        """Write the new scale. Retry a conflict, since the target's controller may write its status at any time."""
        path = resource.path(self._namespace, self._spec["scaleTargetRef"]["name"], "scale")
        for attempt in range(1, _SCALE_ATTEMPTS + 1):
            try:
                await self._of.client.request("PUT", path, body={**scale, "spec": {"replicas": desired}})
            except status.ApiError as error:
                if error.code != 409 or attempt == _SCALE_ATTEMPTS:
                    raise
                scale = cast(k8s.Scale, await self._of.client.request("GET", path))
            else:
                return

    @property
    def _history(self) -> behavior.History:
        return self._of.histories.setdefault(self._key, behavior.History())

    async def _desired(self, scale: k8s.Scale, current: int) -> tuple[int, str]:
        """Return the replica count and its reason. Raises Failed if all metrics fail, or one fails in a scale-down."""
        self._find_pods(scale)
        best = -1
        because = ""
        failures = []
        for metric in self._spec.get("metrics") or ():
            try:
                proposal, name, shown = await self._propose(metric, current, scale)
            except Failed as failure:
                self._tell("Warning", failure.reason, failure.cause)
                failures.append(failure)
                self._current_metrics.append(None)
                continue
            self._current_metrics.append(shown)
            if proposal.replicas > best:
                best = proposal.replicas
                because = name
        count = len(self._spec.get("metrics") or ())
        if failures and (best < 0 or best < current):
            first = failures[0]
            self._set(
                "ScalingActive",
                "False",
                first.reason,
                f"the HPA was unable to compute the replica count: {first.cause}",
            )
            raise Failed(
                first.reason,
                first.cause,
                f"invalid metrics ({len(failures)} invalid out of {count}), first error is: {first}",
            )
        self._set(
            "ScalingActive",
            "True",
            "ValidMetricFound",
            f"the HPA was able to successfully calculate a replica count from {because}",
        )
        outcome = behavior.normalize(self._spec, self._history, current, best, self._now, self._of.downscale_s)
        if outcome.stabilized:
            self._set("AbleToScale", "True", outcome.stabilized, _HELD[outcome.stabilized])
        else:
            self._set("AbleToScale", "True", "ReadyForNewScale", "recommended size matches current size")
        self._set("ScalingLimited", "True" if outcome.limited else "False", *outcome.limit)
        if best == current:
            return outcome.replicas, ""
        return outcome.replicas, f"{because} above target" if best > current else "All metrics below target"

    def _find_pods(self, scale: k8s.Scale) -> None:
        """Select the target's pods. Raises Failed if it has no selector, or shares pods with another autoscaler."""
        self._selector = objects.status(scale).get("selector") or ""
        if not self._selector:
            said = "selector is required"
            self._tell("Warning", "SelectorRequired", said)
            self._set("ScalingActive", "False", "InvalidSelector", "the HPA target's scale is missing a selector")
            raise Failed("SelectorRequired", said, said)
        try:
            chosen = selectors.parse_label_selector(self._selector)
        except ValueError as error:
            said = f"couldn't convert selector into a corresponding internal selector object: {error}"
            raise self._refusal("InvalidSelector", said) from error
        known = self._of.selectors
        known[self._key] = chosen
        self._pods = [
            pod
            for pod in self._of.pods.list()
            if meta.namespace(pod) == self._namespace and chosen.matches(meta.labels(pod))
        ]
        sharing = []
        for key, other in known.items():
            if key.startswith(f"{self._namespace}/") and any(other.matches(meta.labels(pod)) for pod in self._pods):
                sharing.append(key)
        if len(sharing) > 1:
            sharing.sort()
            if changes.AUTOSCALER_NAMES_TWO_RIVALS.is_in(version.minor()):
                rivals = f"more than one HPA (e.g. [{sharing[0]} {sharing[1]}])"
            else:
                rivals = f"multiple HPAs: [{' '.join(sharing)}]"
            raise self._refusal("AmbiguousSelector", f"pods by selector {self._selector} are controlled by {rivals}")

    def _refusal(self, reason: str, message: str) -> Failed:
        self._tell("Warning", reason, message)
        self._set("ScalingActive", "False", reason, message)
        return Failed(reason, message, message)

    async def _propose(
        self, metric: k8s.MetricSpec, current: int, scale: k8s.Scale
    ) -> tuple[Proposal, str, k8s.MetricStatus]:
        """Return the metric's proposal, its name in events, and its status. Raises Failed."""
        kind = metric["type"]
        source = cast(Object, metric)[kind[0].lower() + kind[1:]]
        try:
            match kind:
                case "Resource" | "ContainerResource":
                    return await self._by_resource(kind, source, current)
                case "Pods":
                    return await self._by_pods(source, current)
                case "Object":
                    return await self._by_object(source, current, scale)
                case _:
                    return await self._by_external(source, current, scale)
        except NoMetrics as error:
            raise _failure(self._namespace, kind, source, str(error)) from error

    @property
    def _settings(self) -> replicas.Settings:
        settings = replace(self._of.settings, now=self._now)
        if self._of.reads_tolerances:
            return replace(settings, tolerance=replicas.tolerance_of(self._spec, self._of.default_tolerance))
        return settings

    async def _by_resource(
        self, kind: str, source: k8s.ContainerResourceMetricSource, current: int
    ) -> tuple[Proposal, str, k8s.MetricStatus]:
        name = source["name"]
        container = source.get("container", "")
        target = source["target"]
        values = await self._of.metrics.of_pods(self._namespace, self._selector, name, container)
        prefix = f"{name} container resource" if kind == "ContainerResource" else f"{name} resource"
        shown: k8s.ContainerResourceMetricStatus = {"name": name}
        if container:
            shown["container"] = container
        if target.get("averageValue") is None:
            found = replicas.by_utilization(
                current, target["averageUtilization"], self._pods, values, name, self._settings, container
            )
            shown["current"] = {
                "averageUtilization": found.utilization,
                "averageValue": _amount(found.average_milli, name),
            }
            called = f"{prefix} utilization (percentage of request)"
        else:
            milli = quantity.parse(target["averageValue"]).milli_value
            found = replicas.by_average(current, milli, self._pods, values, name, self._settings)
            shown["current"] = {"averageValue": _amount(found.average_milli, name)}
            called = f"{name} resource"
        return found, called, cast(k8s.MetricStatus, {"type": kind, kind[0].lower() + kind[1:]: shown})

    async def _by_pods(self, source: k8s.PodsMetricSource, current: int) -> tuple[Proposal, str, k8s.MetricStatus]:
        values = await self._of.metrics.of_pods_by_name(self._namespace, self._selector, source["metric"])
        milli = quantity.parse(source["target"]["averageValue"]).milli_value
        found = replicas.by_average(current, milli, self._pods, values, "", self._settings)
        shown = k8s.PodsMetricStatus(metric=source["metric"], current={"averageValue": _amount(found.average_milli)})
        return found, f"pods metric {source['metric']['name']}", {"type": "Pods", "pods": shown}

    async def _by_object(
        self, source: k8s.ObjectMetricSource, current: int, scale: k8s.Scale
    ) -> tuple[Proposal, str, k8s.MetricStatus]:
        described = source["describedObject"]
        resource = await self._of.resource_of(described.get("apiVersion") or "v1", described["kind"])
        value = await self._of.metrics.of_object(
            self._namespace, resource.group_resource, described["name"], source["metric"]
        )
        found, now = self._by_whole(source["target"], value, current, scale)
        called = f"{described['kind']} metric {source['metric']['name']}"
        return (
            found,
            called,
            {"type": "Object", "object": {"metric": source["metric"], "describedObject": described, "current": now}},
        )

    async def _by_external(
        self, source: k8s.ExternalMetricSource, current: int, scale: k8s.Scale
    ) -> tuple[Proposal, str, k8s.MetricStatus]:
        value = await self._of.metrics.external(self._namespace, source["metric"])
        found, now = self._by_whole(source["target"], value, current, scale)
        called = f"external metric {source['metric']['name']}({objects.go_selector(source['metric'].get('selector'))})"
        return found, called, {"type": "External", "external": {"metric": source["metric"], "current": now}}

    def _by_whole(
        self, target: k8s.MetricTarget, value: int, current: int, scale: k8s.Scale
    ) -> tuple[Proposal, k8s.MetricValueStatus]:
        if target.get("averageValue") is not None:
            existing = int(objects.status(scale).get("replicas") or current)
            found = replicas.by_total_average(
                existing, value, quantity.parse(target["averageValue"]).milli_value, self._settings.tolerance
            )
            return found, {"averageValue": _amount(found.average_milli)}
        target_milli = quantity.parse(target["value"]).milli_value
        found = replicas.by_total(current, ready_count(self._pods), value, target_milli, self._settings.tolerance)
        if current and not self._pods and found.replicas != current:
            raise NoMetrics(f"unable to calculate ready pods: {replicas.NO_PODS}")
        return found, {"value": _amount(value)}

    def _set(self, type: str, status: str, reason: str, message: str) -> None:
        stamp = timestamps.format_time(self._now)
        new = k8s.HorizontalPodAutoscalerCondition(
            type=type, status=status, reason=reason, message=message, lastTransitionTime=stamp
        )
        self._conditions = objects.replace_condition(self._conditions, new)

    def _tell(self, type: str, reason: str, message: str) -> None:
        body = {**self._autoscaler, "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler"}
        self._of.recorder.event(body, type, reason, message)

    async def _write(self, current: int, desired: int, scaled: bool = False) -> None:
        found: k8s.HorizontalPodAutoscalerStatus = {
            **objects.only(objects.status(self._autoscaler), "lastScaleTime"),
            "currentReplicas": current,
            "desiredReplicas": desired,
            "conditions": self._conditions,
            "currentMetrics": _shown(self._current_metrics),
        }
        if self._of.notes_generation:
            found["observedGeneration"] = meta.generation(self._autoscaler)
        if scaled:
            found["lastScaleTime"] = timestamps.format_time(self._now)
        await self._store(found)

    async def _store(self, found: k8s.HorizontalPodAutoscalerStatus) -> None:
        if not objects.is_same_status(found, objects.status(self._autoscaler)):
            await self._of.client.update(
                resources.HORIZONTALPODAUTOSCALERS, objects.with_status(self._autoscaler, found), "status"
            )


def _failure(namespace: str, kind: str, source: Object, error: str) -> Failed:
    """Wrap a metric's error in upstream's words. Its event gets the inner text, and the summary the outer one."""
    is_of_the_api = "metrics API" in error
    if kind in ("Resource", "ContainerResource"):
        name = source["name"]
        measure = "utilization" if source["target"].get("averageValue") is None else "usage"
        inner = f"unable to get metrics for resource {name}: {error}" if is_of_the_api else error
        cause = f"failed to get {name} {measure}: {inner}"
        subject = f"{name} resource" if kind == "Resource" else f"{source['container']} container"
    elif kind == "External":
        name = source["metric"]["name"]
        selector = objects.go_selector(source["metric"].get("selector"))
        cause = f"unable to get external metric {namespace}/{name}/{selector}: {error}" if is_of_the_api else error
        is_average = source["target"].get("averageValue") is not None
        wrapped = (
            f"failed to get {name} external metric: {cause}"
            if is_average
            else f"failed to get external metric {name}: {cause}"
        )
        return Failed("FailedGetExternalMetric", cause, f"failed to get {name} external metric value: {wrapped}")
    else:
        cause = f"unable to get metric {source['metric']['name']}: {error}" if is_of_the_api else error
        subject = kind.lower()
    return Failed(f"FailedGet{kind}Metric", cause, f"failed to get {subject} metric value: {cause}")


def _shown(found: Sequence[k8s.MetricStatus | None]) -> list[k8s.MetricStatus] | None:
    """Return the metrics for the status. As upstream, an unavailable metric gets an empty entry."""
    return [one if one is not None else {"type": ""} for one in found] or None


def _amount(milli: int, resource: str = "") -> str:
    """Format milli-units as a quantity."""
    is_binary = resource == "memory" and changes.AUTOSCALER_SHOWS_BINARY_MEMORY.is_in(version.minor())
    return str(quantity.of_milli(milli, quantity.BINARY_SI if is_binary else quantity.DECIMAL_SI))
