"""Pure: which EndpointSlices a service should have, with as few writes as possible (upstream's endpointslice
reconciler).

Slices of one address type whose endpoints share their ports form a group. Within a group endpoints stay where they are;
removed ones leave, changed ones are replaced in place, new ones fill slices that are written anyway, then a new slice.
"""

from collections.abc import Mapping, Sequence

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import pods, service_pods
from kubette.kube_controller_manager.endpoint_slices import MANAGED_BY, SERVICE_NAME, Changes, new_slice, ports_key
from kubette.kube_controller_manager.endpointslice import topology
from kubette.kube_controller_manager.objects import spec
from kubette.stdx import ip_family
from kubette.stdx.mappings import get_in

MANAGER = "endpointslice-controller.k8s.io"

_RESERVED_LABELS = frozenset({SERVICE_NAME, MANAGED_BY, service_pods.HEADLESS})


def address_types(service: k8s.Service) -> list[str]:
    families = spec(service).get("ipFamilies")
    if families:
        return list(families)
    cluster_ip = spec(service).get("clusterIP") or ""
    if cluster_ip in ("", "None"):
        return ["IPv4", "IPv6"]
    return [ip_family.in_api(cluster_ip).name]


def endpoint(service: k8s.Service, pod: k8s.Pod, address_type: str, zones: Mapping[str, str]) -> k8s.Endpoint | None:
    """Return the pod's endpoint, or None if it has no address of that type. `zones` maps nodes to zones."""
    addresses = service_pods.ips_of_family(pod, address_type)
    if not addresses:
        return None
    serving = pods.is_ready(pod)
    terminating = meta.is_being_deleted(pod)
    publish = bool(spec(service).get("publishNotReadyAddresses"))
    found: k8s.Endpoint = {
        "addresses": addresses[:1],
        "conditions": {
            "ready": publish or (serving and not terminating),
            "serving": serving,
            "terminating": terminating,
        },
        "targetRef": service_pods.target_reference(pod),
    }
    node = spec(pod).get("nodeName")
    if node:
        found["nodeName"] = node
        if zones.get(node):
            found["zone"] = zones[node]
    host = service_pods.hostname(service, pod)
    if host:
        found["hostname"] = host
    distribution = None if topology.is_automatic(service) else spec(service).get("trafficDistribution")
    if found["conditions"]["ready"] and (hints := _hints(distribution, found)):
        found["hints"] = hints
    return found


def ready_endpoints(
    service: k8s.Service, members: Sequence[k8s.Pod], address_type: str, zones: Mapping[str, str]
) -> list[k8s.Endpoint]:
    found = [endpoint(service, pod, address_type, zones) for pod in members]
    return [one for one in found if one is not None and one["conditions"]["ready"]]


def _hints(distribution: str | None, one: k8s.Endpoint) -> k8s.EndpointHints:
    """Return the zone and the node that should prefer this endpoint (upstream: endpointslice/trafficdist)."""
    hints: k8s.EndpointHints = {}
    if distribution in ("PreferClose", "PreferSameZone", "PreferSameNode") and one.get("zone"):
        hints["forZones"] = [{"name": one["zone"]}]
    if distribution == "PreferSameNode" and one.get("nodeName"):
        hints["forNodes"] = [{"name": one["nodeName"]}]
    return hints


def labels(service: k8s.Service) -> dict[str, str]:
    found = {k: v for k, v in meta.labels(service).items() if k not in _RESERVED_LABELS}
    found |= {SERVICE_NAME: meta.name(service), MANAGED_BY: MANAGER}
    if service_pods.is_headless(service):
        found[service_pods.HEADLESS] = ""
    return found


def _identity(one: k8s.Endpoint) -> tuple[str, str]:
    """Identify an endpoint by its pod and its address."""
    return get_in(one, "targetRef", "uid", default=""), ",".join(one["addresses"])


def _same(one: k8s.Endpoint, other: k8s.Endpoint) -> bool:
    fields = ("conditions", "nodeName", "zone", "hostname", "hints")
    return all((one.get(f) or None) == (other.get(f) or None) for f in fields)


def plan_slices(
    service: k8s.Service,
    members: Sequence[k8s.Pod],
    existing: Sequence[k8s.EndpointSlice],
    zones: Mapping[str, str],
    per_slice_max: int,
    zone_hints: Mapping[str, str] | None = None,
) -> Changes:
    """Plan the writes. `existing` are the slices that we manage, and `zone_hints` come from `topology.allocate`."""
    plan = Changes()
    metadata: k8s.ObjectMeta = {"labels": labels(service)}
    if moment := service_pods.trigger_time(service, members):
        metadata["annotations"] = {service_pods.TRIGGER_TIME: moment}
    types = address_types(service)
    existing = [one for one in existing if not meta.is_being_deleted(one)]
    # The slices of an earlier service of this name are replaced, because the garbage collector is about to delete them.
    plan.delete += [one for one in existing if one["addressType"] not in types or not _is_owned(one, service)]
    for address_type in types:
        slices = [s for s in existing if s["addressType"] == address_type and _is_owned(s, service)]
        groups, group_ports = _group(service, members, address_type, zones, zone_hints or {})
        before = len(plan.create)
        by_key: dict[bytes, list[k8s.EndpointSlice]] = {}
        for one in slices:
            by_key.setdefault(ports_key(one.get("ports")), []).append(one)
        # A group whose ports nobody serves any more ends; its slices are reused for new ones of the same service below.
        for key, stale in by_key.items():
            if key not in groups:
                plan.delete += stale
        for key, wanted in groups.items():
            _fill(plan, service, address_type, group_ports[key], wanted, by_key.get(key, []), metadata, per_slice_max)
        deleted = {id(each) for each in plan.delete}
        kept = [each for each in slices if id(each) not in deleted]
        if not kept and len(plan.create) == before:
            # An empty slice shows that the Service has no endpoints. Without any slice, it would look as if it had not
            # been synced.
            placeholder = next((s for s in slices if not s.get("ports")), None)
            if placeholder is not None:
                plan.delete = [d for d in plan.delete if d is not placeholder]
                if placeholder.get("endpoints") or meta.labels(placeholder) != metadata["labels"]:
                    plan.update.append(_updated(placeholder, [], metadata))
            else:
                plan.create.append(new_slice(service, "Service", address_type, [], [], metadata))
    _reuse_deleted(plan, service)
    if meta.is_being_deleted(service):
        plan.create.clear()  # A new slice would hold up a deletion in the foreground.
    return plan


def _is_owned(one: k8s.EndpointSlice, service: k8s.Service) -> bool:
    return any(ref.get("uid") == meta.uid(service) for ref in meta.owner_references(one))


def _reuse_deleted(plan: Changes, service: k8s.Service) -> None:
    """Turn a deletion and a creation into one update. The address type of a slice cannot change."""
    for old in [one for one in plan.delete if _is_owned(one, service)]:
        new = next((one for one in plan.create if one["addressType"] == old["addressType"]), None)
        if new is None:
            continue
        plan.create.remove(new)
        plan.delete.remove(old)
        metadata = old["metadata"] | new["metadata"]
        plan.update.append({**new, "metadata": metadata})


def _group(
    service: k8s.Service,
    members: Sequence[k8s.Pod],
    address_type: str,
    zones: Mapping[str, str],
    zone_hints: Mapping[str, str],
) -> tuple[dict[bytes, list[k8s.Endpoint]], dict[bytes, list[k8s.EndpointPort]]]:
    groups: dict[bytes, list[k8s.Endpoint]] = {}
    group_ports: dict[bytes, list[k8s.EndpointPort]] = {}
    for pod in members:
        found = endpoint(service, pod, address_type, zones)
        if found is None:
            continue
        if zone := zone_hints.get(found["addresses"][0]):
            found["hints"] = {"forZones": [{"name": zone}]}
        ports = service_pods.ports(service, pod)
        key = ports_key(ports)
        group_ports.setdefault(key, ports)
        groups.setdefault(key, []).append(found)
    return groups, group_ports


def _fill(
    plan: Changes,
    service: k8s.Service,
    address_type: str,
    ports: list[k8s.EndpointPort],
    wanted: list[k8s.Endpoint],
    slices: list[k8s.EndpointSlice],
    metadata: k8s.ObjectMeta,
    per_slice_max: int,
) -> None:
    missing = {_identity(e): e for e in wanted}
    contents: dict[str, list[k8s.Endpoint]] = {}
    changed: set[str] = set()
    for one in slices:
        name = meta.name(one)
        kept = []
        for old in one.get("endpoints") or ():
            new = missing.pop(_identity(old), None)
            if new is None:
                changed.add(name)
            else:
                kept.append(old if _same(old, new) else new)
                if not _same(old, new):
                    changed.add(name)
        if meta.labels(one) != metadata["labels"]:
            changed.add(name)
        contents[name] = kept
    new_ones = list(missing.values())
    # Slices that are written anyway come first, the fullest before the emptier.
    for one in sorted(slices, key=lambda s: (meta.name(s) not in changed, -len(contents[meta.name(s)]))):
        name = meta.name(one)
        room = per_slice_max - len(contents[name])
        if not new_ones or room <= 0:
            continue
        if name not in changed and len(new_ones) > room:
            continue  # An unchanged slice is only rewritten if all new endpoints fit into it.
        contents[name] += new_ones[:room]
        new_ones = new_ones[room:]
        changed.add(name)
    for one in slices:
        name = meta.name(one)
        if not contents[name]:
            plan.delete.append(one)
        elif name in changed:
            plan.update.append(_updated(one, contents[name], metadata))
    while new_ones:
        chunk = new_ones[:per_slice_max]
        new_ones = new_ones[per_slice_max:]
        plan.create.append(new_slice(service, "Service", address_type, chunk, ports, metadata))


def _updated(old: k8s.EndpointSlice, endpoints: list[k8s.Endpoint], metadata: k8s.ObjectMeta) -> k8s.EndpointSlice:
    annotations = meta.annotations(old) | metadata.get("annotations", {})
    return {**old, "metadata": {**old["metadata"], **metadata, "annotations": annotations}, "endpoints": endpoints}
