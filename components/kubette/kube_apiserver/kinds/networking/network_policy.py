"""Pure: network policies: who may talk to which pods."""

from kubette.apimachinery import field_errors, k8s, names, object_meta
from kubette.apimachinery.field_errors import Errors, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared import addresses, field_checks, rules
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in


class NetworkPolicyStrategy(Strategy[k8s.NetworkPolicy]):
    has_generation = True
    printer_columns = cells.columns("Name", "Pod-Selector", "Age")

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
                errors += [error for port in rule["ports"] for error in port.check(_policy_port)]
                errors += [error for peer in rule[peers] for error in peer.check(_policy_peer)]
        return errors + [error for kind in spec["policyTypes"] for error in kind.one_of("Ingress", "Egress")]

    def warnings(self, obj: k8s.NetworkPolicy, old: k8s.NetworkPolicy | None = None) -> list[str]:
        return addresses.cidr_warnings(_cidrs(obj), self.minor)

    def validate_ratcheted(self, obj: k8s.NetworkPolicy) -> Errors:
        return addresses.cidr_errors(_cidrs(obj), self.minor)

    def cells(self, obj: k8s.NetworkPolicy, now: float) -> list[object]:
        return [cells.name(obj), cells.selector(get_in(obj, "spec", "podSelector") or {}), cells.age(obj, now)]


def _cidrs(policy: k8s.NetworkPolicy) -> list[Field]:
    cidrs: list[Field] = []
    for direction, peers in (("ingress", "from"), ("egress", "to")):
        for rule in Field(policy)["spec"][direction]:
            for peer in rule[peers]:
                cidrs += [peer["ipBlock"]["cidr"], *peer["ipBlock"]["except"]]
    return cidrs


def _policy_port(port: k8s.NetworkPolicyPort, path: str) -> Errors:
    errors: Errors = []
    number = port.get("port")
    end = port.get("endPort")
    where = child(path, "endPort")
    if port.get("protocol") not in field_checks.PROTOCOLS:
        errors.append(field_errors.not_supported(child(path, "protocol"), port.get("protocol"), ("TCP", "UDP", "SCTP")))
    if end is not None:
        if number is None:
            errors.append(field_errors.invalid(where, end, "may not be specified when `port` is not specified"))
        elif isinstance(number, str):
            errors.append(field_errors.invalid(where, end, "may not be specified when `port` is non-numeric"))
        else:
            if end < number:
                errors.append(field_errors.invalid(where, number, "must be greater than or equal to `port`"))
            errors += field_errors.malformed(where, end, names.port_number)
    if port.get("port") is not None:
        errors += field_checks.port_or_name(port["port"], child(path, "port"))
    return errors


def _policy_peer(peer: k8s.NetworkPolicyPeer, path: str) -> Errors:
    errors: Errors = []
    used = [name for name in ("podSelector", "namespaceSelector", "ipBlock") if peer.get(name) is not None]
    for name in used:
        errors += Field(peer, path)[name].check(_block if name == "ipBlock" else object_meta.label_selector)
    if not used:
        errors.append(field_errors.required(path, "must specify a peer"))
    elif "ipBlock" in used and len(used) > 1:
        errors.append(field_errors.forbidden(path, "may not specify both ipBlock and another peer"))
    return errors


def _block(block: k8s.IPBlock, path: str) -> Errors:
    if not block.get("cidr"):
        return [field_errors.required(child(path, "cidr"))]
    network = field_checks.network(block["cidr"])
    if network is None:
        return [field_errors.invalid(child(path, "cidr"), block["cidr"], field_checks.NOT_A_CIDR)]

    def problems(cidr: str) -> list[str]:
        inner = field_checks.network(cidr)
        if inner is None:
            return [field_checks.NOT_A_CIDR]
        return (
            []
            if inner.network_address in network and inner.prefixlen > network.prefixlen
            else ["must be a strict subset of `cidr`"]
        )

    return rules.each(rules.text(problems))(block.get("except"), child(path, "except"))
