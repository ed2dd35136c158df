"""Pure: which VolumeAttributesClasses a claim or a volume depends on."""

from kubette.api import quota
from kubette.apimachinery import k8s

FINALIZER = "kubernetes.io/vac-protection"


def classes_of(obj: k8s.PersistentVolumeClaim) -> tuple[str, ...]:
    """What it wishes for, what it has, and what it is changing to: the last two are a claim's."""
    return tuple(sorted(quota.attributes_classes(obj)))
