"""Pure: events that come by events.k8s.io. They are stored as those of the core group, but more is asked of them."""

from kubette.apimachinery import field_errors, names, object_meta
from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds.core import event
from kubette.kube_apiserver.kinds.strategy import Object, immutable

Errors = list[FieldError]
# What nobody may change of an event that came by events.k8s.io, beside `related` and who reports.
_FIXED = {
    "involvedObject": None,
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
    """Of requests to events.k8s.io, which knows the fields of old only to show them."""

    qualified_finalizers = True
    reporter = "reportingController"

    def validate_metadata(self, obj: Object) -> Errors:
        return object_meta.validate(obj, self.kind.namespaced, names.dns1123_subdomain) + object_meta.unqualified_finalizers(obj)

    def validate(self, obj: Object) -> Errors:
        errors = super().validate(obj) + _series(obj)
        if not obj.get("eventTime"):
            errors.append(field_errors.required("eventTime"))
        kind = obj.get("type") or ""
        if kind not in ("Normal", "Warning"):
            errors.append(field_errors.invalid("type", "", f"has invalid value: {kind}"))
        source = obj.get("source") or {}
        old = {
            **{name: obj.get(name) for name in ("firstTimestamp", "lastTimestamp", "count")},
            "source": source.get("component") or source.get("host"),
        }
        return errors + [field_errors.invalid(name, "", "needs to be unset") for name, value in old.items() if value]

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        errors = _series(obj) if obj.get("series") != old.get("series") else []
        for name, zero in _FIXED.items():
            errors += immutable(obj.get(name) or zero, old.get(name) or zero, name)
        errors += immutable(obj.get("related"), old.get("related"), "related")
        errors += immutable(obj.get("reportingComponent") or "", old.get("reportingComponent") or "", "reportingController")
        return errors + immutable(obj.get("reportingInstance") or "", old.get("reportingInstance") or "", "reportingInstance")


def _series(obj: Object) -> Errors:
    series = obj.get("series")
    if series is None:
        return []
    errors = [field_errors.invalid("series.count", "", "should be at least 2")] if (series.get("count") or 0) < 2 else []
    return errors + ([] if series.get("lastObservedTime") else [field_errors.required("series.lastObservedTime")])
