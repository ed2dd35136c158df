"""Pure: quotes the failures that controllers report themselves, in conditions and in events."""

import re
from collections.abc import Iterator
from dataclasses import replace
from itertools import islice

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import links, log_causes, reading
from kubette.tools.doctor.commands import ref, subject
from kubette.tools.doctor.conditions import references
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import NOTE, WARNING, Seen, rule
from kubette.tools.doctor.links import link

_RECENT_S = 120.0
# After a burst of events about one object, a component sends only one in five minutes.
_BURST = 25
_THROTTLED_S = 330.0
_JUDGED_KIND = "horizontalpodautoscaler"  # A rule judges it by its present state.
_OF_SUCCESS = ("Ready", "Available", "Accepted", "Programmed", "ResolvedRefs", "Synced")


@rule("autoscaler-failing", WARNING, "a HorizontalPodAutoscaler cannot scale", resources.HORIZONTALPODAUTOSCALERS)
def _autoscaler_failing(_: Facts, autoscaler: k8s.HorizontalPodAutoscaler) -> Iterator[Seen]:
    conditions = [reading.condition(autoscaler, kind) for kind in ("AbleToScale", "ScalingActive")]
    failure = next((each for each in conditions if each.get("status") == "False"), None)
    if failure is None or failure.get("reason") == "ScalingDisabled":
        return
    name = ref("hpa", autoscaler)
    what = f"{failure.get('reason')}: {failure.get('message')}"
    why = "it does not scale until that is mended"
    # New pods have no metrics yet.
    is_early = re.search("no metrics returned from resource|did not receive metrics", failure.get("message") or "")
    yield Seen(str(name), what, why, name.describe(), is_note=bool(is_early))


def _unmet(status: object) -> Iterator[Object]:
    """Yield the false conditions that mean a failure. A custom status may have any shape."""
    if isinstance(status, list):
        for item in status:
            yield from _unmet(item)
    elif isinstance(status, dict):
        if status.get("type") in _OF_SUCCESS and status.get("status") == "False":
            yield status
        # The Gateway API has conditions for each parent and listener.
        for field in ("conditions", "parents", "listeners"):
            yield from _unmet(status.get(field))


@rule("custom-resource-unready", NOTE, "a custom resource reports a failure")
def _custom_unready(facts: Facts) -> Iterator[Seen]:
    for obj in facts.custom_objects:
        for condition in islice(_unmet(obj.get("status")), 1):
            name = ref(obj.get("kind", "").lower(), obj)
            told = ": ".join(str(condition[field]) for field in ("reason", "message") if condition.get(field))
            what = f"{condition['type']}=False {log_causes.shortened(told)}".strip()
            yield Seen(str(name), what, "its controller says so", name.describe())


@rule("helm-release-pending", NOTE, "a Helm command has not finished")
def _release_pending(facts: Facts) -> Iterator[Seen]:
    secrets = [each for each in facts.all(resources.SECRETS) if each.get("type") == "helm.sh/release.v1"]
    secrets.sort(key=meta.creation_timestamp)
    for secret in {(meta.namespace(each), meta.labels(each).get("name")): each for each in secrets}.values():
        labels = meta.labels(secret)
        if labels.get("status", "").startswith("pending-"):
            where = f"Helm release {labels.get('name')}{reading.in_namespace(secret)}"
            why = f"it has been {labels['status']} for {reading.age_s(secret, facts.now):.0f} s"
            remedy = "if that command was interrupted, roll the release back, or uninstall it if it is new"
            yield Seen(where, f"Helm refuses other operations on it, because {why}", why, remedy)


@rule("warning-repeats", NOTE, "a component keeps warning about an object")
def _warning_repeats(facts: Facts) -> Iterator[Seen]:
    """Quote the warnings for which the doctor has no rule, such as those of an operator."""
    found = {}
    for event in facts.all(resources.EVENTS):
        name = subject(event)
        reason = event.get("reason")
        if event.get("type") != "Warning" or reason in reading.JUDGED_REASONS or name.kind == _JUDGED_KIND:
            continue
        count = get_in(event, "series", "count") or event.get("count") or 1
        is_recent = facts.now - reading.event_time(event) < (_RECENT_S if count < _BURST else _THROTTLED_S)
        if count > 1 and is_recent and not references.absence(facts, name.kind, name.namespace, name.name):
            what = f"{reason}: {log_causes.shortened(event.get('message') or '')}"
            seen = Seen(str(name), what, "this warning repeats", name.describe(), causes=(link(at=(str(name),)),))
            found[name, reason] = replace(seen, about=links.of_error(event.get("message") or ""))
    yield from found.values()
