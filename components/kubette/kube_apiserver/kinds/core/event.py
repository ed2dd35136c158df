"""Pure: events. Those that carry an `eventTime` say who reports what."""

from typing import Any

from kubette.apimachinery import meta, names
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in

Errors = list[FieldError]

_LENGTH_MAX = {"reportingInstance": 128, "action": 128, "reason": 128, "message": 1024}


class EventStrategy(Strategy):
    name_check = staticmethod(names.path_segment)
    qualified_finalizers = False
    allow_create_on_update = True
    # What the group of the request calls the field.
    reporter = "reportingComponent"
    selectable = (
        "involvedObject.kind",
        "involvedObject.namespace",
        "involvedObject.name",
        "involvedObject.uid",
        "involvedObject.apiVersion",
        "involvedObject.resourceVersion",
        "involvedObject.fieldPath",
        "reason",
        "reportingComponent",
        "source",
        "type",
    )
    printer_columns = cells.columns(
        "Last Seen", "Type", "Reason", "Object", "Subobject*", "Source*", "Message", "First Seen*", "Count*", "Name*"
    )

    def selectable_fields(self, obj: Object) -> dict[str, str]:
        source = get_in(obj, "source", "component") or obj.get("reportingComponent") or ""
        return super().selectable_fields(obj) | {"source": str(source)}

    def validate_spec(self, obj: Object) -> Errors:
        involved = get_in(obj, "involvedObject", "namespace") or ""
        namespace = meta.namespace(obj)
        errors: Errors = []
        is_new = bool(obj.get("eventTime"))
        # Events of cluster-scoped objects live in the namespace default, newer ones also in kube-system.
        if not involved:
            is_right = namespace in (("default", "kube-system") if is_new else ("", "default"))
        else:
            is_right = is_new or namespace == involved
        if not is_right:
            errors += Field(obj)["involvedObject"]["namespace"].otherwise("").invalid("does not match event.namespace")
        return errors + (_reported(Field(obj), self.reporter) if is_new else [])

    def cells(self, obj: Object, now: float) -> list[Any]:
        first = cells.since(
            obj.get("firstTimestamp") or obj.get("deprecatedFirstTimestamp") or obj.get("eventTime"), now
        )
        last_time = obj.get("lastTimestamp") or obj.get("deprecatedLastTimestamp")
        last = cells.since(last_time, now) if last_time else first
        count = obj.get("count") or obj.get("deprecatedCount") or 1
        series = obj.get("series")
        if series:
            last = cells.since(series.get("lastObservedTime"), now)
            # The event that began the series is not counted in it.
            count = int(series.get("count") or 0) + 1
        regarding = obj.get("involvedObject") or obj.get("regarding") or {}
        kind = str(regarding.get("kind") or "").lower()
        target = f"{kind}/{regarding['name']}" if regarding.get("name") else kind
        source = obj.get("source") or obj.get("deprecatedSource") or {}
        component = source.get("component") or obj.get("reportingComponent") or obj.get("reportingController") or ""
        instance = source.get("host") or obj.get("reportingInstance")
        message = str(obj.get("message") or obj.get("note") or "").strip()
        return [
            last,
            obj.get("type") or "",
            obj.get("reason") or "",
            target,
            regarding.get("fieldPath") or "",
            f"{component}, {instance}" if instance else component,
            message,
            first,
            count,
            cells.name(obj),
        ]


def _reported(event: Field, reporter: str) -> Errors:
    """By whom, what and why."""
    controller = event["reportingComponent"].named_as(event[reporter])
    errors = ([] if controller else controller.required()) + controller.text(names.qualified_name)
    for name, longest in _LENGTH_MAX.items():
        text = event[name].otherwise("")
        if not text and name != "message":
            errors += text.required()
        if len(text.value.encode()) > longest:
            errors += text.showing("").invalid(f"can have at most {longest} characters")
    return errors
