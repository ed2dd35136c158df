"""NodeDeclaredFeatureValidator refuses a resize that needs a feature which the pod's kubelet does not declare."""

from collections.abc import Iterator

from kubette.apimachinery import k8s
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, ListerPlugin, forbidden
from kubette.stdx.mappings import get_in


class NodeDeclaredFeatureValidator(ListerPlugin):
    name = "NodeDeclaredFeatureValidator"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.subresource == "resize" and (attrs.group, attrs.resource) == ("", "pods")

    async def validate(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        assert attrs.object is not None
        assert attrs.old_object is not None
        name = attrs.object["spec"].get("nodeName")
        needed = set(_needed(attrs.object["spec"], attrs.old_object["spec"]))
        if not name or not needed:
            return
        node: k8s.Node | None = await self._lister.get("", "nodes", "", name)
        if node is None:
            raise forbidden(attrs, f'node "{name}" not found')
        if missing := needed.difference(get_in(node, "status", "declaredFeatures") or ()):
            listed = ", ".join(sorted(missing))
            raise forbidden(attrs, f'pod update requires features {listed} which are not available on node "{name}"')


def _needed(new: k8s.PodSpec, old: k8s.PodSpec) -> Iterator[str]:
    if new.get("resources") != old.get("resources"):
        yield "InPlacePodLevelResourcesVerticalScaling"
    for now, before in zip(new.get("initContainers") or (), old.get("initContainers") or (), strict=False):
        if before.get("restartPolicy") != "Always" and now.get("resources", {}) != before.get("resources", {}):
            yield "InPlacePodVerticalScalingInitContainers"
