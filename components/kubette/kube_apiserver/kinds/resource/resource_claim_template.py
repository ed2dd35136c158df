"""Pure: templates from which each pod gets a claim for devices of its own."""

from functools import partial
from typing import Any

from kubette.apimachinery import object_meta
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.resource import device_requests
from kubette.kube_apiserver.kinds.shared.rules import (
    Errors,
    struct,
)
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable


class ResourceClaimTemplateStrategy(Strategy):
    gated = device_requests.gated("spec.spec")
    printer_columns = cells.columns("Name", "Age")

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("metadata", {})
        device_requests.default(spec.setdefault("spec", {}))

    def validate_spec(self, obj: Object) -> Errors:
        return struct(metadata=object_meta.of_template, spec=partial(device_requests.validate, self.minor))(obj["spec"], "spec")

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return immutable(obj["spec"], old["spec"], "spec")

    def cells(self, obj: Object, now: float) -> list[Any]:
        return [cells.name(obj), cells.age(obj, now)]
