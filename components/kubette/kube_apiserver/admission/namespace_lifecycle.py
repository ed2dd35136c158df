"""NamespaceLifecycle refuses new objects in a missing or terminating namespace, and protects the built-in ones."""

from kubette.apimachinery import k8s, status
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, ListerPlugin, Operation, forbidden
from kubette.stdx.mappings import get_in

_IMMORTAL = ("default", "kube-system", "kube-public")


class NamespaceLifecycle(ListerPlugin):
    name = "NamespaceLifecycle"

    async def admit(self, attrs: AdmissionAttributes) -> None:
        """Check the namespace. This changes nothing, but runs first so that no plugin acts on a doomed request."""
        if attrs.resource == "namespaces" and not attrs.group:
            if attrs.operation is Operation.delete and attrs.name in _IMMORTAL:
                raise forbidden(attrs, "this namespace may not be deleted")
            return
        # A review is about a namespace, it is not stored in one.
        if (
            attrs.operation is not Operation.create
            or not attrs.namespace
            or attrs.resource == "localsubjectaccessreviews"
        ):
            return
        namespace: k8s.Namespace | None = await self._lister.get("", "namespaces", "", attrs.namespace)
        if namespace is None:
            raise status.not_found("namespaces", attrs.namespace)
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
