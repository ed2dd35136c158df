"""Pure: events written through events.k8s.io. They are stored as core events, but validated more strictly."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import go_structs, k8s, names, object_meta
from kubette.apimachinery.field_errors import IMMUTABLE, Errors
from kubette.kube_apiserver.kinds.core import event

# The fields that are immutable in events.k8s.io, besides the two objects and the reporter.
_FIXED = {
    "reason": "",
    "message": "",
    "source": None,
    "firstTimestamp": None,
    "lastTimestamp": None,
    "count": 0,
    "type": "",
    "eventTime": None,
    "action": "",
}


class EventStrategy(event.EventStrategy):
    """The strategy for requests to events.k8s.io, where the deprecated fields are read-only."""

    qualified_finalizers = True
    reporter = "reportingController"

    def validate_metadata(self, obj: k8s.Event) -> Errors:
        return object_meta.validate(
            obj, self.kind.namespaced, names.dns1123_subdomain
        ) + object_meta.unqualified_finalizers(obj)

    def validate(self, obj: k8s.Event) -> Errors:
        new = Field(obj)
        errors = super().validate(obj) + _series(new["series"])
        if not new["eventTime"]:
            errors += new["eventTime"].required()
        if (kind := obj.get("type") or "") not in ("Normal", "Warning"):
            errors += new["type"].showing("").invalid(f"has invalid value: {kind}")
        source = new["source"].showing(new["source"]["component"].value or new["source"]["host"].value)
        of_old = (new["firstTimestamp"], new["lastTimestamp"], new["count"], source)
        return errors + [error for one in of_old if one for error in one.showing("").invalid("needs to be unset")]

    def validate_transition(self, obj: k8s.Event, old: k8s.Event) -> Errors:
        new = Field(obj)
        before = Field(old)

        def kept(name: str, zero: object, called: str = "") -> Errors:
            return (
                new[called or name].showing(obj.get(name) or zero).same_as(before[name].showing(old.get(name) or zero))
            )

        errors = _series(new["series"]) if obj.get("series") != old.get("series") else []
        if (regarding := obj.get("involvedObject") or {}) != (old.get("involvedObject") or {}):
            shown = go_structs.printed(regarding, "core.ObjectReference")
            errors += new["involvedObject"].showing(shown).invalid(IMMUTABLE)
        errors += [error for name, zero in _FIXED.items() for error in kept(name, zero)]
        errors += new["related"].same_as(before["related"])
        return errors + kept("reportingComponent", "", called=self.reporter) + kept("reportingInstance", "")


def _series(series: Field) -> Errors:
    if not series.is_set:
        return []
    errors = series["count"].showing("").invalid("should be at least 2") if (series["count"].value or 0) < 2 else []
    return errors + ([] if series["lastObservedTime"] else series["lastObservedTime"].required())
