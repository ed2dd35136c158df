"""Devices that others use may be claimed only in a namespace that is labelled for it.

Upstream does this in the validation of claims, so it cannot be switched off. Here validation reads no other objects.
"""

from typing import Any

from kubette.apimachinery import field_errors, meta, status
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, ListerPlugin

LABEL = "resource.kubernetes.io/admin-access"


class DeviceAdminAccess(ListerPlugin):
    name = "DeviceAdminAccess"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.group == "resource.k8s.io" and attrs.resource in ("resourceclaims", "resourceclaimtemplates")

    async def validate(self, attrs: AdmissionAttributes) -> None:
        before = _asking(attrs.old_object or {})
        new = [path for path in _asking(attrs.object or {}) if path not in before]
        if (
            new
            and meta.labels(await self._lister.get("", "namespaces", "", attrs.namespace) or {}).get(LABEL) != "true"
        ):
            why = f"admin access to devices requires the `{LABEL}: true` label on the containing namespace"
            raise status.invalid(f"{attrs.kind}.{attrs.group}", attrs.name, [field_errors.forbidden(new[0], why)])


def _asking(obj: dict[str, Any]) -> list[str]:
    """Return the paths of the fields in which a claim or a template asks for admin access."""
    spec = obj.get("spec", {})
    lists = {
        "spec.devices.requests": [
            one.get("exactly", {}) for one in spec.get("spec", spec).get("devices", {}).get("requests", ())
        ],
        "status.allocation.devices.results": obj.get("status", {})
        .get("allocation", {})
        .get("devices", {})
        .get("results", ()),
    }
    return [
        f"{path}[{index}].adminAccess"
        for path, items in lists.items()
        for index, item in enumerate(items)
        if item.get("adminAccess")
    ]
