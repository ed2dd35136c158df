"""Pure: the spec of a claim for devices, in a claim or in a template."""

from functools import partial

from kubette.apimachinery import field_errors, k8s
from kubette.apimachinery.field_errors import Errors, child
from kubette.kube_apiserver.kinds.resource import devices
from kubette.kube_apiserver.kinds.shared.rules import (
    LABEL,
    LABEL_VALUE,
    QUALIFIED_NAME,
    SUBDOMAIN,
    Rule,
    all_of,
    at_most,
    each,
    holds,
    optional,
    required,
    struct,
    unique,
    word,
)

_ITEMS_MAX = 32
_NO_REQUEST = "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
_ONE_WAY = "exactly one of `exactly` or `firstAvailable` is required"


def gated(spec: str) -> dict[str, tuple[str, ...]]:
    """Return the field paths that each feature gate controls. `spec` is the path of the claim's spec.

    Upstream keeps tolerations and `distinctAttribute` whatever the gates say.
    """
    exactly, first = (f"{spec}.devices.requests.{way}" for way in ("exactly", "firstAvailable"))
    return {
        "DRAAdminAccess": (f"{exactly}.adminAccess",),
        "DRAConsumableCapacity": (f"{exactly}.capacity", f"{first}.capacity"),
        "DRADerivedAttributes": (f"{exactly}.derivedAttributes", f"{first}.derivedAttributes"),
        "DRAPrioritizedList": (first,),
    }


def default(spec: k8s.ResourceClaimSpec) -> None:
    for request in spec.setdefault("devices", {}).get("requests") or ():
        for wish in [*([request["exactly"]] if "exactly" in request else []), *request.get("firstAvailable", ())]:
            if wish.setdefault("allocationMode", "ExactCount") == "ExactCount":
                wish.setdefault("count", 1)
            for toleration in wish.get("tolerations", ()):
                toleration.setdefault("operator", "Equal")


def validate(spec: k8s.ResourceClaimSpec, path: str, minor: int) -> Errors:
    which = of_requests(spec)
    claim = struct(
        requests=each(all_of(struct(name=LABEL), partial(_request, minor)), at_most(_ITEMS_MAX), unique("name")),
        constraints=each(all_of(which, _constraint), at_most(_ITEMS_MAX)),
        config=each(all_of(which, devices.CONFIGURATION), at_most(_ITEMS_MAX)),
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


def of_requests(spec: k8s.ResourceClaimSpec) -> Rule:
    """Return the rule for the `requests` of a constraint or a configuration."""
    return struct(requests=each(reference(spec), at_most(_ITEMS_MAX), unique()))


def _request(minor: int, request: k8s.DeviceRequest, path: str) -> Errors:
    if "exactly" in request and "firstAvailable" in request:
        return [field_errors.invalid(path, None, f"{_ONE_WAY}, but multiple fields are set")]
    if "exactly" not in request and "firstAvailable" not in request:
        return [field_errors.required(path, _ONE_WAY)]
    wish = all_of(
        struct(deviceClassName=required(SUBDOMAIN), selectors=devices.selectors(minor)),
        _amount,
        struct(tolerations=each(partial(_toleration, minor))),
    )
    return struct(
        exactly=optional(wish), firstAvailable=each(all_of(struct(name=LABEL), wish), at_most(8), unique("name"))
    )(request, path)


def _amount(wish: k8s.ExactDeviceRequest | k8s.DeviceSubRequest, path: str) -> Errors:
    match wish["allocationMode"]:
        case "All":
            return struct(count=holds(lambda count: not count, "must not be specified when allocationMode is 'All'"))(
                wish, path
            )
        case "ExactCount":
            return struct(count=devices.POSITIVE)(wish, path)
    return struct(allocationMode=word("All", "ExactCount"))(wish, path)


def _toleration(minor: int, toleration: k8s.DeviceToleration, path: str) -> Errors:
    by_operator = {
        "Equal": LABEL_VALUE,
        "Exists": holds(lambda value: not value, "must be empty for operator `Exists`"),
    }
    value = by_operator.get(toleration["operator"], all_of())
    return struct(
        key=optional(QUALIFIED_NAME), operator=word(*by_operator), value=value, effect=optional(devices.effect(minor))
    )(toleration, path)


def _constraint(constraint: k8s.DeviceConstraint, path: str) -> Errors:
    field = next((name for name in ("matchAttribute", "distinctAttribute") if name in constraint), None)
    if field is None:
        return [field_errors.required(child(path, "matchAttribute"))]
    return _FULL_NAME(constraint[field], child(path, field))


_FULL_NAME = all_of(devices.attribute_name, holds(lambda name: not name or "/" in name, "must include a domain"))
