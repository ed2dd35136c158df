"""LimitRanger: defaults and bounds of a namespace for containers, pods and claims."""

from kubette.api.changes import Change
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import field_errors, k8s, meta
from kubette.kube_apiserver.admission import limit_range
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, ListerPlugin, Operation, forbidden
from kubette.kube_apiserver.lister import Lister

_SKIPS_UNCHANGED = Change(38)  # An update may keep an amount that a newer limit forbids.


class LimitRanger(ListerPlugin):
    """Runs when a pod is created or resized, and whenever a claim is written.

    No other write changes their resources.
    """

    name = "LimitRanger"

    def __init__(self, lister: Lister, minor: int = NEWEST_MINOR) -> None:
        super().__init__(lister)
        self._minor = minor

    def handles(self, attrs: AdmissionAttributes) -> bool:
        if attrs.group or attrs.operation not in (Operation.create, Operation.update):
            return False
        if attrs.old_object is not None and meta.is_being_deleted(attrs.old_object):
            return False  # A newer limit must not keep a claim from losing its finalizers.
        if attrs.resource == "pods":
            return attrs.subresource == ("resize" if attrs.operation is Operation.update else "")
        return attrs.resource == "persistentvolumeclaims" and not attrs.subresource

    async def _items(self, namespace: str) -> list[k8s.LimitRangeItem]:
        return [
            item
            for each in await self._lister.list("", "limitranges", namespace)
            for item in each.get("spec", {}).get("limits") or ()
        ]

    async def admit(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        if attrs.resource == "pods" and attrs.object is not None:
            limit_range.set_defaults(attrs.object, await self._items(attrs.namespace))

    async def validate(self, attrs: AdmissionAttributes) -> None:
        assert attrs.object is not None
        check = limit_range.of_pod if attrs.resource == "pods" else limit_range.of_claim
        old = attrs.old_object if _SKIPS_UNCHANGED.is_in(self._minor) else None
        faults = check(attrs.object, await self._items(attrs.namespace), old)
        if faults:
            raise forbidden(attrs, field_errors.joined(faults))
