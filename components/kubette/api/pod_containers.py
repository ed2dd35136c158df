"""Pure: the containers of a pod's spec, one kind after the other (upstream's podutil.VisitContainers)."""

from collections.abc import Iterator

from kubette.apimachinery.objects import Object


def all_containers(spec: Object) -> Iterator[Object]:
    yield from without_ephemeral(spec)
    yield from spec.get("ephemeralContainers") or ()


def without_ephemeral(spec: Object) -> Iterator[Object]:
    """Those that the pod was made with, whose resources count."""
    yield from spec.get("initContainers") or ()
    yield from spec.get("containers") or ()
