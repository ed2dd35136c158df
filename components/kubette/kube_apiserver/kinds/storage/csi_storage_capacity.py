"""Pure: how much room a class of storage has, and where."""

from kubette.api.changes import Change
from kubette.api.validation import field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, names, object_meta, quantity
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds.shared import node_labels
from kubette.kube_apiserver.kinds.strategy import Strategy

_REQUIRES_CLASS = Change(38)


class CSIStorageCapacityStrategy(Strategy[k8s.CSIStorageCapacity]):
    allow_unconditional_update = False

    def validate_spec(self, obj: k8s.CSIStorageCapacity) -> Errors:
        new = Field(obj)
        errors = new["nodeTopology"].check(object_meta.label_selector)
        class_name = new["storageClassName"]
        errors += (
            class_name.required()
            if not class_name and _REQUIRES_CLASS.is_in(self.minor)
            else class_name.text(names.dns1123_subdomain)
        )
        if quantity.parse(obj.get("capacity", "0")).nanos < 0:
            errors += new["capacity"].invalid(field_checks.NOT_NEGATIVE)
        return errors

    def validate_transition(self, obj: k8s.CSIStorageCapacity, old: k8s.CSIStorageCapacity) -> Errors:
        errors = Field(obj)["nodeTopology"].same_as(Field(old)["nodeTopology"])
        return errors + Field(obj)["storageClassName"].otherwise("").same_as(Field(old)["storageClassName"])

    def warnings(self, obj: k8s.CSIStorageCapacity, old: k8s.CSIStorageCapacity | None = None) -> list[str]:
        deprecated = node_labels.deprecated(self.minor)
        selector = Field(obj)["nodeTopology"]
        texts: list[str] = []
        for requirement in selector["matchExpressions"]:
            if (key := requirement["key"]).value in deprecated:
                texts += key.warning(f"{key.value} is {deprecated[key.value]}")
        for label in selector["matchLabels"].value or ():
            if label in deprecated:
                texts += selector["matchLabels"][label].warning(deprecated[label])
        return texts
