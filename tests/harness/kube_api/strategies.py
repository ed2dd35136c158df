"""Objects as the API server would store or refuse them, without the server."""

from kubette.api.kinds import KindTable
from kubette.apimachinery.objects import Object
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds.lookup import strategy_for
from kubette.kube_apiserver.kinds.strategy import Context, Strategy

LATEST = 37


def strategy(resource: str, minor: int = LATEST) -> Strategy:
    kind = KindTable(minor).find(resource)
    assert kind is not None
    return strategy_for(kind, minor=minor)


def created(resource: str, obj: Object, minor: int = LATEST) -> Object:
    """The object with its defaults, prepared for its creation."""
    found = strategy(resource, minor)
    obj.setdefault("metadata", {"name": "x", "uid": "u"} | ({"namespace": "default"} if found.kind.namespaced else {}))
    found.default(obj)
    found.prepare_for_create(obj, Context(FeatureGates(f"v1.{minor}.0"), now="2026-01-01T00:00:00Z", minor=minor))
    return obj


def complaints(resource: str, obj: Object, minor: int = LATEST) -> list[str]:
    """What a creation is refused for."""
    return [str(error) for error in strategy(resource, minor).validate(created(resource, obj, minor))]
