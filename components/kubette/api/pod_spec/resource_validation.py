"""Pure: validates the requests, limits and claims of containers and pods (upstream's
`ValidateContainerResourceRequirements`, `validatePodResources`).
"""

from collections.abc import Callable

from kubette.api import pod_resources
from kubette.api.validation import field_checks
from kubette.apimachinery import field_errors, k8s, names, quantity, repeated_parts
from kubette.apimachinery.field_errors import Errors, FieldError, child, key
from kubette.stdx.mappings import get_in

_OF_CONTAINERS = frozenset({"cpu", "memory", "ephemeral-storage"})
_OF_PODS = frozenset({"cpu", "memory"})
_HUGE_PAGES = "hugepages-"
OF_QUOTAS = _OF_CONTAINERS | {
    *(
        "requests.cpu",
        "requests.memory",
        "requests.ephemeral-storage",
        "limits.cpu",
        "limits.memory",
        "limits.ephemeral-storage",
    ),
    "requests.storage",
    *field_checks.COUNTED_OBJECTS,
}
_STANDARD = OF_QUOTAS | {"storage"}


def of_container(resources: k8s.ResourceRequirements, claims: set[str | None], path: str) -> Errors:
    return _requirements(resources, path, container_resource) + _claims(
        resources.get("claims") or [], claims, child(path, "claims")
    )


def of_pod(spec: k8s.PodSpec, path: str) -> Errors:
    """Validate the pod-level resources, which its containers share."""
    resources = spec.get("resources")
    if resources is None:
        return []
    if get_in(spec, "os", "name") == "windows":
        return [field_errors.forbidden(path, "may not be set for a windows pod")]
    errors: Errors = []
    if resources.get("claims") is not None:
        errors.append(field_errors.forbidden(child(path, "claims"), "claims may not be set for Resources at pod-level"))
        errors += _claims(
            resources["claims"], {one.get("name") for one in spec.get("resourceClaims") or []}, child(path, "claims")
        )
    errors += _requirements(resources, path, _pod_resource)
    return errors + _consistency(spec, resources, path)


def _consistency(spec: k8s.PodSpec, resources: k8s.ResourceRequirements, path: str) -> Errors:
    """Check that the containers' total requests and each container's limits stay within the pod's."""
    errors: Errors = []
    requests = resources.get("requests") or {}
    limits = resources.get("limits") or {}
    containers_only = spec.copy()
    del containers_only["resources"]
    for name, total in pod_resources.total(containers_only, "requests", with_overhead=False).items():
        if name in requests and total > quantity.parse(requests[name]):
            text = f"must be greater than or equal to aggregate container requests of {total}"
            errors.append(field_errors.invalid(key(child(path, "requests"), name), requests[name], text))
    for name, total in pod_resources.total(containers_only, "limits", with_overhead=False).items():
        if name.startswith(_HUGE_PAGES) and name in limits and total > quantity.parse(limits[name]):
            text = f"must be greater than or equal to aggregate container limits of {total}"
            errors.append(field_errors.invalid(key(child(path, "limits"), name), limits[name], text))
    for index, container in enumerate(spec.get("containers") or []):
        for name, amount in (get_in(container, "resources", "limits") or {}).items():
            if name in limits and quantity.parse(amount) > quantity.parse(limits[name]):
                where = f"{child(child(path, 'containers'), index)}[{name}].limits"
                errors.append(
                    field_errors.invalid(where, amount, f"must be less than or equal to pod limits of {limits[name]}")
                )
    return errors


@repeated_parts.skips_known_valid
def _requirements(resources: k8s.ResourceRequirements, path: str, check: Callable[[str, str], Errors]) -> Errors:
    """Check that the names are known, no amount is negative, and the requests are within the limits."""
    errors: Errors = []
    limits = resources.get("limits") or {}
    requests = resources.get("requests") or {}
    for name, amount in limits.items():
        where = key(child(path, "limits"), name)
        errors += check(name, where) + _amount(name, amount, where)
    for name, amount in requests.items():
        where = key(child(path, "requests"), name)
        limit = limits.get(name)
        errors += check(name, where) + _amount(name, amount, where)
        shared = may_overcommit(name)
        if limit is None:
            if not shared:
                errors.append(
                    field_errors.required(child(path, "limits"), "Limit must be set for non overcommitable resources")
                )
        elif not shared and quantity.parse(amount) != quantity.parse(limit):
            errors.append(
                field_errors.invalid(child(path, "requests"), amount, f"must be equal to {name} limit of {limit}")
            )
        elif quantity.parse(amount) > quantity.parse(limit):
            errors.append(
                field_errors.invalid(
                    child(path, "requests"), amount, f"must be less than or equal to {name} limit of {limit}"
                )
            )
    given = limits.keys() | requests.keys()
    if given.isdisjoint(_OF_PODS) and any(name.startswith(_HUGE_PAGES) for name in given):
        errors.append(field_errors.forbidden(path, "HugePages require cpu or memory"))
    return errors


def may_overcommit(name: str) -> bool:
    """Return whether a request of this resource may be less than its limit."""
    return field_checks.is_native_resource(name) and not name.startswith(_HUGE_PAGES)


def _amount(name: str, amount: str, path: str) -> Errors:
    errors = field_checks.resource_amount(name, amount, path)
    if name.startswith(_HUGE_PAGES) and not _is_whole_pages(amount, name.removeprefix(_HUGE_PAGES)):
        errors.append(field_errors.invalid(path, amount, f"{amount} is not positive integer multiple of {name}"))
    return errors


def _is_whole_pages(amount: str, page_size: str) -> bool:
    try:
        page = quantity.parse(page_size)
    except ValueError:
        return False
    return page.nanos > 0 and page.milli_value % 1000 == 0 and quantity.parse(amount).value % page.value == 0


def standard_name(name: str, path: str) -> Errors:
    """Check that the name is a standard resource or has a domain."""
    problems = names.qualified_name(name)
    if problems:
        return [field_errors.invalid(path, name, text) for text in problems]
    if "/" not in name and name not in _STANDARD and not name.startswith((_HUGE_PAGES, "requests." + _HUGE_PAGES)):
        return [field_errors.invalid(path, name, "must be a standard resource type or fully qualified")]
    return []


def container_resource(name: str, path: str) -> Errors:
    """Check that a container may ask for this resource."""
    errors = standard_name(name, path)
    if "/" not in name:
        if name not in _OF_CONTAINERS and not name.startswith(_HUGE_PAGES):
            errors.append(field_errors.invalid(path, name, "must be a standard resource for containers"))
    elif not field_checks.is_native_resource(name) and not field_checks.is_extended_resource(name):
        errors.append(field_errors.invalid(path, name, "doesn't follow extended resource name standard"))
    return errors


def _pod_resource(name: str, path: str) -> Errors:
    errors = standard_name(name, path)
    if not errors and name not in _OF_PODS and not name.startswith(_HUGE_PAGES):
        errors.append(field_errors.not_supported(path, name, ("cpu", "hugepages-", "memory")))
    return errors


def _claims(found: list[k8s.CoreResourceClaim], known: set[str | None], path: str) -> Errors:
    errors: Errors = []
    seen: set[str] = set()
    for index, claim in enumerate(found):
        where = child(path, index)
        name = claim.get("name") or ""
        request = claim.get("request") or ""
        if not name:
            errors.append(field_errors.required(where))
            continue
        if request:
            errors += field_errors.malformed(child(where, "request"), request, names.dns1123_label)
        pair = f"{name}/{request}" if request else name
        # A claim without a request stands for all of its requests.
        if name in seen or (not request and any(one.startswith(f"{name}/") for one in seen)):
            errors.append(field_errors.duplicate(where, name))
        elif pair in seen:
            errors.append(field_errors.duplicate(where, pair))
        seen.add(pair)
        if name not in known:
            listed = " which is empty" if not known else ": " + ", ".join(sorted(str(one) for one in known))
            errors.append(
                FieldError("Not found", where, name, f"must be one of the names in pod.spec.resourceClaims{listed}")
            )
    return errors
