"""PodTopologyLabels labels a pod with the zone and region of its node (upstream:
plugin/pkg/admission/podtopologylabels).
"""

from kubette.apimachinery import k8s
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, ListerPlugin, Operation

LABELS = ("topology.kubernetes.io/region", "topology.kubernetes.io/zone")


class PodTopologyLabels(ListerPlugin):
    """Labels a pod that is created with a node name, or a Binding, whose labels are copied to the pod."""

    name = "PodTopologyLabels"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return (
            attrs.operation is Operation.create
            and (attrs.group, attrs.resource) == ("", "pods")
            and attrs.subresource in ("", "binding")
        )

    async def admit(self, attrs: AdmissionAttributes) -> None:
        assert attrs.object is not None
        target = attrs.object.get("target") or {}
        name = target.get("name") if attrs.subresource == "binding" else attrs.object["spec"].get("nodeName")
        if not name or (attrs.subresource and target.get("kind") != "Node"):
            return
        node: k8s.Node | None = await self._lister.get("", "nodes", "", name)
        labels = (node or {}).get("metadata", {}).get("labels") or {}
        found = {key: labels[key] for key in LABELS if key in labels}
        if found:
            metadata = attrs.object["metadata"]
            metadata["labels"] = {**(metadata.get("labels") or {}), **found}
