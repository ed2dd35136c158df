"""A resize that the pod's node could never grant is refused at once."""

from kubette.api import pod_resources
from kubette.apimachinery import k8s, meta, quantity, status
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, ListerPlugin, forbidden


class PodResizeValidator(ListerPlugin):
    name = "PodResizeValidator"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.subresource == "resize" and (attrs.group, attrs.resource) == ("", "pods")

    async def validate(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        assert attrs.object is not None
        assert attrs.old_object is not None
        spec = attrs.object["spec"]
        if not spec.get("nodeName") or spec == attrs.old_object["spec"]:
            return
        node: k8s.Node | None = await self._lister.get("", "nodes", "", spec["nodeName"])
        if node is None:
            raise forbidden(attrs, f'node "{spec["nodeName"]}" not found')
        if (system := meta.labels(node).get("kubernetes.io/os", "linux")) != "linux":
            raise _refusal(
                attrs,
                "UnsupportedPlatform",
                f'pod resize is only supported on linux nodes, node "{meta.name(node)}" is "{system}"',
            )
        sides = pod_resources.total(spec, "requests"), pod_resources.amounts(node.get("status", {}).get("allocatable"))
        lacking = []
        for name in ("cpu", "memory"):
            amounts = [side.get(name, quantity.parse("0")) for side in sides]
            wanted, there = (amount.milli_value if name == "cpu" else amount.value for amount in amounts)
            if wanted > there:
                lacking.append(f"{name}, requested: {wanted}, allocatable: {there}")
        if lacking:
            raise _refusal(
                attrs, "NodeCapacity", f"node didn't have enough allocatable resources: {'; '.join(lacking)}"
            )


def _refusal(attrs: AdmissionAttributes, cause: str, why: str) -> status.ApiError:
    error = forbidden(attrs, why)
    error.details["causes"] = [{"reason": cause}]
    return error
