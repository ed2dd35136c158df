"""Pure: the names and rules for CSI volumes on which the kubelet, the scheduler and the controllers must agree."""

import hashlib

from kubette.apimachinery import k8s
from kubette.stdx.mappings import get_in


def unique_name(driver: str, handle: str) -> str:
    """Return a volume's name in a node's `volumesInUse` and `volumesAttached`."""
    return f"kubernetes.io/csi/{driver}^{handle}"


def attachment_name(driver: str, handle: str, node: str) -> str:
    return "csi-" + hashlib.sha256(f"{handle}{driver}{node}".encode()).hexdigest()


def requires_attachment(driver: k8s.CSIDriver | None) -> bool:
    """Return whether a driver's volumes must be attached. They must unless its CSIDriver says otherwise."""
    return get_in(driver, "spec", "attachRequired") is not False
