"""Pure: computes the file of a `clusterTrustBundle` in a projected volume (kubelet/clustertrustbundle)."""

from collections.abc import Iterable

from kubette.apimachinery import k8s, meta, selectors
from kubette.component_base.crypto.go_x509 import certificates
from kubette.kubelet.volumes.payloads import VolumeError


def of_source(source: k8s.ClusterTrustBundleProjection, bundles: Iterable[k8s.ClusterTrustBundle]) -> str:
    """Return each certificate of the selected bundles once. Raises VolumeError."""
    if name := source.get("name"):
        chosen = [one for one in bundles if meta.name(one) == name]
        absence = f'while getting ClusterTrustBundle: clustertrustbundle.certificates.k8s.io "{name}" not found'
    else:
        selector = selectors.from_label_selector(source.get("labelSelector"))  # An absent one selects nothing.
        of_signer = [one for one in bundles if one["spec"].get("signerName") == source["signerName"]]
        chosen = [one for one in of_signer if selector.matches(meta.labels(one))]
        absence = "combination of signerName and labelSelector matched zero ClusterTrustBundles"
    if not chosen and not source.get("optional"):
        raise VolumeError(absence)
    anchors: set[str] = set()
    for bundle in chosen:
        anchors.update(certificates_in(bundle["spec"]["trustBundle"]))
    return "".join(sorted(anchors))


def certificates_in(text: str) -> list[str]:
    """Return the PEM blocks in their usual form, without the comments between them. Raises ValueError."""
    return [one.pem().decode() for one in certificates.parse_pem(text.encode())]
