"""The RuntimeClass plugin applies a class's overhead and scheduling constraints to a pod (upstream:
plugin/pkg/admission/runtimeclass).
"""

from kubette.api import pod_resources
from kubette.apimachinery import k8s
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, ListerPlugin, forbidden
from kubette.kube_apiserver.admission.pods import OnPodCreate
from kubette.stdx.mappings import get_in


class RuntimeClass(OnPodCreate, ListerPlugin):
    name = "RuntimeClass"

    async def admit(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        assert attrs.object is not None
        spec = attrs.object["spec"]
        found: k8s.RuntimeClass | None = None
        name = spec.get("runtimeClassName")
        if name:
            found = await self._lister.get("node.k8s.io", "runtimeclasses", "", name)
            if found is None:
                raise forbidden(attrs, f'pod rejected: RuntimeClass "{name}" not found')
        overhead = get_in(found, "overhead", "podFixed")
        if overhead:
            if spec.get("overhead") and pod_resources.amounts(spec["overhead"]) != pod_resources.amounts(overhead):
                raise forbidden(attrs, "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead")
            spec["overhead"] = dict(overhead)
        elif spec.get("overhead"):
            raise forbidden(attrs, "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead")
        self._schedule(attrs, spec, (found or {}).get("scheduling") or {})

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
        more = [one for one in scheduling.get("tolerations") or () if one not in (spec.get("tolerations") or ())]
        if more:
            spec["tolerations"] = [*(spec.get("tolerations") or ()), *more]
