"""Pure: events. Those that carry an `eventTime` say who reports what."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in

_LENGTH_MAX = {"reportingInstance": 128, "action": 128, "reason": 128, "message": 1024}


class EventStrategy(Strategy[k8s.Event]):
    name_check = staticmethod(names.path_segment)
    qualified_finalizers = False
    allow_create_on_update = True
    # The field's name in the request's API group.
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

    def selectable_fields(self, obj: k8s.Event) -> dict[str, str]:
        source = get_in(obj, "source", "component") or obj.get("reportingComponent") or ""
        return super().selectable_fields(obj) | {"source": str(source)}

    def validate_spec(self, obj: k8s.Event) -> Errors:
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

    def cells(self, obj: k8s.Event, now: float) -> list[object]:
        first = cells.since(obj.get("firstTimestamp") or obj.get("eventTime"), now)
        last_time = obj.get("lastTimestamp")
        last = cells.since(last_time, now) if last_time else first
        count = obj.get("count") or 1
        series = obj.get("series")
        if series:
            last = cells.since(series.get("lastObservedTime"), now)
            count = int(series.get("count") or 0)
        regarding = obj.get("involvedObject") or {}
        kind = (regarding.get("kind") or "").lower()
        target = f"{kind}/{regarding['name']}" if regarding.get("name") else kind
        source = obj.get("source") or {}
        component = source.get("component") or obj.get("reportingComponent") or ""
        instance = source.get("host") or obj.get("reportingInstance")
        message = (obj.get("message") or "").strip()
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
    """Check the fields that say who reported the event, what happened and why."""
    controller = event["reportingComponent"].named_as(event[reporter])
    errors = ([] if controller else controller.required()) + controller.text(names.qualified_name)
    for name, longest in _LENGTH_MAX.items():
        text = event[name].otherwise("")
        if not text and name != "message":
            errors += text.required()
        if len(text.value.encode()) > longest:
            errors += text.showing("").invalid(f"can have at most {longest} characters")
    return errors
