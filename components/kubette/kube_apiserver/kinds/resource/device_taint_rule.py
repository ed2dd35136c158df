"""Pure: taints that an administrator puts on devices, beside those of their drivers."""

from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.resource import devices
from kubette.kube_apiserver.kinds.shared.conditions import CONDITIONS
from kubette.kube_apiserver.kinds.shared.rules import (
    LABEL,
    all_of,
    at_most,
    optional,
    struct,
)
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Context, Strategy
from kubette.stdx.mappings import get_in

_SELECTOR = struct(driver=optional(devices.driver), pool=optional(devices.POOL), device=optional(LABEL))


class DeviceTaintRuleStrategy(Strategy[k8s.DeviceTaintRule]):
    status_keeps = USER_METADATA
    has_generation = True
    initial_status = {}
    printer_columns = cells.columns("Name", "Key", "Value", "Effect", "TimeAdded", "Age")

    def default(self, obj: k8s.DeviceTaintRule) -> None:
        obj.setdefault("spec", {}).setdefault("taint", {})

    def prepare_for_create(self, obj: k8s.DeviceTaintRule, context: Context) -> None:
        devices.stamp(obj["spec"]["taint"], context.now)
        super().prepare_for_create(obj, context)

    def prepare_for_update(
        self, obj: k8s.DeviceTaintRule, old: k8s.DeviceTaintRule, subresource: str = "", context: Context | None = None
    ) -> None:
        """Renew `timeAdded` when the effect changes, because that makes it a new taint."""
        taint = obj["spec"]["taint"]
        before = old["spec"]["taint"]
        if context is not None:
            if taint.get("effect") != before["effect"] and taint.get("timeAdded") == before["timeAdded"]:
                del taint["timeAdded"]
            devices.stamp(taint, context.now)
        super().prepare_for_update(obj, old, subresource, context)

    def validate_spec(self, obj: k8s.DeviceTaintRule) -> Errors:
        return Field(obj)["spec"].check(struct(deviceSelector=_SELECTOR, taint=devices.taint(self.minor)))

    def validate_status(self, obj: k8s.DeviceTaintRule, old: k8s.DeviceTaintRule) -> Errors:
        return Field(obj)["status"]["conditions"].check(all_of(at_most(8), CONDITIONS))

    def cells(self, obj: k8s.DeviceTaintRule, now: float) -> list[object]:
        taint = get_in(obj, "spec", "taint", default={})
        return [
            cells.name(obj),
            *(taint.get(name, "") for name in ("key", "value", "effect")),
            cells.since(taint.get("timeAdded"), now),
            cells.age(obj, now),
        ]
