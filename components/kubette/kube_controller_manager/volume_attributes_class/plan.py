"""Pure: which VolumeAttributesClasses a claim or a volume depends on."""

from kubette.api import quota
from kubette.apimachinery import k8s

FINALIZER = "kubernetes.io/vac-protection"


def classes_of(obj: k8s.PersistentVolumeClaim) -> tuple[str, ...]:
    """Return the class that the object wants, and for a claim also those that it has and is changing to."""
    return tuple(sorted(quota.attributes_classes(obj)))
