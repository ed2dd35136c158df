"""Pure: the slices that mirror an Endpoints object, one for each address type and ports (endpointslicemirroring)."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager.endpoint_slices import MANAGED_BY, SERVICE_NAME, Changes, new_slice, ports_key
from kubette.kube_controller_manager.endpoints.plan import LEADER
from kubette.kube_controller_manager.service_pods import TRIGGER_TIME
from kubette.stdx import go_addresses
from kubette.stdx.mappings import get_in

MANAGER = "endpointslicemirroring-controller.k8s.io"
SKIP = "endpointslice.kubernetes.io/skip-mirror"
_OWN_ANNOTATIONS = (TRIGGER_TIME, "kubectl.kubernetes.io/last-applied-configuration")


@dataclass(slots=True)
class Mirror:
    """Holds the changes to write, and counts the addresses skipped as invalid or over the limit of a subset."""

    changes: Changes = field(default_factory=Changes)
    invalid: int = 0
    too_many: int = 0


@dataclass(slots=True)
class _Group:
    address_type: str
    ports: list[k8s.EndpointPort]
    endpoints: list[k8s.Endpoint] = field(default_factory=list)


def is_mirrored(endpoints: k8s.Endpoints, service: k8s.Service | None) -> bool:
    """Return whether the Service has no selector, and its Endpoints are not a leader lock and have no skip label."""
    if service is None or get_in(service, "spec", "selector"):
        return False
    return meta.labels(endpoints).get(SKIP) != "true" and LEADER not in meta.annotations(endpoints)


def plan_mirror(endpoints: k8s.Endpoints, existing: Sequence[k8s.EndpointSlice], per_subset_max: int) -> Mirror:
    """Plan the slices that mirror an Endpoints object. `existing` are the slices that mirror it already."""
    mirror = Mirror()
    groups = _groups(endpoints, per_subset_max, mirror)
    labels = {**meta.labels(endpoints), SERVICE_NAME: meta.name(endpoints), MANAGED_BY: MANAGER}
    annotations = {k: v for k, v in meta.annotations(endpoints).items() if k not in _OWN_ANNOTATIONS}
    # The slices of earlier Endpoints of this name get the new owner, or the garbage collector would take them.
    owners = [meta.controller_reference(endpoints, "v1", "Endpoints")]
    metadata: k8s.ObjectMeta = {"labels": labels, "annotations": annotations, "ownerReferences": owners}
    unused = list(existing)
    missing = []
    for key, group in groups.items():
        held = next((one for one in unused if _key(one["addressType"], one.get("ports")) == key), None)
        if held is None:
            missing.append(group)
            continue
        unused.remove(held)
        if not _says(held, group, metadata):
            mirror.changes.update.append(_rewritten(held, group, metadata))
    for group in missing:
        # Reuse a slice that would be deleted. Its ports can change, but its address type cannot.
        held = next((one for one in unused if one["addressType"] == group.address_type), None)
        if held is not None:
            unused.remove(held)
            mirror.changes.update.append(_rewritten(held, group, metadata))
        elif not meta.is_being_deleted(endpoints):
            mirror.changes.create.append(
                new_slice(endpoints, "Endpoints", group.address_type, group.endpoints, group.ports, metadata)
            )
    mirror.changes.delete += unused
    return mirror


def _groups(endpoints: k8s.Endpoints, per_subset_max: int, mirror: Mirror) -> dict[tuple[str, bytes], _Group]:
    groups: dict[tuple[str, bytes], _Group] = {}
    for subset in endpoints.get("subsets") or ():
        ports = [k8s.EndpointPort(name="") | port for port in subset.get("ports") or ()]
        added = 0
        for address, ready in _addresses(subset):
            if added >= per_subset_max:
                mirror.too_many += 1
                continue
            address_type = _address_type(address["ip"])
            if address_type is None:
                mirror.invalid += 1
                continue
            added += 1
            group = groups.setdefault(_key(address_type, ports), _Group(address_type, ports))
            found = _endpoint(address, ready)
            if found not in group.endpoints:
                group.endpoints.append(found)
    return groups


def _addresses(subset: k8s.EndpointSubset) -> Iterator[tuple[k8s.EndpointAddress, bool]]:
    for address in subset.get("addresses") or ():
        yield address, True
    for address in subset.get("notReadyAddresses") or ():
        yield address, False


def _address_type(ip: str) -> str | None:
    address = go_addresses.sloppy_ip_or_none(ip)
    return f"IPv{address.version}" if address else None


def _endpoint(address: k8s.EndpointAddress, ready: bool) -> k8s.Endpoint:
    found: k8s.Endpoint = {
        "addresses": [str(go_addresses.sloppy_ip_or_none(address["ip"]))],
        "conditions": {"ready": ready},
    }
    if address.get("targetRef"):
        found["targetRef"] = address["targetRef"]
    for name in ("nodeName", "hostname"):
        if address.get(name):
            found[name] = address[name]
    return found


def _key(address_type: str, ports: Sequence[k8s.EndpointPort] | None) -> tuple[str, bytes]:
    return address_type, ports_key(ports)


def _says(held: k8s.EndpointSlice, group: _Group, metadata: k8s.ObjectMeta) -> bool:
    has_metadata = all((held["metadata"].get(name) or None) == (value or None) for name, value in metadata.items())
    return has_metadata and held.get("endpoints") == group.endpoints


def _rewritten(held: k8s.EndpointSlice, group: _Group, metadata: k8s.ObjectMeta) -> k8s.EndpointSlice:
    return {**held, "metadata": held["metadata"] | metadata, "endpoints": group.endpoints, "ports": group.ports}
