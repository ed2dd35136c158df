"""Pure: whether a bound claim has become too small for its own wish."""

from kubette.apimachinery import quantity
from kubette.apimachinery.objects import Object
from kubette.kube_controller_manager.objects import spec, status

WAITING = "waiting for an external controller to expand this PVC"


def requested(claim: Object) -> quantity.Quantity:
    return quantity.parse((spec(claim).get("resources") or {}).get("requests", {}).get("storage", "0"))


def wants_more(claim: Object) -> bool:
    held = quantity.parse((status(claim).get("capacity") or {}).get("storage", "0"))
    return status(claim).get("phase") == "Bound" and requested(claim) > held
