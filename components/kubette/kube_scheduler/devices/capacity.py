"""Pure: how much of a device's capacities a request consumes."""

from collections.abc import Mapping

from kubette.apimachinery import k8s, quantity
from kubette.apimachinery.quantity import Quantity


def named_as_published(
    requested: Mapping[str, str], capacities: Mapping[str, k8s.DeviceCapacity], driver: str
) -> dict[str, str]:
    """Rename the requests to the device's names, which may have the driver's domain or lack it."""
    domain = f"{driver}/"
    published = {name.removeprefix(domain): name for name in capacities}
    return {published.get(name.removeprefix(domain), name): amount for name, amount in requested.items()}


def has_at_least(requested: Mapping[str, str], capacities: Mapping[str, k8s.DeviceCapacity]) -> bool:
    return all(
        name in capacities and not quantity.parse(capacities[name]["value"]) < quantity.parse(amount)
        for name, amount in requested.items()
    )


def consumption(
    requested: Mapping[str, str], capacities: Mapping[str, k8s.DeviceCapacity], has_fractions: bool = False
) -> dict[str, Quantity] | None:
    """Return the amount of each capacity, or None if the device lacks one or its policy forbids the amount."""
    if not requested.keys() <= capacities.keys():
        return None
    consumed = {}
    for name, capacity in capacities.items():
        policy = capacity.get("requestPolicy") or {}
        amount: Quantity | None = quantity.parse(policy.get("default", capacity["value"]))
        if name in requested:
            amount = _rounded_up(quantity.parse(requested[name]), policy, has_fractions)
        if amount is None:
            return None
        consumed[name] = amount
    return consumed


def _rounded_up(amount: Quantity, policy: k8s.CapacityRequestPolicy, has_fractions: bool) -> Quantity | None:
    if values := policy.get("validValues"):
        return next((value for value in map(quantity.parse, values) if not value < amount), None)
    bounds = policy.get("validRange")
    if not bounds:
        return amount
    minimum = quantity.parse(bounds["min"])
    if amount < minimum:
        return minimum
    if "step" in bounds and has_fractions:
        exact_step = quantity.parse(bounds["step"])
        missing = (minimum.milli_value - amount.milli_value) % max(1, exact_step.milli_value)
        amount = quantity.of_milli(amount.milli_value + missing, exact_step.format)
    elif "step" in bounds:
        step = max(1, quantity.parse(bounds["step"]).value)
        missing = (minimum.value - amount.value) % step
        amount = quantity.of(amount.value + missing, quantity.BINARY_SI)
    if "max" in bounds and quantity.parse(bounds["max"]) < amount:
        return None
    return amount
