"""Pure: which VolumeAttributesClasses a claim or a volume depends on."""

from kubette.apimachinery.objects import Object
from kubette.kube_controller_manager.objects import spec, status
from kubette.stdx.mappings import get_in

FINALIZER = "kubernetes.io/vac-protection"


def classes_of(obj: Object) -> tuple[str, ...]:
    """What it wishes for, what it has, and what it is changing to: the last two are a claim's."""
    changing = get_in(status(obj), "modifyVolumeStatus", "targetVolumeAttributesClassName")
    names = (spec(obj).get("volumeAttributesClassName"), status(obj).get("currentVolumeAttributesClassName"), changing)
    return tuple(sorted({name for name in names if name}))
