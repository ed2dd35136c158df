"""PodTopologyLabels: a pod knows the zone and region of its node by its own labels (upstream:
plugin/pkg/admission/podtopologylabels).
"""

from kubette.apimachinery import k8s
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, ListerPlugin, Operation

LABELS = ("topology.kubernetes.io/region", "topology.kubernetes.io/zone")


class PodTopologyLabels(ListerPlugin):
    """Of a pod that is made for a node, and of a Binding, whose labels become the pod's."""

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
        if not name or target.get("kind", "Node") != "Node":
            return
        node: k8s.Node | None = await self._lister.get("", "nodes", "", name)
        labels = (node or {}).get("metadata", {}).get("labels") or {}
        found = {key: labels[key] for key in LABELS if key in labels}
        if found:
            metadata = attrs.object["metadata"]
            metadata["labels"] = {**found, **(metadata.get("labels") or {})}
