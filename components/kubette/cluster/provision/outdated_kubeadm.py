"""Adapts the user's kubeadm patches where the cluster's kubeadm would refuse them, and says so.

A configuration file of `kubette up` often outlives the release that it was written for. kubeadm typed by hand gets no
such help.
"""

from collections.abc import Iterator, Mapping

from kubette.api import releases
from kubette.cluster.provision.kubeadm_patches import Document, Patch
from kubette.kubeadm.configuration import config, feature_gates, patches, schemas
from kubette.machines import spec

_FALLBACK_ALGORITHM = "ECDSA-P256"


def adapted(cluster: spec.Cluster, document: Document) -> tuple[Document, list[str]]:
    """Return a patched ClusterConfiguration without what its kubeadm lacks, and a sentence on each change."""
    minor = releases.parse(cluster.kubernetes_version).minor
    result = dict(document)
    facts = []
    gates = document.get("featureGates")
    if isinstance(gates, Mapping):  # Otherwise kubeadm says that the field has the wrong type.
        removed = [name for name in gates if feature_gates.is_removed(name, minor)]
        result["featureGates"] = {name: value for name, value in gates.items() if name not in removed}
        facts += [f"the real kubeadm 1.{minor} refuses its feature gate {name}, which is left out" for name in removed]
        if feature_gates.ECDSA in removed and gates[feature_gates.ECDSA]:
            result["encryptionAlgorithm"] = _FALLBACK_ALGORITHM
    algorithm = result.get("encryptionAlgorithm")
    if algorithm in config.ENCRYPTION_ALGORITHMS and algorithm not in config.encryption_algorithms(minor):
        result["encryptionAlgorithm"] = _FALLBACK_ALGORITHM
        facts.append(f"the real kubeadm 1.{minor} refuses {algorithm}, so the keys are {_FALLBACK_ALGORITHM}")
    return result, facts


def of_patch(cluster: spec.Cluster, patch: Patch) -> Iterator[str]:
    """Yield a sentence if the cluster's kubeadm lacks the patch's version or its target."""
    minor = releases.parse(cluster.kubernetes_version).minor
    if "target" in patch and patch["target"] not in patches.targets(minor):
        yield f"kubeadm 1.{minor} has no patch target {patch['target']}, and skips that patch"
    if patch.get("apiVersion") == f"{schemas.GROUP}/v1beta3" and schemas.last_reader("v1beta3", minor):
        yield f"the real kubeadm 1.{minor} refuses {patch['apiVersion']}, so such patches are converted to v1beta4"
