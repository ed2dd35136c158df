"""Pure: taints that an administrator puts on devices, beside those of their drivers."""

from typing import Any

from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.resource import devices
from kubette.kube_apiserver.kinds.shared.conditions import CONDITIONS
from kubette.kube_apiserver.kinds.shared.rules import (
    LABEL,
    Errors,
    all_of,
    at_most,
    optional,
    struct,
)
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Context, Strategy

_SELECTOR = struct(driver=optional(devices.driver), pool=optional(devices.POOL), device=optional(LABEL))


class DeviceTaintRuleStrategy(Strategy):
    has_generation = True
    initial_status = {}
    printer_columns = cells.columns("Name", "Key", "Value", "Effect", "TimeAdded", "Age")

    def default(self, obj: Object) -> None:
        obj.setdefault("spec", {}).setdefault("taint", {})

    def prepare_for_create(self, obj: Object, context: Context) -> None:
        devices.stamp(obj["spec"]["taint"], context.now)
        super().prepare_for_create(obj, context)

    def prepare_for_update(
        self, obj: Object, old: Object, subresource: str = "", context: Context | None = None
    ) -> None:
        """With another effect it is a new taint."""
        taint = obj["spec"]["taint"]
        before = old["spec"]["taint"]
        if context is not None:
            if taint.get("effect") != before["effect"] and taint.get("timeAdded") == before["timeAdded"]:
                del taint["timeAdded"]
            devices.stamp(taint, context.now)
        super().prepare_for_update(obj, old, subresource, context)

    def validate_spec(self, obj: Object) -> Errors:
        return Field(obj)["spec"].check(struct(deviceSelector=_SELECTOR, taint=devices.taint(self.minor)))

    def validate_status(self, obj: Object, old: Object) -> Errors:
        return Field(obj)["status"]["conditions"].check(all_of(at_most(8), CONDITIONS))

    def cells(self, obj: Object, now: float) -> list[Any]:
        taint = cells.spec(obj).get("taint", {})
        return [
            cells.name(obj),
            *(taint.get(name, "") for name in ("key", "value", "effect")),
            cells.since(taint.get("timeAdded"), now),
            cells.age(obj, now),
        ]
