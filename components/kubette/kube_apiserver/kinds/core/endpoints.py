"""Pure: endpoints: the addresses behind a service, in the form that came before slices."""

from kubette.api.endpoint_addresses import endpoint_ip
from kubette.api.validation import field_checks
from kubette.api.validation.addresses import ip_errors, ip_warnings
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx import ip_family


class EndpointsStrategy(Strategy[k8s.Endpoints]):
    allow_create_on_update = True
    printer_columns = cells.columns("Name", "Endpoints", "Age")

    def default(self, obj: k8s.Endpoints) -> None:
        for subset in obj.get("subsets") or []:
            for port in subset.get("ports") or []:
                port["protocol"] = port.get("protocol") or "TCP"

    def validate_spec(self, obj: k8s.Endpoints) -> Errors:
        errors: Errors = []
        for subset in Field(obj)["subsets"]:
            if not subset["addresses"] and not subset["notReadyAddresses"]:
                errors += subset.required("must specify `addresses` or `notReadyAddresses`")
            for address in (*subset["addresses"], *subset["notReadyAddresses"]):
                errors += address.check(_endpoint_address)
            for port in subset["ports"]:
                if port["name"]:
                    errors += port["name"].text(names.dns1123_label)
                elif len(subset["ports"].value) > 1:
                    errors += port["name"].required()
                errors += port["port"].check(field_checks.port_or_name) + port["protocol"].check(
                    field_checks.one_of, field_checks.PROTOCOLS
                )
                if port["appProtocol"].is_set:
                    errors += port["appProtocol"].text(names.qualified_name)
        return errors

    def validate_ratcheted(self, obj: k8s.Endpoints) -> Errors:
        return ip_errors(_ips(obj), self.minor)

    def warnings(self, obj: k8s.Endpoints, old: k8s.Endpoints | None = None) -> list[str]:
        return ip_warnings(_ips(obj), self.minor)

    def cells(self, obj: k8s.Endpoints, now: float) -> list[object]:
        addresses: list[str] = []
        count = 0
        for subset in obj.get("subsets") or []:
            ports = subset.get("ports") or []
            found = subset.get("addresses") or []
            if not ports:
                addresses += [str(one.get("ip")) for one in found]
                count += len(found)
            for port in ports:
                addresses += [_join_host_port(str(one.get("ip")), port.get("port")) for one in found]
                count += len(found)
        text = ",".join(addresses[:3])
        if count > 3:
            text += f" + {count - 3} more..."
        return [cells.name(obj), text or "<none>", cells.age(obj, now)]


def _ips(endpoints: k8s.Endpoints) -> list[Field]:
    ips: list[Field] = []
    for subset in Field(endpoints)["subsets"]:
        ips += (address["ip"] for address in (*subset["addresses"], *subset["notReadyAddresses"]))
    return ips


def _endpoint_address(address: k8s.EndpointAddress, path: str) -> Errors:
    ip = address.get("ip", "")
    where = child(path, "ip")
    errors = [] if field_checks.is_ip(ip) else [field_errors.invalid(where, ip, field_checks.NOT_AN_IP)]
    host = address.get("hostname")
    node = address.get("nodeName")
    if host:
        errors += field_errors.malformed(child(path, "hostname"), host, names.dns1123_label)
    if node is not None:
        errors += field_errors.malformed(child(path, "nodeName"), node, names.dns1123_subdomain)
    return errors + endpoint_ip(ip, where)


def _join_host_port(host: str, port: int | None) -> str:
    return ip_family.host_port(host, port)
