"""DefaultIngressClass: an Ingress that names no class gets the default one."""

from kubette.kube_apiserver.admission.defaults import newest_default
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, Plugin
from kubette.kube_apiserver.lister import Lister

_DEFAULT = "ingressclass.kubernetes.io/is-default-class"
_OLD_WAY = "kubernetes.io/ingress.class"  # an annotation that named the class before there was a field


class DefaultIngressClass(Plugin):
    name = "DefaultIngressClass"

    def __init__(self, lister: Lister) -> None:
        self._lister = lister

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.operation is Operation.create and (attrs.group, attrs.resource, attrs.subresource) == (
            "networking.k8s.io",
            "ingresses",
            "",
        )

    async def admit(self, attrs: AdmissionAttributes) -> None:
        assert attrs.object is not None
        spec = attrs.object.get("spec") or {}
        if "ingressClassName" in spec or _OLD_WAY in (attrs.object["metadata"].get("annotations") or {}):
            return
        name = newest_default(await self._lister.list("networking.k8s.io", "ingressclasses"), _DEFAULT)
        if name is not None:
            attrs.object["spec"] = {**spec, "ingressClassName": name}
