"""Pure: what a valid pod spec is (upstream's `ValidatePodSpec`)."""

import re
from collections.abc import Mapping
from typing import Any

from kubette.api.pod_spec import (
    container_validation,
    operating_system,
    pod_annotations,
    resource_validation,
    scheduling_validation,
    security_validation,
    volume_validation,
)
from kubette.api.validation import field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names, object_meta
from kubette.apimachinery.field_errors import Errors, child

DNS_NAMESERVERS_MAX = 3
DNS_SEARCHES_MAX = 32
DNS_SEARCHES_LENGTH_MAX = 2048

_SEARCH_LABEL = "_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
_SEARCH = rf"{_SEARCH_LABEL}(\.{_SEARCH_LABEL})*"
_SEARCH_LENGTH_MAX = 253
_SEARCH_TEXT = (
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '_', '-' or '.', and must "
    "start and end with an alphanumeric character"
)


def pod_template(template: k8s.PodTemplateSpec, path: str) -> Errors:
    """Validate a template's metadata and spec."""
    metadata = Field(template.get("metadata"), path)  # Upstream leaves `metadata` out of the paths.
    annotations = metadata["annotations"]
    spec = Field(template, path)["spec"].otherwise({})
    errors = metadata["labels"].check(object_meta.labels) + annotations.check(object_meta.annotations)
    errors += pod_annotations.validate(annotations, spec)
    errors += spec.check(pod_spec)
    errors += pod_annotations.contradictions(annotations, spec)
    if spec["ephemeralContainers"]:
        errors += spec["ephemeralContainers"].forbidden("ephemeral containers not allowed in pod template")
    return errors


def pod_spec(spec: k8s.PodSpec, path: str, pod_name: str = "") -> Errors:
    errors: Errors = []
    volumes, volume_errors = volume_validation.volumes(spec.get("volumes") or [], child(path, "volumes"), pod_name)
    errors += volume_errors
    errors += _resource_claims(spec.get("resourceClaims") or [], child(path, "resourceClaims"))
    errors += container_validation.containers(spec, volumes, path)
    errors += resource_validation.of_pod(spec, child(path, "resources"))
    errors += container_validation.ports_on_the_host(spec, path)
    errors += field_checks.one_of(
        spec.get("restartPolicy"), child(path, "restartPolicy"), ("Always", "OnFailure", "Never")
    )
    errors += field_checks.one_of(
        spec.get("dnsPolicy"), child(path, "dnsPolicy"), ("ClusterFirstWithHostNet", "ClusterFirst", "Default", "None")
    )
    errors += object_meta.labels(spec.get("nodeSelector"), child(path, "nodeSelector"))
    errors += security_validation.pod_context(spec, path)
    errors += _pull_secrets(spec.get("imagePullSecrets") or [], child(path, "imagePullSecrets"))
    if spec.get("affinity"):
        errors += scheduling_validation.affinity(spec["affinity"], child(path, "affinity"))
    errors += _dns_config(spec, path)
    for index, readiness in enumerate(spec.get("readinessGates") or []):
        where = child(child(child(path, "readinessGates"), index), "conditionType")
        errors += field_errors.malformed(where, readiness.get("conditionType") or "", names.qualified_name)
    for index, gate in enumerate(spec.get("schedulingGates") or []):
        where = child(child(path, "schedulingGates"), index)
        errors += field_errors.malformed(where, gate.get("name") or "", names.qualified_name)
        if gate in spec["schedulingGates"][:index]:
            errors.append(field_errors.duplicate(where, gate.get("name")))
    errors += scheduling_validation.topology_spread(
        spec.get("topologySpreadConstraints") or [], child(path, "topologySpreadConstraints")
    )
    if operating_system.has_host_processes(spec):
        errors += operating_system.host_processes(Field(spec, path))
    errors += _names(spec, path)
    errors += scheduling_validation.tolerations(spec.get("tolerations") or [], child(path, "tolerations"))
    for index, alias in enumerate(spec.get("hostAliases") or []):
        where = child(child(path, "hostAliases"), index)
        if not field_checks.is_ip(alias.get("ip")):
            errors.append(field_errors.invalid(child(where, "ip"), alias.get("ip") or "", field_checks.NOT_AN_IP))
        for number, hostname in enumerate(alias.get("hostnames") or []):
            at = child(child(where, "hostnames"), number)
            errors += field_errors.malformed(at, hostname, names.dns1123_subdomain)
    deadline = spec.get("activeDeadlineSeconds")
    if deadline is not None and not 1 <= deadline <= field_checks.INT32_MAX:
        errors.append(
            field_errors.invalid(
                child(path, "activeDeadlineSeconds"), deadline, names.between(1, field_checks.INT32_MAX)
            )
        )
    # A negative terminationGracePeriodSeconds is accepted for old clients' sake, with a warning.
    if "overhead" in spec:
        errors += resource_validation.of_container({"limits": spec["overhead"]}, set(), child(path, "overhead"))
    errors += _host_users(spec, path)
    if "os" in spec:
        errors += operating_system.validate(Field(spec, path))
    return errors


def _resource_claims(claims: list[k8s.PodResourceClaim], path: str) -> Errors:
    errors: Errors = []
    sources = ("resourceClaimName", "resourceClaimTemplateName")
    for index, claim in enumerate(claims):
        where = child(path, index)
        name = claim.get("name") or ""
        if not name:
            errors.append(field_errors.required(child(where, "name")))
        elif name in [one.get("name") for one in claims[:index]]:
            errors.append(field_errors.duplicate(child(where, "name"), name))
        else:
            errors += field_errors.malformed(child(where, "name"), name, names.dns1123_label)
        given = [source for source in sources if claim.get(source) is not None]
        if len(given) != 1:
            text = "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"
            text = text if given else "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"
            errors.append(field_errors.invalid(where, claim, text))
        for source in given:
            errors += Field(claim, where)[source].text(names.dns1123_subdomain)
    return errors


def _host_users(spec: k8s.PodSpec, path: str) -> Errors:
    """Forbid host namespaces in a pod that has its own user namespace."""
    if spec.get("hostUsers") is not False:
        return []
    text = "when `hostUsers` is false"
    fields = (("hostNetwork", "hostNetwork"), ("hostPID", "HostPID"), ("hostIPC", "HostIPC"))
    return [field_errors.forbidden(child(path, shown), text) for name, shown in fields if spec.get(name)]


def _names(spec: Mapping[str, Any], path: str) -> Errors:
    errors: Errors = []
    checks = (
        ("serviceAccountName", names.dns1123_subdomain),
        ("nodeName", names.dns1123_subdomain),
        ("priorityClassName", names.dns1123_subdomain),
        ("hostname", names.dns1123_label),
        ("subdomain", names.dns1123_label),
    )
    for name, check in checks:
        if spec.get(name):
            errors += field_errors.malformed(child(path, name), spec[name], check)
    if spec.get("runtimeClassName") is not None:
        problems = names.dns1123_subdomain(spec["runtimeClassName"])
        errors += [
            field_errors.invalid(child(path, "runtimeClassName"), spec["runtimeClassName"], text) for text in problems
        ]
    policy = spec.get("preemptionPolicy")
    if policy is not None:
        errors += field_checks.one_of(policy, child(path, "preemptionPolicy"), ("PreemptLowerPriority", "Never"))
    return errors


def _pull_secrets(found: list[k8s.LocalObjectReference], path: str) -> Errors:
    return [
        field_errors.invalid(child(path, index), secret, "only name may be set")
        for index, secret in enumerate(found)
        if set(secret) - {"name"}
    ]  # fmt: skip


def _dns_config(spec: k8s.PodSpec, path: str) -> Errors:
    config = spec.get("dnsConfig")
    where = child(path, "dnsConfig")
    errors: Errors = []
    if spec.get("dnsPolicy") == "None":
        if config is None:
            return [field_errors.required(where, "must provide `dnsConfig` when `dnsPolicy` is None")]
        if not config.get("nameservers"):
            return [
                field_errors.required(
                    child(where, "nameservers"), "must provide at least one DNS nameserver when `dnsPolicy` is None"
                )
            ]
    if not config:
        return errors
    servers = config.get("nameservers") or []
    searches = config.get("searches") or []
    if len(servers) > DNS_NAMESERVERS_MAX:
        text = f"must not have more than {DNS_NAMESERVERS_MAX} nameservers"
        errors.append(field_errors.invalid(child(where, "nameservers"), servers, text))
    for index, server in enumerate(servers):
        if not field_checks.is_ip(server):
            errors.append(
                field_errors.invalid(child(child(where, "nameservers"), index), server, field_checks.NOT_AN_IP)
            )
    if len(searches) > DNS_SEARCHES_MAX:
        text = f"must not have more than {DNS_SEARCHES_MAX} search paths"
        errors.append(field_errors.invalid(child(where, "searches"), searches, text))
    if len(" ".join(searches)) > DNS_SEARCHES_LENGTH_MAX:
        text = f"must not have more than {DNS_SEARCHES_LENGTH_MAX} characters (including spaces) in the search list"
        errors.append(field_errors.invalid(child(where, "searches"), searches, text))
    for index, search in enumerate(searches):
        if search != ".":
            errors += field_errors.malformed(child(child(where, "searches"), index), search.removesuffix("."), _search)
    for index, option in enumerate(config.get("options") or []):
        if not option.get("name"):
            errors.append(field_errors.required(child(child(where, "options"), index), "must not be empty"))
    return errors


def _search(domain: str) -> list[str]:
    """Check a search domain, which may contain underscores."""
    problems = [f"must be no more than {_SEARCH_LENGTH_MAX} characters"] if len(domain) > _SEARCH_LENGTH_MAX else []
    if not re.fullmatch(_SEARCH, domain):
        problems.append(names.regex_error(_SEARCH_TEXT, _SEARCH, "example.com"))
    return problems
