"""Pure: the spec of a claim for devices, in a claim or in a template."""

from collections.abc import Iterable
from functools import partial

from kubette.api.changes import Change
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation.rules import (
    LABEL,
    LABEL_VALUE,
    QUALIFIED_NAME,
    SUBDOMAIN,
    Rule,
    all_of,
    each,
    holds,
    optional,
    required,
    struct,
    word,
)
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds.resource import devices, limited

_DROPS_TOLERATIONS = Change(35)
_ITEMS_MAX = 32
_NO_REQUEST = "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
_ONE_WAY = "exactly one of `exactly` or `firstAvailable` is required"


def gated(spec: str) -> dict[str, tuple[str, ...]]:
    """Return the field paths that each feature gate controls. `spec` is the path of the claim's spec."""
    exactly, first = (f"{spec}.devices.requests.{way}" for way in ("exactly", "firstAvailable"))
    return {
        "DRAAdminAccess": (f"{exactly}.adminAccess",),
        "DRAConsumableCapacity": (f"{exactly}.capacity", f"{first}.capacity"),
        "DRADerivedAttributes": (f"{exactly}.derivedAttributes", f"{first}.derivedAttributes"),
        "DRAPrioritizedList": (first,),
    }


def gated_in_release(fields: dict[str, tuple[str, ...]], spec: str, minor: int) -> dict[str, tuple[str, ...]]:
    """Add the fields that older releases keep whatever their gates say."""
    if not _DROPS_TOLERATIONS.is_in(minor):
        return fields
    distinct = f"{spec}.devices.constraints.distinctAttribute"
    return {
        **fields,
        "DRAConsumableCapacity": (*fields["DRAConsumableCapacity"], distinct),
        "DRADeviceTaints": tuple(f"{spec}.devices.requests.{way}.tolerations" for way in ("exactly", "firstAvailable")),
    }


def default(spec: k8s.ResourceClaimSpec) -> None:
    for request in spec.setdefault("devices", {}).get("requests") or ():
        for wish in [*([request["exactly"]] if "exactly" in request else []), *request.get("firstAvailable", ())]:
            if wish.setdefault("allocationMode", "ExactCount") == "ExactCount":
                wish.setdefault("count", 1)
            default_tolerations(wish.get("tolerations", ()))


def default_tolerations(found: Iterable[k8s.DeviceToleration]) -> None:
    for toleration in found:
        toleration.setdefault("operator", "Equal")


def validate(spec: k8s.ResourceClaimSpec, path: str, minor: int, has_capacities: bool = False) -> Errors:
    """Validate a claim's spec. `has_capacities` says whether DRAConsumableCapacity is on."""
    which = of_requests(spec, minor)
    claim = struct(
        requests=limited.unique_items(minor, _ITEMS_MAX, all_of(struct(name=LABEL), partial(_request, minor)), "name"),
        constraints=limited.items(minor, _ITEMS_MAX, all_of(which, partial(_constraint, minor, has_capacities))),
        config=limited.items(minor, _ITEMS_MAX, all_of(which, devices.CONFIGURATION)),
    )
    return struct(devices=claim)(spec, path)


def reference(spec: k8s.ResourceClaimSpec) -> Rule:
    """Return a rule that accepts the names of this spec's requests."""
    requests = spec["devices"].get("requests") or ()
    known = {one.get("name", "") for one in requests}
    known |= {
        f"{one.get('name', '')}/{sub.get('name', '')}" for one in requests for sub in one.get("firstAvailable", ())
    }

    def check(name: str | None, path: str) -> Errors:
        parts = (name or "").split("/")
        errors = [error for part in parts for error in LABEL(part, path)] if len(parts) <= 2 else []
        return errors if name in known else [*errors, field_errors.invalid(path, name or "", _NO_REQUEST)]

    return check


def of_requests(spec: k8s.ResourceClaimSpec, minor: int = NEWEST_MINOR) -> Rule:
    """Return the rule for the `requests` of a constraint or a configuration."""
    return struct(requests=limited.unique_items(minor, _ITEMS_MAX, reference(spec)))


def _request(minor: int, request: k8s.DeviceRequest, path: str) -> Errors:
    if "exactly" in request and "firstAvailable" in request:
        return [field_errors.invalid(path, None, f"{_ONE_WAY}, but multiple fields are set")]
    if "exactly" not in request and "firstAvailable" not in request:
        return [field_errors.required(path, _ONE_WAY)]
    wish = all_of(
        struct(deviceClassName=required(SUBDOMAIN), selectors=devices.selectors(minor)),
        _amount,
        struct(tolerations=tolerations(minor), capacity=struct(requests=devices.capacities(minor))),
    )
    alternatives = limited.unique_items(minor, 8, all_of(struct(name=LABEL), wish), "name")
    return struct(exactly=optional(wish), firstAvailable=alternatives)(request, path)


def _amount(wish: k8s.ExactDeviceRequest | k8s.DeviceSubRequest, path: str) -> Errors:
    match wish["allocationMode"]:
        case "All":
            return struct(count=holds(lambda count: not count, "must not be specified when allocationMode is 'All'"))(
                wish, path
            )
        case "ExactCount":
            return struct(count=devices.POSITIVE)(wish, path)
    return struct(allocationMode=word("All", "ExactCount"))(wish, path)


def tolerations(minor: int) -> Rule:
    return each(partial(_toleration, minor))


def _toleration(minor: int, toleration: k8s.DeviceToleration, path: str) -> Errors:
    by_operator = {
        "Equal": LABEL_VALUE,
        "Exists": holds(lambda value: not value, "must be empty for operator `Exists`"),
    }
    value = by_operator.get(toleration["operator"], all_of())
    return struct(
        key=optional(QUALIFIED_NAME), operator=word(*by_operator), value=value, effect=optional(devices.effect(minor))
    )(toleration, path)


def _constraint(minor: int, has_capacities: bool, value: k8s.DeviceConstraint, path: str) -> Errors:
    constraint = Field(value, path)
    for name in (constraint["matchAttribute"], constraint["distinctAttribute"]):
        if name.is_set:
            return name.check(devices.attribute_name, minor) + _with_domain(name, minor)
    if not has_capacities:
        return constraint["matchAttribute"].required()
    # Upstream says so although neither is set.
    return constraint.required(
        'exactly one of "matchAttribute" or "distinctAttribute" is required, but multiple fields are set'
    )


def _with_domain(name: Field, minor: int) -> Errors:
    if "/" in name.value:
        return []
    if minor >= limited.REWORDED_SINCE_MINOR:
        return name.invalid("a fully qualified name must be a domain and a name separated by a slash")
    return name.invalid("must include a domain") if name else []
