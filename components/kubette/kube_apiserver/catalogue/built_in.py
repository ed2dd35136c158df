"""Defines each built-in kind of a release from its row of `api.kinds`, its schema, its strategy and its store."""

from collections.abc import Callable, Iterator

from kubette.api.kinds import Kind, KindTable
from kubette.apimachinery.schema import Schemas
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver import deprecation
from kubette.kube_apiserver.catalogue.definition import Definition
from kubette.kube_apiserver.kinds import lookup
from kubette.kube_apiserver.storage.store import Store


def definitions(
    table: KindTable,
    schemas: Schemas,
    store_of: Callable[[Kind], Store],
    disabled: frozenset[str],
    features: FeatureGates | None = None,
) -> Iterator[Definition]:
    """Yield the built-in definitions. `disabled` has the group-versions and resources that --runtime-config omits."""
    stores: dict[str, Store] = {}
    for kind in table.kinds:
        stored = table.by_resource(kind.stored_gv.group, kind.stored_gv.version, kind.resource) or kind
        if kind.stored and stored.storage_prefix not in stores:
            stores[stored.storage_prefix] = store_of(stored)
        schema = schemas.for_gvk(*kind.gvk)
        strategy = lookup.strategy_for(stored, kind, table.minor, features)
        yield Definition(
            kind,
            stored,
            schema,
            strategy,
            stores.get(stored.storage_prefix),
            table.minor,
            deprecation.warning(kind, table.minor),
            is_served=disabled.isdisjoint((kind.api_version, f"{kind.api_version}/{kind.resource}")),
            versions=tuple({one.api_version for one in table.kinds if one.group == kind.group}),
        )
