"""Pure: the requests of a claim, in the form that the allocator searches with."""

from dataclasses import dataclass
from typing import cast

from kubette.api import device_claims
from kubette.api.cel import devices as cel
from kubette.apimachinery import k8s, meta
from kubette.kube_scheduler.devices.pools import Device
from kubette.kube_scheduler.framework import SchedulingError
from kubette.stdx.mappings import get_in

_VERDICTS_MAX = 32  # For each device. Users can write any number of expressions.
_MISSING_KEY_ADVICE = (
    "consider using CEL optional chaining (.? followed by orValue()) or guarding the check with has() "
    "for optional fields"
)


class SelectorFailed(SchedulingError):
    """A selector cannot be evaluated. `detailed` is the message of newer releases."""

    def __init__(self, origin: str, device: Device, problem: str) -> None:
        super().__init__(f"{origin}: {problem}")
        place = f" on device {'/'.join(device.id)}" if problem.startswith("CEL runtime error") else ""
        advice = f". {_MISSING_KEY_ADVICE}" if "no such key:" in problem else ""
        self.detailed = f"{origin}{place}: {problem}{advice}"


@dataclass(frozen=True, slots=True)
class Selector:
    expression: str
    origin: str


@dataclass(frozen=True, slots=True, eq=False)
class Option:
    """One way to satisfy a request: the request itself, or an entry of its `firstAvailable`.

    `name` is `request` or `request/entry`, and `rank` is the position of the entry.
    """

    claim: k8s.ResourceClaim
    request: str
    name: str
    rank: int
    spec: k8s.ExactDeviceRequest
    device_class: k8s.DeviceClass
    selectors: list[Selector]
    constraints: list[k8s.DeviceConstraint]

    def selects(self, device: Device) -> bool:
        """Return whether all selectors match the device. Raises SchedulingError."""
        for selector in self.selectors:
            verdict = device.verdicts.get(selector.expression)
            if verdict is None:
                verdict = _evaluate(selector, device)
            if not verdict:
                return False
        return True

    def tolerates(self, device: Device) -> bool:
        tolerations = self.spec.get("tolerations") or ()
        for taint in device.taints:
            if not any(device_claims.tolerates(toleration, taint) for toleration in tolerations):
                return False
        return True


def _evaluate(selector: Selector, device: Device) -> bool:
    try:
        verdict = cel.matches(selector.expression, device.id[0], device.spec)
    except cel.SelectorError as error:
        raise SelectorFailed(selector.origin, device, str(error)) from error
    if len(device.verdicts) >= _VERDICTS_MAX:
        device.verdicts.clear()
    device.verdicts[selector.expression] = verdict
    return verdict


def of_claim(claim: k8s.ResourceClaim, classes: dict[str, k8s.DeviceClass]) -> list[list[Option]]:
    """Return the options of each request, best first. Raises ClaimError."""
    found = []
    for request in get_in(claim, "spec", "devices", "requests") or ():
        name = request["name"]
        if request.get("exactly"):
            specs = {name: request["exactly"]}
        else:
            # An entry has the fields of an exact request, except that it never asks for admin access.
            entries = request.get("firstAvailable") or ()
            specs = {f"{name}/{entry['name']}": cast(k8s.ExactDeviceRequest, entry) for entry in entries}
        if not specs:
            raise device_claims.ClaimError(f"resource claim {meta.key(claim)}, request {name}: unknown request type")
        found.append([_option(claim, one, rank, specs[one], classes) for rank, one in enumerate(specs)])
    return found


def _option(
    claim: k8s.ResourceClaim, name: str, rank: int, spec: k8s.ExactDeviceRequest, classes: dict[str, k8s.DeviceClass]
) -> Option:
    class_name = spec["deviceClassName"]
    if class_name not in classes:
        raise device_claims.ClaimError(f"request {name}: device class {class_name} does not exist")
    device_class = classes[class_name]
    selectors = _selectors(device_class["spec"], f"class {class_name}") + _selectors(spec, f"claim {meta.key(claim)}")
    request = name.partition("/")[0]
    constraints = get_in(claim, "spec", "devices", "constraints") or ()
    applying = [one for one in constraints if applies(one, request, name)]
    return Option(claim, request, name, rank, spec, device_class, selectors, applying)


def applies(
    constraint_or_config: k8s.DeviceConstraint | k8s.DeviceClaimConfiguration, request: str, option: str
) -> bool:
    names = constraint_or_config.get("requests")
    return not names or request in names or option in names


def _selectors(holder: k8s.DeviceClassSpec | k8s.ExactDeviceRequest, owner: str) -> list[Selector]:
    return [
        Selector(selector["cel"]["expression"], f"{owner}: selector #{index}")
        for index, selector in enumerate(holder.get("selectors") or ())
    ]
