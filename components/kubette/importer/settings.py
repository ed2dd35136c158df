"""The flags of a copy's control plane that follow from its objects.

Only a few of the original's own flags are taken, and only in a plain form, because they come from a file and go into
a unit.
"""

import ipaddress
import re
from collections.abc import Sequence

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.importer import original_flags
from kubette.importer.gaps import Gaps
from kubette.importer.survey import Survey
from kubette.importer.takeover import Takeover
from kubette.stdx import ip_family
from kubette.stdx.mappings import get_in

Flags = dict[str, str]

_NUMBER = r"[0-9]{1,6}(\.[0-9]{1,6})?"
_TAKEN = {
    "kube-apiserver": {"service-node-port-range": "[1-9][0-9]{0,4}-[1-9][0-9]{0,4}"},
    # These decide when the pods of lost nodes are evicted.
    "kube-controller-manager": {
        "large-cluster-size-threshold": "[0-9]{1,6}",
        "node-eviction-rate": _NUMBER,
        "node-monitor-grace-period": f"({_NUMBER}[hms]){{1,3}}",
        "secondary-node-eviction-rate": _NUMBER,
        "unhealthy-zone-threshold": _NUMBER,
    },
}
# These would rewrite the original's objects for the copy's own keys and networks, delete them for their age, or need
# metrics.
_LEFT_OUT = (
    "certificatesigningrequest-approving-controller",
    "certificatesigningrequest-cleaner-controller",
    "certificatesigningrequest-signing-controller",
    "horizontal-pod-autoscaler-controller",
    "legacy-serviceaccount-token-cleaner-controller",
    "node-ipam-controller",
    "root-ca-certificate-publisher-controller",
    "serviceaccount-token-controller",
    "ttl-after-finished-controller",
    "ttl-controller",
)
_DEFAULT_NODE_PORTS = range(30000, 32768)
_WIDEST_PREFIX = {4: 12, 6: 108}  # A release before 1.33 refuses a wider range of Services.


def flags(survey: Survey, gaps: Gaps) -> dict[str, Flags]:
    """Return the flags of each component."""
    found = {component: original_flags.of(survey, component).flags for component in _TAKEN}
    made = {component: _taken(component, found[component]) for component in _TAKEN}
    for component, taken in Takeover(survey).flags.items():
        made.setdefault(component, {}).update(taken)
    services = list(survey.objects("services"))
    if networks := _service_networks(survey, services, found["kube-apiserver"]):
        made["kube-apiserver"]["service-cluster-ip-range"] = ",".join(map(str, networks))
    ports = [port["nodePort"] for one in services for port in one["spec"].get("ports") or () if port.get("nodePort")]
    if any(port not in _DEFAULT_NODE_PORTS for port in ports):
        made["kube-apiserver"].setdefault("service-node-port-range", "1-65535")
    left_out = list(_LEFT_OUT)
    if gaps.owners:
        left_out.append("garbage-collector-controller")
    if gaps.nodes:
        left_out.append("pod-garbage-collector-controller")
    if gaps.volumes or (gaps.claims and survey.entries("persistentvolumes")):
        left_out.append("persistentvolume-binder-controller")  # It would mark the other halves as lost or released.
    made["kube-controller-manager"]["controllers"] = ",".join(["*", *(f"-{name}" for name in left_out)])
    return made


def _taken(component: str, found: Flags) -> Flags:
    return {name: found[name] for name, form in _TAKEN[component].items() if re.fullmatch(form, found.get(name, ""))}


def _service_networks(survey: Survey, services: Sequence[Object], api_flags: Flags) -> list[ip_family.Network]:
    ranges = [one for one in survey.objects("servicecidrs.networking.k8s.io") if meta.name(one) == "kubernetes"]
    told = get_in(ranges[0], "spec", "cidrs") if ranges else api_flags.get("service-cluster-ip-range", "").split(",")
    try:
        return [ipaddress.ip_network(text, strict=False) for text in told]
    except (TypeError, ValueError):
        return _around(services)


def _around(services: Sequence[Object]) -> list[ip_family.Network]:
    """Return a network around the Services' addresses for each family. That of the API's own Service comes first."""
    by_version: dict[int, list[ip_family.Network]] = {}
    for service in sorted(services, key=lambda one: meta.key(one) != "default/kubernetes"):
        for text in service["spec"].get("clusterIPs") or [service["spec"].get("clusterIP")]:
            try:
                address = ipaddress.ip_network(text)
            except ValueError:  # The Service is headless, or has no address at all.
                continue
            by_version.setdefault(address.version, []).append(address)
    return [_covering(addresses) for addresses in by_version.values()]


def _covering(addresses: Sequence[ip_family.Network]) -> ip_family.Network:
    network = addresses[0].supernet(8)
    while network.prefixlen > _WIDEST_PREFIX[network.version] and not all(map(network.overlaps, addresses)):
        network = network.supernet()
    return network
