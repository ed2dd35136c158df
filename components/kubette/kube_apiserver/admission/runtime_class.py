"""The RuntimeClass plugin applies a class's overhead and scheduling constraints to a pod (upstream:
plugin/pkg/admission/runtimeclass).
"""

from kubette.api import pod_resources
from kubette.api.changes import Change
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s
from kubette.kube_apiserver.admission import pod_tolerations
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, ListerPlugin, forbidden
from kubette.kube_apiserver.admission.pods import OnPodCreate
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.mappings import get_in

_EMPTY_OVERHEAD_IS_NONE = Change(38)


class RuntimeClass(OnPodCreate, ListerPlugin):
    name = "RuntimeClass"

    def __init__(self, lister: Lister, minor: int = NEWEST_MINOR) -> None:
        super().__init__(lister)
        self._minor = minor

    async def admit(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        assert attrs.object is not None
        spec = attrs.object["spec"]
        found = await self._class_of(attrs, spec)
        if "overhead" in found and spec.get("overhead"):
            _check_overhead(attrs, spec, found)
        if overhead := get_in(found, "overhead", "podFixed"):
            spec["overhead"] = dict(overhead)
        if "scheduling" in found:
            self._schedule(attrs, spec, found["scheduling"])

    async def validate(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        assert attrs.object is not None
        spec = attrs.object["spec"]
        found = await self._class_of(attrs, spec)
        if "overhead" in found:
            _check_overhead(attrs, spec, found)
        elif "overhead" in spec or (
            not _EMPTY_OVERHEAD_IS_NONE.is_in(self._minor) and attrs.request.has_empty_overhead
        ):
            raise forbidden(attrs, "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead")

    async def _class_of(self, attrs: AdmissionAttributes, spec: k8s.PodSpec) -> k8s.RuntimeClass:
        """Return the pod's class, which is empty if the pod names none."""
        name = spec.get("runtimeClassName")
        if not name:
            return {}
        found: k8s.RuntimeClass | None = await self._lister.get("node.k8s.io", "runtimeclasses", "", name)
        if found is None:
            raise forbidden(attrs, f'pod rejected: RuntimeClass "{name}" not found')
        return found

    @staticmethod
    def _schedule(attrs: AdmissionAttributes, spec: k8s.PodSpec, scheduling: k8s.Scheduling) -> None:
        """Add the class's node selector and tolerations to the pod's own."""
        wanted = scheduling.get("nodeSelector") or {}
        selector = spec.get("nodeSelector") or {}
        for key, value in sorted(wanted.items()):
            if selector.get(key, value) != value:
                conflict = (
                    f"runtimeClass.scheduling.nodeSelector[{key}] = {value}; pod.spec.nodeSelector[{key}] "
                    f"= {selector[key]}"
                )
                raise forbidden(attrs, f"conflict: {conflict}")
        if wanted:
            spec["nodeSelector"] = {**selector, **wanted}
        pod_tolerations.add(spec, scheduling.get("tolerations") or [])


def _check_overhead(attrs: AdmissionAttributes, spec: k8s.PodSpec, runtime_class: k8s.RuntimeClass) -> None:
    if pod_resources.amounts(spec.get("overhead")) != pod_resources.amounts(runtime_class["overhead"].get("podFixed")):
        raise forbidden(attrs, "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead")
