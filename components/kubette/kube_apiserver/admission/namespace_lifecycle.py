"""NamespaceLifecycle refuses new objects in a missing or terminating namespace, and protects the built-in ones."""

from kubette.api.changes import Change
from kubette.apimachinery import k8s, status
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, ListerPlugin, Operation, forbidden
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.mappings import get_in

_IMMORTAL = ("default", "kube-system", "kube-public")
_ALLOWS_EVERY_UPDATE = Change(37)


class NamespaceLifecycle(ListerPlugin):
    name = "NamespaceLifecycle"

    def __init__(self, lister: Lister, minor: int) -> None:
        super().__init__(lister)
        self._checks_updates = not _ALLOWS_EVERY_UPDATE.is_in(minor)

    async def admit(self, attrs: AdmissionAttributes) -> None:
        """Check the namespace. This changes nothing, but runs first so that no plugin acts on a doomed request."""
        if attrs.resource == "namespaces" and not attrs.group:
            if attrs.operation is Operation.delete and attrs.name in _IMMORTAL:
                raise forbidden(attrs, "this namespace may not be deleted")
            return
        # A review is about a namespace, it is not stored in one.
        if not attrs.namespace or attrs.resource == "localsubjectaccessreviews":
            return
        is_update = attrs.operation is Operation.update
        if attrs.operation is not Operation.create and not (is_update and self._checks_updates):
            return
        namespace: k8s.Namespace | None = await self._lister.get("", "namespaces", "", attrs.namespace)
        if namespace is None:
            raise status.not_found("namespaces", attrs.namespace)
        if is_update:
            return
        if get_in(namespace, "status", "phase") == "Terminating" or namespace["metadata"].get("deletionTimestamp"):
            error = forbidden(
                attrs, f"unable to create new content in namespace {attrs.namespace} because it is being terminated"
            )
            error.details.setdefault("causes", []).append(
                {
                    "reason": "NamespaceTerminating",
                    "message": f"namespace {attrs.namespace} is being terminated",
                    "field": "metadata.namespace",
                }
            )
            raise error
