"""Pure: decides whether a bound claim requests more than its capacity."""

from kubette.apimachinery import k8s, quantity
from kubette.kube_controller_manager.objects import spec, status
from kubette.stdx.mappings import get_in

WAITING = "waiting for an external controller to expand this PVC"


def requested(claim: k8s.PersistentVolumeClaim) -> quantity.Quantity:
    return quantity.parse(get_in(spec(claim), "resources", "requests", default={}).get("storage", "0"))


def wants_more(claim: k8s.PersistentVolumeClaim) -> bool:
    held = quantity.parse(get_in(status(claim), "capacity", "storage", default="0"))
    return status(claim).get("phase") == "Bound" and requested(claim) > held
