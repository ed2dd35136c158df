"""Pure: ingresses: hosts and paths that lead to services."""

from typing import Any

from kubette.apimachinery import field_errors, meta, names
from kubette.apimachinery.field_errors import FieldError, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared import field_checks, load_balancer
from kubette.kube_apiserver.kinds.strategy import Object, Strategy

Errors = list[FieldError]
_CLASS_ANNOTATION = "kubernetes.io/ingress.class"


class IngressStrategy(Strategy):
    has_generation = True
    initial_status = {"loadBalancer": {}}
    printer_columns = cells.columns("Name", "Class", "Hosts", "Address", "Ports", "Age")

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        if old is not None or _CLASS_ANNOTATION not in meta.annotations(obj) or (obj.get("spec") or {}).get("ingressClassName") is not None:
            return []
        return [f"annotation \"{_CLASS_ANNOTATION}\" is deprecated, please use 'spec.ingressClassName' instead"]

    def validate_spec(self, obj: Object) -> Errors:
        spec = obj.get("spec") or {}
        errors: Errors = []
        if not spec.get("rules") and spec.get("defaultBackend") is None:
            errors.append(field_errors.invalid("spec", spec.get("rules"), "either `defaultBackend` or `rules` must be specified"))
        if spec.get("defaultBackend") is not None:
            errors += _backend(spec["defaultBackend"], "spec.defaultBackend")
        for index, rule in enumerate(spec.get("rules") or []):
            where = child("spec.rules", index)
            host = rule.get("host")
            if host:
                if field_checks.is_ip(host):
                    errors.append(field_errors.invalid(child(where, "host"), host, "must be a DNS name, not an IP address"))
                check = names.wildcard_subdomain if "*" in host else names.dns1123_subdomain
                errors += [field_errors.invalid(child(where, "host"), host, text) for text in check(host)]
            if rule.get("http") is not None:
                errors += _http_paths(rule["http"].get("paths") or [], child(where, "http.paths"))
        for index, tls in enumerate(spec.get("tls") or []):
            for number, host in enumerate(tls.get("hosts") or []):
                check = names.wildcard_subdomain if "*" in host else names.dns1123_subdomain
                at = child(child(child("spec.tls", index), "hosts"), number)
                errors += [field_errors.invalid(at, host, text) for text in check(host)]
            secret = tls.get("secretName") or ""
            if secret:
                at = child(child("spec.tls", index), "secretName")
                errors += [field_errors.invalid(at, secret, text) for text in names.dns1123_subdomain(secret)]
        name = spec.get("ingressClassName")
        if name is not None:
            errors += [field_errors.invalid("spec.ingressClassName", name, text) for text in names.dns1123_subdomain(name)]
        return errors

    def validate_status(self, obj: Object, old: Object) -> list[FieldError]:
        return load_balancer.OF_INGRESS(obj.get("status"), "status")

    def cells(self, obj: Object, now: float) -> list[Any]:
        spec = cells.spec(obj)
        rules = spec.get("rules") or []
        hosts = [str(rule["host"]) for rule in rules[:3] if rule.get("host")]
        shown = ",".join(hosts) or "*"
        if hosts and len(rules) > 3:
            shown += f" + {len(rules) - 3} more..."
        ports = "80, 443" if spec.get("tls") else "80"
        return [cells.name(obj), spec.get("ingressClassName") or "<none>", shown, cells.load_balancer(obj), ports, cells.age(obj, now)]


def _http_paths(paths: list[Object], where: str) -> Errors:
    if not paths:
        return [field_errors.required(where)]
    errors: Errors = []
    for index, path in enumerate(paths):
        at = child(where, index)
        kind = path.get("pathType")
        if kind is None:
            errors.append(field_errors.required(child(at, "pathType"), "pathType must be specified"))
        elif kind not in ("Exact", "ImplementationSpecific", "Prefix"):
            errors.append(field_errors.not_supported(child(at, "pathType"), kind, ("Exact", "ImplementationSpecific", "Prefix")))
        elif (kind != "ImplementationSpecific" or path.get("path")) and not str(path.get("path") or "").startswith("/"):
            errors.append(field_errors.invalid(child(at, "path"), path.get("path") or "", "must be an absolute path"))
        errors += _backend(path.get("backend") or {}, child(at, "backend"))
    return errors


def _backend(backend: Object, path: str) -> Errors:
    service, resource = backend.get("service"), backend.get("resource")
    if service is not None and resource is not None:
        return [field_errors.invalid(path, "", "cannot set both resource and service backends")]
    if resource is not None:
        where, group = child(path, "resource"), resource.get("apiGroup")
        found: Errors = []
        if group is not None:
            found += [field_errors.invalid(child(where, "apiGroup"), group, text) for text in names.dns1123_subdomain(group)]
        for name in ("kind", "name"):
            found += field_checks.segment(resource.get(name), child(where, name))
        return found
    if service is None:
        return [field_errors.invalid(path, "", "resource or service backend is required")]
    errors: Errors = []
    where = child(path, "service")
    if not service.get("name"):
        errors.append(field_errors.required(child(where, "name")))
    else:
        errors += [field_errors.invalid(child(where, "name"), service["name"], text) for text in names.dns1035_label(service["name"])]
    port = service.get("port") or {}
    if port.get("name") and port.get("number"):
        errors.append(field_errors.invalid(path, "", "cannot set both port name & port number"))
    elif port.get("name"):
        errors += [field_errors.invalid(child(where, "port.name"), port["name"], text) for text in names.port_name(port["name"])]
    elif port.get("number"):
        errors += [field_errors.invalid(child(where, "port.number"), port["number"], text) for text in names.port_number(port["number"])]
    else:
        errors.append(field_errors.required(path, "port name or number is required"))
    return errors
