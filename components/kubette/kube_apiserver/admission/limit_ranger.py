"""LimitRanger: defaults and bounds of a namespace for containers, pods and claims."""

from typing import Any

from kubette.kube_apiserver.admission import limit_range
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, Plugin, forbidden
from kubette.kube_apiserver.lister import Lister


class LimitRanger(Plugin):
    """Asked when a pod is made or resized, and whenever a claim is written: nothing else changes what they take."""

    name = "LimitRanger"

    def __init__(self, lister: Lister) -> None:
        self._lister = lister

    def handles(self, attrs: AdmissionAttributes) -> bool:
        if attrs.group or attrs.operation not in (Operation.create, Operation.update):
            return False
        if attrs.resource == "pods":
            return attrs.subresource == ("resize" if attrs.operation is Operation.update else "")
        return attrs.resource == "persistentvolumeclaims" and not attrs.subresource

    async def _items(self, namespace: str) -> list[dict[str, Any]]:
        return [
            item
            for each in await self._lister.list("", "limitranges", namespace)
            for item in each["spec"].get("limits") or ()
        ]

    async def admit(self, attrs: AdmissionAttributes) -> None:
        if attrs.resource == "pods" and attrs.object is not None:
            limit_range.set_defaults(attrs.object, await self._items(attrs.namespace))

    async def validate(self, attrs: AdmissionAttributes) -> None:
        assert attrs.object is not None
        check = limit_range.of_pod if attrs.resource == "pods" else limit_range.of_claim
        faults = check(attrs.object, await self._items(attrs.namespace))
        if faults:
            raise forbidden(attrs, faults[0] if len(faults) == 1 else f"[{', '.join(faults)}]")
