"""Pure: taints that an administrator puts on devices, beside those of their drivers."""

from collections.abc import Callable

from kubette.api.changes import Change
from kubette.api.validation.rules import (
    LABEL,
    all_of,
    at_most,
    optional,
    struct,
)
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.resource import devices
from kubette.kube_apiserver.kinds.shared.conditions import condition_list
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Context, Strategy
from kubette.stdx.mappings import get_in

_WARNS_OF_EMPTY_SELECTOR = Change(38)
_SELECTOR = struct(driver=optional(devices.driver), pool=optional(devices.POOL), device=optional(LABEL))


class DeviceTaintRuleStrategy(Strategy[k8s.DeviceTaintRule]):
    status_keeps = USER_METADATA
    rechecks_name = False
    has_generation = True
    initial_status = {}
    printer_columns = cells.columns("Name", "Key", "Value", "Effect", "TimeAdded", "Age")

    def default(self, obj: k8s.DeviceTaintRule) -> None:
        obj.setdefault("spec", {}).setdefault("taint", {})

    def settle_defaults(
        self, obj: k8s.DeviceTaintRule, old: k8s.DeviceTaintRule | None, now: Callable[[], str]
    ) -> None:
        devices.stamp(obj["spec"]["taint"], now())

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
        spec = Field(obj)["spec"]
        errors = spec.check(struct(deviceSelector=_SELECTOR, taint=devices.taint(self.minor)))
        return errors + _all_devices(spec["deviceSelector"])

    def warnings(self, obj: k8s.DeviceTaintRule, old: k8s.DeviceTaintRule | None = None) -> list[str]:
        selector = Field(obj)["spec"]["deviceSelector"]
        if selector.value != {} or not _WARNS_OF_EMPTY_SELECTOR.is_in(self.minor):
            return []
        return selector.warning(
            "an empty selector matches every device from every driver in the cluster; "
            "set `all: true` to make this explicit and silence this warning"
        )

    def validate_status(self, obj: k8s.DeviceTaintRule, old: k8s.DeviceTaintRule) -> Errors:
        return Field(obj)["status"]["conditions"].check(all_of(at_most(8), condition_list(self.minor)))

    def cells(self, obj: k8s.DeviceTaintRule, now: float) -> list[object]:
        taint = get_in(obj, "spec", "taint", default={})
        return [
            cells.name(obj),
            *(taint.get(name, "") for name in ("key", "value", "effect")),
            cells.since(taint.get("timeAdded"), now),
            cells.age(obj, now),
        ]


def _all_devices(selector: Field) -> Errors:
    if not selector["all"].is_set:
        return []
    errors = [] if selector["all"] else selector["all"].invalid("must not be equal to false")
    for name in ("driver", "pool", "device"):
        errors += selector[name].forbidden("may not be set when all is set") if selector[name].is_set else []
    return errors
