"""Pure: what the two controllers of EndpointSlices share: labels, new slices, and the list of writes."""

from collections.abc import Sequence
from dataclasses import dataclass, field

import orjson

from kubette.apimachinery import k8s, meta

SERVICE_NAME = "kubernetes.io/service-name"
MANAGED_BY = "endpointslice.kubernetes.io/managed-by"


@dataclass(slots=True)
class Changes:
    """The slices to create, update and delete. Each is a complete object, and is written once."""

    create: list[k8s.EndpointSlice] = field(default_factory=list)
    update: list[k8s.EndpointSlice] = field(default_factory=list)
    delete: list[k8s.EndpointSlice] = field(default_factory=list)


def ports_key(ports: Sequence[k8s.EndpointPort] | None) -> bytes:
    """Return a key that is equal for equal sets of ports."""
    found = sorted(
        (p.get("name") or "", p.get("port") or 0, p.get("protocol") or "TCP", p.get("appProtocol") or "")
        for p in ports or ()
    )
    return orjson.dumps(found)


def new_slice(
    owner: k8s.KubeObject,
    owner_kind: str,
    address_type: str,
    endpoints: list[k8s.Endpoint],
    ports: list[k8s.EndpointPort],
    metadata: k8s.ObjectMeta,
) -> k8s.EndpointSlice:
    """Return a new slice for the Service that is named like the owner. `metadata` has its labels and annotations."""
    metadata = {
        "generateName": meta.name(owner)[:57] + "-",
        "namespace": meta.namespace(owner),
        "ownerReferences": [meta.controller_reference(owner, "v1", owner_kind)],
        **metadata,
    }
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": metadata,
        "addressType": address_type,
        "endpoints": endpoints,
        "ports": ports,
    }
