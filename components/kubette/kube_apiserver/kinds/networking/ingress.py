"""Pure: ingresses: hosts and paths that lead to services."""

from kubette.api.validation import addresses, canonical_addresses, field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, meta, names
from kubette.apimachinery.field_errors import Errors, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.core import service_validation
from kubette.kube_apiserver.kinds.shared import load_balancer
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in

_CLASS_ANNOTATION = "kubernetes.io/ingress.class"


class IngressStrategy(Strategy[k8s.Ingress]):
    has_generation = True
    initial_status = {"loadBalancer": {}}
    printer_columns = cells.columns("Name", "Class", "Hosts", "Address", "Ports", "Age")

    def warnings(self, obj: k8s.Ingress, old: k8s.Ingress | None = None) -> list[str]:
        if (
            old is not None
            or _CLASS_ANNOTATION not in meta.annotations(obj)
            or get_in(obj, "spec", "ingressClassName") is not None
        ):
            return []
        return [f"annotation \"{_CLASS_ANNOTATION}\" is deprecated, please use 'spec.ingressClassName' instead"]

    def validate(self, obj: k8s.Ingress) -> Errors:
        errors = super().validate(obj)
        # Upstream's path lacks `metadata`. An update may make the two classes differ.
        annotation = Field(obj.get("metadata"))["annotations"][_CLASS_ANNOTATION]
        if annotation.is_set and get_in(obj, "spec", "ingressClassName") not in (None, annotation.value):
            errors += annotation.invalid("must match `ingressClassName` when both are specified")
        return errors

    def validate_spec(self, obj: k8s.Ingress) -> Errors:
        spec = Field(obj)["spec"]
        backend = spec["defaultBackend"]
        class_name = spec["ingressClassName"]
        errors = backend.check(_backend, self.minor) if backend.is_set else []
        if not spec["rules"] and not backend.is_set:
            errors += spec["rules"].named_as(spec).invalid("either `defaultBackend` or `rules` must be specified")
        for rule in spec["rules"]:
            if host := rule["host"]:
                if canonical_addresses.resembles_ip(host.value):
                    errors += host.invalid("must be a DNS name, not an IP address")
                errors += host.text(_host_problems)
            if rule["http"].is_set:
                errors += _http_paths(rule["http"]["paths"], self.minor)
        for tls in spec["tls"]:
            errors += [error for host in tls["hosts"] for error in host.text(_host_problems)]
            errors += tls["secretName"].text(names.dns1123_subdomain) if tls["secretName"] else []
        return errors + (class_name.text(names.dns1123_subdomain) if class_name.is_set else [])

    def validate_status(self, obj: k8s.Ingress, old: k8s.Ingress) -> Errors:
        status = Field(obj)["status"]
        ips = [point["ip"] for point in status["loadBalancer"]["ingress"]]
        return status.check(load_balancer.OF_INGRESS) + addresses.ip_errors(ips, self.minor)

    def cells(self, obj: k8s.Ingress, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        rules = spec.get("rules") or []
        hosts = [str(rule["host"]) for rule in rules[:3] if rule.get("host")]
        shown = ",".join(hosts) or "*"
        if hosts and len(rules) > 3:
            shown += f" + {len(rules) - 3} more..."
        ports = "80, 443" if spec.get("tls") else "80"
        return [
            cells.name(obj),
            spec.get("ingressClassName") or "<none>",
            shown,
            cells.load_balancer(obj),
            ports,
            cells.age(obj, now),
        ]


def _host_problems(host: str) -> list[str]:
    return names.wildcard_subdomain(host) if "*" in host else names.dns1123_subdomain(host)


def _http_paths(paths: Field, minor: int) -> Errors:
    errors = [] if paths else paths.required()
    for entry in paths:
        kind = entry["pathType"]
        if not kind.is_set:
            errors += kind.required("pathType must be specified")
            continue
        errors += kind.one_of("Exact", "ImplementationSpecific", "Prefix") or _path(entry["path"], kind.value)
        errors += entry["backend"].check_struct(_backend, minor)
    return errors


def _path(path: Field, kind: str) -> Errors:
    path = path.otherwise("")
    errors = [] if path.value.startswith("/") else path.invalid("must be an absolute path")
    if kind == "ImplementationSpecific":
        return errors if path else []
    for sequence in ("//", "/./", "/../", "%2f", "%2F"):
        if sequence in path.value:
            errors += path.invalid(f"must not contain '{sequence}'")
    for suffix in ("/..", "/."):
        if path.value.endswith(suffix):
            errors += path.invalid(f"cannot end with '{suffix}'")
    return errors


def _backend(backend: k8s.IngressBackend, path: str, minor: int) -> Errors:
    service = backend.get("service")
    resource = backend.get("resource")
    if service is not None and resource is not None:
        return [field_errors.invalid(path, "", "cannot set both resource and service backends")]
    if resource is not None:
        return field_checks.local_reference(resource, child(path, "resource"))
    if service is None:
        return [field_errors.invalid(path, "", "resource or service backend is required")]
    errors: Errors = []
    where = child(path, "service")
    if not service.get("name"):
        errors.append(field_errors.required(child(where, "name")))
    else:
        errors += Field(service, where)["name"].text(service_validation.name_check(minor))
    port = service.get("port") or {}
    if port.get("name") and port.get("number"):
        errors.append(field_errors.invalid(path, "", "cannot set both port name & port number"))
    elif port.get("name"):
        errors += field_errors.malformed(child(where, "port.name"), port["name"], names.port_name)
    elif port.get("number"):
        errors += field_errors.malformed(child(where, "port.number"), port["number"], names.port_number)
    else:
        errors.append(field_errors.required(path, "port name or number is required"))
    return errors
