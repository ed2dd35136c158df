"""The caveats that hold for a copy from its first moment. The hollow nodes record the others when they arise."""

import hashlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from kubette.api import caveats
from kubette.api.caveats import Reason
from kubette.apimachinery import k8s, meta, timestamps
from kubette.apimachinery.objects import Object
from kubette.importer import conduct, original_flags, pinning
from kubette.importer.gaps import Gaps
from kubette.importer.survey import Survey
from kubette.importer.takeover import Takeover
from kubette.stdx.mappings import get_in

WEBHOOKS = tuple(f"{step}webhookconfigurations.admissionregistration.k8s.io" for step in ("mutating", "validating"))
NOT_COPIED = "Autoscalers, admission webhooks and scheduler settings are not copied."
_CLUSTER: k8s.ObjectReference = {"apiVersion": "v1", "kind": "Namespace", "name": "kube-system"}
_DEFAULT_SCHEDULER = "default-scheduler"
# Upstream attaches these with a plugin of its own, or hands them to a CSI driver (csi-translation-lib).
_ATTACHED_WITHOUT_CSI = {
    *("awsElasticBlockStore", "azureDisk", "cinder", "gcePersistentDisk", "portworxVolume", "vsphereVolume"),
    *("fc", "flexVolume", "iscsi"),
}


@dataclass(frozen=True, slots=True)
class Guess:
    reason: Reason
    about: k8s.ObjectReference
    message: str


def found(survey: Survey, gaps: Gaps, warnings: Sequence[str], now: float) -> Iterator[Guess]:
    """Yield all of them. The `warnings` of `kubette up` become caveats too, because a test's fixture prints none."""
    for warning in warnings:
        yield Guess(Reason.INPUT_INCOMPLETE, _CLUSTER, warning)
    if unchecked := [resource for resource in gaps.resources if resource in ("configmaps", "secrets")]:
        message = (
            f"The copy does not have all {' and '.join(unchecked)}, so a pod starts even if it needs a missing one."
        )
        yield Guess(Reason.INPUT_INCOMPLETE, _CLUSTER, message)
    yield Guess(Reason.NOT_COPIED, _CLUSTER, NOT_COPIED)
    for message in _missing_settings(Takeover(survey)):
        yield Guess(Reason.NOT_COPIED, _CLUSTER, message)
    for message in _unknown_pins(survey):
        yield Guess(Reason.OPERATOR_GUESSED, _CLUSTER, message)
    yield from _schedulers(survey)
    yield from _volumes(survey)
    yield from _deadlines(survey, now)
    for resource in WEBHOOKS:
        for configuration in survey.objects(resource):
            names = caveats.abridged(hook["name"] for hook in configuration.get("webhooks") or ())
            message = f"The copy allows what {names} might refuse or change."
            yield Guess(Reason.WEBHOOK_NOT_CALLED, _reference(configuration), message)
    for autoscaler in survey.objects("horizontalpodautoscalers.autoscaling"):
        yield Guess(Reason.NOT_COPIED, _reference(autoscaler), "It scales nothing here, because pods use nothing.")
    for service in survey.objects("apiservices.apiregistration.k8s.io"):
        if service["spec"].get("service"):
            yield Guess(
                Reason.NOT_COPIED, _reference(service), "Its API is not served, because its server does not run."
            )
    for definition in survey.objects("customresourcedefinitions.apiextensions.k8s.io"):
        if get_in(definition, "spec", "conversion", "strategy") == "Webhook":
            message = (
                "Each of its objects is served in the version in which it is stored, because no webhook is called."
            )
            yield Guess(Reason.OBJECT_NOT_CONVERTED, _reference(definition), message)


def not_copied(survey: Survey) -> Iterator[str]:
    """Yield the sentences that say which of the original's settings the copy has, lacks or cannot know."""
    takeover = Takeover(survey)
    if takeover.taken:
        yield f"Copied from the original's control plane: {_joined(takeover.taken)}."
    yield from _missing_settings(takeover)
    yield NOT_COPIED
    yield from _unknown_pins(survey)


def _unknown_pins(survey: Survey) -> Iterator[str]:
    if owners := caveats.abridged(pinning.doubtful_owners(survey)):
        yield (
            f"The input does not show whether these operators tie their pods to nodes: {owners}. A pod stays on its "
            "node only if its name, labels or owner name that node. To be sure, dump with --show-managed-fields."
        )


def _missing_settings(takeover: Takeover) -> Iterator[str]:
    if not takeover.is_shown:
        yield "The input does not show the API server's feature gates and admission settings, so they are not copied."
    if takeover.dropped:
        yield f"These settings of the original are not copied: {_joined(takeover.dropped)}."


def _joined(settings: Sequence[str]) -> str:
    """Name each setting once, although several components may have it."""
    return "; ".join(dict.fromkeys(settings))


def other_schedulers(survey: Survey) -> list[str]:
    """Return the names of the schedulers that have placed pods, apart from the default one."""
    return sorted(survey.schedulers - {"", _DEFAULT_SCHEDULER})


def _schedulers(survey: Survey) -> Iterator[Guess]:
    if others := other_schedulers(survey):
        message = f"The default scheduler places the pods of {caveats.abridged(others)}, by its own rules."
        yield Guess(Reason.NOT_COPIED, _CLUSTER, message)
    if "config" in original_flags.of(survey, "kube-scheduler").flags:
        message = "The original's scheduler has a configuration file, so it may choose other nodes than the copy's."
        yield Guess(Reason.NOT_COPIED, _CLUSTER, message)


def _volumes(survey: Survey) -> Iterator[Guess]:
    for volume in survey.objects("persistentvolumes"):
        if volume["spec"].keys() & _ATTACHED_WITHOUT_CSI:
            message = "The copy attaches only CSI volumes, so no pod waits here until this one has left its last node."
            yield Guess(Reason.VOLUME_GUESSED, _reference(volume), message)


def _deadlines(survey: Survey, now: float) -> Iterator[Guess]:
    for job in survey.objects("jobs.batch"):
        deadline_s = job["spec"].get("activeDeadlineSeconds")
        if not deadline_s or not get_in(job, "status", "active"):
            continue
        if conduct.moment(job["status"].get("startTime")) + deadline_s < now:
            message = (
                "It was running in the original, but its activeDeadlineSeconds have passed since, so it fails here."
            )
            yield Guess(Reason.STOP_GUESSED, _reference(job), message)


def _reference(obj: Object) -> k8s.ObjectReference:
    reference: k8s.ObjectReference = {"apiVersion": obj["apiVersion"], "kind": obj["kind"], "name": meta.name(obj)}
    if meta.namespace(obj):
        reference["namespace"] = meta.namespace(obj)
    return reference | {"uid": meta.uid(obj)}


def event(guess: Guess, now: float) -> Object:
    """Return the event of a caveat. It is stored without a lease, so it lasts as long as the copy."""
    digest = hashlib.sha256(f"{guess.about} {guess.message}".encode()).hexdigest()
    stamp = timestamps.format_time(now)
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {
            "name": f"copy.{digest[:16]}",
            "namespace": guess.about.get("namespace", "default"),
            "labels": {caveats.LABEL: "true"},
        },
        "involvedObject": guess.about,
        "type": "Warning",
        "reason": guess.reason.value,
        "message": guess.message,
        "source": {"component": "kubette"},
        "count": 1,
        "firstTimestamp": stamp,
        "lastTimestamp": stamp,
    }
