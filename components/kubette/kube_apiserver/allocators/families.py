"""Pure: settles a Service's `ipFamilyPolicy` and `ipFamilies` before its addresses are chosen (upstream:
initIPFamilyFields in pkg/registry/core/service/storage/alloc.go).
"""

from collections.abc import Sequence

from kubette.apimachinery import field_errors, k8s
from kubette.kube_apiserver.kinds.core import service_validation
from kubette.stdx import ip_family

Errors = list[field_errors.FieldError]

_POLICY = "spec.ipFamilyPolicy"
_SINGLE = "SingleStack"


def settle(service: k8s.Service, old: k8s.Service | None, configured: Sequence[str]) -> Errors:
    """Complete the Service in place, or return its errors. `configured` has the cluster's primary family first."""
    spec = service["spec"]
    before = old["spec"] if old else {}
    if spec.get("type") == "ExternalName" or _prefers_as_before(spec, before):
        return []
    # Nothing is allocated for such a Service, and its owner may list endpoints of either family.
    is_unmanaged = spec.get("clusterIP") == "None" and not spec.get("selector")
    default = before.get("ipFamilyPolicy") or ("RequireDualStack" if is_unmanaged else _SINGLE)
    policy = spec.setdefault("ipFamilyPolicy", default)
    if errors := service_validation.address_fields(service):
        return errors
    errors = _count_errors(policy, spec.get("clusterIPs"), before.get("clusterIPs"), "cluster IP", "cluster IPs")
    errors += _count_errors(policy, spec.get("ipFamilies"), before.get("ipFamilies"), "IP family", "IP families")
    if policy == _SINGLE and not errors:
        _drop_secondary(spec)
    families = list(spec.get("ipFamilies") or ())
    addresses = [address for address in spec.get("clusterIPs") or () if address != "None"]
    for index in range(len(families), len(addresses)):
        families.append(ip_family.in_api(addresses[index]).name)
        if families[index] not in configured:
            cause = f"{families[index]} is not configured on this cluster"
            errors.append(field_errors.invalid(f"spec.clusterIPs[{index}]", addresses, cause))
    available = list(dict.fromkeys([*configured, *ip_family.BY_NAME])) if is_unmanaged else configured
    ordered = list(dict.fromkeys([*families, *available]))
    spec["ipFamilies"] = ordered[:1] if policy == _SINGLE else ordered
    return errors or _unavailable(policy, families, available)


def _prefers_as_before(spec: k8s.ServiceSpec, before: k8s.ServiceSpec) -> bool:
    """Return whether a PreferDualStack Service is unchanged. It then ignores a change of the cluster's families."""
    is_same = all(spec.get(name) == before.get(name) for name in ("type", "ipFamilyPolicy", "clusterIPs", "ipFamilies"))
    return is_same and spec.get("ipFamilyPolicy") == "PreferDualStack"


def _count_errors(policy: str, values: list[str] | None, before: list[str] | None, one: str, several: str) -> Errors:
    if not values or values == before:
        return []
    if policy == _SINGLE and len(values) > 1:
        cause = f"must be 'RequireDualStack' or 'PreferDualStack' when multiple {several} are specified"
        return [field_errors.invalid(_POLICY, policy, cause)]
    if policy != _SINGLE and len(values) < len(before or ()):
        return [field_errors.invalid(_POLICY, policy, f"must be 'SingleStack' to release the secondary {one}")]
    return []


def _drop_secondary(spec: k8s.ServiceSpec) -> None:
    if spec.get("clusterIPs"):
        spec["clusterIPs"] = spec["clusterIPs"][:1]
    if spec.get("ipFamilies"):
        spec["ipFamilies"] = spec["ipFamilies"][:1]


def _unavailable(policy: str, families: list[str], available: Sequence[str]) -> Errors:
    errors = []
    if policy == "RequireDualStack" and len(available) < 2:
        errors.append(field_errors.invalid(_POLICY, policy, "this cluster is not configured for dual-stack services"))
    for index, family in enumerate(families):
        if family not in available:
            errors.append(field_errors.invalid(f"spec.ipFamilies[{index}]", family, "not configured on this cluster"))
    return errors
