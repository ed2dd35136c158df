"""DefaultIngressClass: an Ingress that names no class gets the default one."""

from kubette.apimachinery import k8s
from kubette.kube_apiserver.admission.defaults import newest_default
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, ListerPlugin

_DEFAULT = "ingressclass.kubernetes.io/is-default-class"
_OLD_WAY = "kubernetes.io/ingress.class"  # an annotation that named the class before there was a field


class DefaultIngressClass(ListerPlugin):
    name = "DefaultIngressClass"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.creates("networking.k8s.io", "ingresses")

    async def admit(self, attrs: AdmissionAttributes[k8s.Ingress]) -> None:
        assert attrs.object is not None
        spec = attrs.object.get("spec") or {}
        if "ingressClassName" in spec or _OLD_WAY in (attrs.object["metadata"].get("annotations") or {}):
            return
        name = newest_default(await self._lister.list("networking.k8s.io", "ingressclasses"), _DEFAULT)
        if name is not None:
            attrs.object["spec"] = {**spec, "ingressClassName": name}
