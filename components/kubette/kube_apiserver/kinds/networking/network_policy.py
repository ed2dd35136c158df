"""Pure: network policies: who may talk to which pods."""

from kubette.api.changes import Change
from kubette.api.kinds import Kind
from kubette.api.validation import addresses, field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names, object_meta
from kubette.apimachinery.field_errors import Errors, child
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in

_CHECKS_NAME_ONCE = Change(36)
_PRINTS_END_PORT = Change(37)


class NetworkPolicyStrategy(Strategy[k8s.NetworkPolicy]):
    has_generation = True
    printer_columns = cells.columns("Name", "Pod-Selector", "Age")

    def __init__(self, kind: Kind, minor: int, features: FeatureGates | None = None) -> None:
        super().__init__(kind, minor, features)
        self.rechecks_name = not _CHECKS_NAME_ONCE.is_in(minor)

    def default(self, obj: k8s.NetworkPolicy) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("podSelector", {})
        for direction in ("ingress", "egress"):
            for rule in get_in(obj, "spec", direction) or []:
                for port in rule.get("ports") or []:
                    port.setdefault("protocol", "TCP")
        if not spec.get("policyTypes"):
            spec["policyTypes"] = ["Ingress", "Egress"] if spec.get("egress") else ["Ingress"]

    def validate_spec(self, obj: k8s.NetworkPolicy) -> Errors:
        spec = Field(obj)["spec"]
        errors = spec["podSelector"].check(object_meta.label_selector)
        for direction, peers in (("ingress", "from"), ("egress", "to")):
            for rule in spec[direction]:
                errors += [error for port in rule["ports"] for error in port.check(_policy_port, self.minor)]
                errors += [error for peer in rule[peers] for error in peer.check(_policy_peer, self.minor)]
        if len(spec["policyTypes"].value or ()) > 2:
            return errors + spec["policyTypes"].invalid("may not specify more than two policyTypes")
        return errors + [error for kind in spec["policyTypes"] for error in kind.one_of("Ingress", "Egress")]

    def warnings(self, obj: k8s.NetworkPolicy, old: k8s.NetworkPolicy | None = None) -> list[str]:
        return addresses.cidr_warnings(_cidrs(obj), self.minor)

    def cells(self, obj: k8s.NetworkPolicy, now: float) -> list[object]:
        return [cells.name(obj), cells.selector(get_in(obj, "spec", "podSelector") or {}), cells.age(obj, now)]


def _cidrs(policy: k8s.NetworkPolicy) -> list[Field]:
    cidrs: list[Field] = []
    for direction, peers in (("ingress", "from"), ("egress", "to")):
        for rule in Field(policy)["spec"][direction]:
            for peer in rule[peers]:
                cidrs += [peer["ipBlock"]["cidr"], *peer["ipBlock"]["except"]]
    return cidrs


def _policy_port(port: k8s.NetworkPolicyPort, path: str, minor: int) -> Errors:
    errors: Errors = []
    number = port.get("port")
    end = port.get("endPort")
    where = child(path, "endPort")
    if port.get("protocol") not in field_checks.PROTOCOLS:
        errors.append(field_errors.not_supported(child(path, "protocol"), port.get("protocol"), ("TCP", "UDP", "SCTP")))
    if isinstance(number, int):
        errors += field_checks.port_or_name(number, child(path, "port"))
    if end is not None:
        if number is None:
            errors.append(field_errors.invalid(where, end, "may not be specified when `port` is not specified"))
        elif isinstance(number, str):
            errors.append(field_errors.invalid(where, end, "may not be specified when `port` is non-numeric"))
        else:
            if end < number:
                shown = end if _PRINTS_END_PORT.is_in(minor) else number
                errors.append(field_errors.invalid(where, shown, "must be greater than or equal to `port`"))
            errors += field_errors.malformed(where, end, names.port_number)
    if isinstance(number, str):
        errors += field_checks.port_or_name(number, child(path, "port"))
    return errors


def _policy_peer(peer: k8s.NetworkPolicyPeer, path: str, minor: int) -> Errors:
    errors: Errors = []
    used = [name for name in ("podSelector", "namespaceSelector", "ipBlock") if peer.get(name) is not None]
    for name in used:
        part = Field(peer, path)[name]
        errors += _block(part, minor) if name == "ipBlock" else part.check(object_meta.label_selector)
    if not used:
        errors.append(field_errors.required(path, "must specify a peer"))
    elif "ipBlock" in used and len(used) > 1:
        errors.append(field_errors.forbidden(path, "may not specify both ipBlock and another peer"))
    return errors


def _block(block: Field, minor: int) -> Errors:
    cidr = block["cidr"]
    if not cidr:
        return cidr.required()
    network = field_checks.network(cidr.value)
    if network is None:
        return cidr.invalid(field_checks.NOT_A_CIDR)
    errors = addresses.cidr_errors([cidr], minor)
    for exception in block["except"]:
        errors += addresses.cidr_errors([exception], minor)
        inner = field_checks.network(exception.value)
        if inner is None:
            errors += exception.invalid(field_checks.NOT_A_CIDR)
        elif inner.network_address not in network or inner.prefixlen <= network.prefixlen:
            errors += exception.invalid("must be a strict subset of `cidr`")
    return errors
